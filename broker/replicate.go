package broker

import (
	"sync"
	"time"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/raftlog"
)

// readersRemembered is how long a follower goes on asking for each commit at once, after its last reader has gone.
const readersRemembered = time.Minute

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
	for i := range frames {
		f := &frames[i]
		b.route(f)
		if f.Own == nil {
			b.unapplied += len(f.Frame.Payload)
		}
		if len(b.owners) > 1 && engine.HasCatalogue(f.Frame) {
			b.postDispatches()
			if !b.awaitLoops(b.owners[engine.CatalogueShard]) {
				return
			}
		}
	}
	b.postDispatches()
	if b.unapplied > b.options.Memory.Share(unappliedBytesMax) {
		b.unapplied = 0
		b.awaitLoops(b.owners...)
	}
}

// frameDispatch brings a loop committed frames, in the order of the log.
type frameDispatch struct {
	loop   *Loop
	frames []dispatchedFrame
	run    func() // apply, bound once
}

type dispatchedFrame struct {
	record.Frame
	own *record.Batch // the loop's batch in it; nil: another node made the frame
}

var spareDeliveries sync.Pool

// route adds f to the dispatches of the loops that it concerns.
func (b *Broker) route(f *raftlog.Committed) {
	for _, own := range f.Own {
		own.Tag.(*pendingBatch).loop.addToDispatch(dispatchedFrame{f.Frame, own})
	}
	if f.Own != nil {
		return
	}
	set := b.options.Engine.ShardsOf(f.Frame)
	for n, l := range b.owners {
		if set.Has(n) {
			l.addToDispatch(dispatchedFrame{Frame: f.Frame})
		}
	}
}

func (l *Loop) addToDispatch(f dispatchedFrame) {
	if l.dispatch == nil {
		d, ok := spareDeliveries.Get().(*frameDispatch)
		if !ok {
			d = new(frameDispatch)
			d.run = d.apply
		}
		d.loop, l.dispatch = l, d
	}
	l.dispatch.frames = append(l.dispatch.frames, f)
}

// postDispatches gives every loop what was routed to it.
func (b *Broker) postDispatches() {
	for _, l := range b.owners {
		if d := l.dispatch; d != nil {
			l.posted.Store(d.frames[len(d.frames)-1].Index)
		}
	}
	for _, l := range b.owners {
		if d := l.dispatch; d != nil {
			l.dispatch = nil
			l.net.Post(d.run)
		}
	}
}

// apply runs on the loop.
func (d *frameDispatch) apply() {
	for i := range d.frames {
		if own := d.frames[i].own; own != nil {
			own.Done(own, nil)
		} else {
			d.loop.applyForeign(&d.frames[i].Frame)
		}
	}
	d.loop.broker.progress.advance(nil)
	clear(d.frames)
	d.loop, d.frames = nil, d.frames[:0]
	spareDeliveries.Put(d)
}

// ReadersWait reports whether anybody here waits for what is committed next, or has lately. Any goroutine may ask.
func (b *Broker) ReadersWait() bool { return netpoll.Now() < b.readersUntil.Load() }

// noteReader is called at least once a second while a reader waits. It seldom writes, because all loops call it.
func (b *Broker) noteReader() {
	if until := netpoll.Now() + int64(readersRemembered); until-b.readersUntil.Load() > int64(time.Second) {
		b.readersUntil.Store(until)
	}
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
// signal ends. Any goroutine may ask once the loops run.
func (b *Broker) HasApplied(index uint64) (bool, *ChangeSignal) {
	if index > 0 { // a client that reads its writes here will do so again
		b.noteReader()
	}
	if b.hasApplied(index) {
		return true, nil
	}
	signal := b.progress.current()
	return b.hasApplied(index), signal
}

// hasApplied relies on postDispatches, which notes every loop's share of the frames before any loop can apply one.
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
