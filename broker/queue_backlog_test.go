package broker

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
)

// dueLog is a partition with one message in each section, which is due at the given time or else at its offset.
type dueLog struct {
	Reader
	dues        []uint64
	reads, most int
}

func (l *dueLog) Read(_ record.Stream, at, _ uint64, _ bool, visit func(record.Section) bool) (uint64, error) {
	l.reads++
	if l.reads > l.most {
		return at, errors.New("the disk has failed")
	}
	m := record.Record{TimeMs: at, DeliverAtMs: l.dues[at]}
	visit(record.Section{Type: record.SectionRecords, Base: at, Count: 1, Body: m.AppendTo(nil)})
	return at + 1, nil
}

// allBut has every offset except its own.
type allBut []uint64

func (a allBut) Skip(offset uint64) uint64 {
	for slices.Contains(a, offset) {
		offset++
	}
	return offset
}

func (a allBut) Digest(from, to uint64) (n uint64) {
	for _, at := range a {
		if from <= at && at < to {
			n++
		}
	}
	return n
}

func TestTalliesAreExactAndReadLittle(t *testing.T) {
	const messages, startMs = 60_000, 1_000_000
	random, delays := rand.New(rand.NewPCG(1, 2)), []engine.Range{{First: 0, Next: 9000}, {First: 50_000, Next: 51_000}}
	log := &dueLog{dues: make([]uint64, messages), most: 5000}
	for _, r := range delays {
		for at := r.First; at < r.Next; at++ {
			if at < 5000 || random.IntN(3) > 0 {
				log.dues[at] = startMs + random.Uint64N(100_000)
			}
		}
	}
	var old []tally
	var cancelled allBut
	count := func(from, end, nowMs uint64) (whole bool) {
		w := tallier{ctx: t.Context(), reader: log, engine: engine.New(engine.Config{}), delays: delays, nowMs: nowMs}
		w.dueMs = func(m *record.Record, _ uint64) (uint64, bool) { return max(m.TimeMs, m.DeliverAtMs), true }
		w.unread = cancelled
		log.reads = 0
		whole = w.cover(engine.Range{First: from, Next: end}, old)
		old = w.tallies
		got, want := [2]uint64{0, math.MaxUint64}, [2]uint64{0, math.MaxUint64}
		for _, tally := range old {
			n, _ := tally.delayed(nowMs)
			got = [2]uint64{got[0] + n, min(got[1], tally.firstMs)}
		}
		for at := from; at < end; at++ {
			if slices.Contains(cancelled, at) {
				continue
			}
			want[1] = min(want[1], max(at, log.dues[at]))
			if log.dues[at] > nowMs {
				want[0]++
			}
		}
		if whole && got != want {
			t.Fatalf("from %d to %d at %d: delayed and earliest are %v, want %v", from, end, nowMs, got, want)
		}
		return whole
	}
	if count(0, 40_000, startMs) || !count(0, 40_000, startMs) {
		t.Fatal("a count that is cut short must say so, and the next must go on from there")
	}
	log.most = math.MaxInt
	count(0, 45_000, startMs+1000)
	if log.reads > 0 {
		t.Errorf("%d reads, although few have become due and no new message is delayed", log.reads)
	}
	for step := range uint64(60) {
		if step < 20 {
			cancelled = append(cancelled, 5000+step)
		}
		if !count(step*step*15, min(45_000+step*400, messages), startMs+1000+step*2000) || len(old) > 4 {
			t.Fatalf("step %d has left %d tallies, or is not whole", step, len(old))
		}
	}
}
