package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"ayder/internal/health"
	"ayder/internal/slow"
	"ayder/internal/units"
)

// nodeDiagnostics is what doctor has learnt of one node besides its problems. What it could not see is null.
type nodeDiagnostics struct {
	NodeID string           `json:"node_id"`
	Slow   []slowCause      `json:"slow"`
	Host   []health.Finding `json:"host"`
	Unseen []string         `json:"unseen"` // what could not be seen, and why

	slowAfter time.Duration
}

// slowCause sums up a node's recent slow requests that have one cause.
type slowCause struct {
	slow.CauseTotal
	SlowestUs int64  `json:"slowest_us"`
	Route     string `json:"route"` // of the slowest
	LastAgoMs int64  `json:"last_ago_ms"`
}

func doctor(f *pflag.FlagSet) func(*session, []string) error {
	timeout := f.Duration("timeout", health.NodeTimeout, "how long to wait for each node")
	since := f.Duration("since", doctorSince, "how far back to look for slow requests: "+units.TimeForms)
	useUnits(f.Lookup("since"), parseSince)
	return func(s *session, _ []string) error {
		v, err := s.survey(*timeout)
		if refusal(err).Status == http.StatusForbidden {
			return fmt.Errorf("cannot see problems, slow requests or hosts: %w; ayder health needs no role", err)
		} else if err != nil {
			return err
		}
		nodes := make([]nodeDiagnostics, len(v.Nodes))
		var asked sync.WaitGroup
		for i, n := range v.Nodes {
			asked.Go(func() { nodes[i] = s.fetchDiagnostics(n, *timeout, *since) })
		}
		asked.Wait()
		problems := v.Problems()
		if s.json {
			err = s.printValue(struct {
				OK bool `json:"ok"`
				*health.List
				Omitted int               `json:"omitted"`
				Nodes   []nodeDiagnostics `json:"nodes"`
			}{problems.Wrong() == 0, problems, problems.Omitted(), nodes})
		} else {
			var text strings.Builder
			for _, e := range nodes {
				e.describe(&text, *since)
			}
			last := noFaultsLine(problems, nodes)
			_, err = fmt.Fprint(s.Out, text.String(), "Problems\n", describeProblems(problems, last))
		}
		return cmp.Or(err, faultsError(problems))
	}
}

// noFaultsLine is the last line if no problem is a fault. It names what deserves a look all the same.
func noFaultsLine(problems *health.List, nodes []nodeDiagnostics) string {
	var hurts, slowRequests, unseen bool
	for _, e := range nodes {
		hurts = hurts || slices.ContainsFunc(e.Host, func(f health.Finding) bool { return f.State == health.Hurts })
		slowRequests, unseen = slowRequests || len(e.Slow) > 0, unseen || len(e.Unseen) > 0
	}
	var above []string
	name := func(there bool, what string) {
		if there {
			above = append(above, what)
		}
	}
	name(hurts, "what hurts on the host")
	name(slowRequests, "slow requests")
	name(unseen, "what could not be seen")
	name(len(problems.Problems) > 0, "notes")
	if above == nil {
		return "no faults found"
	}
	return "no faults found, but see above: " + strings.Join(above, ", ")
}

func (s *session) fetchDiagnostics(n *health.Node, timeout, since time.Duration) nodeDiagnostics {
	e := nodeDiagnostics{NodeID: n.NodeID, Unseen: []string{}}
	if !n.Answered() {
		e.Unseen = append(e.Unseen, "slow requests and the host: the node has not answered")
		return e
	}
	c := s.client.of(n.At)
	see := func(what, path string, v any) bool {
		ctx, cancel := context.WithTimeout(s.ctx, timeout)
		defer cancel()
		err := c.fetch(ctx, getCall(path, nil), v)
		if refusal(err).Status == http.StatusNotFound {
			e.Unseen = append(e.Unseen, what+": the node's version is too old")
		} else if err != nil {
			e.Unseen = append(e.Unseen, what+": "+err.Error())
		}
		return err == nil
	}
	var log slow.Report
	if see("slow requests", "/admin/slow", &log) {
		e.Slow, e.slowAfter = recentCauses(&log, since), time.Duration(log.SlowAfterUs)*time.Microsecond
	}
	var host struct{ Findings []health.Finding }
	if see("the host", "/admin/host", &host) {
		e.Host = host.Findings
	}
	return e
}

// recentCauses goes by the server's clock, and puts the commonest cause first.
func recentCauses(l *slow.Report, since time.Duration) []slowCause {
	causes := []slowCause{}
	for _, total := range l.Causes {
		c := slowCause{CauseTotal: total, LastAgoMs: since.Milliseconds()}
		c.Count = 0
		for _, entry := range l.Slow {
			if ago := max(l.NowMs-entry.AtMs, 0); entry.Cause == c.Cause && ago <= since.Milliseconds() {
				c.Count, c.LastAgoMs = c.Count+entry.Count, min(c.LastAgoMs, ago)
				if entry.TotalUs > c.SlowestUs {
					c.SlowestUs, c.Route = entry.TotalUs, entry.Route
				}
			}
		}
		if c.Count > 0 {
			causes = append(causes, c)
		}
	}
	slices.SortStableFunc(causes, func(a, b slowCause) int { return cmp.Compare(b.Count, a.Count) })
	return causes
}

func (e *nodeDiagnostics) describe(w *strings.Builder, since time.Duration) {
	line := func(label, text string) {
		if text != "" {
			fmt.Fprintf(w, "    %-10s %s\n", printable(label), printable(text))
		}
	}
	fmt.Fprintf(w, "Node %s\n", e.NodeID)
	if e.Host != nil {
		fmt.Fprintln(w, "  Host")
	}
	for _, f := range e.Host {
		line(f.State, f.Found)
		line("", f.Advice)
	}
	if e.Slow != nil {
		fmt.Fprintf(w, "  Requests slower than %v in the last %s\n", e.slowAfter, readableMs(since.Milliseconds()))
		if len(e.Slow) == 0 {
			fmt.Fprintln(w, "    none")
		}
	}
	for _, c := range e.Slow {
		line(c.Cause, fmt.Sprintf("%d, the last %s ago; the slowest took %s (%s)",
			c.Count, readableMs(c.LastAgoMs), readableMs(c.SlowestUs/1000), c.Route))
		line("", c.Meaning)
		line("", c.Advice)
	}
	for _, what := range e.Unseen {
		fmt.Fprintf(w, "  Could not see %s\n", printable(what))
	}
	fmt.Fprintln(w)
}
