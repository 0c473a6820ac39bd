package eval

import (
	"math"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/netpoll"
	"ayder/query"
)

// A pipeline that writes a live table (decision 0060) lets its changes gather for pipeUpdateEvery. The clock decides
// only when they are written, and the journal says how many were at that point.

// changed reports whether the table lacks changes that may be written.
func (r *Executor) changed() bool {
	return r.updater != nil && r.rebuild == nil && r.wholeFromMs < pastWritten && r.updater.Changed()
}

// update writes changes if they are due, and reports whether they were. It waits for a step without other rows, which
// might have the same keys.
func (r *Executor) update() bool {
	if !r.changed() || r.emitted > 0 || r.pending() {
		return false
	}
	if at := r.updateAt(); netpoll.Now() < at && !r.pipe.Spec().Paused {
		r.retry(at)
		return false
	}
	r.rowBytesLeft = math.MaxInt
	n := 0
	for work := 0; r.updater.Changed() && n < pipeStepRows && work < pipeStepWork && (n == 0 || !r.full()); n++ {
		work += r.updater.UpdateNext(r.emit)
	}
	r.entry.update(n)
	if !r.updater.Changed() { // else the rest comes before the next message
		r.updateAfter = netpoll.Now() + int64(pipeUpdateEvery)
	}
	return true
}

// updateAt is the earliest time to write changes. Behind a backlog the rows are out of date anyway, and writing them
// as often would only make it last longer.
func (r *Executor) updateAt() int64 {
	var unread uint64
	for i := range r.sources {
		for _, c := range r.sources[i].cursors {
			unread += c.end - min(c.read, c.end)
		}
	}
	if unread > pipeBacklogMessages {
		return r.updateAfter + int64(pipeBacklogUpdateEvery-pipeUpdateEvery)
	}
	return r.updateAfter
}

// replayUpdate may find fewer changes, if messages were lost.
func (r *Executor) replayUpdate(n uint64) error {
	if err := r.dropPending(); err != nil {
		return err
	}
	r.rowBytesLeft = math.MaxInt
	for ; n > 0 && r.updater.Changed(); n-- {
		r.takenWork += r.updater.UpdateNext(r.emit)
	}
	return nil
}

// tableFrontier promises only the rows' timestamps, which are the times of their steps. Any row may change again.
func (r *Executor) tableFrontier() *Frontier {
	times := query.RowTimes{Of: map[string]int64{query.MetaTime: r.stampedMs(r.clockMs)}, OtherMs: math.MaxInt64}
	return &Frontier{Steps: r.steps, asOfMs: r.asOfMs, times: times}
}

// Live reports whether the pipeline updates a table.
func (p *Plan) Live() bool { return p.statement != nil && p.statement.Select.Live }

// OutputSpec turns the settings of a new topic into those that the i-th of Outputs needs.
func (p *Plan) OutputSpec(i int, spec engine.TopicSpec) engine.TopicSpec {
	if i == 0 && p.Live() {
		spec.Compaction = engine.DefaultCompaction()
	}
	return spec
}

// CheckOutput refuses a topic that would keep every version of a table's rows. into may be nil.
func (p *Plan) CheckOutput(into *engine.Topic) error {
	if into == nil || into.Compacted() || !p.Live() {
		return nil
	}
	return problem.CompactionConflict.With("the pipeline updates its rows, so it needs a compacted topic, and %q is "+
		"not one; turn its compaction on, or name a new topic", into.Name())
}

// errTableStays refuses to build a table's groups anew. Retention may have taken the messages behind its totals, and
// nothing would delete the rows of groups that are gone.
func errTableStays(why any) error {
	return problem.PipelineConflict.With("the groups of a live table cannot be rebuilt, and %v; create another "+
		"pipeline into a new topic, or delete this one and its topic first", why)
}
