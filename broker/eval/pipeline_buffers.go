package eval

import "ayder/query"

// Pipelines take turns on a few workers, and each keeps its buffers for its next turn: its pages, its arena, and what
// its decoders and expressions work with. One burst on a topic can put a thousand of them to work. So those buffers
// share Env.BufferMemory, and a pipeline that finds none free makes them again in each turn.

// keepOrDropBuffers ends a turn.
func (r *Executor) keepOrDropBuffers() {
	if r.buffers.resize(r.bufferBytes()) {
		return
	}
	if r.found == nil { // else the step is still being made
		r.draft = draft{}
	}
	r.message = query.Message{}
	r.dropEmptyPages()
	loading := r.op == nil || (r.recovery != nil && r.recovery.loading)
	if !loading && r.saving == nil { // else it must not move its state, and has read nothing in this turn
		r.op.Shrink()
	}
	r.dropBuffers()
	r.buffers.resize(0)
}

// dropBuffers drops the pages and the tables' decoders. The operator points into the pages until it has shrunk.
func (r *Executor) dropBuffers() {
	for _, t := range r.tables {
		t.DropBuffers()
		if t.open != nil {
			t.open.page, t.open.message = scanPage{}, query.Message{}
		}
	}
	r.dropPages()
	r.droppedBytes = 0
}

func (r *Executor) bufferBytes() int64 {
	n := cap(r.arena) + cap(r.rows)*pipeRowBytes + max(r.pagesBytes(), r.droppedBytes)
	if r.op != nil {
		n += r.op.BufferBytes()
	}
	for _, t := range r.tables {
		n += t.BufferBytes()
		if t.open != nil {
			n += t.open.page.memoryBytes()
		}
	}
	return int64(n)
}

func (r *Executor) pagesBytes() (n int) {
	for i := range r.sources {
		n += r.sources[i].oversized.memoryBytes()
		for _, c := range r.sources[i].cursors {
			n += c.page.memoryBytes() + c.decoded.MemoryBytes()
		}
	}
	return n
}

func (p *scanPage) memoryBytes() int { return cap(p.bytes) + cap(p.messages)*pageMessageBytes }
