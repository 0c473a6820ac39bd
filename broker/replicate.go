package broker

import (
	"ayder/engine"
	"ayder/raftlog"
)

// ApplyCommitted hands frames to the loops in log order. A frame of this node goes to the loops that proposed it, and
// any other frame to each loop that owns one of its sections. The loops' queues preserve order, so anything posted
// after the call sees the frames applied.
//
// It waits for the loops to start, for each catalogue change (other loops may need the topic next), and periodically
// for the loops to catch up. Calls must not overlap each other, BeginTerm or EndTerm. The slice is not retained.
func (b *Broker) ApplyCommitted(frames []raftlog.Committed) {
	if !b.awaitStart() {
		return
	}
	parts := make([][]raftlog.Committed, len(b.owners))
	for i := range frames {
		f := &frames[i]
		b.route(parts, f)
		if f.Own == nil {
			b.unapplied += len(f.Frame.Payload)
		}
		if len(b.owners) > 1 && engine.HasCatalogue(f.Frame) {
			b.postParts(parts)
			if !b.awaitLoops(b.owners[engine.CatalogueShard]) {
				return
			}
		}
	}
	b.postParts(parts)
	if b.unapplied > b.options.Memory.Share(unappliedBytesMax) {
		b.unapplied = 0
		b.awaitLoops(b.owners...)
	}
}

// route adds f to the parts of the loops that it concerns.
func (b *Broker) route(parts [][]raftlog.Committed, f *raftlog.Committed) {
	for i, own := range f.Own {
		n := own.Tag.(*commit).loop.index
		parts[n] = append(parts[n], raftlog.Committed{Frame: f.Frame, Own: f.Own[i : i+1]})
	}
	if f.Own != nil {
		return
	}
	set := b.options.Engine.ShardsOf(f.Frame)
	for n := range parts {
		if set.Has(n) {
			parts[n] = append(parts[n], *f)
		}
	}
}

// postParts gives every loop its part and empties them.
func (b *Broker) postParts(parts [][]raftlog.Committed) {
	for n, part := range parts {
		if len(part) > 0 {
			b.owners[n].posted.Store(part[len(part)-1].Frame.Index)
		}
	}
	for n, part := range parts {
		if len(part) == 0 {
			continue
		}
		l := b.owners[n]
		l.net.Post(func() { l.applyCommitted(part) })
		parts[n] = nil
	}
}

// applyCommitted takes committed frames in the order of the log.
func (l *Loop) applyCommitted(frames []raftlog.Committed) {
	for i := range frames {
		if own := frames[i].Own; own != nil {
			own[0].Done(own[0], nil)
			continue
		}
		l.applyForeign(frames[i].Frame)
	}
	l.broker.progress.advance(nil)
}

// awaitStart waits until every loop has begun; false: they have stopped.
func (b *Broker) awaitStart() bool {
	select {
	case <-b.lifetime.Done():
		return false
	case <-b.started:
		return true
	}
}

// awaitLoops waits until the loops have done everything posted so far; false: they have stopped.
func (b *Broker) awaitLoops(loops ...*Loop) bool { return b.onLoops(loops, func(*Loop) {}) }

// Applied is a log index that covers every write that this node has applied on any loop. Any goroutine may ask.
func (b *Broker) Applied() uint64 {
	index := b.options.Recovered
	for i := range b.owners {
		index = max(index, b.options.Engine.Shard(i).LastApplied())
	}
	return index
}

// HasApplied reports whether all loops have applied the log up to index. If not, it is worth asking again when the
// epoch ends. Any goroutine may ask once the loops run.
func (b *Broker) HasApplied(index uint64) (bool, *Epoch) {
	if b.hasApplied(index) {
		return true, nil
	}
	epoch := b.progress.current()
	return b.hasApplied(index), epoch
}

// hasApplied relies on postParts, which notes every loop's share of the frames before any loop can apply one.
func (b *Broker) hasApplied(index uint64) bool {
	if b.Applied() < index && b.Status().AppliedIndex < index { // Raft's own entries reach no loop
		return false
	}
	for _, l := range b.owners {
		if l.shard.LastApplied() < min(index, l.posted.Load()) {
			return false
		}
	}
	return true
}
