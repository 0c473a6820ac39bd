package broker

import (
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
)

// findEvicted returns the file that has an evicted offset, or nil if its entry cannot be read. It also returns the
// highest place at or below the offset that the topic's manifest knows, or the zero Mark. It reads only the log.
func findEvicted(e *engine.Engine, r Reader, s record.Stream, offset uint64) (in *engine.TierFile, below engine.Mark) {
	m, n := e.Manifest(s.Topic), int(s.Partition)
	switch {
	case m == nil || n >= len(m.Local):
		return nil, below
	case offset >= m.Local[n].Offset:
		return nil, m.Local[n]
	}
	for low, high := m.First, m.Evicted; low < high; {
		middle := low + (high-low)/2
		switch f := firstTierFile(r, s.Topic, middle, high); {
		case f == nil:
			high = middle
		case n >= len(f.Parts): // The partition is younger than the file.
			low = f.Number + 1
		case f.Parts[n].End.Offset <= offset:
			below, low = f.Parts[n].End.Mark, f.Number+1
		case f.Parts[n].First <= offset:
			in, high = f, middle
		default:
			high = middle
		}
	}
	return in, below
}

// firstTierFile returns the first entry of a manifest in [first, end), or nil if none can be read.
func firstTierFile(r Reader, topic uint32, first, end uint64) (f *engine.TierFile) {
	_, _ = r.Read(engine.ManifestStream(topic), first, end, true, func(sec record.Section) bool {
		if eval.IsGap(&sec) {
			return true
		}
		it := sec.Records()
		it.Skip(int(max(first, sec.Base) - sec.Base))
		if m, ok := it.Next(); ok && sec.Base < end {
			if entry, err := engine.ReadTierFile(&m); err == nil {
				f = entry
			}
		}
		return false
	})
	return f
}
