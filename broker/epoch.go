package broker

import (
	"context"
	"sync/atomic"

	"ayder/netpoll"
)

// Epoch is the time between two changes of something. It is a context that is cancelled by the second, so a goroutine
// can select on it and a loop can use context.AfterFunc. Take the epoch first and then look at the state, or a change
// in between is missed.
type Epoch struct {
	context.Context
	Began int64 // by netpoll.Now
	end   context.CancelFunc
}

func newEpoch() *Epoch {
	ctx, cancel := context.WithCancel(context.Background())
	return &Epoch{ctx, netpoll.Now(), cancel}
}

// epochs is the succession of one thing's epochs. Any goroutine may use it.
type epochs struct{ now atomic.Pointer[Epoch] }

// current begins an epoch if there is none.
func (es *epochs) current() *Epoch {
	for {
		if e := es.now.Load(); e != nil {
			return e
		}
		es.now.CompareAndSwap(nil, newEpoch())
	}
}

// advance ends the current epoch. With a nil next, changes cost nothing until somebody asks again.
func (es *epochs) advance(next *Epoch) {
	if next == nil && es.now.Load() == nil {
		return
	}
	if e := es.now.Swap(next); e != nil {
		e.end()
	}
}

// LeaderEpoch ends when a request that needs the leader may fare differently: this node has lost its leader or heard
// of one, has begun to serve as the leader, or has begun or ended an attempt to hand over.
func (b *Broker) LeaderEpoch() *Epoch { return b.leaders.current() }

// LeaderChanged ends the LeaderEpoch. It does not block.
func (b *Broker) LeaderChanged() {
	b.options.Slow.LeaderChanged()
	b.leaders.advance(newEpoch())
}
