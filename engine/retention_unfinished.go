package engine

import (
	"errors"
	"fmt"
	"sync"

	"ayder/internal/codec"
)

// unfinishedKind is the setting alone, which a RetentionUpdate changes. Holds follow from the state of their holders.
var unfinishedKind = stateKind{
	name:        "topics that retain only unfinished messages",
	sections:    noSections,
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{unfinishedTag, func(c *Capture) encoder { return c.appendUnfinished }, restoreUnfinished},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const unfinishedTag = 17

// ErrUnfinishedRocket refuses TopicSpec.OnlyUnfinished for a rocket topic.
var ErrUnfinishedRocket = errors.New(`"retain":"unfinished" waits for queue groups, and a rocket topic has none`)

// checkUnfinished refuses OnlyUnfinished for a topic that can have no queue group, where it would never delete.
func (t *TopicSpec) checkUnfinished(compacted bool) error {
	switch {
	case t.OnlyUnfinished && t.Mode == Rocket:
		return ErrUnfinishedRocket
	case t.OnlyUnfinished && compacted:
		return conflict(`topic %q cannot have both compaction and "retain":"unfinished": `+
			"once compacted, it can have no queue groups", t.Name)
	}
	return nil
}

func (u *RetentionUpdate) turnsUnfinishedOn() bool {
	return u.Scope == OneTopic && u.SetUnfinished && u.OnlyUnfinished
}

// countUnfinished never goes below 0, because the command that comes with a topic's creation is not counted.
func (c *pendingTopics) countUnfinished(topic uint32, more int) {
	if c.unfinished == nil {
		c.unfinished = map[uint32]int{}
	}
	c.unfinished[topic] += more
	if c.unfinished[topic] <= 0 {
		delete(c.unfinished, topic)
	}
}

// holder keeps the floors of a topic with OnlyUnfinished from passing what it has not finished.
type holder interface {
	// needs returns the first offset of p that the holder may still read, by its applied state. No later call may
	// return less. It runs on the holder's loop, which need not own p.
	needs(p *Partition) uint64
}

// Needs speaks for the readers of t whose progress is not in this log. For each it returns the first offset that it may
// still read, by partition. It is called on any loop.
type Needs func(e *Engine, t *Topic) [][]uint64

// SetNeeds has retention ask n besides the holders. Only decisions depend on it, not what applying them does.
func (fl *Floors) SetNeeds(n Needs) { fl.needs = n }

// hold is what a holder has last said about a topic. That may be old, which keeps more of what is finished, but
// makes it look unfinished: see sizeLimit.
type hold struct {
	shard   *Shard   // the holder's
	works   bool     // it works through the whole topic; without such a holder nothing counts as finished
	offsets []uint64 // by partition; it needs all of one that is missing
	turn    uint64   // the refresh in which it said so
}

// holds carry those offsets from the loops of holders to the loops of partitions.
type holds struct {
	mu      sync.Mutex
	byTopic map[uint32]map[holder]*hold
	turns   uint64 // calls of refresh
}

// holdsSummary is what a refresh has learned about a topic.
type holdsSummary struct {
	holders      int    // 0 if none works through the topic
	turn, oldest uint64 // this refresh, and that of the oldest hold
}

// add holds all of a topic for who, from each partition's firstHeld on.
func (hs *holds) add(topic uint32, who holder, h *hold) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if hs.byTopic[topic] == nil {
		hs.byTopic[topic] = map[holder]*hold{}
	}
	hs.byTopic[topic][who] = h
}

func (hs *holds) remove(topic uint32, who holder) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	delete(hs.byTopic[topic], who)
	if len(hs.byTopic[topic]) == 0 {
		delete(hs.byTopic, topic)
	}
}

// firstHeld is where a holder that was just added can begin. Another loop may have a floor in flight.
func (p *Partition) firstHeld() uint64 { return max(p.Floor(), p.finished.Load()) }

// refresh asks the shard's holders of t what they need, and sets Partition.finished for the shard's partitions.
func (hs *holds) refresh(s *Shard, t *Topic) holdsSummary {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.turns++
	holders, oldest := 0, hs.turns
	var all []*hold
	for who, h := range hs.byTopic[t.id] {
		h.offsets = append(h.offsets, make([]uint64, max(len(t.partitions)-len(h.offsets), 0))...)
		if h.shard == s {
			for i, p := range t.partitions {
				h.offsets[i] = who.needs(p)
			}
			h.turn = hs.turns
		}
		oldest = min(oldest, h.turn)
		all = append(all, h)
		if h.works {
			holders = len(hs.byTopic[t.id])
		}
	}
	if s.floors.needs != nil {
		for _, offsets := range s.floors.needs(s.engine, t) {
			all = append(all, &hold{offsets: offsets})
			holders = len(all)
		}
	}
	for i, p := range t.partitions {
		if p.owner == s && holders > 0 {
			lowest := p.Next()
			for _, h := range all {
				lowest = min(lowest, h.offsets[i])
			}
			p.finished.Store(max(lowest, s.floors.pending[p].at.Offset))
		}
	}
	return holdsSummary{holders, hs.turns, oldest}
}

// excess is a moment at which a partition's unfinished messages seemed to exceed its size.
type excess struct {
	turn, timeMs uint64
	total        uint64 // of its sparseIndex
}

// excessMsMax is how long an excess counts. An older one is from an earlier time as the leader, or with the setting.
const excessMsMax = 60_000

// sizeLimit returns the size to which p may be cut now, or 0 if it may not be. The bytes of finished messages must not
// push out unfinished ones, and a holder on another loop may have finished much since it last spoke. So an excess is
// first noted, and is judged when all holders have spoken again, without the bytes that have come since.
func (fl *Floors) sizeLimit(p *Partition, maxBytes uint64, h holdsSummary, nowMs uint64) uint64 {
	unfinished := p.index.leastBytesFrom(p.finished.Load())
	if maxBytes == 0 || unfinished <= maxBytes {
		delete(fl.excesses, p)
		return 0
	}
	if h.oldest == h.turn {
		return maxBytes
	}
	noted, ok := fl.excesses[p]
	ok = ok && nowMs-noted.timeMs <= excessMsMax
	if ok && h.oldest < noted.turn {
		return 0
	}
	fl.excesses[p] = excess{h.turn, nowMs, p.index.total}
	if limit := maxBytes + p.index.total - noted.total; ok && unfinished > limit {
		return limit
	}
	return 0
}

func (t *Topic) withOnlyUnfinished(on bool) *Topic {
	n := *t
	n.spec.OnlyUnfinished = on
	return &n
}

// appendUnfinished encodes the ids of the topics that have the setting, as varints.
func (c *Capture) appendUnfinished(dst []byte) []byte {
	for t := range c.topics.all {
		if t.spec.OnlyUnfinished && c.includesCatalogue() {
			dst = c.encoding.appended(appendUvarints(dst, uint64(t.id)))
		}
	}
	return dst
}

func restoreUnfinished(e *Engine, d *codec.Reader) error {
	for d.Len() > 0 && !d.Failed() {
		id := uint32(d.Uvarint())
		if t := e.catalogue.get(id); t != nil {
			e.catalogue.replace(t.withOnlyUnfinished(true))
		} else if !e.catalogue.deleted(id) {
			return fmt.Errorf("retention of topic %d: %w", id, ErrDiverged)
		}
	}
	return nil
}
