package broker

import "ayder/internal/record"

// seekingReader is a Reader that cuts off the front of a large section, up to shortly before the wanted offset.
//
// Messages are found by walking their section, and one produce may put a million into it. A group that takes them one
// by one would walk it for each. So this remembers positions in the section that it last read of each partition.
type seekingReader struct {
	Reader
	sections map[record.Stream]*sectionMarks
}

type sectionMarks struct {
	base      uint64
	positions []int // of every queueSeekStep-th message, as far as the section was walked
}

// Read is Reader's.
func (r *seekingReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	return r.Reader.Read(s, offset, end, block, func(sec record.Section) bool {
		if offset >= sec.Base+queueSeekStep {
			r.marksOf(s, sec.Base).seek(&sec, offset)
		}
		return visit(sec)
	})
}

func (r *seekingReader) marksOf(s record.Stream, base uint64) *sectionMarks {
	if r.sections == nil {
		r.sections = map[record.Stream]*sectionMarks{}
	}
	if m := r.sections[s]; m == nil || m.base != base {
		r.sections[s] = &sectionMarks{base: base, positions: []int{0}}
	}
	return r.sections[s]
}

// seek has sec begin at the last mark that is not above offset. A malformed section stays as it is.
func (m *sectionMarks) seek(sec *record.Section, offset uint64) {
	mark := int((offset - m.base) / queueSeekStep)
	for len(m.positions) <= mark {
		last := m.positions[len(m.positions)-1]
		size, ok := record.SkipRecords(sec.Body[last:], queueSeekStep)
		if !ok {
			return
		}
		m.positions = append(m.positions, last+size)
	}
	skipped := mark * queueSeekStep
	sec.Base += uint64(skipped)
	sec.Count -= uint32(skipped)
	sec.Body = sec.Body[m.positions[mark]:]
}
