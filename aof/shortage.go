package aof

// Shortage says which writes must be refused for lack of space. Each level includes the ones before it. The numeric
// values are sent between nodes.
//
// The disk counts as full when the allocator cannot create a spare. That happens just after a roll, so the active
// segment is nearly empty. Its capacity is kept for the small commands that free space, and is rationed so that less
// urgent commands cannot use up what more urgent ones need.
type Shortage uint8

// The levels.
const (
	NoShortage   Shortage = iota
	NoData                // messages, values, and whatever else makes the store grow
	NoCommits             // what consumer groups write
	NoKeyDeletes          // there may be millions of them, each freeing little
	NoWrites              // even floors and deletions of topics
)

const (
	// ShortBatchBytes is the size at which a batch should be closed during a shortage.
	ShortBatchBytes = 16 << 10

	levelDivisor = 16 // one level keeps 1/n of a segment for the next
)

// Shortage returns the current level. When Admit returns ErrNoSpace, a writer with no open batch may still open one for
// what the level allows. It is cheap, and any goroutine may call it.
func (l *Log) Shortage() Shortage { return Shortage(l.space.shortage.Load()) }

// computeShortage computes the level. Under mu.
func (s *space) computeShortage() Shortage {
	// A disk too small for all spares of a new log would otherwise never take a message.
	if !s.full || (len(s.l.segs) <= 1 && s.frames.Load() >= max(1, s.framesNeeded.Load())) {
		return NoShortage
	}
	step := s.l.o.SegmentBytes / levelDivisor
	switch slack := s.slackBytes(); {
	case slack >= 2*step:
		return NoData
	case slack >= step:
		return NoCommits
	case slack >= 0:
		return NoKeyDeletes
	}
	return NoWrites
}

// slackBytes is how many bytes can be appended with capacity still left for the largest frame; negative if there is
// none now. Under mu.
func (s *space) slackBytes() int64 {
	l := s.l
	if s.frames.Load() == 0 {
		return -1
	}
	bytes := -s.largestFrameBytes()
	if l.active != nil {
		bytes += l.active.freeFrom(l.pos)
	}
	for _, spare := range l.ready {
		bytes += spare.freeFrom(BlockBytes)
	}
	return bytes
}
