package engine

import (
	"encoding/binary"
	"fmt"

	"ayder/internal/record"
)

// Produces go on while memory is full, so the sparse indexes of many partitions could outgrow it.
// The leader therefore has them thinned. Only it knows the budget, and a shard cannot tell how many partitions the
// others had at some point of the log. So each thinning is a command in its partition, and all nodes keep the same
// marks.
//
// The command is a floor at offset 0, whose body is the number of marks to keep. A release that does not know it takes
// it for a floor that moves nothing, and its marks are as true as the thinned ones.

// IndexesExceed reports whether all sparse indexes together take more than so many bytes. Any goroutine may ask.
func (e *Engine) IndexesExceed(bytes int64) bool { return e.indexMemory.sum() > bytes }

// Thin adds commands to b for those sparse indexes of this shard that take more than an equal share of bytesMax.
// It goes through the topics in steps, as Retain does.
func (fl *Floors) Thin(b *record.Batch, bytesMax int64, commandsMax int) (done bool) {
	e := fl.shard.engine
	share := int(min(indexMarksMax, (bytesMax/max(1, e.indexCount.sum())-indexBytes)/markBytes))
	share = max(share, indexMarksLeast)
	body := binary.LittleEndian.AppendUint64(nil, uint64(share-share/4)) // or every new mark would take a command
	list := e.catalogue.topics()
	for looked, commands := 0, 0; looked < retainStepsMax && commands < commandsMax; looked++ {
		fl.thinned++
		if fl.thinned > list.last {
			fl.thinned = 0
			return true
		}
		t := list.get(fl.thinned)
		if t == nil {
			continue
		}
		for _, p := range t.partitions {
			if p.owner == fl.shard && p.index != nil && len(p.index.marks) > share {
				b.AppendCommand(record.SectionFloor, p.stream, 0, body)
				commands++
			}
		}
		looked += len(t.partitions)
	}
	return false
}

func (p *Partition) applyThinning(keep uint64) error {
	if keep == 0 {
		return fmt.Errorf("thinning to no marks: %w", record.ErrMalformed)
	}
	if p.index != nil && uint64(len(p.index.marks)) > keep {
		p.index.thin(int(keep))
		p.countIndex()
	}
	return nil
}

// thin leaves at most keep marks, evenly spread.
func (l *sparseIndex) thin(keep int) {
	parts := uint64(keep)
	for parts > 1 && l.countSpread(parts) > keep {
		parts -= max(1, parts/8)
	}
	l.dropCloseMarks(parts, min(keep+keep/2+3, indexMarksMax)) // with room until the leader looks again
}

func (l *sparseIndex) countSpread(parts uint64) (n int) {
	for range l.spread(parts) {
		n++
	}
	return n
}
