package kafka

import (
	"sync"

	"ayder/internal/budget"
	"ayder/internal/invariant"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// Thousands of requests may wait at once, so each keeps its bytes in buffers that fit them. A buffer that has grown to
// the largest batch is used only while a batch is being checked.

var (
	scratches    = sync.Pool{New: func() any { return new([]byte) }}
	smallBuffers = sync.Pool{New: func() any { return new([budget.SmallBytes]byte) }} // the broker's pool has none
)

// newBuffer returns an empty buffer for so many bytes that may have to wait.
func (s *Server) newBuffer(size int) []byte {
	if size <= budget.SmallBytes {
		return smallBuffers.Get().(*[budget.SmallBytes]byte)[:0]
	}
	return s.broker.Buffers().Get(size)
}

func (s *Server) freeBuffer(b []byte) {
	if cap(b) != budget.SmallBytes {
		s.broker.Buffers().Put(b)
		return
	}
	invariant.Spoil(b)
	smallBuffers.Put((*[budget.SmallBytes]byte)(b[:cap(b)]))
}

// keepRecords moves a checked batch's records, which have so many bytes, into the request's own memory. It returns
// false if there is none.
func (p *produce) keepRecords(w *write, size int) bool {
	p.recordBytes += size
	if p.recordBytes > inlineBytes && !p.reserve(w) {
		return false
	}
	last := len(p.records) - 1
	if last < 0 || len(p.records[last])+size > cap(p.records[last]) {
		p.records = append(p.records, p.conn.loop.server.newBuffer(size))
		last++
	}
	p.records[last] = w.batch.MoveRecords(p.records[last])
	return true
}

// reserve gets memory for the request and for its recordBytes.
//
// A request that holds memory already may exceed a tenant's share while anything is free. Its client can no longer make
// it last, and if it were refused, the tenant's next request would take its place and be refused in the same way.
func (p *produce) reserve(w *write) bool {
	uploads, size := p.conn.loop.server.broker.Uploads(), len(p.large)+p.recordBytes
	if p.memory == nil {
		p.memory = uploads.Claim(&w.request)
	}
	if all := uploads.Writers.Stats(); p.memory.Bytes() > 0 && all.Used < all.Limit {
		p.memory.Resize(size)
	}
	return p.memory.Reserve(size, nil)
}

// countBuffers makes a request that was admitted by its length count by the capacity of its buffers.
func (p *produce) countBuffers() {
	if p.memory.Bytes() == 0 {
		return
	}
	size := cap(p.large)
	for _, b := range p.records {
		size += cap(b)
	}
	p.memory.Resize(size)
}

// freeBuffers is called once all writes are placed.
func (p *produce) freeBuffers() {
	s := p.conn.loop.server
	s.freeBuffer(p.large)
	for _, b := range p.records {
		s.freeBuffer(b)
	}
	p.memory.Release()
	clear(p.records)
	p.large, p.memory = nil, nil
	p.records, p.recordBytes = p.records[:0], 0
}

// forgetRecords keeps a write that waits for its answer from holding on to buffers that no longer count.
func (w *write) forgetRecords() {
	w.batch, w.reader = recordbatch.Batch{}, recordbatch.Reader{}
	w.compressed = record.Compressed{}
}
