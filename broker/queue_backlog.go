package broker

import (
	"context"
	"math"
	"slices"

	"ayder/engine"
	"ayder/internal/record"
)

// backlogCache is what this node has read about the messages for which a queue group has no job, so that the next
// request for its figures reads only what has changed.
type backlogCache struct {
	busy    chan struct{} // is full while a call uses the other fields
	tallies map[record.Stream][]tally

	notes  *ClockNotes // by which the times in the tallies were worked out
	leadMs uint64      // likewise
}

// backlogCacheOf must be called on the group's loop.
func backlogCacheOf(q *engine.Queue) *backlogCache {
	if q.Tag == nil {
		q.Tag = &backlogCache{busy: make(chan struct{}, 1)}
	}
	return q.Tag.(*backlogCache)
}

// lock gives up only if it has to wait beyond the end of ctx.
func (c *backlogCache) lock(ctx context.Context) bool {
	select {
	case c.busy <- struct{}{}:
		return true
	default:
	}
	select {
	case c.busy <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (c *backlogCache) unlock() { <-c.busy }

// begin empties the cache, and returns its tallies unless the clock was set since they were made.
func (c *backlogCache) begin(notes *ClockNotes, leadMs uint64) (old map[record.Stream][]tally) {
	old, c.tallies = c.tallies, map[record.Stream][]tally{}
	if notes != c.notes || max(leadMs, c.leadMs)-min(leadMs, c.leadMs) > tallyLeadSlackMs {
		old = nil
		c.notes = notes
		c.leadMs = leadMs
	}
	return old
}

// tally sums up when a row of messages is due, by the log's time. A row that waits for many different times has to be
// read again after each tallySoonMax of them; in return it takes half a byte per message.
type tally struct {
	engine.Range
	firstMs, lastMs uint64
	soon            []uint64 // the earliest times that had not come when it was read, sorted
	later           uint64   // how many more had not
	laterMs         uint64   // the earliest of those

	messages, bytes int    // that were read
	digest          uint64 // of the unread messages in the range
	plain           bool   // one of them has no delay, so later ones without a delay need not be read
}

func newTally(offset uint64) tally {
	return tally{Range: engine.Range{First: offset, Next: offset}, firstMs: math.MaxUint64, laterMs: math.MaxUint64}
}

func (t *tally) full() bool { return t.messages >= tallyMessagesMax || t.bytes >= tallyBytesMax }

func (t *tally) add(m *record.Record, dueMs, nowMs uint64) {
	t.messages++
	t.bytes += m.Size()
	t.plain = t.plain || m.DeliverAtMs == 0
	t.firstMs, t.lastMs = min(t.firstMs, dueMs), max(t.lastMs, dueMs)
	if dueMs <= nowMs {
		return
	}
	i, _ := slices.BinarySearch(t.soon, dueMs+1)
	if t.soon = slices.Insert(t.soon, i, dueMs); len(t.soon) > tallySoonMax {
		t.later++
		t.laterMs = min(t.laterMs, t.soon[tallySoonMax])
		t.soon = t.soon[:tallySoonMax]
	}
}

// delayed counts the messages that are not due, if the tally can still tell.
func (t *tally) delayed(nowMs uint64) (n uint64, known bool) {
	if t.lastMs <= nowMs {
		return 0, true
	}
	due, _ := slices.BinarySearch(t.soon, nowMs+1)
	return uint64(len(t.soon)-due) + t.later, nowMs < t.laterMs
}

// unreadMessages says which offsets count, as engine.Unread does.
type unreadMessages interface {
	Skip(offset uint64) uint64
	Digest(from, to uint64) uint64
}

// tallier brings the tallies of one partition up to date.
type tallier struct {
	ctx     context.Context
	reader  Reader // nil: nothing is read
	engine  *engine.Engine
	stream  record.Stream
	delays  []engine.Range // see Partition.Delays; those behind are dropped
	unread  unreadMessages
	nowMs   uint64
	leadMs  uint64
	dueMs   func(m *record.Record, frameMs uint64) (ms uint64, isJob bool)
	tallies []tally
}

// cover tallies the range, and reports whether nothing is missing. It reads only where no old tally is still good.
func (w *tallier) cover(r engine.Range, old []tally) (whole bool) {
	at, whole := r.First, true
	for _, t := range old {
		_, known := t.delayed(w.nowMs)
		if known && t.First >= at && t.Next <= r.Next && t.digest == w.unread.Digest(t.First, t.Next) {
			whole = whole && w.read(at, t.First)
			w.tallies, at = append(w.tallies, t), t.Next
		}
	}
	whole = whole && w.read(at, r.Next)
	for i, t := range w.tallies {
		w.tallies[i].digest = w.unread.Digest(t.First, t.Next)
	}
	return whole
}

func (w *tallier) read(at, end uint64) (whole bool) {
	whole = true
	for at = w.skip(at, end); at < end; {
		floor, _ := w.engine.FloorOf(w.stream)
		if kept := w.engine.SkipGaps(w.stream, max(at, floor)); kept > at {
			at = w.skip(kept, end)
			continue
		}
		if w.reader == nil || w.ctx.Err() != nil {
			return false
		}
		if local := min(w.engine.LocalFloor(w.stream), end); at < local {
			whole = w.coverEvicted(at, local) && whole
			at = w.skip(local, end)
			continue
		}
		// One section at a time, because the log fetches ahead for a longer range.
		from := at
		_, err := w.reader.Read(w.stream, at, at+1, true, func(sec record.Section) bool {
			if sec.Base <= at {
				at = w.readSection(&sec, at, end)
			}
			return false
		})
		if err != nil || at == from {
			return false
		}
	}
	return whole
}

func (w *tallier) readSection(sec *record.Section, at, end uint64) (next uint64) {
	var m record.Record
	for it, offset := sec.Records(), sec.Base; at < min(end, sec.Base+uint64(sec.Count)); {
		it.Skip(int(at - offset))
		if !it.Read(&m) {
			break
		}
		t := w.endingAt(at)
		if t == nil || t.full() {
			w.tallies = append(w.tallies, newTally(at))
			t = w.endingAt(at)
		}
		if dueMs, isJob := w.dueMs(&m, sec.FrameMs); isJob {
			t.add(&m, dueMs, w.nowMs)
		}
		t.Next, offset = at+1, at+1
		at = w.skip(offset, end)
	}
	return at
}

func (w *tallier) endingAt(offset uint64) *tally {
	if n := len(w.tallies); n > 0 && w.tallies[n-1].Next == offset {
		return &w.tallies[n-1]
	}
	return nil
}

// skip returns the first message from an offset on that must be read, and extends the last tally up to there. If that
// has a message without a delay, which is older, only delayed ones must.
func (w *tallier) skip(at, end uint64) (next uint64) {
	t := w.endingAt(at)
	if t == nil {
		return min(w.unread.Skip(at), end)
	}
	for t.Next < end {
		if t.plain {
			t.Next = min(w.nextDelay(t.Next), end)
		}
		next := min(w.unread.Skip(t.Next), end)
		if next == t.Next {
			break
		}
		t.Next = next
	}
	return t.Next
}

func (w *tallier) nextDelay(at uint64) uint64 {
	for len(w.delays) > 0 && w.delays[0].Next <= at {
		w.delays = w.delays[1:]
	}
	if len(w.delays) == 0 {
		return math.MaxUint64
	}
	return max(at, w.delays[0].First)
}
