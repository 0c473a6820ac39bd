package engine

import "ayder/internal/record"

// LocalFloor is the offset below which a stream's messages are only in the files of its manifest. It only rises. Any
// goroutine may ask; it does not allocate.
func (e *Engine) LocalFloor(s record.Stream) uint64 {
	if m := e.Manifest(s.Topic); m != nil && int(s.Partition) < len(m.Local) {
		return m.Local[s.Partition].Offset
	}
	return 0
}

// LocalFrom is the first offset that the log must hold: NeededFrom, or the local floor if that is higher.
func (e *Engine) LocalFrom(s record.Stream) (offset uint64, kept bool) {
	offset, kept = e.NeededFrom(s)
	return max(offset, e.LocalFloor(s)), kept
}
