package engine

import (
	"math"
	"math/bits"
	"slices"

	"ayder/internal/codec"
)

// Other groups and producers may write between a group's dead letters, and may copy their headers. So a lane notes the
// spans between its letters. Where it has merged spans to stay small, record.FlagLetter tells a letter from a copy.

var foreignKind = stateKind{
	name:        "foreign messages between dead letters",
	sections:    noSections,
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{foreignTag, func(c *Capture) encoder { return c.appendForeign }, restoreForeign},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const foreignTag = 11

// foreignSpan is a range of a dead-letter topic in which count messages are not the group's letters.
type foreignSpan struct {
	Range
	count uint64
}

// addForeign notes a span behind all others. The error is ErrDiverged.
func (l *lane) addForeign(s foreignSpan) error {
	if n := len(l.foreign); (n > 0 && s.First < l.foreign[n-1].Next) ||
		s.First >= s.Next || s.Next >= l.written || s.count > s.Next-s.First {
		return ErrDiverged
	}
	all := slices.Concat(l.foreign, []foreignSpan{s})
	if len(all) > queueForeignMax { // the two neighbours that cover the least ahead of the cursor become one
		at, least := 0, uint64(math.MaxUint64)
		for i := range len(all) - 1 {
			if size := max(all[i+1].Next, l.next) - max(all[i].First, l.next); size < least {
				at, least = i, size
			}
		}
		all[at].Next, all[at].count = all[at+1].Next, all[at].count+all[at+1].count
		all = slices.Delete(all, at+1, at+2)
	}
	l.foreign = all
	return nil
}

// own counts the group's messages from one offset to before another, without the passed ones. Of a merged span that it
// cuts, it takes a share.
func (l *lane) own(from, to uint64) uint64 {
	n := to - min(from, to)
	for _, s := range l.foreign {
		if first, next := max(s.First, from), min(s.Next, to); first < next {
			hi, lo := bits.Mul64(s.count, next-first)
			share, _ := bits.Div64(hi, lo, s.Next-s.First)
			n -= share
		}
	}
	return n - min(n, uint64(len(l.passedIn(from, to))))
}

// skipForeign returns the first offset from the given one on that may hold a letter of the group.
func (l *lane) skipForeign(offset uint64) uint64 {
	for _, s := range l.foreign {
		if s.First <= offset && offset < s.Next && s.count == s.Next-s.First {
			return s.Next
		}
	}
	return offset
}

// NeedsFlag reports whether a redriven message counts as a letter only if it has record.FlagLetter. Before a lane's
// first span, either all messages are the group's letters, or they were written while 0.2.0, which sets no flag, ran.
func (d *Dispatcher) NeedsFlag(ref QueueRef) bool { return d.state.NeedsFlag(ref) }

// NeedsFlag is Dispatcher.NeedsFlag for a snapshot.
func (s *QueueState) NeedsFlag(ref QueueRef) bool {
	l := s.findLane(ref.Stream)
	return l != nil && len(l.foreign) > 0 && ref.Offset >= l.foreign[0].First
}

// appendForeign encodes the spans of the groups in extension 10. Numbers are varints.
//
//	extension 11  to the end: topic | size u8, group | lane's topic | lane's partition | first | next | count
func (c *Capture) appendForeign(dst []byte) []byte {
	for _, q := range c.sortedQueues() {
		for _, l := range q.dead {
			for _, s := range l.foreign {
				dst = appendShortName(appendUvarints(dst, uint64(q.Topic)), q.Name)
				dst = appendUvarints(dst, uint64(l.stream.Topic), uint64(l.stream.Partition), s.First, s.Next, s.count)
				dst = c.encoding.appended(dst)
			}
		}
	}
	return dst
}

func restoreForeign(e *Engine, d *codec.Reader) error {
	for d.Len() > 0 && !d.Failed() {
		topic := uint32(d.Uvarint())
		name := readShortName(d)
		at := readQueueRef(d)
		span := foreignSpan{Range{at.Offset, d.Uvarint()}, d.Uvarint()}
		if t := e.TopicByID(topic); t != nil && t.partitions[0].Queue(name) != nil {
			if l := t.partitions[0].Queue(name).state.findLane(at.Stream); l == nil || l.addForeign(span) != nil {
				return ErrDiverged
			}
		}
	}
	return nil
}
