package engine

import (
	"encoding/binary"
	"sync"
	"sync/atomic"

	"ayder/engine/internal/btree"
	"ayder/internal/record"
)

// sweepDivisor bounds the positions of deleted topics that a table may still have, to this part of all.
const sweepDivisor = 8

// positionTable is a pipeline's positions, and all else that says what the log must keep for it.
//
// A pattern may have a hundred thousand positions. In trees, a step costs only in proportion to its pages, and neither
// a save nor a capture visits them. Those of deleted topics count as gone at once, and are removed later.
type positionTable struct {
	mu      sync.Mutex // the pipeline's shard holds it to change the trees, and other goroutines to read them
	offsets btree.Tree
	saved   btree.Tree // of the partitions that were read since the last save, where they stood then

	journalFirst atomic.Uint64 // see Steps.publish
	holdsState   atomic.Bool

	ofPatterns int    // positions with a topic
	swept      uint64 // Catalogue.removed at the last sweep
	counted    int64  // its part of Pipelines.positionBytes
}

// positionKey is a source, a topic and a partition, in bytes that sort as comparePositions does.
type positionKey [9]byte

func keyOf(at PipelinePosition) (key positionKey) {
	key[0] = at.Source
	binary.BigEndian.PutUint32(key[1:], at.Topic)
	binary.BigEndian.PutUint32(key[5:], at.Partition)
	return key
}

func positionOf(key []byte, offset uint64) PipelinePosition {
	be := binary.BigEndian
	return PipelinePosition{Source: key[0], Topic: be.Uint32(key[1:]), Partition: be.Uint32(key[5:]), Offset: offset}
}

func offsetItem(offset uint64) btree.Item { return btree.Item{Offset: offset, CAS: 1} }

// positionsOf makes the table of a restored progress.
func positionsOf(g *PipelineProgress, topics *topicList) *positionTable {
	t := &positionTable{}
	for i := 0; i < len(g.Journal) && !g.Journaled; i++ { // its positions have no Saved
		t.advance(g.Journal[i].Pages, false, topics)
	}
	for _, at := range g.Positions {
		if !topics.deleted(at.Topic) {
			page := PipelinePage{at.Source, at.Topic, at.Partition, at.Saved, at.Offset}
			t.move(&page, g.Journaled && at.Saved < at.Offset)
		}
	}
	return t
}

// offset is where a page must begin.
func (t *positionTable) offset(spec *PipelineSpec, page *PipelinePage) uint64 {
	key := keyOf(page.end())
	if it := t.offsets.Get(key[:]); it != nil {
		return it.Offset
	}
	return spec.Inputs[page.Source].start(page.Topic, page.Partition)
}

// advance notes the pages of a step, and whether the state after it is saved.
func (t *positionTable) advance(pages []PipelinePage, saved bool, topics *topicList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range pages {
		if !topics.deleted(pages[i].Topic) {
			t.move(&pages[i], !saved)
		}
	}
	if saved {
		t.saved = btree.Tree{}
	}
}

func (t *positionTable) move(page *PipelinePage, unsaved bool) {
	key := keyOf(page.end())
	if _, had := t.offsets.Put(key[:], offsetItem(page.To)); !had && page.Topic != 0 {
		t.ofPatterns++
	}
	if unsaved && t.saved.Get(key[:]) == nil {
		t.saved.Put(key[:], offsetItem(page.From))
	}
}

// snapshot returns a table that stays as it is, and that any goroutine may list.
func (t *positionTable) snapshot() *positionTable {
	t.mu.Lock()
	defer t.mu.Unlock()
	return &positionTable{offsets: t.offsets.Snapshot(), saved: t.saved.Snapshot(), ofPatterns: t.ofPatterns}
}

// list returns the positions in order, without those of deleted topics.
func (t *positionTable) list(topics *topicList, withSaved bool) (all []PipelinePosition) {
	if t.ofPatterns > 0 {
		all = make([]PipelinePosition, 0, t.ofPatterns)
	}
	t.offsets.Ascend(nil, func(key []byte, it *btree.Item) bool {
		at := positionOf(key, it.Offset)
		if withSaved {
			at.Saved = at.Offset
			if saved := t.saved.Get(key); saved != nil {
				at.Saved = saved.Offset
			}
		}
		if !topics.deleted(at.Topic) {
			all = append(all, at)
		}
		return true
	})
	if len(all) == 0 {
		return nil
	}
	return all
}

// sweep removes the positions of deleted topics, once enough partitions were deleted to pay for visiting all.
func (t *positionTable) sweep(c *Catalogue) (swept bool) {
	removed := c.removed.Load() // before the list, which then lacks all that it counts
	if t.ofPatterns == 0 || (removed-t.swept)*sweepDivisor < uint64(t.ofPatterns) {
		return false
	}
	t.swept = removed
	var gone []positionKey
	topics := c.topics()
	t.offsets.Ascend(nil, func(key []byte, _ *btree.Item) bool {
		if topics.deleted(positionOf(key, 0).Topic) {
			gone = append(gone, positionKey(key))
		}
		return true
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range gone {
		key := gone[i][:]
		t.offsets.Remove(key)
		if t.saved.Get(key) != nil {
			t.saved.Remove(key)
		}
	}
	t.ofPatterns -= len(gone)
	return true
}

// growth returns how much memory the table has gained since the last call.
func (t *positionTable) growth() int64 {
	before := t.counted
	t.counted = int64(t.offsets.Bytes() + t.saved.Bytes())
	return t.counted - before
}

// unsaved returns what was read of a partition since the last save. Any goroutine may ask.
func (t *positionTable) unsaved(of PipelinePosition) (r Range, ok bool) {
	key := keyOf(of)
	t.mu.Lock()
	defer t.mu.Unlock()
	saved := t.saved.Get(key[:])
	if saved == nil {
		return r, false
	}
	return Range{saved.Offset, t.offsets.Get(key[:]).Offset}, true
}

// positionTable returns nil for a pipeline that has no applied step, or whose output is deleted.
func (e *Engine) positionTable(p *Pipeline) *positionTable {
	if t, ok := e.pipelines.positions.Load(p.id); ok && !e.catalogue.deleted(p.spec.Into.Topic) {
		return t.(*positionTable)
	}
	return nil
}

// neededByJournals returns the first offset of a stream that a replay needs, or floor if that is lower. A pipeline
// that the floor has overtaken loses messages anyway and keeps nothing, so one that has failed cannot fill the disk.
func (e *Engine) neededByJournals(s record.Stream, floor uint64) uint64 {
	first := floor
	if floor == 0 || hasCountedRecords(s) {
		return first
	}
	for _, p := range e.Pipelines() {
		for source := range p.spec.Inputs {
			of := PipelinePosition{Source: uint8(source), Partition: s.Partition}
			if in := &p.spec.Inputs[source]; in.Pattern != nil {
				of.Topic = s.Topic
			} else if in.Topic != s.Topic {
				continue
			}
			if t := e.positionTable(p); t != nil {
				if read, ok := t.unsaved(of); ok && floor <= read.Next {
					first = min(first, read.First)
				}
			}
		}
	}
	return first
}
