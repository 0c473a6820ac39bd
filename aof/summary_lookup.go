package aof

import (
	"cmp"
	"errors"
	"slices"

	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// setTable says where the segment's stream table is: in a summary, or on the heap.
func (s *segment) setTable(y *summary, runs []*format.StreamRun) {
	s.loading.Lock()
	defer s.loading.Unlock()
	s.summary.Store(y)
	s.SetRuns(runs)
}

// Runs is the stream table of a segment that cannot be in a summary. For any other, use Log.table.
func (s *segment) Runs() []*format.StreamRun {
	if s.summary.Load() != nil {
		panic("bug: the stream table of a summarized segment is not on the heap")
	}
	return s.Segment.Runs()
}

// table returns the stream table of any segment. It may read a file and take maintenance, and does not fail
// because of damage.
func (l *Log) table(s *segment) ([]*format.StreamRun, error) {
	s.loading.Lock()
	runs, y := s.Segment.Runs(), s.summary.Load()
	s.loading.Unlock()
	if y == nil {
		return runs, nil
	}
	runs, err := l.readTable(s)
	if !errors.Is(err, ErrDamaged) {
		return runs, err
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	if s.removed.Load() {
		return nil, format.ErrGone
	}
	if y := s.summary.Load(); y != nil {
		if err := l.expandSummary(y); err != nil {
			return nil, err
		}
	}
	return s.Runs(), nil
}

// readTable reads a stream table from the head of its sidecar, which is rebuilt if need be.
func (l *Log) readTable(s *segment) ([]*format.StreamRun, error) {
	l.files.renameMu.RLock()
	_, runs, err := format.SidecarOf(l.fs, l.dir, s.Segment)
	l.files.renameMu.RUnlock()
	if s.removed.Load() { // the name may be its successor's
		return nil, format.ErrGone
	}
	if err != nil {
		err = l.files.withSidecar(s, func(side *format.Sidecar) (err error) {
			runs, err = side.Runs()
			return err
		})
	}
	return format.Table(runs), l.reportDamage(s, err)
}

// runIn returns the run of a stream that a sealed segment is known to hold.
func (l *Log) runIn(s *segment, id record.Stream) (*format.StreamRun, error) {
	side := s.side.Load()
	if side == nil && s.Cold() { // its sidecar is little more than the table, and its readers would not open it
		side, _ = l.files.sidecar(s)
	}
	if side != nil {
		if run := side.Run(id); run != nil {
			return run, nil
		}
	}
	runs, err := l.table(s)
	if run := format.FindRun(runs, id); run != nil {
		return run, nil
	}
	return nil, cmp.Or(err, error(&Damage{File: s.Path(), Reason: "the sidecar lacks a stream that its summary has"}))
}

// locate returns the span of the segment that holds offset, or else of the first one after it. The stream is nil after
// an error, or if there is nothing below end.
func (l *Log) locate(id record.Stream, offset, end uint64, block bool) (*stream, span, error) {
	for {
		st, err := l.streamAt(id, offset)
		if st == nil {
			return nil, span{}, err
		}
		sp, ok := st.find(offset)
		if ok && sp.seg.proxyOf != nil && sp.run.First < end {
			if !block {
				return nil, sp, ErrCold
			}
			if sp, err = l.resolve(sp, offset); err != nil && sp.seg.removed.Load() {
				continue // what the index has now is elsewhere
			}
		}
		if !ok || err != nil || sp.run.First >= end {
			return nil, sp, err
		}
		if d := sp.seg.tableLost.Load(); d != nil && sp.run.Count == 0 {
			return nil, sp, d
		}
		return st, sp, nil
	}
}

// resolve narrows the span of a summary to the member that holds offset, or else the first one after it. Sidecars that
// are open are asked first, so a reader that goes on in sequence reads no tables but those of its own segments. After
// an error, the span names the segment that has caused it.
func (l *Log) resolve(sp span, offset uint64) (span, error) {
	y := sp.seg.proxyOf
	id := sp.run.Stream
	first := sp.run.First
	open := func(i int) bool { return y.members[i].side.Load() != nil }
	for holders := y.Holders(id); len(holders) > 0; {
		i := len(holders) / 2
		if offset <= first {
			i = 0
		} else if k := slices.IndexFunc(holders, open); k >= 0 && !open(holders[i]) {
			i = k
		}
		s := y.members[holders[i]]
		run, err := l.runIn(s, id)
		switch {
		case err != nil || (run.First <= offset && offset < run.Next):
			return span{s, run}, err
		case run.Next <= offset:
			holders, first = holders[i+1:], run.Next
		default:
			holders, sp = holders[:i], span{s, run}
		}
	}
	return sp, nil
}
