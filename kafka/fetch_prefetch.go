package kafka

import (
	"encoding/binary"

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
	a := &prefetch{fetch: &fetch{
		conn: c, header: asked.header, request: asked.request, reads: asked.reads, minBytes: asked.minBytes,
		maxBytes: asked.maxBytes, memory: c.loop.server.broker.ClaimMemory(c.scope), rack: asked.rack,
	}}
	for i := range a.reads {
		a.reads[i].offset = f.reads[i].next
	}
	backlog, least, most := a.measure()
	if backlog < most || least > most || most <= fetchBytesInline || f.failed() || c.net.Closed() {
		return
	}
	c.prefetch = a
	if a.working = asked.expected && a.memory.Reserve(a.frame+most, nil); a.working {
		a.render(most, true, func(answer []byte, _ bool, _ error) { a.ready(answer) })
	} else {
		a.ready(nil)
	}
}

func (a *prefetch) ready(answer []byte) {
	l := a.conn.loop
	a.working = false
	a.answer = answer
	if a.conn.prefetch != a {
		a.drop()
		return
	}
	a.memory.Resize(cap(answer))
	l.broker.SetTimer(&a.expiry, l.net.Now()+int64(prefetchKept), func(int64) { a.drop() })
	if a.waiter != nil {
		a.waiter.run() // what it may read is checked again
	}
}

// matches reports whether f is the expected fetch, and may be served. It reads nothing that the worker writes.
func (a *prefetch) matches(f *fetch) bool {
	same := f.header.version == a.header.version && f.maxBytes == a.maxBytes && f.minBytes == a.minBytes &&
		len(f.reads) == len(a.reads)
	for i := 0; same && i < len(f.reads); i++ {
		r, s := &f.reads[i], &a.reads[i]
		same = r.err == nil && r.partition == s.partition && r.offset == s.offset && r.maxBytes == s.maxBytes
	}
	return same
}

// tryServe reports whether f, whose partitions have just been checked, gets the answer that is made ahead.
func (a *prefetch) tryServe(f *fetch) bool {
	switch f.expected = a.matches(f); {
	case f.expected && a.working:
		a.waiter = f
	case f.expected && a.answer != nil && !a.failed():
		a.conn.prefetch = nil
		a.conn.loop.broker.StopTimer(&a.expiry)
		binary.BigEndian.PutUint32(a.answer[sizeBytes:], uint32(f.header.correlation))
		f.memory.Release()
		a.life = f.life
		a.conclude(a.answer)
		a.prefetchNext(f)
	default:
		a.drop()
		return false
	}
	return true
}

// drop frees the answer, at once or when it is ready.
func (a *prefetch) drop() {
	c := a.conn
	if c.prefetch == a {
		c.prefetch = nil
	}
	if !a.working {
		c.loop.broker.StopTimer(&a.expiry)
		c.loop.server.broker.Buffers().Put(a.answer)
		a.memory.Release()
	}
}
