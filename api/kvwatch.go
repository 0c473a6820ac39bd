package api

import (
	"bytes"
	"errors"
	"strconv"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/keywatch"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// kvWatcher streams the changes of a namespace as events: put, delete, expire. An event's id is the change's offset in
// its bucket's stream. A list's last_event_id is one too, so a watch can follow a list without a gap.
//
// Overwritten values are eventually reclaimed. A watch that needs one sends the current state instead: a reset event, a
// put without an id for every key, and a synced event with the id to resume from. A client that disconnects in between
// gets it all again. Offsets count the changes of all namespaces in the bucket, so a reset may be unnecessary, but is
// never missed. A watch sleeps through the changes of other keys, so it is not reset when those are reclaimed.
type kvWatcher struct {
	stream   *eventStream
	keys     *keywatch.Watch
	bucket   uint32
	ns       []byte
	prefix   []byte           // with the namespace, as the stream has keys
	next     uint64           // offset of the change to look at next
	restored bool             // the client came with an id that is not of this log
	seen     broker.History   // that came with it
	moment   *engine.KVMoment // of a reset; only the bucket's loop touches this field
	state    *engine.KVPage   // what is left to send of the moment's current page; nil: changes are sent
}

// watch begins a stream of changes.
func (kv *keyValues) watch(x *exchange) (reply, error) {
	l := kv.loop
	a := &x.args
	if a.has(pLimit) || a.has(pAfter) {
		return reply{}, wire.ErrBadParameter.With("limit and after do not apply to watch=1")
	}
	w := &kvWatcher{bucket: engine.KVBucketOf(a.namespace), ns: bytes.Clone(a.namespace)}
	w.prefix = engine.AppendKVKey(nil, a.namespace, a.prefix)
	x.Stream = engine.KVStream(w.bucket)
	w.next = l.engine.KVEnd(w.bucket)
	if len(x.req.LastEventID) > 0 {
		if err := w.resume(l, x); err != nil {
			return reply{}, err
		}
	}
	return l.beginStream(x, true, w), nil
}

// resume moves w, which is at the end, to the request's Last-Event-ID.
func (w *kvWatcher) resume(l *loop, x *exchange) error {
	next, seen, ok := parseWatchID(x.req.LastEventID)
	if !ok {
		return wire.ErrBadParameter.With("Last-Event-ID %q is not a valid event id", x.req.LastEventID)
	}
	fork, err := l.server.broker.FindFork(&x.Request, seen)
	if err != nil {
		return err
	}
	w.next, w.restored = next, fork != nil || (next > w.next && !x.Follower) // a follower may just be behind
	w.seen = seen
	if w.restored {
		absent := &problem.Absent{Err: problem.OffsetOutOfRange, Shard: l.engine.ShardOf(x.Stream)}
		if wait := l.catchUp(x, absent); wait != nil {
			return wait
		}
	}
	return nil
}

// appendWatchID appends the id that stands for the changes below next. Having seen none needs no history.
func appendWatchID(b []byte, next uint64, history broker.History) []byte {
	if next == 0 {
		return append(b, "-1"...)
	}
	return history.AppendSuffix(strconv.AppendUint(b, next-1, 10))
}

// appendEventNumber appends the id of the event before next, which programs parse as a number.
func appendEventNumber(b []byte, next uint64) []byte {
	return appendWatchID(append(b, "id: "...), next, broker.History{})
}

// appendResumeID appends a block without data, as a partition's stream does after each event. It is no event, but
// gives the id to resume from its history.
func appendResumeID(b []byte, next uint64, history broker.History) []byte {
	return append(appendWatchID(append(b, "id:"...), next, history), '\n', '\n')
}

// parseWatchID is the reverse of appendWatchID.
func parseWatchID(id []byte) (next uint64, _ broker.History, ok bool) {
	if string(id) == "-1" {
		return 0, broker.History{}, true
	}
	offset, history, ok := broker.CutHistory(id)
	last, isOffset := parseUint(offset, 1<<63-1)
	return last + 1, history, ok && isOffset
}

// history covers the changes that w has read. Any goroutine may ask.
func (w *kvWatcher) history() broker.History {
	return w.stream.conn.loop.server.broker.HistoryOfKeys(w.bucket)
}

// begin sends an id, so that a client can resume if it is disconnected before the first change.
func (w *kvWatcher) begin(l *loop, s *eventStream) {
	w.stream = s
	if w.restored {
		w.next = 0 // the client must forget its id, which in time will stand for another change
		w.reset(l, problem.ReasonRestored)
	}
	wanted := []keywatch.Key{{Text: string(w.prefix), IsPrefix: true}}
	w.keys = l.keyWatches.Watch(engine.KVStream(w.bucket), wanted, "", s.notify)
	w.keys.AddPartition(w.next)
	s.write(w.id(l))
}

// id is the block that resumes the watch where it is.
func (w *kvWatcher) id(l *loop) []byte {
	history := w.seen // for as long as the client is ahead of this follower
	if w.next <= l.engine.KVEnd(w.bucket) {
		history = w.history()
	}
	return appendResumeID(nil, w.next, history)
}

// more sends what there is.
func (w *kvWatcher) more(l *loop, s *eventStream) {
	if w.stream == nil {
		w.begin(l, s)
	}
	for s.ready() {
		var end uint64
		if w.state != nil && len(w.state.Keys) == 0 && w.state.From != nil {
			w.fetchPage(l, w.state.From, false)
			return
		}
		if w.state == nil {
			if w.next, end = w.keys.Unread(w.bucket, w.next); w.next >= end {
				return
			}
		}
		w.sendChunk(l, end)
	}
}

// skippedTo implements filteringSource. A client that has only a part of the state must get no id.
func (w *kvWatcher) skippedTo(l *loop) []byte {
	if w.keys == nil || w.state != nil || !w.stream.ready() {
		return nil
	}
	w.next, _ = w.keys.Unread(w.bucket, w.next)
	return w.id(l)
}

// gone forgets the stream.
func (w *kvWatcher) gone(l *loop) {
	w.keys.Stop()
	w.owner(l).net.Post(w.releaseMoment)
}

// owner is the loop that has the bucket.
func (w *kvWatcher) owner(l *loop) *loop {
	return l.server.loops[l.engine.ShardOf(engine.KVStream(w.bucket))]
}

// releaseMoment runs on the owner.
func (w *kvWatcher) releaseMoment() {
	if w.moment != nil {
		w.moment.Release()
		w.moment = nil
	}
}

// sendChunk sends a chunk if its data is in memory, or has it built off the loop.
func (w *kvWatcher) sendChunk(l *loop, end uint64) {
	p := &kvChunk{w: w, memory: w.stream.conn.memory.beginChunk(), next: w.next, end: end}
	read := func(r broker.Reader, _ bool) error { return p.readState(r) }
	cost := broker.LongRead
	if w.state == nil {
		p.out = l.body[:0]
		err := p.read(l.broker.Reader(), false)
		l.body = p.out[:0]
		if !errors.Is(err, broker.ErrCold) || p.next != w.next {
			w.take(l, p, err, w.stream.write)
			return
		}
		read, cost = p.read, l.server.broker.ReadCost(engine.KVStream(w.bucket), p.next, end, end)
	}
	w.stream.offload(renderJob{&p.out, streamChunkBytes, cost, read}, func(err error) {
		w.take(l, p, err, w.stream.writePooled)
	})
}

// take sends a chunk.
func (w *kvWatcher) take(l *loop, p *kvChunk, err error, write func([]byte)) {
	switch {
	case err != nil && !errors.Is(err, broker.ErrCold):
		w.stream.fail(problem.Damaged.With("%v", err))
		return
	case p.state != nil:
		w.state = p.state
		if p.state.From == nil && len(p.state.Keys) == 0 {
			w.state, w.next = nil, p.next
		}
	case p.hole && p.next == w.next:
		w.reset(l, resetCompacted)
		return
	default:
		w.next = p.next
	}
	if len(p.out) == 0 && p.memory.need > 0 && !w.stream.awaitMemory() {
		w.sendLarge(l)
	}
	write(p.out)
}

// sendLarge sends the next change, or the next key of the state, as a shared chunk.
func (w *kvWatcher) sendLarge(l *loop) {
	key, state := sharedChunkKey{stream: engine.KVStream(w.bucket), offset: w.next}, w.state
	if state != nil {
		key.offset, key.style = state.Keys[0].Offset, "state"
	}
	w.stream.share(key, func(shared *sharedChunk, r broker.Reader) (err error) {
		p := kvChunk{w: w, next: key.offset, end: key.offset + 1}
		if state != nil {
			err = p.present(r, state.Keys[0])
		} else {
			err = p.read(r, true)
		}
		shared.text = p.out
		return err
	}, func(shared *sharedChunk) {
		switch {
		case shared.err != nil:
			w.stream.fail(problem.Damaged.With("%v", shared.err))
		case state != nil:
			w.state = &engine.KVPage{Keys: state.Keys[1:], From: state.From, Next: state.Next}
		case len(shared.text) == 0:
			w.reset(l, resetCompacted)
		default:
			w.next++
		}
	})
}

// reset begins to send the state.
func (w *kvWatcher) reset(l *loop, reason string) {
	w.stream.write(append(appendReset(nil, reason), '\n'))
	w.fetchPage(l, w.prefix, true)
}

// fetchPage gets keys of the state from the owner. If the client was too slow for its moment, it starts over.
func (w *kvWatcher) fetchPage(l *loop, from []byte, first bool) {
	if w.stream.over { // nobody would release the moment
		return
	}
	w.stream.busy = true
	owner := w.owner(l)
	owner.net.Post(func() {
		if first {
			w.moment = owner.broker.Shard().KV().Moment(w.bucket)
		}
		keys, ok := w.moment.Page(w.prefix, from)
		if keys.From == nil {
			w.releaseMoment()
		}
		l.net.Post(func() {
			w.state, w.stream.busy = &keys, false
			if !ok {
				w.reset(l, resetCompacted)
			}
			w.stream.resume()
		})
	})
}

// kvChunk is a chunk of a watch while it is being made, by any goroutine.
type kvChunk struct {
	w      *kvWatcher      // which is not changed meanwhile
	memory *responseMemory // nil: it is shared
	out    []byte
	next   uint64 // behind the last change looked at
	end    uint64
	hole   bool // the change at next is not there any more

	state *engine.KVPage // of the state, not of changes: what is left of the page
}

// fits reports whether there is memory for a key and value of that size.
func (p *kvChunk) fits(size int) bool {
	return p.memory == nil || (len(p.out) < streamChunkBytes && p.memory.Fits(len(p.out)+page.Estimate(size)))
}

// read renders changes until the chunk is large enough, or the end or a hole is reached.
func (p *kvChunk) read(r broker.Reader, block bool) error {
	full := false
	_, err := r.Read(engine.KVStream(p.w.bucket), p.next, p.end, block, func(s record.Section) bool {
		if s.Base > p.next {
			p.hole = true
			return false
		}
		full = !p.section(&s)
		return !full
	})
	if err == nil && !full && p.next < p.end {
		p.hole = true
	}
	return err
}

// section returns false when the chunk is full.
func (p *kvChunk) section(s *record.Section) bool {
	it := s.Records()
	offset := s.Base
	if offset < p.next {
		it.Skip(int(p.next - offset))
		offset = p.next
	}
	var m record.Record
	history := p.w.history()
	for offset < p.end && it.Read(&m) {
		if c, ok := engine.ReadKVChange(&m); ok && bytes.HasPrefix(m.Key, p.w.prefix) {
			if !p.fits(len(m.Key) + len(m.Value)) {
				return false
			}
			p.out = append(appendEventNumber(p.out, offset+1), '\n')
			p.out = appendResumeID(p.w.appendEvent(p.out, &c), offset+1, history)
		}
		offset++
		p.next = offset
	}
	return len(p.out) < streamChunkBytes
}

// appendEvent renders a change, but for its id.
func (w *kvWatcher) appendEvent(b []byte, c *engine.KVChange) []byte {
	switch {
	case c.Put:
		b = append(b, "event: put\ndata: {"...)
	case c.Expired:
		b = append(b, "event: expire\ndata: {"...)
	default:
		b = append(b, "event: delete\ndata: {"...)
	}
	b = jsonscan.AppendUintMember(page.AppendBytes(b, "key", c.Key, false), "cas", c.CAS)
	if c.Put {
		if c.Expiry == 0 {
			b = append(b, `,"expiry_ms":null`...)
		} else {
			b = jsonscan.AppendUintMember(b, "expiry_ms", w.stream.conn.loop.server.broker.DateMs(c.Expiry))
		}
		b = append(page.Grow(b, page.Estimate(len(c.Value))), `,"value":"`...)
		b = page.AppendBase64(b, c.Value)
		b = w.history().AppendMember(append(b, '"'))
	}
	return append(b, '}', '\n', '\n')
}

// readState renders the next keys of the state. It leaves the watcher's state unchanged, and produces its successor.
func (p *kvChunk) readState(r broker.Reader) (err error) {
	w, s := p.w, *p.w.state
	p.state, p.next = &s, s.Next
	now := w.stream.conn.loop.server.broker.NowMs()
	for ; len(s.Keys) > 0 && err == nil; s.Keys = s.Keys[1:] {
		switch k := s.Keys[0]; {
		case k.Expiry != 0 && k.Expiry <= now: // its record comes, or has come
		case !p.fits(len(k.Full) + int(k.Size)):
			return nil
		default:
			err = p.present(r, k)
		}
	}
	if s.From == nil && err == nil {
		p.out = append(appendEventNumber(p.out, p.next), "\nevent: synced\ndata: {}\n\n"...)
		p.out = appendResumeID(p.out, p.next, w.history())
	}
	return err
}

// present renders a key of the state. A missing value has since been overwritten, which the later changes will show.
func (p *kvChunk) present(r broker.Reader, e engine.KVPageKey) error {
	_, err := r.Read(engine.KVStream(p.w.bucket), e.Offset, e.Offset+1, true, func(s record.Section) bool {
		it := s.Records()
		var m record.Record
		if s.Base > e.Offset {
			return false
		}
		it.Skip(int(e.Offset - s.Base))
		if !it.Read(&m) || !bytes.Equal(m.Key, e.Full) {
			return false
		}
		if c, ok := engine.ReadKVChange(&m); ok {
			p.out = p.w.appendEvent(p.out, &c)
		}
		return false
	})
	return err
}
