package broker

import (
	"sync/atomic"

	"ayder/engine"
	"ayder/internal/metrics"
	"ayder/internal/record"
	"ayder/internal/slow"
	"ayder/netpoll"
)

// Loop is one event loop's part of the broker: a shard of the engine, its batches, and their waiters. Only that loop's
// thread may use it. A loop beyond Broker.Shards has an empty shard and no batches, and routes every write elsewhere.
type Loop struct {
	broker    *Broker
	engine    *engine.Engine
	net       *netpoll.Loop
	frontends []Frontend
	index     int
	shard     *engine.Shard
	reader    Reader
	counters  *metrics.Counters
	slow      *slow.Recorder

	replicas Replicated     // the log, if it is one; nil: what is durable here is durable everywhere
	posted   atomic.Uint64  // index of the last frame that ApplyCommitted has posted here; any goroutine reads it
	dispatch *frameDispatch // ApplyCommitted's own: what it is about to post here
	term     term
	removed  bool    // this node has left the cluster
	concern  Concern // the default; recomputed with each batch, as voters come and go

	batches   batcher
	waits     waits
	timers    timers
	notifier  notifier
	members   Members
	keys      Keys
	atomics   Atomics
	pipelines pipelines
	queues    queues
	streams   Streams
	retention retention
}

func newLoop(b *Broker, n *netpoll.Loop, frontend Frontend, counters *metrics.Counters) *Loop {
	o := &b.options
	l := &Loop{
		broker: b, engine: o.Engine, net: n, frontends: []Frontend{frontend}, index: n.Index(),
		shard: o.Engine.EmptyShard(), reader: b.newReader(), counters: counters, slow: o.Slow.NewRecorder(),
		term: term{over: o.Cluster != nil}, // until BeginTerm
	}
	if l.OwnsShard() {
		l.shard = o.Engine.Shard(l.index)
	}
	l.waits.loop = l
	l.notifier = notifier{loop: l, feeds: map[record.Stream]*feed{}, outbox: make([][]record.Stream, len(b.loops))}
	l.keys.loop, l.atomics.loop = l, l
	l.members = Members{loop: l, groups: map[string]map[string]*session{}}
	l.pipelines = pipelines{loop: l, running: map[uint32]*pipeline{}, inRounds: map[uint32][]*spreadStep{}}

	l.batches.start(l)
	l.replicas, _ = l.batches.log.(Replicated)

	b.clock.resumeStamps()
	l.shard.Floors().SetWritten(b.clock.written)
	l.shard.Floors().SetNeeds(b.options.Needs)
	l.checkMembership()
	l.shard.TakeLosses() // those of the replay were logged when they happened
	l.retention.start(l)
	l.pipelines.reconcileIn(pipelineLeadEvery)
	l.keys.checkBy(n.Now())
	l.queues.start(l)
	l.streams = Streams{loop: l, unlogged: map[string]uint64{}}
	l.streams.watchExpiry()
	return l
}

// Index is the number of the loop, and of its shard.
func (l *Loop) Index() int { return l.index }

// Net is the event loop that l runs on.
func (l *Loop) Net() *netpoll.Loop { return l.net }

// OwnsShard reports whether any stream is routed to this loop. Any goroutine may ask.
func (l *Loop) OwnsShard() bool { return l.index < len(l.broker.owners) }

// Counters are the loop's, for all front ends.
func (l *Loop) Counters() *metrics.Counters { return l.counters }

// Slow takes the loop's slow requests, of all front ends.
func (l *Loop) Slow() *slow.Recorder { return l.slow }

// Shard gives access to what only this loop may read. Changes go through the loop's operations.
func (l *Loop) Shard() *engine.Shard { return l.shard }

// EndTurn commits the turn's writes and notifies the waiters. It must be called before the loop waits.
func (l *Loop) EndTurn() {
	l.batches.log.Deliver()
	l.logWantedEpoch()
	l.batches.upkeep = true
	l.pipelines.writeSteps() // before the batch goes, or a busy loop would never have one for them
	l.keys.expire()
	l.queues.endTurn()
	l.batches.upkeep = false
	l.atomics.beginRound()
	l.batches.submitUnlessLingering()
	l.waits.scanIfDue()
	l.batches.publishOldestPending()
	l.members.watch()
	l.broker.supervisor.reconcile(l)
	l.fireTimers(l.net.Now())
	l.notifier.flush()
	l.waits.beginBarrier()
	l.slow.EndTurn()
	l.shard.Work.EndTurn()
	l.net.PollUntil(l.batches.pollDeadline())
	for _, at := range [...]int64{l.waits.deadline, l.keys.checkAt} { // netpoll remembers only the earliest wish
		if at != 0 {
			l.net.WakeAt(at)
		}
	}
}

// Busy reports that the loop must not exit yet, because writes are in flight.
func (l *Loop) Busy() bool {
	return l.batches.busy() || len(l.waits.retries) > 0 || l.broker.inRounds.Load()
}

// mayMaintain reports whether the loop may make background writes: floors, session expiries and pipeline rows.
func (l *Loop) mayMaintain() bool {
	return l.OwnsShard() && l.leading() && l.batches.failed == nil && !l.net.Draining()
}
