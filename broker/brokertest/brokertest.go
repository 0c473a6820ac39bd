// Package brokertest holds helpers shared by the tests of the broker and its front ends. It does not import the broker,
// so the broker's own tests can use it.
package brokertest

import (
	"sync"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/netpoll"
)

// Log is a log in memory whose commits a test can hold back and fail. Use its fields only inside Set.
type Log struct {
	mu sync.Mutex

	Index  uint64   // of the last frame
	TimeMs uint64   // of the last frame; no later one is earlier
	Frames [][]byte // that are committed

	Hold    bool     // commits wait for Release
	Held    []func() // each lets one of them go
	Failure error    // of commits
	Refusal error    // of Admit
	Busy    int      // the loop, from 1, that may open no batch; 0: none

	Cold   bool   // reads have to block,
	Warm   int    // after so many sections
	Damage error  // of reads
	Gate   func() // if set, called before each read that may block
	Reads  int    // that may block
}

// Writer is one loop's way into a Log.
type Writer struct {
	*Log
	loop *netpoll.Loop
}

// Writer returns the writer for a loop.
func (l *Log) Writer(loop *netpoll.Loop) Writer { return Writer{l, loop} }

// Commits is how many commits are held back.
func (l *Log) Commits() (n int) {
	l.Set(func(l *Log) { n = len(l.Held) })
	return n
}

// Admit implements broker.Log.
func (w Writer) Admit() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.Busy != 0 && w.Busy == w.loop.Index()+1 {
		return aof.ErrBusy
	}
	return w.Refusal
}

// Deliver implements broker.Log.
func (w Writer) Deliver() {}

// Append implements broker.Log.
func (w Writer) Append(b *record.Batch) {
	w.PrepareAppend(b)
	w.AppendPrepared([]*record.Batch{b})
}

// PrepareAppend implements broker.Log.
func (w Writer) PrepareAppend(b *record.Batch) { b.Prepared = w.loop }

// AppendPrepared implements broker.Log.
func (w Writer) AppendPrepared(parts []*record.Batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Index++
	b := record.Joined(parts)
	w.TimeMs = max(w.TimeMs, b.TimeMs)
	frame := b.Seal(record.Header{Index: w.Index, Term: 1, TimeMs: w.TimeMs}, 1)
	store := sync.OnceValue(func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.Failure == nil {
			w.Frames = append(w.Frames, frame)
		}
		return w.Failure
	})
	for _, part := range parts {
		part.SealedIn(frame)
	}
	complete := func() {
		for _, part := range parts {
			part.Prepared.(*netpoll.Loop).Post(func() { part.Done(part, store()) })
		}
	}
	if w.Hold {
		w.Held = append(w.Held, complete)
		return
	}
	complete()
}

// CancelPrepared implements broker.Log.
func (w Writer) CancelPrepared(parts []*record.Batch) {
	for _, part := range parts {
		part.Prepared.(*netpoll.Loop).Post(func() { part.Done(part, aof.ErrFailed) })
	}
}

// Release lets the held commits go, in order.
func (l *Log) Release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.Held {
		f()
	}
	l.Held, l.Hold = nil, false
}

// Set runs f, which may read and change the fields.
func (l *Log) Set(f func(*Log)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l)
}

// Read implements broker.Reader.
func (l *Log) Read(s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool) (uint64, error) {
	l.mu.Lock()
	if gate := l.Gate; gate != nil && block {
		l.mu.Unlock()
		gate()
		l.mu.Lock()
	}
	defer l.mu.Unlock()
	if l.Damage != nil && block == l.Cold {
		return offset, l.Damage
	}
	if block {
		l.Reads++
	}
	visited := 0
	for _, frame := range l.Frames {
		h, err := record.ReadHeader(frame) // verifying every checksum on every read would dominate the tests
		if err != nil {
			return offset, err
		}
		f := record.Frame{Header: h, Payload: frame[record.FrameHeaderBytes:h.Size]}
		it := f.Iter()
		for sec, ok := it.Next(); ok; sec, ok = it.Next() {
			last := sec.Base + uint64(sec.Count)
			if sec.Type != record.SectionRecords || sec.Stream != s || last <= offset || sec.Base >= end {
				continue
			}
			visited++
			if l.Cold && !block && visited > l.Warm {
				return offset, aof.ErrCold
			}
			sec.FrameMs = h.TimeMs
			if !visit(sec) {
				return offset, nil
			}
			offset = last
		}
	}
	return offset, nil
}

// ReadSince implements broker.Reader.
func (l *Log) ReadSince(s record.Stream, offset, end, sinceMs uint64, visit func(record.Section) bool) (uint64, error) {
	return l.Read(s, offset, end, true, func(sec record.Section) bool {
		it := sec.Records()
		for m, ok := it.Next(); ok; m, ok = it.Next() {
			if m.TimeMs >= sinceMs {
				return visit(sec)
			}
		}
		return true
	})
}
