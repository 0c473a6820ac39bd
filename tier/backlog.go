package tier

import (
	"cmp"
	"fmt"

	"ayder/broker"
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
)

// backlog is what waits for its upload in each partition of a topic, at one moment. It is immutable.
type backlog []waiting

// waiting is the messages of a partition that are retained and not uploaded.
type waiting struct {
	from, end engine.Mark
	storedMs  uint64 // the time of the first one's frame; 0 if it cannot be read
	retained  uint64 // the bytes of the whole partition
}

func (w waiting) empty() bool { return w.from.Offset >= w.end.Offset }

func (w waiting) undated() bool { return !w.empty() && w.storedMs == 0 }

func (w waiting) bytes() uint64 { return w.end.Bytes - min(w.from.Bytes, w.end.Bytes) }

func (b backlog) bytes() (n uint64) {
	for _, w := range b {
		n += w.bytes()
	}
	return n
}

func (b backlog) retainedBytes() (n uint64) {
	for _, w := range b {
		n += w.retained
	}
	return n
}

// localBytes are those of the retained messages that are not evicted. The manifest may be nil.
func (b backlog) localBytes(m *engine.Manifest) (n uint64) {
	if m == nil {
		return b.retainedBytes()
	}
	for i, w := range b {
		n += min(w.retained, w.end.Bytes-min(at(m.Local, i).Bytes, w.end.Bytes))
	}
	return n
}

// oldestMs is the time of the oldest message that is known, or 0.
func (b backlog) oldestMs() (ms uint64) {
	for _, w := range b {
		if w.storedMs != 0 {
			ms = min(cmp.Or(ms, w.storedMs), w.storedMs)
		}
	}
	return ms
}

// firstWaiting is the offset from which a partition's messages wait. The manifest may be nil.
func firstWaiting(e *engine.Engine, m *engine.Manifest, p *engine.Partition) uint64 {
	s := p.Stream()
	return e.SkipGaps(s, max(uploadedEnd(m, int(s.Partition)).Offset, p.Floor()))
}

// floorMark is a partition's floor. It must be called on the partition's loop.
func floorMark(p *engine.Partition) engine.Mark {
	return engine.Mark{Offset: p.Floor(), Bytes: p.End().Bytes - p.Bytes()}
}

// measure brings a backlog, which may be nil, up to date. Only partitions that have changed cost a visit to their loop,
// and only those that begin with another message a read. After an error the result is as good as it could be made.
func (b backlog) measure(c *broker.Call, t *engine.Topic, m *engine.Manifest) (backlog, error) {
	var changed []*engine.Partition
	for i := range int(t.Partitions()) {
		p, w := t.Partition(uint32(i)), at(b, i)
		moved := w.from.Offset != firstWaiting(c.Engine, m, p) || w.end.Offset != p.Next() || w.retained != p.Bytes()
		if moved || w.undated() {
			changed = append(changed, p)
		}
	}
	if changed == nil {
		return b, nil
	}
	now := make(backlog, t.Partitions())
	copy(now, b)
	err := c.Visit(changed, func(p *engine.Partition) {
		i := int(p.Stream().Partition)
		w := waiting{from: uploadedEnd(m, i).Mark, end: p.End(), retained: p.Bytes()}
		if p.Floor() > w.from.Offset {
			w.from = floorMark(p)
		}
		w.from.Offset = firstWaiting(c.Engine, m, p)
		if w.from.Offset == now[i].from.Offset {
			w.storedMs = now[i].storedMs
		}
		now[i] = w
	})
	if err != nil {
		return b, err
	}
	for _, p := range changed {
		if w := &now[p.Stream().Partition]; w.undated() {
			err = cmp.Or(err, w.readStoredMs(c, p))
		}
	}
	return now, err
}

func (w *waiting) readStoredMs(c *broker.Call, p *engine.Partition) error {
	s, offset := p.Stream(), w.from.Offset
	return c.OffloadRead(c.Broker().ReadCost(s, offset, offset+1, 1), func(r broker.Reader) error {
		r = broker.KeepCompressed(r, func(record.Section) bool { return true })
		_, err := r.Read(s, offset, offset+1, true, func(sec record.Section) bool {
			if !eval.IsGap(&sec) && sec.Base <= offset {
				w.storedMs = max(sec.FrameMs, 1)
			}
			return false
		})
		if w.storedMs != 0 || isDeleted(p, offset) {
			return nil
		}
		return fmt.Errorf("partition %d: %w", s.Partition, unreadable(offset, err))
	})
}

func isDeleted(p *engine.Partition, offset uint64) bool {
	return p.DeletedAt() != 0 || offset < p.Floor()
}

// newSkips counts the messages that were deleted before their upload, and that the manifest does not count yet. Those
// of a pending file are left out, because it may be in the store.
func newSkips(e *engine.Engine, t *engine.Topic, m *engine.Manifest) (n uint64) {
	for i := range int(t.Partitions()) {
		p, end := t.Partition(uint32(i)), uploadedEnd(m, i)
		if m.Pending != nil {
			end = at(m.Pending.Parts, i).End
		}
		n += messagesIn(e, p.Stream(), end.Offset, p.Floor())
	}
	return n
}

// skipToFloors returns a manifest whose uploads go on at the topic's floors or above, and how many messages that leaves
// out.
func skipToFloors(c *broker.Call, t *engine.Topic, m *engine.Manifest) (_ *engine.Manifest, skipped uint64, _ error) {
	next := *m
	next.Ends = make([]engine.TierEnd, max(len(m.Ends), int(t.Partitions())))
	copy(next.Ends, m.Ends)
	err := c.Visit(broker.PartitionsOf(t), func(p *engine.Partition) {
		if end := &next.Ends[p.Stream().Partition]; p.Floor() > end.Offset {
			skipped += messagesIn(c.Engine, p.Stream(), end.Offset, p.Floor())
			end.Mark = floorMark(p)
		}
	})
	return &next, skipped, err
}
