package broker

import (
	"testing"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// The tier store cuts sections where it likes. A letter that an interrupted move does not find is written twice.
func TestAnInterruptedMoveFindsAllItsEvictedLetters(t *testing.T) {
	const queue = 7
	const first, next = 1, 8
	for _, floor := range []uint64{2, 5, 6, 12} {
		w := newTwoTiers(t)
		w.sections = []record.Section{
			{Count: first}, {Base: first, Count: next - first}, {Base: next, Count: 12 - next},
		}
		for i := range w.sections {
			sec := &w.sections[i]
			sec.Type = record.SectionRecords
			for n := range uint64(sec.Count) {
				m := record.Record{Letter: i == 1}
				if m.Letter {
					id := engine.Receipt{Queue: queue, QueueRef: engine.QueueRef{Stream: w.p.Stream(), Offset: n}}
					m.Headers = record.AppendHeader(nil, []byte(deadID), id.AppendTo(nil))
				}
				sec.Body = m.AppendTo(sec.Body)
			}
		}
		w.evict(floor)
		w.options.Remote, w.options.NewReader = w, func() Reader { return freeingLog{w} }
		move := deadLetterWriter{
			Call: w.call(), id: queue, flagged: true, into: w.p, from: engine.QueueRef{Stream: w.p.Stream()},
		}
		testkit.Must(t, move.findWritten())
		if len(move.written) != next-first || move.firstOffset != first || move.nextOffset != next {
			t.Errorf("local floor %d: %d letters, from %d to %d", floor, len(move.written), move.firstOffset,
				move.nextOffset)
		}
	}
}
