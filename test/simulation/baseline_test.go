//go:build sim

package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ayder/client"
)

// idleGauges are zero on a server without clients.
var idleGauges = []string{
	"streams_open", "long_polls_waiting", "poll_series", "requests_held", "queue_depth", "response_room_used_bytes",
	"response_room_waiting", "queries_running", "queries_waiting", "group_members", "log_freeing_bytes",
}

// checkBaseline kills all programs, and demands that the servers release what they have held for them.
func (w *world) checkBaseline() {
	w.troubleFor(0)
	for _, p := range w.programs {
		p.hold(false)
	}
	for _, n := range w.main.members {
		w.await("the resources of "+n.name, func() error {
			err := n.checkIdle()
			if err != nil {
				time.Sleep(5 * time.Second) // A scrape costs more than idle time.
			}
			return err
		})
	}
}

func (n *node) checkIdle() error {
	metrics, err := n.direct().Do(ctx, client.Request{Path: "/metrics"})
	for line := range strings.Lines(string(metrics.Body)) {
		name := strings.TrimPrefix(line[:max(strings.IndexAny(line, "{ "), 0)], "ayder_")
		if slices.Contains(idleGauges, name) && !strings.HasSuffix(line, " 0\n") {
			return fmt.Errorf("it still has %s", strings.TrimSpace(line))
		}
	}
	return err
}
