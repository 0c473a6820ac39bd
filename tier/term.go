package tier

import (
	"context"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/backoff"
	"ayder/internal/clock"
)

// term is what a leader knows beyond the log. The next leader finds all of it out again.
type term struct {
	ctx     context.Context
	keeper  *keeper
	work    clock.Alarm // has the queue make a round
	search  clock.Alarm // has the store searched for forgotten folders
	beganAt uint64      // by StampMs

	forgotten  atomic.Pointer[[]forgotten]
	relistings atomic.Uint64          // of all folders, that were asked for
	dueAt      atomic.Int64           // by Service.steady: when a runner has work even if nothing is written
	erasures   atomic.Uint64          // that were asked for
	diskLow    atomic.Pointer[bool]   // nil until a runner has asked, since the watcher's last look
	refusal    atomic.Pointer[string] // why the watcher's last look could not make a manifest, or nil
	topicBytes atomic.Int64           // the watcher's estimate of topics

	erasing sync.Mutex // is held while erasures rises
	asking  sync.Mutex // is held while the members are asked to read a file, because each refuses a second question

	mu     sync.Mutex
	topics map[uint32]*topic // of those that have a manifest
}

// topic is what a leader knows of one manifest.
type topic struct {
	id uint32

	mu    sync.Mutex
	facts facts

	placeInQueue

	// The rest belongs to the runner that has put something into turn. The queue reads the times between its turns.
	turn           chan struct{}
	dueAt, retryAt time.Duration // by Service.steady; the second after a failure
	pauses         backoff.Exponential

	listed   bool              // in this term
	listedAt uint64            // by StampMs
	relisted uint64            // of term.relistings
	verified map[uint64]uint64 // the sizes of the files that it has read or rewritten, by number
	removal  *removal          // under way

	evictPauses backoff.Exponential
	evictAt     time.Duration // by Service.steady, after a hold
	evictable   evictable

	scrubStep, scrubNext uint64 // the step at hand, and the number from which its files are left
}

// facts are what the goroutines tell each other of a topic. Their lists are replaced, never changed.
type facts struct {
	backlog  backlog
	folder   survey // by the last listing
	failure  string // of the last turn
	held     string // why the last eviction could not be made
	encoding bool   // messages that retention deletes now may be in the file already

	// Of term.erasures: those that the runner is done with, and those that had been asked for before its last turn.
	erasures, erasureTried uint64
	confirmed              uint64 // the last one that may take the topic's archive
	unerasable             string // why the last one has left deleted messages

	lastUploadMs uint64
	skipped      uint64 // as far as the watcher has logged it
	skippedAtMs  uint64
}

// Run is the broker.RunFunc of Kind.
func (s *Service) Run(r *broker.Runner) error {
	if err := r.Confirm(); err != nil {
		return err
	}
	if s.options.TookOver {
		if err := inherit(r.Call); err != nil {
			return err
		}
	}
	tm := &term{
		ctx: r.Context(), work: clock.NewAlarm(), search: clock.NewAlarm(), beganAt: r.Broker().StampMs(),
		topics: map[uint32]*topic{},
	}
	tm.keeper = &keeper{
		Service: s, term: tm, call: r.Call, place: s.options.Place(), tick: clock.NewAlarm(),
		questions: make(chan question),
	}
	s.term.Store(tm)
	defer s.term.Store(nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	if s.options.TookOver {
		tm.relistings.Add(1)
	}
	if s.HasStore() {
		s.startWork(&wg, tm, r)
	}
	s.watch(r.Context(), tm, r.Broker())
	return nil
}

func (s *Service) startWork(wg *sync.WaitGroup, tm *term, r *broker.Runner) {
	wg.Go(func() { s.options.Clock.Every(tm.ctx, lookEvery, func(time.Time) { tm.keeper.tick.Ring() }) })
	wg.Go(tm.keeper.run)
	startRunner := func(work func(*runner)) {
		wg.Go(func() {
			if s.options.Background != nil {
				runtime.LockOSThread() // never unlocked, so that the thread ends with its priority
				s.options.Background()
			}
			runner, stop := s.newRunner(tm.ctx, tm, r.Broker())
			defer stop()
			work(runner)
		})
	}
	q := &queue{
		Service: s, term: tm, report: r,
		fairTurns: make(chan *topic), urgentTurns: make(chan *topic), ended: make(chan *topic),
	}
	wg.Go(q.run)
	for range s.runners / 2 {
		startRunner(func(r *runner) { r.work(q.fairTurns, q) })
		startRunner(func(r *runner) { r.work(q.urgentTurns, q) })
	}
	startRunner((*runner).searchAfterTakeOvers)
}

// ownCall returns a call that ends with ctx, or with stop.
func ownCall(ctx context.Context, log Log) (_ *broker.Call, stop func()) {
	c, cancel := log.OwnCall()
	detach := context.AfterFunc(ctx, cancel)
	return c, func() {
		detach()
		cancel()
	}
}

// relist has all folders listed again.
func (tm *term) relist() {
	tm.relistings.Add(1)
	tm.work.Ring()
}

// topic returns what is known of a manifest, which at first is nothing.
func (tm *term) topic(m *engine.Manifest) *topic {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	t := tm.topics[m.Topic]
	if t == nil {
		t = &topic{id: m.Topic, turn: make(chan struct{}, 1), facts: facts{skipped: m.Skipped}}
		t.pauses = backoff.Exponential{Min: retryPauseMin, Max: retryPauseMax}
		t.evictPauses = t.pauses
		tm.topics[m.Topic] = t
	}
	return t
}

// factsOf may be called on a nil term, and with a nil manifest.
func (tm *term) factsOf(m *engine.Manifest) facts {
	if tm == nil {
		return facts{}
	}
	if m != nil {
		return tm.topic(m).known()
	}
	if reason := tm.refusal.Load(); reason != nil {
		return facts{failure: *reason}
	}
	return facts{}
}

// forgetDropped forgets the topics that have no manifest any more.
func (tm *term) forgetDropped(e *engine.Engine) {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	maps.DeleteFunc(tm.topics, func(id uint32, _ *topic) bool { return e.Manifest(id) == nil })
}

func (t *topic) known() facts {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.facts
}

func (t *topic) learn(change func(*facts)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.facts)
}
