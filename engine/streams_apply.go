package engine

import (
	"fmt"
	"slices"
	"unique"

	"ayder/internal/record"
)

// streamWriters is a stream's record of its writers.
type streamWriters struct {
	seq       string          // the last writer's sequence
	producers []producerEntry // the one that wrote last is last
	idBytes   int             // of all producers
}

type producerEntry struct {
	id         string
	epoch, seq uint64
}

// find is the producer's index, or -1. w may be nil.
func (w *streamWriters) find(id []byte) int {
	if w != nil {
		for i := len(w.producers) - 1; i >= 0; i-- {
			if w.producers[i].id == string(id) {
				return i
			}
		}
	}
	return -1
}

func (w *streamWriters) note(p *StreamProducer) {
	var id string
	if i := w.find(p.ID); i >= 0 {
		id = w.producers[i].id
		w.producers = slices.Delete(w.producers, i, i+1)
	} else {
		id = string(p.ID)
		w.idBytes += len(id)
		if len(w.producers) >= StreamProducersMax {
			w.idBytes -= len(w.producers[0].id)
			w.producers = slices.Delete(w.producers, 0, 1)
		}
	}
	w.producers = append(w.producers, producerEntry{id, p.Epoch, p.Seq})
}

// streamSet is the state that a change operates on: the in-flight streams when it is decided, and the applied ones once
// it is durable. Both steps therefore follow the same rules. Its methods match those of streamTable.
type streamSet interface {
	get(path []byte) *DurableStream
	edit(path []byte) *DurableStream
	put(path []byte, s *DurableStream)
	remove(path []byte)
}

// pendingStream is what a stream will be once the changes in flight are applied. Its index is not kept up.
type pendingStream struct {
	stream *DurableStream // nil: gone
	last   uint64         // offset of the last change
}

// decidedStreams is the streamSet for the change at offset assigned.
type decidedStreams struct{ *Streams }

func (f decidedStreams) get(path []byte) *DurableStream {
	if p, ok := f.pending[string(path)]; ok {
		return p.stream
	}
	return f.table.get(path)
}

func (f decidedStreams) edit(path []byte) *DurableStream {
	p, ok := f.pending[string(path)]
	if !ok {
		p.stream = f.table.get(path).clone()
	}
	f.put(path, p.stream)
	return p.stream
}

func (f decidedStreams) put(path []byte, s *DurableStream) {
	f.pending[string(path)] = pendingStream{s, f.assigned}
}

func (f decidedStreams) remove(path []byte) { f.put(path, nil) }

// appliedStreams is the streamSet for the change at offset next. After its last change a stream is no longer in flight.
type appliedStreams struct{ *Streams }

func (a appliedStreams) clearPending(path []byte) {
	if p, ok := a.pending[string(path)]; ok && p.last <= a.next {
		delete(a.pending, string(path))
	}
}

func (a appliedStreams) get(path []byte) *DurableStream { return a.table.get(path) }

func (a appliedStreams) edit(path []byte) *DurableStream {
	a.clearPending(path)
	return a.table.edit(path)
}

func (a appliedStreams) put(path []byte, s *DurableStream) {
	a.clearPending(path)
	a.table.put(path, s)
}

func (a appliedStreams) remove(path []byte) { a.table.remove(path) } // always after edit

// applyTo makes the change, which has that offset in StreamLog, and returns the stream. It returns nil if the change
// does not follow from the state.
func (c *streamChange) applyTo(set streamSet, offset uint64) *DurableStream {
	if c.op == streamCreate {
		return c.create(set, offset)
	}
	s := set.edit(c.path)
	if s == nil || !c.follows(s) {
		return nil
	}
	if c.op == streamDelete {
		deleteStream(set, c.path, s)
		return s
	}
	if c.op == streamAppend {
		s.write(c)
	}
	if s.NeedsRenewal(c.timeMs) {
		s.renew(c.timeMs)
		set.put(c.path, s)
	}
	return s
}

func (c *streamChange) follows(s *DurableStream) bool {
	return !s.Deleted && s.ID == c.id && s.Length == c.position && (!s.Closed || c.op != streamAppend)
}

func (c *streamChange) create(set streamSet, offset uint64) *DurableStream {
	s := &DurableStream{
		ID: offset + 1, contentType: unique.Make(c.spec.ContentType),
		Sliding: c.spec.Sliding, TTLMs: c.spec.TTLMs, ExpiryMs: c.spec.ExpiryMs,
	}
	if set.get(c.path) != nil {
		return nil
	}
	if len(c.spec.Source) > 0 {
		s.fork = &streamFork{source: string(c.spec.Source), position: c.position, cut: c.spec.Cut}
		source := set.edit(c.spec.Source)
		if source == nil || source.Deleted || source.ID != c.id || !s.inherit(set, source) {
			return nil
		}
		s.Length = s.inherited()
	}
	s.write(c)
	if s.Sliding {
		s.renew(c.timeMs)
	}
	set.put(c.path, s)
	return s
}

// inherit ties a fork to its source. False: that does not have what the fork wants.
func (s *DurableStream) inherit(set streamSet, source *DurableStream) bool {
	if source.ID >= s.ID || s.fork.position > source.Length || s.inherited() > source.Length {
		return false
	}
	source.forks++
	s.fork.depth, s.fork.id = source.depth()+1, source.offsetAt(set, s.fork.position).ID
	return true
}

func (s *DurableStream) depth() int {
	if s.fork == nil {
		return 0
	}
	return s.fork.depth
}

func (s *DurableStream) write(c *streamChange) {
	if len(c.data) > 0 {
		s.Length++
	}
	produced := len(c.producer.ID) > 0
	s.Closed, s.closedByProducer = c.closes, c.closes && produced
	if s.writers == nil && (produced || len(c.seq) > 0) {
		s.writers = new(streamWriters)
	}
	if produced {
		s.writers.note(&c.producer)
	}
	if len(c.seq) > 0 {
		s.writers.seq = string(c.seq)
	}
}

// deleteStream keeps s while it has forks. Otherwise it removes s, and the deleted sources that only s has kept.
func deleteStream(set streamSet, path []byte, s *DurableStream) {
	s.Deleted = true
	s.closedByProducer = false
	s.writers = nil
	set.put(path, s)
	for s.Deleted && s.forks == 0 {
		set.remove(path)
		if s.fork == nil {
			return
		}
		path = []byte(s.fork.source)
		s = set.edit(path)
		s.forks--
	}
}

func (e *Engine) applyStreams(sec section) error { return e.changeStreams(sec, nil) }

// changeStreams applies a section of StreamLog. A repair gives fit, which brings the state to where a change follows.
func (e *Engine) changeStreams(sec section, fit func(*streamChange)) error {
	st := &e.streams
	if sec.alreadyRestored(st.skipTo) {
		return nil
	}
	end := st.next + uint64(sec.Count)
	switch {
	case sec.Base != st.next || (sec.live && end > st.assigned):
		return fmt.Errorf("changes of streams start at offset %d, not %d: %w", sec.Base, st.next, ErrDiverged)
	case sec.Count == 0 || end < st.next:
		return fmt.Errorf("%d changes of streams: %w", sec.Count, record.ErrMalformed)
	}
	var r record.Record
	var c streamChange
	it := sec.Records()
	for ; it.Read(&r) && c.read(&r); st.next++ {
		if fit != nil {
			fit(&c)
		}
		s := c.applyTo(appliedStreams{st}, st.next)
		if s == nil {
			return fmt.Errorf("change of stream %q at offset %d: %w", c.path, st.next, ErrDiverged)
		}
		if len(c.data) > 0 {
			s.appends.add(st.next)
		}
		if c.op == streamDelete {
			e.freed.Add(1) // its size is not known; this tells the log to look
		} else {
			st.table.recount(s)
		}
	}
	if it.Err() != nil || st.next != end {
		return fmt.Errorf("change of a stream at offset %d: %w", st.next, record.ErrMalformed)
	}
	st.asOf, st.assigned = sec.index, max(st.assigned, end)
	st.noteMemory()
	return nil
}

func (s *Shard) rollbackStreams() {
	if st := &s.engine.streams; st.owner == s {
		clear(st.pending)
		st.assigned = st.next
	}
}
