package remote

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/clock"
)

const (
	probePause = 250 * time.Millisecond

	// probeFor is how long probing goes on after the last miss. Then nothing is known of the store.
	probeFor = 10 * time.Second

	// outageMax is for how long a patient read waits for a store that fails. It is less than idleMax, so that what was
	// fetched for it is still there.
	outageMax = 20 * time.Second

	// refusalShownFor is how long Stats tells why a read has failed, unless another succeeds.
	refusalShownFor = time.Minute
)

// These leave out the cause, which may name the store: only an admin may know that.
var (
	errDown  = problem.TierUnavailable.With("the tier store is not available; ayder doctor gives the reason")
	errStore = problem.TierUnavailable.With("the tier store cannot be read; ayder doctor gives the reason")
)

// store makes the requests, and knows whether they are worth making.
type store struct {
	objstore.Store
	lifetime context.Context
	logger   *slog.Logger
	clock    clock.Clock

	mu         sync.Mutex
	line       line
	counts     Stats
	heardAt    time.Time     // the last bytes or answer
	failure    error         // why misses fail at once
	failedAt   time.Duration // since when, by steady
	refusal    error         // why the last miss has failed
	refusedAt  time.Time
	probing    bool
	missedAt   time.Time
	missedPath string // a probe asks for the file that was wanted last, so one bad file does not stop all reads
}

func (s *store) stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.counts
	if s.failure != nil {
		st.Failing = s.failure.Error()
	} else if s.refusal != nil && time.Since(s.refusedAt) < refusalShownFor {
		st.Failing = s.refusal.Error()
	}
	return st
}

// refuse keeps why a miss has failed because of the store, and returns what the reader is told.
func (s *store) refuse(cause error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusal == nil || time.Since(s.refusedAt) >= refusalShownFor {
		s.logger.Warn("evicted messages cannot be read from the tier store", "error", cause)
	}
	s.refusal, s.refusedAt = cause, time.Now()
	if errors.Is(cause, objstore.ErrUnavailable) {
		return errDown
	}
	return errStore
}

// delivered says that a row group has come.
func (s *store) delivered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusal = nil
}

// failing returns why a request would be pointless now.
func (s *store) failing() error {
	if s.Store == nil {
		return broker.ErrNoTierStore
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failingLocked()
}

func (s *store) failingLocked() error {
	switch {
	case s.lifetime.Err() != nil:
		return errStopping
	case s.failure != nil:
		return errDown
	}
	return nil
}

func (s *store) steady() time.Duration {
	_, steady := s.clock.Read()
	return steady
}

// mayBeBack reports whether a read that first failed at some steady time should try again. That time counts as well as
// the store's, because a store may answer probes and nothing else.
func (s *store) mayBeBack(since time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		since = min(since, s.failedAt)
	}
	return s.steady()-since < outageMax
}

// busy reports that a guess would be in the way of a read.
func (s *store) busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.line.full() || s.failingLocked() != nil
}

// now is the cache's time: see line.now.
func (s *store) now() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.line.now()
}

// admit is failing for a miss in a file.
func (s *store) admit(path string) error {
	if s.Store == nil {
		_ = s.refuse(errors.New("this node has no --tier-to")) // that is no secret
	}
	s.mu.Lock()
	s.missedAt, s.missedPath = time.Now(), path
	s.mu.Unlock()
	return s.failing()
}

func (s *store) fail(cause error) {
	if s.failure == nil {
		s.logger.Warn("evicted messages cannot be read until the tier store answers again", "error", cause)
		s.failedAt = s.steady()
	}
	s.failure = cause
	if !s.probing {
		s.probing = true
		go s.probe()
	}
}

func (s *store) probe() {
	for {
		s.mu.Lock()
		if time.Since(s.missedAt) >= probeFor || s.lifetime.Err() != nil {
			s.failure = nil
		}
		s.probing = s.failure != nil
		path, probing := s.missedPath, s.probing
		s.mu.Unlock()
		if !probing {
			return
		}
		s.request(0, s.getRange(path, -1, 1)) // it notes the outcome
		s.pause()
	}
}

func (s *store) pause() {
	select {
	case <-time.After(probePause):
	case <-s.lifetime.Done():
	}
}

func (s *store) getRange(path string, off, n int64) func(context.Context) answer {
	return func(ctx context.Context) (a answer) {
		a.data, a.size, a.err = s.Store.GetRange(ctx, path, off, n)
		return a
	}
}

// add queues a download, as a guess unless it is wanted.
func (s *store) add(d *download, wanted bool) {
	d.begun = make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	if wanted {
		s.addWanted(d)
	} else {
		s.line.push(d, &s.line.guessed)
	}
	s.dispatch()
}

// want has a download, which may be nil, go before all guesses.
func (s *store) want(d *download) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d != nil && d.in == &s.line.guessed {
		s.line.remove(d)
		s.addWanted(d)
	}
}

func (s *store) addWanted(d *download) {
	l := &s.line
	l.push(d, &l.wanted)
	if l.byTopic[d.topic()] == 0 && l.requests < requestsMax && s.failingLocked() == nil {
		s.begin(d)
	}
}

func (s *store) begin(d *download) {
	l := &s.line
	batch, bytes := l.take(d)
	l.requests++
	l.byTopic[d.topic()]++
	l.owedBytes += bytes
	go s.get(batch, bytes)
}

// dispatch begins the downloads that the line has room for. While the store fails, they all fail.
func (s *store) dispatch() {
	l := &s.line
	for d := l.first(); d != nil; d = l.first() {
		if err := s.failingLocked(); err != nil {
			batch, _ := l.take(d)
			go deliver(batch, answer{err: err})
			continue
		}
		if l.requests == requestsMax || l.owedBytes >= l.window() {
			break
		}
		s.begin(d)
	}
	l.checkBehind()
}

func (s *store) get(batch []*download, bytes int64) {
	do := batch[0].instead
	if do == nil {
		do = s.getRange(batch[0].path, batch[0].off, bytes)
	}
	a := s.request(bytes, do)
	s.mu.Lock()
	s.line.requests--
	topic := batch[0].topic()
	s.line.byTopic[topic]--
	if s.line.byTopic[topic] == 0 {
		delete(s.line.byTopic, topic)
	}
	s.dispatch()
	s.mu.Unlock()
	deliver(batch, a)
}

// deliver gives each download its part of an answer, which is short if the file is.
func deliver(batch []*download, a answer) {
	for _, d := range batch {
		n := min(int(d.n), len(a.data))
		d.done(answer{a.data[:n], a.size, a.err})
		a.data = a.data[n:]
	}
}

var errFound = errors.New("one object is enough")

// hasFolder reports whether there is any object in a folder.
func (s *store) hasFolder(folder string) (found bool, _ error) {
	list := func(ctx context.Context) answer {
		err := s.Store.Walk(ctx, folder, func(objstore.Object) error { return errFound })
		if errors.Is(err, errFound) {
			return answer{size: 1}
		}
		return answer{err: err}
	}
	answered := make(chan answer, 1)
	s.add(&download{off: -1, instead: list, done: func(a answer) { answered <- a }}, true)
	a := <-answered
	return a.size > 0, a.err
}
