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
)

const (
	// requestsMax at a time let a replay of small row groups keep up, at some dozen milliseconds each.
	requestsMax = 64

	// A request may outlast the reads that wait for it by the time that its bytes take at this rate. On a slow line,
	// the next attempt then finds them.
	slowBytesPerSecond = 256 << 10

	probePause = 250 * time.Millisecond

	// probeFor is how long probing goes on after the last miss. Then nothing is known of the store.
	probeFor = 10 * time.Second

	// refusalShownFor is how long Stats tells why a read has failed, unless another succeeds.
	refusalShownFor = time.Minute
)

var (
	errNoAnswer = errors.New("no answer in time")

	// errStore leaves out the cause, which may name the store: only an admin may know that.
	errStore = problem.TierUnavailable.With("the tier store cannot be read; ayder doctor gives the reason")
)

// store makes the requests, and knows whether they are worth making.
type store struct {
	objstore.Store
	lifetime context.Context
	logger   *slog.Logger
	slots    chan struct{} // holds a token for each request under way

	mu          sync.Mutex
	counts      Stats
	open        int       // requests
	silentSince time.Time // the last answer, or the first of the open requests if that is later
	failure     error     // why misses fail at once
	refusal     error     // why the last miss has failed
	refusedAt   time.Time
	probing     bool
	missedAt    time.Time
	missedPath  string // a probe asks for the file that was wanted last, so one bad file does not stop all reads
}

func (s *store) stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.counts
	if s.failingLocked() != nil {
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
	if s.open > 0 && time.Since(s.silentSince) >= waitMax {
		s.fail(errNoAnswer)
	}
	if s.failure != nil {
		return errStore
	}
	return nil
}

// busy reports that a guess would be in the way of a read.
func (s *store) busy() bool {
	return len(s.slots) == cap(s.slots) || s.failing() != nil || s.lifetime.Err() != nil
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
			s.failure, s.silentSince = nil, time.Now()
		}
		s.probing = s.failure != nil
		path, probing := s.missedPath, s.probing
		s.mu.Unlock()
		if !probing {
			return
		}
		_ = s.request(0, func(ctx context.Context) (int, error) { // it notes the outcome
			data, _, err := objstore.GetTail(ctx, s.Store, path, 1)
			return len(data), err
		})
		select {
		case <-time.After(probePause):
		case <-s.lifetime.Done():
		}
	}
}

// get returns n bytes of a file from off on, or its last if off is negative, and its size.
func (s *store) get(path string, off, n int64) (data []byte, size int64, err error) {
	err = s.inTurn(n, func(ctx context.Context) (_ int, err error) {
		if off < 0 {
			data, size, err = objstore.GetTail(ctx, s.Store, path, n)
		} else {
			data, size, err = s.Store.GetRange(ctx, path, off, n)
		}
		return len(data), err
	})
	return data, size, err
}

var errEnough = errors.New("one object is enough")

// hasFolder reports whether there is any object in a folder.
func (s *store) hasFolder(folder string) (found bool, _ error) {
	err := s.inTurn(0, func(ctx context.Context) (int, error) {
		err := s.Store.Walk(ctx, folder, func(objstore.Object) error { return errEnough })
		if found = errors.Is(err, errEnough); found {
			return 0, nil
		}
		return 0, err
	})
	return found, err
}

// inTurn is request, unless the store fails by the time that there is a slot.
func (s *store) inTurn(bytes int64, do func(context.Context) (int, error)) error {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-s.lifetime.Done():
		return errStopping
	}
	if err := s.failing(); err != nil {
		return err
	}
	return s.request(bytes, do)
}

func (s *store) request(bytes int64, do func(context.Context) (int, error)) error {
	s.mu.Lock()
	s.counts.Requests++
	s.open++
	if s.open == 1 {
		s.silentSince = time.Now()
	}
	s.mu.Unlock()

	ctx, cancel := context.WithTimeout(s.lifetime, waitMax+time.Duration(bytes/slowBytesPerSecond)*time.Second)
	defer cancel()
	n, err := do(ctx)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
	s.counts.Bytes += uint64(n)
	switch {
	case err != nil && s.lifetime.Err() != nil:
		return errStopping
	case err != nil && ctx.Err() != nil:
		err = errNoAnswer
	}
	if err != nil {
		s.counts.Failures++
		s.counts.LastError = err.Error()
	}
	if errors.Is(err, errNoAnswer) || errors.Is(err, objstore.ErrUnavailable) {
		s.fail(err)
		return err
	}
	if s.failure != nil { // Any other error comes quickly, and may be about one file.
		s.logger.Info("the tier store answers again")
	}
	s.failure, s.silentSince = nil, time.Now()
	return err
}
