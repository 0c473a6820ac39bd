package api

import (
	"fmt"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// resetCompacted is why a watch of keys does not go on where its client was: the changes are gone.
const resetCompacted = "compacted"

// appendReset appends the fields of a reset event, without the empty line that ends it.
func appendReset(b []byte, reason string, resets ...problem.Reset) []byte {
	b = fmt.Appendf(b, "event: reset\ndata: {\"reason\":%q", reason)
	return append(wire.AppendResets(b, resets), "}\n"...)
}

// resetEvent is what an event stream begins with if it does not go on where its reader was. A step back matters most,
// so it gives the event its reason.
func resetEvent(resets []problem.Reset) []byte {
	if len(resets) == 0 {
		return nil
	}
	reason := resets[0].Reason
	for _, r := range resets {
		if r.Reason == problem.ReasonRestored {
			reason = r.Reason
		}
	}
	return appendReset(nil, reason, resets...)
}

// announceGaps tells an EventSource what a stream of a pattern passes.
func (s *eventStream) announceGaps(resets []problem.Reset) {
	if s.sse && len(resets) > 0 {
		s.write(append(resetEvent(resets), '\n'))
	}
}

// judge checks that pg may begin at First for a client that has seen a history.
func (l *loop) judge(x *exchange, p *engine.Partition, pg *page.Page, seen broker.History) (*problem.Reset, error) {
	reset, err := l.server.broker.Judge(&x.Request, p, pg.First, seen)
	if reset == nil && x.Follower { // The client may be ahead of this node.
		pg.History = pg.History.OrLater(seen)
	}
	return reset, err
}

// diverged has the leader apply what is in flight before it refuses, since the client may have seen that elsewhere.
func diverged(refusal error) error {
	return &problem.Absent{Err: refusal, Shard: engine.CatalogueShard}
}

// skipped returns what the reader of pg will not get below an offset.
func (l *loop) skipped(pg *page.Page, below uint64) []problem.Reset {
	floor, _ := l.engine.FloorOf(pg.Stream)
	return l.server.broker.AppendSkipped(nil, pg.Stream, pg.Reached, min(floor, pg.First), below)
}
