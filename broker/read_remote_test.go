package broker

import (
	"errors"
	"fmt"
	"testing"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// twoTiers has twelve messages: in a log with sections of three, which has freed all that it may, and in a store.
type twoTiers struct {
	Remote
	*fixture
	p        *engine.Partition
	sections []record.Section
	down     error
	logErr   error // of a read that eviction overtakes
}

func newTwoTiers(t *testing.T) *twoTiers {
	w := &twoTiers{fixture: newFixture(t, 1)}
	w.p = w.create("t", 1).Partition(0)
	testkit.Must(t, w.call().SetTierRule("t", &engine.TierSettings{}))
	for base := uint64(0); base < 12; base += 3 {
		testkit.Must(t, <-w.append(w.p, "", "", ""))
		sec := record.Section{Type: record.SectionRecords, Base: base, Count: 3}
		for i := range uint64(3) {
			sec.Body = (&record.Record{TimeMs: base + i}).AppendTo(sec.Body)
		}
		w.sections = append(w.sections, sec)
	}
	return w
}

func (w *twoTiers) evict(floor uint64) {
	id := w.p.Stream().Topic
	old, next := w.Engine().Manifest(id), engine.Manifest{Topic: id, Name: "t", Folder: "t/x"}
	if old != nil {
		next = *old
	}
	end := engine.TierEnd{Mark: engine.Mark{Offset: floor}}
	f := &engine.TierFile{
		Number: next.Next, Name: "f", Parts: []engine.TierPart{{First: w.Engine().LocalFloor(w.p.Stream()), End: end}},
	}
	next.Next++
	next.Evicted, next.Files = next.Next, next.Next
	next.Ends, next.Local = []engine.TierEnd{end}, []engine.Mark{end.Mark}
	_, err := w.call().PutManifest(id, old, &next, f)
	testkit.Must(w.t, err)
}

func (w *twoTiers) Read(q RemoteRead, visit func(record.Section) bool) error {
	for _, sec := range w.sections {
		end := min(sec.Base+uint64(sec.Count), q.End)
		for at := max(sec.Base, q.Offset); w.down == nil && at < end; at += 3 {
			if !visit(CutSection(sec, at, min(at+3, end))) {
				return nil
			}
		}
	}
	return w.down
}

type freeingLog struct{ *twoTiers }

func (l freeingLog) Read(s record.Stream, at, end uint64, _ bool, visit func(record.Section) bool) (uint64, error) {
	for _, sec := range l.sections {
		switch behind := sec.Base + uint64(sec.Count); {
		case behind <= at || sec.Base >= end:
		case behind > l.Engine().LocalFloor(s):
			at = behind
			if !visit(sec) {
				return at, nil
			}
		case l.logErr != nil:
			return at, l.logErr
		}
	}
	return at, nil
}

func (l freeingLog) ReadSince(s record.Stream, at, end, _ uint64, visit func(record.Section) bool) (uint64, error) {
	return l.Read(s, at, end, true, visit)
}

func (w *twoTiers) reader() Reader { return newTopicReader(w.Engine(), freeingLog{w}, w, &w.clock) }

func TestAReadGetsEachMessageOnceWhereverEvictionMeetsIt(t *testing.T) {
	for _, c := range []struct {
		before, during uint64 // the local floor; the second comes when offset 5 is visited
		logErr         error
	}{{0, 0, nil}, {4, 0, nil}, {12, 0, nil}, {0, 10, nil}, {0, 12, nil}, {7, 11, nil}, {0, 9, errors.New("gone")}} {
		for _, search := range []bool{false, true} {
			w := newTwoTiers(t)
			w.logErr = c.logErr
			if c.before > 0 {
				w.evict(c.before)
			}
			var got []uint64
			visit := func(sec record.Section) bool {
				var m record.Record
				for it, at := sec.Records(), sec.Base; it.Read(&m) && m.TimeMs == at; at++ {
					got = append(got, at)
					if at == 5 && c.during > 0 {
						w.evict(c.during)
					}
				}
				return true
			}
			var next uint64
			var err error
			if search {
				next, err = w.reader().ReadSince(w.p.Stream(), 0, 12, 0, visit)
			} else {
				next, err = w.reader().Read(w.p.Stream(), 0, 12, true, visit)
			}
			if fmt.Sprint(got, next, err) != "[0 1 2 3 4 5 6 7 8 9 10 11] 12 <nil>" {
				t.Errorf("%+v, search %v: got %v, %d, %v", c, search, got, next, err)
			}
		}
	}
}

func TestAReadOfEvictedMessagesEndsWhereItCannotGoOn(t *testing.T) {
	w := newTwoTiers(t)
	w.evict(7)
	s := w.p.Stream()
	for _, c := range []struct {
		block, more bool
		down, want  error
		next        uint64
	}{
		{block: false, more: true, want: ErrCold, next: 1},
		{block: true, more: true, down: problem.TierUnavailable, want: problem.TierUnavailable, next: 1},
		{block: true, more: false, next: 3},
	} {
		w.down = c.down
		next, err := w.reader().Read(s, 1, 12, c.block, func(record.Section) bool { return c.more })
		if next != c.next || err != c.want {
			t.Errorf("%+v: got %d, %v", c, next, err)
		}
	}
	if w.Broker.FetchedEnd(s, 6, 12) != 6 || w.Broker.FetchedEnd(s, 7, 12) != 12 {
		t.Error("a node without a store has fetched something, or must fetch what is local")
	}
}

func TestALocalReadDoesNotAllocate(t *testing.T) {
	w := newTwoTiers(t)
	r, log := newTierReader(w.Engine(), nil), Reader(freeingLog{w})
	q := tierRead{stream: w.p.Stream(), end: 12}
	visit := func(record.Section) bool { return true }
	if n := testing.AllocsPerRun(100, func() { _, _ = r.read(log, q, visit) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
