package engine

import (
	"math"
	"slices"

	"ayder/engine/internal/btree"
	"ayder/engine/internal/dedupe"
	"ayder/internal/record"
)

// captureSteps is what copying a partition costs, where passing one or copying a group is one step.
const captureSteps = 8

// Capture is a shard's state at one moment. Once complete, it may be encoded on any goroutine, also
// twice. It must be released.
//
// Shards are captured at different moments, so a checkpoint is fuzzy. Replay makes it exact: every partition records
// the frame at which it was captured, and replay skips up to there. The restored state does not depend on the number of
// shards.
//
// Numbers are copied, but keys are only referenced, since entries in a window's chunks never change. Even so, a million
// partitions are too many for one turn of a loop, so they are collected a few at a time. A partition that is about to
// change before it is reached is copied first, so the capture still reflects the moment it began.
type Capture struct {
	engine     *Engine
	owner      *Shard // nil: all shards
	timeMs     uint64
	windowMs   uint64
	topics     *topicList
	undo       int // growths of each topic to leave out: see formerParts
	every      Policy
	partitions [][]captured  // a piece per Collect: growing a single slice would copy megabytes on the loop
	extensions []encoder     // in the order of the table
	views      []*btree.View // that those read
	encoding   *encoding

	next  record.Stream           // the first partition that Collect has not reached
	early map[*Partition]captured // those that changed before it did
}

// captured is a partition's state at one moment.
type captured struct {
	stream                  record.Stream
	asOf, floor, next, size uint64
	index                   *sparseIndex
	*capturedUse
}

// capturedUse is what a partition that only has messages lacks. All those share noUse, which halves their copies.
type capturedUse struct {
	groups    []capturedGroup
	keys      dedupe.Snapshot
	queues    []QueueState
	producers *producerTable
	writers   WriterList
}

var noUse capturedUse

type capturedGroup struct {
	name, metadata string
	offset         uint64
}

// Capture is BeginCapture and all of Collect, for when nobody waits for the shard.
func (s *Shard) Capture() *Capture {
	c := s.BeginCapture()
	c.Collect(math.MaxInt)
	return c
}

// BeginCapture fixes the moment of a capture, which Collect must complete. The log may be read from the frame after
// index i on if every frame up to i that belongs to this shard was applied to it, and the same holds for every other
// shard's capture.
func (s *Shard) BeginCapture() *Capture {
	c := s.engine.beginCapture(s, s.timeMs)
	s.captures = append(s.captures, c)
	return c
}

func (e *Engine) beginCapture(owner *Shard, timeMs uint64) *Capture {
	c := &Capture{
		engine: e, owner: owner, timeMs: timeMs, windowMs: e.config.IdemWindowMs, topics: e.catalogue.topics(),
		every: e.DefaultPolicy(), next: record.Stream{Topic: 1}, early: map[*Partition]captured{},
		encoding: new(encoding),
	}
	for _, x := range extensions {
		c.extensions = append(c.extensions, x.capture(c))
	}
	return c
}

// Release ends what the capture costs its shard's changes. Any goroutine may call it.
func (c *Capture) Release() {
	for _, v := range c.views {
		v.Close()
	}
}

// ReleaseAll releases captures or snapshots.
func ReleaseAll[T interface{ Release() }](all []T) {
	for _, one := range all {
		one.Release()
	}
}

// includes reports whether the capture is of that shard's state.
func (c *Capture) includes(s *Shard) bool { return c.owner == nil || c.owner == s }

func (c *Capture) includesCatalogue() bool { return c.owner == nil || c.owner.number == CatalogueShard }

// Collect does about that many steps of work, on the shard's loop, and reports whether the capture is complete.
func (c *Capture) Collect(steps int) (complete bool) {
	piece, complete := c.nextPiece(steps)
	if len(piece) > 0 {
		c.partitions = append(c.partitions, piece)
	}
	if s := c.owner; complete && s != nil {
		s.captures = slices.DeleteFunc(s.captures, func(other *Capture) bool { return other == c })
	}
	return complete
}

func (c *Capture) nextPiece(steps int) (piece []captured, last bool) {
	for t := range c.topics.between(c.next.Topic, c.topics.last) {
		for _, p := range t.partitions[c.next.Partition:] {
			steps--
			if steps < 0 {
				c.next = p.stream
				return piece, false
			}
			if !c.includes(p.owner) || p.ChangedAt() == t.created {
				continue
			}
			state, changed := c.early[p]
			if !changed {
				state = p.capture()
			}
			if state.asOf != t.created {
				piece = append(piece, state)
				steps -= captureSteps*(1+len(state.queues)) + len(state.groups)
			}
		}
		c.next.Partition = 0
	}
	return piece, true
}

// eachPartition yields what was collected.
func (c *Capture) eachPartition(yield func(*captured) bool) {
	for _, piece := range c.partitions {
		for i := range piece {
			if !yield(&piece[i]) {
				return
			}
		}
	}
}

// beforeChange must precede every change of what capture copies.
func (p *Partition) beforeChange() {
	for _, c := range p.owner.captures {
		if _, has := c.early[p]; !has && p.stream.Topic >= c.next.Topic {
			c.early[p] = p.capture()
		}
	}
}

func (p *Partition) capture() captured {
	c := captured{stream: p.stream, asOf: p.ChangedAt(), floor: p.Floor(), next: p.Next(), size: p.Bytes()}
	if p.rocket != nil { // what is in memory is no part of the state
		c.floor = p.rocket.ranges << rangeBits
		c.next = p.rocket.ranges << rangeBits
		c.size = 0
	}
	if p.index != nil {
		c.index = new(p.index.capture())
	}
	c.capturedUse = &noUse
	if use := p.captureUse(); len(use.groups)+use.keys.Len()+len(use.queues)+len(use.writers.chunks) > 0 ||
		use.producers != nil {
		c.capturedUse = new(use)
	}
	return c
}

func (p *Partition) captureUse() (c capturedUse) {
	c.groups = make([]capturedGroup, 0, len(p.groups))
	for name, g := range p.groups {
		if g.applied {
			c.groups = append(c.groups, capturedGroup{name, g.metadata, g.committed})
		}
	}
	c.keys = p.owner.keys.windows.Snapshot(&p.window)
	c.writers = p.Writers()
	if p.producers != nil {
		p.producers.shared = true
		c.producers = new(*p.producers)
	}
	for _, q := range p.queues {
		if q.state.ID != 0 {
			c.queues = append(c.queues, q.state.clone())
		}
	}
	return c
}
