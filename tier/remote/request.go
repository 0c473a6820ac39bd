package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ayder/backup/objstore"
)

const (
	// repeatAfter is for how long a request may bring nothing before it is made again, as Amazon advises. The time
	// doubles with each repeat.
	repeatAfter = 2 * time.Second

	// silenceMax is for how long no request at all may bring anything before the store counts as failing.
	silenceMax = 5 * time.Second
)

var errNoAnswer = fmt.Errorf("%w: no answer in time", objstore.ErrUnavailable)

// answer is the outcome of a request.
type answer struct {
	data []byte
	size int64 // of the file
	err  error
}

// request has no deadline, because its time depends on what else is on the line. A repeat runs beside the earlier
// attempts, which may only be slow, and whichever has less when another gets bytes is cancelled.
//
// The store's lock guards it.
type request struct {
	*store
	do       func(context.Context) answer
	owed     int64 // its part of the line's owedBytes
	began    time.Time
	movedAt  time.Time // its last bytes, or its last attempt
	attempts []*attempt
	answers  chan answer // takes the first
}

type attempt struct {
	ctx    context.Context
	cancel context.CancelFunc
	bytes  int64
}

// request calls do until it has an answer, and notes what that says about the store. The caller has added owed to the
// line's.
func (s *store) request(owed int64, do func(context.Context) answer) answer {
	q := &request{store: s, do: do, owed: owed, began: time.Now(), answers: make(chan answer, 1)}
	a := q.await()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, at := range q.attempts {
		at.cancel()
	}
	s.line.owedBytes -= q.owed
	q.owed = 0
	switch {
	case a.err != nil && s.lifetime.Err() != nil:
		return answer{err: errStopping}
	case a.err != nil:
		s.counts.Failures++
		s.counts.LastError = a.err.Error()
	}
	if errors.Is(a.err, objstore.ErrUnavailable) {
		s.fail(a.err)
		return a
	}
	if s.failure != nil { // Any other error comes quickly, and may be about one file.
		s.logger.Info("the tier store answers again")
	}
	s.failure, s.heardAt = nil, time.Now()
	return a
}

// await leaves an attempt behind that ignores its context, as one on a directory that hangs does.
func (q *request) await() answer {
	for wait := q.check(); wait > 0; wait = q.check() {
		select {
		case a := <-q.answers:
			return a
		case <-q.lifetime.Done():
			return answer{err: errStopping}
		case <-time.After(wait):
		}
	}
	return answer{err: errNoAnswer}
}

// check makes the attempt that is due, and returns for how long there is nothing to do but wait.
func (q *request) check() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	left := silenceMax - min(time.Since(q.began), time.Since(q.heardAt))
	switch {
	case q.attempts == nil:
		q.attempt()
	case left <= 0 || q.failure != nil: // the probe is enough
		return left
	case q.untilRepeat() <= 0:
		q.attempt()
	}
	return min(left, max(q.untilRepeat(), 1), repeatAfter)
}

// untilRepeat allows for the time that the other requests take of the line, which a repeat would only crowd.
func (q *request) untilRepeat() time.Duration {
	wait := repeatAfter << (len(q.attempts) - 1)
	if recent := q.line.recentBytes(); recent > 0 {
		wait = max(wait, lineTime*time.Duration(q.line.owedBytes-q.owed)/time.Duration(recent))
	}
	return wait - time.Since(q.movedAt)
}

func (q *request) attempt() {
	at := &attempt{}
	at.ctx, at.cancel = context.WithCancel(q.lifetime)
	q.attempts, q.movedAt = append(q.attempts, at), time.Now()
	q.counts.Requests++
	go func() {
		a := q.do(objstore.WithProgress(at.ctx, func(bytes int) {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.advance(at, int64(bytes))
		}))
		q.mu.Lock()
		defer q.mu.Unlock()
		if unreported := int64(len(a.data)) - at.bytes; unreported > 0 {
			q.advance(at, unreported)
		}
		if at.ctx.Err() == nil && len(q.answers) == 0 {
			q.answers <- a
		}
	}()
}

// advance notes that bytes have arrived.
func (q *request) advance(at *attempt, bytes int64) {
	q.counts.Bytes += uint64(bytes)
	if at.ctx.Err() != nil {
		return
	}
	at.bytes += bytes
	for _, other := range q.attempts {
		if other.bytes < at.bytes {
			other.cancel()
		}
	}
	q.movedAt, q.heardAt = time.Now(), time.Now()
	paid := min(bytes, q.owed)
	q.owed -= paid
	q.line.owedBytes -= paid
	q.line.arrived(bytes)
	q.dispatch()
}
