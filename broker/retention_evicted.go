package broker

import (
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
	// An entry that cannot be read must not stop a deletion, and a lower mark only leaves more to be counted.
	before, in, _ := ManifestSearch{Manifest: m, Log: r, Engine: e}.Holding(n, offset)
	return in, before.Part(n).End.Mark
}
