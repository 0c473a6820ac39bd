package link

import (
	"bytes"
	"container/heap"
	"hash/maphash"
	"slices"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
)

// A key of a compacted topic can be in several partitions, and then the message that was stored last counts. The copy
// goes by its own times of storing, and stores the parts of a page in no fixed order. So a key's last message must come
// in a later page than its messages in other partitions.
//
// The source merges the next messages by their times of storing, about a page of them. It then cuts each partition
// before the first message that has to wait. Those that a later one replaces need not, so a key that keeps changing its
// partition does not make the pages small. The earliest message never waits.

const (
	orderedMessagesMax = 32 << 10 // that are merged for one page; each takes about 100 bytes meanwhile
	orderChunkBytesMin = 4 << 10  // of a partition that are read at a time

	// unsettledPause is for an earlier batch to become visible.
	unsettledPause = 2 * time.Millisecond
)

// needsOrder includes a topic whose compaction is off for now.
func needsOrder(t *engine.Topic) bool { return t.MayHaveHoles() && t.Partitions() > 1 }

// fillInOrder is readPartitions for a topic that needsOrder.
func (s *scan) fillInOrder(r broker.Reader) error {
	err := s.readInOrder(r, nil)
	if diverged := s.page.Diverged; err == nil && diverged != nil && s.page.Parts == nil {
		s.page.Diverged = nil
		err = s.readInOrder(r, diverged) // those never move on, so the others cannot wait for them
	}
	whole := slices.EqualFunc(s.ends, s.page.Ranges, func(end uint64, held Range) bool { return end == held.Next })
	s.page.More = s.page.More || !whole
	return err
}

func (s *scan) readInOrder(r broker.Reader, leftOut []uint32) (err error) {
	o := order{
		reader: r, topic: s.topic.ID(), prefix: []byte(s.KeyPrefix), bytes: s.Bytes,
		settledMs: s.settledMs, nowMs: s.call.Broker().WallMs(),
	}
	from := offsetsOf(s.at)
	for n, held := range s.page.Ranges {
		from[n] = min(max(from[n], held.Earliest), held.Next)
		if slices.Contains(leftOut, uint32(n)) {
			from[n] = held.Next
		} else if s.unwanted != nil {
			from[n] = min(max(from[n], s.unwanted[n]), held.Next)
		}
	}
	if s.ends, err = o.ends(from, s.page.Ranges); err != nil {
		return err
	}
	return s.readPartitions(r)
}

// order finds how far one page may go in each partition.
type order struct {
	reader broker.Reader
	topic  uint32
	prefix []byte // of the keys that are copied
	bytes  int    // of the page

	// A message that was stored after the first of these times may have an earlier one that is not visible yet. That is
	// unknown for one after the second, which is from a clock that was set back.
	settledMs, nowMs uint64

	seed       maphash.Seed
	chunkBytes int
	cursors    []*orderCursor // a heap of those that have a message left
	pace       broker.Pacer
}

type orderCursor struct {
	partition uint32
	next, end uint64 // of what is not read yet
	messages  []orderedMessage
}

type orderedMessage struct {
	offset, storedMs, key uint64
	bytes                 int
	tombstone, copied     bool
}

// lastOfKey is the latest message of a key so far.
type lastOfKey struct {
	offset    uint64
	partition uint32
	waits     bool // for one in another partition
}

func (o *order) ends(from []uint64, ranges []Range) (ends []uint64, _ error) {
	ends = slices.Clone(from)
	o.seed, o.chunkBytes = maphash.MakeSeed(), max(o.bytes/len(from), orderChunkBytesMin)
	for n := range from {
		c := &orderCursor{partition: uint32(n), next: from[n], end: ranges[n].Next}
		if err := o.refill(c); err != nil {
			return nil, err
		} else if len(c.messages) == 0 {
			ends[n] = c.end
		} else {
			heap.Push(o, c)
		}
	}
	last := map[uint64]lastOfKey{}
	for copied, scanned := 0, 0; o.Len() > 0 && len(last) < orderedMessagesMax; {
		c := o.cursors[0]
		m := c.messages[0]
		if m.storedMs > o.settledMs && m.storedMs <= o.nowMs {
			break
		}
		if m.copied {
			before, seen := last[m.key]
			last[m.key] = lastOfKey{m.offset, c.partition, before.waits || (seen && before.partition != c.partition)}
			copied += m.bytes
		}
		ends[c.partition], c.messages = m.offset+1, c.messages[1:]
		if err := o.refill(c); err != nil {
			return nil, err
		} else if len(c.messages) == 0 {
			ends[c.partition] = c.end
			heap.Pop(o)
		} else {
			heap.Fix(o, 0)
		}
		scanned += m.bytes
		if copied > o.bytes || scanned > scanBytesMax {
			break
		}
	}
	for _, m := range last {
		if m.waits {
			ends[m.partition] = min(ends[m.partition], m.offset)
		}
	}
	return ends, nil
}

// refill leaves a cursor without messages only at its end. The read for the page finds out why any are missing.
func (o *order) refill(c *orderCursor) error {
	if len(c.messages) > 0 || c.next >= c.end {
		return nil
	}
	var m record.Record
	left := o.chunkBytes
	stream := record.Stream{Topic: o.topic, Partition: c.partition}
	_, err := o.reader.Read(stream, c.next, c.end, true, func(sec record.Section) bool {
		c.next = max(c.next, sec.Base)
		it := sec.Records()
		for it.Skip(int(c.next - sec.Base)); left > 0 && c.next < c.end && it.Read(&m); c.next++ {
			o.pace.Step()
			c.messages = append(c.messages, orderedMessage{
				offset: c.next, storedMs: sec.FrameMs, key: maphash.Bytes(o.seed, m.Key), bytes: m.Size(),
				tombstone: m.Null, copied: bytes.HasPrefix(m.Key, o.prefix),
			})
			left -= m.Size()
		}
		return left > 0
	})
	return err
}

// rank is the order of a topic's readers: within one millisecond the tombstones are last.
func (c *orderCursor) rank() uint64 {
	m := &c.messages[0]
	rank := 2 * m.storedMs
	if m.tombstone {
		rank++
	}
	return rank*engine.TopicPartitionsMax + uint64(c.partition)
}

// These implement heap.Interface.

func (o *order) Len() int           { return len(o.cursors) }
func (o *order) Less(i, j int) bool { return o.cursors[i].rank() < o.cursors[j].rank() }
func (o *order) Swap(i, j int)      { o.cursors[i], o.cursors[j] = o.cursors[j], o.cursors[i] }
func (o *order) Push(c any)         { o.cursors = append(o.cursors, c.(*orderCursor)) }

func (o *order) Pop() any {
	c := o.cursors[len(o.cursors)-1]
	o.cursors = o.cursors[:len(o.cursors)-1]
	return c
}
