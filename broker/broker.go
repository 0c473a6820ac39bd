package broker

import (
	"cmp"
	"context"
	"hash/maphash"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/budget"
	"ayder/internal/clock"
	"ayder/internal/metrics"
	"ayder/internal/recordcache"
	"ayder/internal/slow"
	"ayder/netpoll"
	"ayder/raftlog"
)

// Broker is the state shared by all loops. Any goroutine may use it.
type Broker struct {
	options        Options
	loops          []*Loop // each loop sets its own; nobody goes on before all have
	owners         []*Loop // the first of loops: those that own a shard
	clock          logClock
	env            eval.Env
	groups         groupAges
	starting       sync.Map // of the groups in StartGroup; each value is a channel that is closed afterwards
	claims         claims
	responseMemory *budget.Semaphore
	buffers        *budget.Buffers
	cache          recordcache.Cache
	waitMemory     *budget.Semaphore // for calls that wait
	keyQueries     *budget.Semaphore // turns of the queries that read rows by key
	uploads        Uploads

	coordinator Coordinator // may be nil
	supervisor  supervisor

	epoch  atomic.Pointer[ownEpoch]        // nil between terms
	epochs atomic.Pointer[epochList]       // see loggedEpochs
	tokens atomic.Pointer[auth.Successors] // see successors
	forks  forkSearches
	reads  groupReads
	forms  sync.Map // of knownForm by schema id, or each look-up would compile every version

	numbering sync.Mutex // held by a look-up that may add a schema, so that it counts those of the others

	parallel       int   // calls of one lane and token that work at a time
	rocketBytesMax int64 // beyond which rocket topics take no messages
	startedEmpty   bool

	leaders  changeSignals // see NextLeaderChange
	progress changeSignals // one is given when a loop has applied committed frames

	// Separate pools, so that no consumer or pipeline waits behind a query, no short read behind a replay, and no page
	// in memory behind the disk.
	readers, shortReaders, renderers, queryWorkers, pipelineWorkers *eval.Pool

	started  chan struct{}   // closed when all loops have begun
	lifetime context.Context // ends when all have stopped
	end      context.CancelFunc

	running         atomic.Int32                  // loops
	failure         atomic.Pointer[error]         // why the log stopped; set once, by the loop that saw it first
	memoryRefusal   atomic.Pointer[memoryRefusal] // the newest; replaced, never changed
	messagesRefusal atomic.Pointer[memoryRefusal] // likewise, of MayAddMessages
	lastProducerID  atomic.Uint64                 // the last number in a producer's id
	changing        atomic.Int32                  // changes of the cluster under way
	retentionRests  atomic.Bool                   // on some loop
	inRounds        atomic.Bool                   // requests wait for a round or are in one, so no loop may exit
	lacksLog        atomic.Bool                   // see CheckHasLog; Status clears it for good
	readersUntil    atomic.Int64                  // see ReadersWait; by netpoll.Now
	unapplied       int                           // bytes that ApplyCommitted has posted since it waited for the loops
}

// New returns a broker whose loops have yet to be started.
func New(o Options) *Broker {
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.System{})
	o.RunnersFit = cmp.Or(o.RunnersFit, engine.RunnersMax)
	if o.Slow == nil {
		o.Slow = slow.New(slow.Options{After: slow.AfterDefault, Now: netpoll.Now, Logger: o.Logger})
	}
	shards := o.Engine.Config().Shards
	b := &Broker{options: o, loops: make([]*Loop, max(o.Loops, shards)), started: make(chan struct{})}
	b.owners = b.loops[:shards]
	b.options.Version = cmp.Or(o.Version, raftlog.NewestVersion)
	b.startedEmpty = b.Applied() == 0
	b.lacksLog.Store(o.Cluster != nil)
	b.lifetime, b.end = context.WithCancel(context.Background())
	b.responseMemory, b.uploads = budget.NewSemaphore(ResponseMemoryBytes(o.Memory)), newUploads(o.UploadBytes)
	b.buffers = budget.NewBuffers(o.Memory.Share(buffersBytes))
	b.claims.byGroup = map[string][]*GroupClaim{}
	b.reads.seed, b.reads.most = maphash.MakeSeed(), o.Memory.Share(groupReadsMax)
	b.supervisor.runners = map[[2]string]*Runner{}
	b.LeaderChanged()
	b.clock.source = o.Clock
	b.clock.saveNotes = o.KeepClockNotes
	b.clock.logger = o.Logger
	b.clock.start(o.Engine.Shard(0).TimeMs(), o.ClockNotes, o.Cluster == nil)
	b.clock.correction = o.ClockCorrection // only now, because the cluster's node starts after the broker
	b.env = eval.Env{
		Engine: o.Engine, Logger: o.Logger, StepBytesMax: o.FrameBytesMax - 2*batchOverheadMax,
		Now: b.clock.now, Stamp: b.clock.stamp, VisibleBeforeMs: b.visibleBeforeMs, Produced: b.producedMessages,
		Memory: o.Memory, StateMemory: eval.NewStateMemory(o.PipelineBytes), KeepCompressed: KeepCompressed,
		BufferMemory: eval.NewStateMemory(int64(o.Memory.Share(pipelineBuffersBytesMax))),
		Cached:       b.cached, Patiently: Patiently, Needing: needing, Chains: &eval.Chains{Wake: b.wakePipeline},
		QueryMemory:   eval.NewQueryMemory(o.QueryBytes),
		MayReadSchema: b.creatorMayReadSchema,
		Upgraded:      func() bool { return b.Require(raftlog.VersionDeadlines) == nil },
	}
	b.rocketBytesMax = o.Engine.Config().RocketBytesMax + int64(o.Memory.Share(rocketOverdraftBytes))
	n := cmp.Or(o.QueryWorkers, QueryWorkersFor(runtime.GOMAXPROCS(0)))
	readers, queries := max(readersMin, n), n*queriesPerWorker
	if o.Memory.Small() { // every worker holds a frame, and a query its state
		most := max(2, o.Memory.Share(smallWorkersMax))
		n = min(n, most/2)
		readers = min(readers, most/2)
		queries = min(queries, most)
	}
	b.parallel, b.waitMemory = n, budget.NewSemaphore(o.Memory.Share(waitMemoryBytes))
	reading := eval.PoolOptions{
		Parallel: readers, Started: readers, Queued: readQueueMax, StandIns: standInsMax, NewReader: b.newReader,
	}
	b.readers, b.shortReaders = eval.NewPool(reading), eval.NewPool(reading)
	b.renderers = eval.NewPool(eval.PoolOptions{Parallel: n, Started: n, NewReader: b.newRenderReader})
	b.queryWorkers = eval.NewPool(eval.PoolOptions{
		Parallel: n, Started: queries, Queued: 2*queriesQueuedMax + queries - 1, // one token gets half
		StandIns: queries, // a query that waits still holds its state
		Prepare:  o.Background, NewReader: b.newReader,
		Cores: func() int { return o.Cores - b.pipelineWorkers.Working() },
	})
	b.keyQueries = budget.NewSemaphore((2*keyQueriesMax - 1) * turnBytes)
	b.pipelineWorkers = eval.NewPool(eval.PoolOptions{
		Parallel: n, Started: n, Queued: pipelinesQueuedMax, StandIns: standInsMax,
		Prepare: o.Background, NewReader: b.newReader,
	})
	return b
}

// Options returns the broker's options. They must not be modified.
func (b *Broker) Options() *Options { return &b.options }

// Engine gives access to what any goroutine may read: topics, offsets, schemas and pipelines.
func (b *Broker) Engine() *engine.Engine { return b.options.Engine }

// Loops is how many loops there are.
func (b *Broker) Loops() int { return len(b.loops) }

// Shards is how many loops own a shard. They are the first ones; the others only serve their connections.
func (b *Broker) Shards() int { return len(b.owners) }

// NowMs is the log's time, by which spans are measured, in Unix milliseconds.
func (b *Broker) NowMs() uint64 { return b.clock.now() }

// WallMs is the date, in Unix milliseconds.
func (b *Broker) WallMs() uint64 { return b.clock.wall() }

// DateMs is the date, by the clock as it is set now, at which the log's time is ms.
func (b *Broker) DateMs(ms uint64) uint64 {
	if _, leadMs := b.clock.nowAndLead(); leadMs >= jumpMsMin { // or rounding would change it from call to call
		return max(ms, leadMs+1) - leadMs
	}
	return ms
}

// Start is called once on every loop. It waits for the others: from the first request on, any of them may be needed.
func (b *Broker) Start(n *netpoll.Loop, frontend Frontend, counters *metrics.Counters) *Loop {
	l := newLoop(b, n, frontend, counters)
	b.loops[l.index] = l
	if int(b.running.Add(1)) == len(b.loops) {
		if b.options.Cluster == nil {
			b.beginEpoch(b.Engine().Shard(0).TimeMs())
		}
		close(b.started)
		if b.options.GroupRetention > 0 {
			go b.options.Clock.Every(b.lifetime, b.options.GroupRetention/groupTicks, b.expireGroups)
		}
	}
	<-b.started
	if b.options.Cluster == nil {
		l.coordinate(Coordinator.BeginTerm)
	}
	return l
}

// Attach adds a front end to a loop that another one has started, before the loop's first turn. The first front end
// remains responsible for calling EndTurn and Stop.
func (b *Broker) Attach(n *netpoll.Loop, frontend Frontend) *Loop {
	l := b.loops[n.Index()]
	l.frontends = append(l.frontends, frontend)
	return l
}

// Stop is every loop's last call.
func (b *Broker) Stop() {
	if b.running.Add(-1) == 0 {
		b.owners[engine.CatalogueShard].coordinate(Coordinator.EndTerm)
		b.end()
		b.readers.Close()
		b.shortReaders.Close()
		b.renderers.Close()
		b.queryWorkers.Close()
		b.pipelineWorkers.Close()
	}
}

// Abandon releases whoever waits for loops that will never begin. After the last Stop it does nothing.
func (b *Broker) Abandon() { b.end() }

func (b *Broker) allRunning() bool { return int(b.running.Load()) == len(b.loops) }

// producedMessages counts the messages from producers. Pipeline output is excluded, or pipelines would throttle
// themselves.
func (b *Broker) producedMessages() (n uint64) {
	for _, l := range b.loops {
		n += l.counters.MessagesAppended.Load() - l.counters.MessagesPiped.Load()
	}
	return n
}

// onLoops runs f on each of the loops and waits for all. False: they have stopped.
func (b *Broker) onLoops(loops []*Loop, f func(*Loop)) bool {
	done := make(chan struct{}, len(loops))
	for _, l := range loops {
		l.net.Post(func() {
			f(l)
			done <- struct{}{}
		})
	}
	for range loops {
		select {
		case <-done:
		case <-b.lifetime.Done():
			return false
		}
	}
	return true
}

func postAll(loops []*Loop, f func(*Loop)) {
	for _, l := range loops {
		l.net.Post(func() { f(l) })
	}
}

// collect runs take on each owner, and calls done with the results on a goroutine. It waits for loops that have yet to
// start, and never calls done if they are stopping.
//
// The catalogue's shard comes last. The others leave out what they see as deleted, even if they have yet to apply
// earlier frames about it, and a replay can skip these only if the checkpoint has that deletion.
func collect[T any](b *Broker, take func(*Loop) T, done func([]T)) {
	go func() {
		all := make([]T, len(b.owners))
		one := func(l *Loop) { all[l.index] = take(l) }
		catalogue, others := b.owners[:engine.CatalogueShard+1], b.owners[engine.CatalogueShard+1:]
		if b.awaitStart() && b.allRunning() && b.onLoops(others, one) && b.onLoops(catalogue, one) {
			done(all)
		}
	}()
}

// Capture takes the state of every shard, including all that was durable before the call. Each loop captures its
// part in short turns. It does not wait, and does not call done if the loops are stopping.
func (b *Broker) Capture(done func([]*engine.Capture)) {
	complete := make([]bool, len(b.owners))
	begin := func(l *Loop) *engine.Capture {
		l.batches.log.Deliver() // applies what is durable
		c := l.shard.BeginCapture()
		complete[l.index] = c.Collect(captureSteps)
		return c
	}
	collect(b, begin, func(all []*engine.Capture) {
		proceed := func(l *Loop) { complete[l.index] = complete[l.index] || all[l.index].Collect(captureSteps) }
		for slices.Contains(complete, false) {
			if !b.onLoops(b.owners, proceed) {
				return
			}
		}
		done(all)
	})
}

// LiveSnapshots passes the snapshots of all shards to done, the same way as Capture.
func (b *Broker) LiveSnapshots(done func([]engine.LiveSnapshot)) {
	take := func(l *Loop) []engine.LiveSnapshot {
		l.batches.log.Deliver() // applies what is durable
		return l.shard.LiveSnapshots()
	}
	collect(b, take, func(all [][]engine.LiveSnapshot) { done(slices.Concat(all...)) })
}
