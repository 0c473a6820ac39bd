package api

import "ayder/internal/record"

// readLog reads the log around the gaps that a repair has left (engine.Gap). It shows a gap as a section without
// records whose Base is where the stream goes on.
func (r memoryReader) readLog(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	for _, g := range r.engine.Gaps(s, offset) {
		if max(g.First, offset) >= end {
			break
		}
		more := true
		next, err := r.log.Read(s, offset, g.First, block, func(sec record.Section) bool {
			more = visit(sec)
			return more
		})
		if err != nil || !more || next < g.First {
			return next, err
		}
		if offset = min(g.Next, end); !visit(record.Section{Stream: s, Base: offset}) {
			return offset, nil
		}
	}
	return r.log.Read(s, offset, end, block, visit)
}

// awaited is where a page's first message is or will be. A gap is no reason to end a long poll.
func (l *loop) awaited(pg *page) cursor {
	return cursor{pg.stream, l.server.options.Engine.SkipGaps(pg.stream, pg.first)}
}

func isGap(sec *record.Section) bool { return sec.Count == 0 }
