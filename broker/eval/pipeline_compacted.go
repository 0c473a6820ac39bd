package eval

import (
	"ayder/engine"
	"ayder/netpoll"
)

// A pipeline without a state may read a compacted topic. If its output is compacted too, that stays equal to its query.

// CheckCompacted returns a topic among the inputs that is, was or will be compacted, or nil. If the plan cannot read it
// or keep its output right, why says so. compacted reports whether a topic is or will be compacted.
func (p *Plan) CheckCompacted(
	e *engine.Engine, spec *engine.PipelineSpec, compacted func(*engine.Topic) bool,
) (input *engine.Topic, why string) {
	into := e.TopicByID(spec.Into.Topic)
	for i := range spec.Inputs {
		t := e.TopicByID(spec.Inputs[i].Topic)
		if t == nil || (!t.MayHaveHoles() && !compacted(t)) {
			continue
		}
		input, why = t, p.whyNeedsRetractions()
		if why == "" && compacted(t) && into != nil && compacted(into) {
			why = p.whyKeepsStaleRows()
		}
		if why != "" {
			break
		}
	}
	return input, why
}

// KeepsKeys reports whether each key of the input has at most one row, whose key a tombstone can tell.
func (p *Plan) KeepsKeys() bool { return p.whyNeedsRetractions() == "" && p.whyKeepsStaleRows() == "" }

func (p *Plan) whyNeedsRetractions() string {
	switch {
	case p.statement != nil:
		return p.statement.Select.WhyNeedsRetractions()
	case p.join != nil:
		return "a join needs retractions when a row is replaced or deleted; look the topic up with JOIN TABLE in SQL"
	case p.Remembers():
		return "a window needs retractions when a row is replaced or deleted; run it as a query"
	}
	return ""
}

func (p *Plan) whyKeepsStaleRows() string {
	switch {
	case p.statement != nil:
		return p.statement.Select.WhyKeepsStaleRows()
	case p.query != nil && p.query.Filter.ReadsHeaders():
		return "a filter on headers would hold back tombstones that lack them; write it in SQL"
	}
	return ""
}

// deleteStaleRow follows a message of a compacted topic that has made no row. An earlier one of its key may have.
func (r *Executor) deleteStaleRow(c *pipeCursor) error {
	if !r.keepsKeys || r.message.Tombstone || !r.passesTombstones() {
		return nil
	}
	m := r.message
	defer func() { r.message, r.pushing = m, nil }()
	r.message.Value, r.message.Headers = nil, nil
	r.message.Tombstone, r.pushing = true, c
	return r.op.Push(int(c.source), &r.message, r.emit)
}

// rankAsStored orders a compacted topic as its readers do, since a key may be in several partitions: by the time of
// storing, and within one millisecond the tombstones last.
func (c *pipeCursor) rankAsStored() mergeRank {
	rank := c.rankAt(int64(c.head().frameMs))
	if c.head().null {
		rank.partition += engine.TopicPartitionsMax
	}
	return rank
}

// awaitsEarlierFrames reports whether a message of a compacted topic has to wait, because an earlier one of its key may
// not be visible in another partition yet. It then arranges to look again.
func (r *Executor) awaitsEarlierFrames(s *pipeSource, c *pipeCursor) bool {
	if ms := c.head().frameMs; len(s.cursors) == 1 || ms <= r.visibleBeforeMs || ms > r.clockMs {
		return false
	}
	r.retry(netpoll.Now() + int64(pipeVisiblePollInterval))
	return true
}

// lostAmong counts the offsets from first to next whose messages may have been lost. What compaction removes is not.
func (r *Executor) lostAmong(c *pipeCursor, first, next uint64) uint64 {
	if c == nil || !r.env.Engine.MayHaveHoles(c.stream) {
		return next - first
	}
	kept := min(max(r.floor(c.extent), first), next)
	lost := kept - first
	for _, g := range r.env.Engine.Gaps(c.stream, kept) {
		lost += min(g.Next, next) - min(max(g.First, kept), next)
	}
	return lost
}
