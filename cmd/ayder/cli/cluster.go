package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"ayder/internal/backoff"
)

var clusterCommands = []command{
	{
		name: "cluster status", count: [2]int{0, 0}, build: clusterStatus, nodes: true, notes: statusNotes,
		help: "Show a cluster's nodes, any problems and how to fix them; exit code 0 or 1",
	},
	{
		name: "cluster add", args: "ID RAFT_ADDR", count: [2]int{2, 2}, build: clusterAdd,
		help: "Add a node that receives the log but does not vote yet",
	},
	{name: "cluster promote", args: "ID", count: [2]int{1, 1}, help: "Promote a node to voter", build: clusterPromote},
	{name: "cluster remove", args: "ID", count: [2]int{1, 1}, help: "Remove a node", build: clusterRemove},
	{
		name: "cluster transfer", args: "[ID]", count: [2]int{0, 1}, build: clusterTransfer,
		help: "Transfer leadership to the named node, or to the best one",
	},
	{
		name: "cluster wait-ready", count: [2]int{0, 0}, build: clusterWaitReady, nodes: true,
		help: "Wait until a server is ready, for example after a restart, or report why it is not; exit code 0 or 1",
	},
}

func clusterAdd(f *pflag.FlagSet) func(*session, []string) error {
	httpAddr := f.String("http-addr", "", "host:port for clients, used until the node reports its own")
	httpsAddr := f.String("https-addr", "", "host:port for TLS clients, used until the node reports its own")
	priority := f.Int("priority", 0, "leadership priority, used until the node reports its own")
	return func(s *session, args []string) error {
		member := map[string]any{"node_id": args[0], "advertise_addr": args[1], "priority": *priority}
		if *httpAddr != "" {
			member["http_addr"] = *httpAddr
		}
		if *httpsAddr != "" {
			member["https_addr"] = *httpsAddr
		}
		return s.post("/ha/membership/add", member)
	}
}

func clusterPromote(f *pflag.FlagSet) func(*session, []string) error {
	wait := f.Bool("wait", false, "wait until it has caught up enough to vote")
	timeout := f.Duration("timeout", catchUpWait, "how long to wait for it to catch up")
	return func(s *session, args []string) error {
		promote := func(ctx context.Context) error {
			limited := *s
			limited.ctx = ctx
			return limited.post("/ha/membership/promote", map[string]any{"node_id": args[0]})
		}
		if !*wait {
			return promote(s.ctx)
		}
		return retryUntil(s.ctx, *timeout, promote, s.waitingFor(args[0], func(err error) bool {
			var answer *responseError
			return errors.As(err, &answer) && answer.Status == http.StatusConflict && answer.Code == "node_conflict"
		}))
	}
}

func clusterRemove(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		return s.post("/ha/membership/remove", map[string]any{"node_id": args[0]})
	}
}

func clusterTransfer(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		to := map[string]any{}
		if len(args) > 0 {
			to["node_id"] = args[0]
		}
		return s.post("/ha/transfer", to)
	}
}

func clusterWaitReady(f *pflag.FlagSet) func(*session, []string) error {
	timeout := f.Duration("timeout", readyWait, "how long to wait")
	return func(s *session, _ []string) error {
		for _, server := range s.client.servers {
			if err := s.awaitReady(server, *timeout); err != nil {
				return fmt.Errorf("%s: %w", server.Host, err)
			}
		}
		return nil
	}
}

func (s *session) awaitReady(server *url.URL, timeout time.Duration) error {
	c := s.client.of(server)
	return retryUntil(s.ctx, timeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, waitingEvery) // or a machine that is off would be awaited in silence
		defer cancel()
		body, _, err := c.do(ctx, call{method: http.MethodGet, path: "/ready"})
		if err != nil {
			return err
		}
		return s.printJSON(body)
	}, s.waitingFor(server.Host, func(error) bool { return true }))
}

// waitingFor returns passes for retryUntil, which also tells the user now and then for whom the command waits, and why.
func (s *session) waitingFor(whom string, passes func(error) bool) func(error) bool {
	var told time.Time
	return func(err error) bool {
		if !passes(err) {
			return false
		}
		if time.Since(told) >= waitingEvery {
			told = time.Now()
			why := err.Error()
			if s.server != serverDefault { // With an address that is set, the node is more likely starting.
				why = strings.TrimSuffix(why, unreachableHint)
			}
			s.notice("waiting for %s: %s", whom, printable(why))
		}
		return true
	}
}

// retryUntil calls try until it succeeds, fails permanently, or times out. An attempt cut short by the timeout is less
// informative than the one before it.
func retryUntil(
	ctx context.Context, timeout time.Duration, try func(context.Context) error, passes func(error) bool,
) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last error
	pauses := backoff.Exponential{Min: retryPauseMin, Max: retryPauseMax}
	for {
		err := try(ctx)
		if err == nil || (ctx.Err() == nil && !passes(err)) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !pauses.Wait(ctx) {
			return last
		}
	}
}
