package aof

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// span is a run and its location.
type span struct {
	seg *segment
	run *format.StreamRun
}

// stream is all that the log has of one partition.
type stream struct {
	mu       sync.Mutex
	spans    []span // in offset order, and in log order
	messages uint64
	bytes    uint64
	allRuns  *atomic.Int64 // index.runs
}

// find returns the span that holds offset, or the first one after it.
func (st *stream) find(offset uint64) (span, bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	i := st.search(offset)
	if i == len(st.spans) {
		return span{}, false
	}
	return st.spans[i], true
}

// search is find by position in spans, under mu.
func (st *stream) search(offset uint64) int {
	return sort.Search(len(st.spans), func(i int) bool { return st.spans[i].run.Next > offset })
}

// hotEntries copies entries of r from offset on, as many as fit dst; ok is false when they are not on the heap.
func (st *stream) hotEntries(r *format.StreamRun, offset uint64, dst []format.Entry) (_ []format.Entry, ok bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if r.Heap == nil {
		return nil, false
	}
	return r.Heap.From(offset, dst), true
}

// add puts a section of the frame at pos of seg into the index. It reports offsets that do not grow.
func (st *stream) add(seg *segment, sec *record.Section, pos int64) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	n := len(st.spans)
	if n > 0 && sec.Base < st.spans[n-1].run.Next {
		return false
	}
	if n == 0 || st.spans[n-1].seg != seg {
		st.spans = append(st.spans, span{seg, seg.NewRun(sec.Stream)})
		st.allRuns.Add(1)
		n++
	}
	st.spans[n-1].run.Add(sec, pos)
	st.messages += uint64(sec.Count)
	st.bytes += format.SectionBytes(sec)
	return true
}

// attach adds a run that was read from a sidecar.
func (st *stream) attach(seg *segment, r *format.StreamRun) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	if n := len(st.spans); n > 0 && r.First < st.spans[n-1].run.Next {
		return false
	}
	st.spans = append(st.spans, span{seg, r})
	st.allRuns.Add(1)
	st.messages += r.Messages
	st.bytes += r.Bytes
	return true
}

// replace replaces a stream's runs in neighbouring segments with its runs in new ones. Either list may be empty.
func (st *stream) replace(olds []*format.StreamRun, with []span) {
	st.mu.Lock()
	defer st.mu.Unlock()
	var i int
	if len(olds) > 0 {
		i = slices.IndexFunc(st.spans, func(sp span) bool { return sp.run == olds[0] })
	} else {
		i = sort.Search(len(st.spans), func(i int) bool { return st.spans[i].seg.First > with[0].seg.First })
	}
	for _, r := range olds {
		st.messages -= r.Messages
		st.bytes -= r.Bytes
	}
	for _, sp := range with {
		st.messages += sp.run.Messages
		st.bytes += sp.run.Bytes
	}
	st.spans = slices.Replace(st.spans, i, i+len(olds), with...)
	st.allRuns.Add(int64(len(with) - len(olds)))
}

// index is the map of streams.
//
// The index locates a stream's records from a given offset on, in two steps, both sorted by offset:
//
//	stream ──► runs, one per segment that has records of it ──► entries, one per section
//	           (first, next, messages, bytes)                   (base offset, frame position, section position)
//
// Runs are on the heap, and Open reads them from the sidecars' stream tables. Where there are many, old segments share
// one run for each stream (summary.go). Entries stay on the heap while the segment has its image, so a loop finds hot
// records without touching a file or a mapping; older entries are in the sidecar.
//
// Append adds entries before the batch is durable. That is safe because readers never ask for more than the caller
// knows to be visible. Only one loop at a time appends to a stream, so its offsets increase; the stream's lock is for
// readers.
type index struct {
	mu      sync.RWMutex
	streams map[record.Stream]*stream
	runs    atomic.Int64 // of all streams; only read as an estimate
}

// IndexBytes estimates the heap that the index takes for each stream's part of each segment or summary. Any goroutine
// may ask, and it takes no lock.
func (l *Log) IndexBytes() int64 { return l.index.runs.Load() * runBytes }

func newIndex() *index { return &index{streams: make(map[record.Stream]*stream)} }

// get returns the stream, or nil.
func (x *index) get(s record.Stream) *stream {
	x.mu.RLock()
	st := x.streams[s]
	x.mu.RUnlock()
	return st
}

// getOrAdd returns the stream, a new one if need be.
func (x *index) getOrAdd(s record.Stream) *stream {
	if st := x.get(s); st != nil {
		return st
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	st := x.streams[s]
	if st == nil {
		st = &stream{allRuns: &x.runs}
		x.streams[s] = st
	}
	return st
}

// addFrame puts every records section of a frame into the index. The sections were checked by whoever made or
// verified the frame. The error wraps ErrDamaged if the offsets of a stream do not grow.
func (x *index) addFrame(seg *segment, f *record.Frame, pos int64) error {
	return format.IndexSections(f, func(sec record.Section) bool { return x.getOrAdd(sec.Stream).add(seg, &sec, pos) })
}

// dropHeapEntries gives up the heap entries of a segment whose sidecar has them.
func (x *index) dropHeapEntries(seg *segment) {
	for _, r := range seg.Runs() {
		st := x.get(r.Stream)
		st.mu.Lock()
		r.Heap = nil
		st.mu.Unlock()
	}
}

// drop takes a segment out of the index.
func (x *index) drop(seg *segment) { x.replace([]*segment{seg}) }

// replace replaces the index data of neighbouring segments with that of new ones.
func (x *index) replace(olds []*segment, now ...*segment) {
	had := make(map[record.Stream][]*format.StreamRun)
	for _, s := range olds {
		for _, r := range s.Runs() {
			had[r.Stream] = append(had[r.Stream], r)
		}
	}
	has := make(map[record.Stream][]span)
	for _, s := range now {
		for _, r := range s.Runs() {
			has[r.Stream] = append(has[r.Stream], span{s, r})
		}
	}
	for s, spans := range has {
		if had[s] == nil { // a refill has brought it
			x.getOrAdd(s).replace(nil, spans)
		}
	}
	for s, runs := range had {
		x.get(s).replace(runs, has[s])
	}
}
