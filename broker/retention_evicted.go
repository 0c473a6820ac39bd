package broker

import (
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
)

// tierMarkBelow returns the highest place at or below an offset that the topic's manifest knows, or the zero Mark. It
// reads only the log.
func (b *Broker) tierMarkBelow(r Reader, s record.Stream, offset uint64) (found engine.Mark) {
	m, n := b.Engine().Manifest(s.Topic), int(s.Partition)
	switch {
	case m == nil || n >= len(m.Local):
		return found
	case offset >= m.Local[n].Offset:
		return m.Local[n]
	}
	for low, high := m.First, m.Evicted; low < high; {
		middle := low + (high-low)/2
		switch f := firstTierFile(r, s.Topic, middle, high); {
		case f == nil:
			high = middle
		case n >= len(f.Parts): // The partition is younger than the file.
			low = f.Number + 1
		case f.Parts[n].End.Offset <= offset:
			found, low = f.Parts[n].End.Mark, f.Number+1
		default:
			high = middle
		}
	}
	return found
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
