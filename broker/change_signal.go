package broker

import (
	"context"
	"sync/atomic"

	"ayder/netpoll"
)

// ChangeSignal is a context that is cancelled by the next change of something, so a goroutine can select on it and a
// loop can use context.AfterFunc. Take the signal first and then look at the state, or a change in between is missed.
type ChangeSignal struct {
	context.Context
	Began int64 // when it was made, by netpoll.Now
	end   context.CancelFunc
}

func newChangeSignal() *ChangeSignal {
	ctx, cancel := context.WithCancel(context.Background())
	return &ChangeSignal{ctx, netpoll.Now(), cancel}
}

// changeSignals holds the signal for one thing's next change. Any goroutine may use it.
type changeSignals struct{ now atomic.Pointer[ChangeSignal] }

// current makes a signal if there is none.
func (cs *changeSignals) current() *ChangeSignal {
	for {
		if s := cs.now.Load(); s != nil {
			return s
		}
		cs.now.CompareAndSwap(nil, newChangeSignal())
	}
}

// advance cancels the current signal. With a nil next, changes cost nothing until somebody asks again.
func (cs *changeSignals) advance(next *ChangeSignal) {
	if next == nil && cs.now.Load() == nil {
		return
	}
	if s := cs.now.Swap(next); s != nil {
		s.end()
	}
}

// NextLeaderChange ends when a request that needs the leader may fare differently: this node has lost its leader or
// heard of one, has begun to serve as the leader, or has begun or ended an attempt to hand over.
func (b *Broker) NextLeaderChange() *ChangeSignal { return b.leaders.current() }

// LeaderChanged ends the signal of NextLeaderChange. It does not block.
func (b *Broker) LeaderChanged() {
	b.options.Slow.LeaderChanged()
	b.leaders.advance(newChangeSignal())
	if e := b.epoch.Load(); e != nil && e.wanted.Load() { // The log may admit it now.
		b.wakeOwners()
	}
}
