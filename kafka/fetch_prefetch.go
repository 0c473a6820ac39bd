package kafka

import (
	"encoding/binary"
	"slices"

	"ayder/broker"
)

// prefetch is the fetch that a consumer with a backlog is expected to send next. Clients have only one fetch under way,
// so they would decode and the server would read in turns. Once a client has done as expected, its next answer is made
// while it takes the last.
type prefetch struct {
	*fetch
	working bool
	answer  []byte // nil if it was not made
	waiter  *fetch // the request itself, if it has come while the answer is being made
	expiry  broker.Timer
}

// prefetchNext follows an answer that was made off the loop. asked is the request that it has answered, which knows
// more recent ends of the partitions if f was made ahead.
func (f *fetch) prefetchNext(asked *fetch) {
	c := f.conn
	p := &prefetch{fetch: &fetch{
		conn: c, header: asked.header, request: asked.request, reads: asked.reads, minBytes: asked.minBytes,
		maxBytes: asked.maxBytes, memory: c.loop.server.broker.ClaimMemory(c.scope), rack: asked.rack,
		session: asked.session,
	}}
	for i := range p.reads {
		p.reads[i].offset = f.reads[i].next
	}
	if f.failed() || c.net.Closed() || p.fetchEvicted() {
		return
	}
	backlog, least, most := p.measure()
	if backlog < most || least > most || most <= fetchBytesInline {
		return
	}
	c.prefetch = p
	if p.working = asked.expected && p.memory.Reserve(p.frame+most, nil); p.working {
		p.render(most, true, func(answer []byte, _ bool, _ error) { p.ready(answer) })
	} else {
		p.ready(nil)
	}
}

func (p *prefetch) ready(answer []byte) {
	l := p.conn.loop
	p.working = false
	p.answer = answer
	if p.conn.prefetch != p {
		p.drop()
		return
	}
	p.memory.Resize(cap(answer))
	l.broker.SetTimer(&p.expiry, l.net.Now()+int64(prefetchTTL), func(int64) { p.drop() })
	if p.waiter != nil {
		p.waiter.run() // what it may read is checked again
	}
}

// matches reports whether f is the expected fetch, and may be served. It reads nothing that the worker writes.
func (p *prefetch) matches(f *fetch) bool {
	same := f.header.version == p.header.version && f.maxBytes == p.maxBytes && f.minBytes == p.minBytes &&
		f.session == p.session && len(f.reads) == len(p.reads)
	for i := 0; same && i < len(f.reads); i++ {
		r, s := &f.reads[i], &p.reads[i]
		same = r.err == nil && r.partition == s.partition && r.offset == s.offset && r.maxBytes == s.maxBytes &&
			r.kept == s.kept
	}
	return same
}

// tryServe reports whether f, whose partitions have just been checked, gets the answer that is made ahead.
func (p *prefetch) tryServe(f *fetch) bool {
	switch f.expected = p.matches(f); {
	case f.expected && p.working:
		p.waiter = f
	case f.expected && p.answer != nil && !slices.ContainsFunc(p.reads, func(r read) bool { return r.err != nil }):
		p.conn.prefetch = nil
		p.conn.loop.broker.StopTimer(&p.expiry)
		binary.BigEndian.PutUint32(p.answer[sizeBytes:], uint32(f.header.correlation))
		f.memory.Release()
		p.timings = f.timings
		p.conclude(p.answer)
		p.prefetchNext(f)
	default:
		p.drop()
		return false
	}
	return true
}

// drop frees the answer, at once or when it is ready.
func (p *prefetch) drop() {
	c := p.conn
	if c.prefetch == p {
		c.prefetch = nil
	}
	if !p.working {
		c.loop.broker.StopTimer(&p.expiry)
		c.loop.server.broker.Buffers().Put(p.answer)
		p.memory.Release()
	}
}
