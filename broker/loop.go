package broker

import (
	"fmt"
	"sync/atomic"

	"ayder/engine"
	"ayder/internal/metrics"
	"ayder/internal/record"
	"ayder/netpoll"
)

// Loop is one event loop's part of the broker: a shard of the engine, its batches, and their waiters. Only that loop's
// thread may use it.
type Loop struct {
	broker   *Broker
	engine   *engine.Engine
	net      *netpoll.Loop
	faces    []Face
	index    int
	shard    *engine.Shard
	reader   Reader
	counters *metrics.Counters
	commits  *metrics.CommitStats

	log      Log
	shared   Shared     // the log, if it is one
	replicas Replicated // likewise; nil: what is durable here is durable everywhere
	failed   error      // why the log stopped
	term     term
	removed  bool    // this node has left the cluster
	concern  Concern // the default; settled with each batch, as voters come and go

	open     *commit       // being filled; nil until a request needs it
	inFlight []*commit     // given to the log, oldest first
	idle     []*commit     // for reuse
	turns    uint32        // batches begun, for round robin
	unseenMs atomic.Uint64 // read by workers: see Broker.settled

	slowCommits int // in a row, up to slowCommitsMax, that took longer than Options.BusyPollNs

	gathering gathering
	clients   closedLoop
	waits     waits
	timers    timers
	notifier  notifier
	sessions  sessions
	pipelines runner
	queues    queues
	streams   Streams
	retention Timer
	keysAt    int64 // when to look for keys that have expired; 0: none is known of
}

func newLoop(b *Broker, n *netpoll.Loop, face Face, counters *metrics.Counters) *Loop {
	o := &b.options
	l := &Loop{
		broker: b, engine: o.Engine, net: n, faces: []Face{face}, index: n.Index(), shard: o.Engine.Shard(n.Index()),
		reader: b.newReader(), counters: counters, commits: metrics.NewCommitStats(),
		term: term{over: o.Cluster != nil}, // until BeginTerm
	}
	l.waits.loop = l
	l.notifier = notifier{loop: l, feeds: map[record.Stream]*feed{}, outbox: make([][]record.Stream, len(b.loops))}
	l.sessions = sessions{loop: l, groups: map[string]map[string]*session{}}
	l.pipelines = runner{loop: l, running: map[uint32]*pipeline{}}

	var err error
	wake := func() { n.Post(func() {}) } // any post ends the wait, and EndTurn delivers
	if l.log, err = o.OpenLog(n, wake); err != nil {
		l.log = brokenLog{err}
		l.fail(fmt.Errorf("loop %d: %w", l.index, err))
	}
	l.shared, _ = l.log.(Shared)
	l.replicas, _ = l.log.(Replicated)

	b.clock.reached(l.shard.TimeMs())
	b.clock.resume()
	l.checkMembership()
	l.SetTimer(&l.retention, n.Now()+o.retentionEvery(), l.retain)
	l.pipelines.reconcileIn(pipelineLeadEvery)
	l.checkKeysBy(n.Now())
	l.queues.start(l)
	l.streams = Streams{loop: l, unlogged: map[string]uint64{}}
	l.streams.watchExpiry()
	return l
}

// brokenLog refuses everything.
type brokenLog struct{ err error }

func (b brokenLog) Admit() error { return b.err }

func (b brokenLog) Append(*record.Batch) { panic("bug: append to a log that admits nothing") }

func (b brokenLog) Deliver() {}

// Index is the number of the loop, and of its shard.
func (l *Loop) Index() int { return l.index }

// Counters are the loop's, for all faces.
func (l *Loop) Counters() *metrics.Counters { return l.counters }

// Shard gives access to what only this loop may read. Changes go through the loop's operations.
func (l *Loop) Shard() *engine.Shard { return l.shard }

// EndTurn commits the turn's writes and notifies the waiters. It must be called before the loop waits.
func (l *Loop) EndTurn() {
	l.log.Deliver()
	l.pipelines.writeSteps() // before the batch goes, or a busy loop would never have one for them
	l.expireKeys()
	l.queues.endTurn()
	l.submitGathered()
	l.waits.scanIfDue()
	l.noteUnseen()
	l.sessions.watch()
	l.fireTimers(l.net.Now())
	l.notifier.flush()
	l.waits.beginBarrier()
	l.net.PollUntil(l.pollDeadline())
	for _, at := range [...]int64{l.waits.deadline, l.keysAt} { // netpoll remembers only the earliest wish
		if at != 0 {
			l.net.WakeAt(at)
		}
	}
}

// Busy reports that the loop must not exit yet, because writes are in flight.
func (l *Loop) Busy() bool {
	return len(l.inFlight) > 0 || l.open != nil || len(l.waits.retries) > 0 || l.shared != nil && l.shared.Writing()
}

// mayMaintain reports whether the loop may make background writes: floors, session expiries and pipeline rows.
func (l *Loop) mayMaintain() bool { return l.leading() && l.failed == nil && !l.net.Draining() }
