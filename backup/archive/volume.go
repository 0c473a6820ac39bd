package archive

import (
	"fmt"

	"ayder/aof"
)

// A restore writes all segments of the newest state, also those that the log has deleted or shrunk since the last
// point. What the log still has takes no more room in a restore than it does now. So the restore fits the log's own
// volume as long as that surplus fits the free space. A point ends the surplus.

// Volume is the disk of a Writer's log.
type Volume interface {
	// SegmentBytes is the size of all segments that Log.Contents would list. It costs next to nothing.
	SegmentBytes() int64
	// GrownPieces is aof.Log.GrownPieces.
	GrownPieces() []aof.Piece
	// FreeBytes is the space that the log could still take.
	FreeBytes() (free int64, known bool)
}

// surplus returns by how much the newest state is larger than the log, before compression, and the free space. It
// returns zeros if that is not known, or if it is less than a point would upload besides segments. The log's reserve
// makes up for so little.
func (w *Writer) surplus() (bytes, free int64) {
	s := &w.newest
	if w.o.Volume == nil || len(s.Files) == 0 {
		return 0, 0
	}
	bytes = s.segmentBytes - w.o.Volume.SegmentBytes() + w.grownBytes()
	if bytes <= s.checkpointBytes || bytes <= s.checkpointBytes+listBytes(s.Files) {
		return 0, 0
	}
	free, known := w.o.Volume.FreeBytes()
	if !known {
		return 0, 0
	}
	return bytes, free
}

// grownBytes is by how much compacting compressed batches has enlarged the log since the last point. That takes no
// space, and must not make up for what the log has deleted. Each range of indexes is compared with what it was.
func (w *Writer) grownBytes() (bytes int64) {
	now, before := w.o.Volume.GrownPieces(), w.newest.Files
	growth, end := int64(0), uint64(0) // of the range so far
	for _, p := range now {
		if p.First > end {
			bytes, growth = bytes+max(growth, 0), 0
		}
		growth += p.Size
		for ; len(before) > 0 && (before[0].IsCheckpoint() || before[0].First <= p.Last); before = before[1:] {
			if f := &before[0]; !f.IsCheckpoint() && f.Last >= p.First {
				growth, end = growth-f.Size, f.Last
			}
		}
	}
	return bytes + max(growth, 0)
}

// outgrowsVolume reports that a point is due because of the surplus. The other half of the free space is for what the
// log deletes until that point is written.
func (w *Writer) outgrowsVolume() bool {
	bytes, free := w.surplus()
	return bytes > free/2
}

// warnOfVolume logs only the first of a series of warnings, because their figures keep changing.
func (w *Writer) warnOfVolume() {
	bytes, free := w.surplus()
	if bytes <= free {
		w.warn(WarnVolume, nil)
		return
	}
	err := fmt.Errorf("a restore may not fit this volume: it needs up to %d MiB more than the log, and %d MiB are free",
		bytes>>20+1, free>>20)
	if warning := &w.Stats.Warnings[WarnVolume]; warning.Load() != nil {
		warning.Store(new(err.Error()))
	} else {
		w.warn(WarnVolume, err)
	}
}
