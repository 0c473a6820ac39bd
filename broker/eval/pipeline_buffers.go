package eval

import "ayder/query"

// Pipelines take turns on a few workers, and each keeps its pages and its arena for its next turn. One burst on a topic
// can put a thousand of them to work. So those buffers share Env.BufferMemory, and a pipeline that finds none free
// makes them again in each turn.

// keepOrDropBuffers ends a turn.
func (r *Executor) keepOrDropBuffers() {
	if r.found != nil || r.buffers.resize(r.bufferBytes()) { // with found, the step is still being made
		return
	}
	r.draft, r.message = draft{}, query.Message{}
	r.dropEmptyPages()
	loading := r.op == nil || (r.recovery != nil && r.recovery.loading)
	if !loading && r.saving == nil && !r.pending() { // it points into the last page, but must not move its state now
		r.op.Shrink()
	}
	r.dropPages()
	r.buffers.resize(0)
}

func (r *Executor) bufferBytes() int64 {
	n := cap(r.arena) + cap(r.rows)*pipeRowBytes
	for i := range r.sources {
		n += cap(r.sources[i].oversized.bytes)
		for _, c := range r.sources[i].cursors {
			n += cap(c.page.bytes) + cap(c.page.messages)*pageMessageBytes
		}
	}
	return int64(n)
}
