package client

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"time"
)

const (
	keyParameter  = "idempotency_key"
	sessionHeader = "Ayder-Session"
	firstAttempt  = "first" // that header's value until an attempt may have been stored

	// errUndecided refuses a key that the server cannot judge. Nothing is stored by that attempt.
	errUndecided Code = "uncertain"
)

// keySession makes the idempotency keys of one call after another. A server remembers only its last call, so the
// server's memory grows with the calls that run at once, and not with all of them.
type keySession struct {
	name   string
	number uint64
	key    string // of the current call
}

func newKeySession() keySession { return keySession{name: rand.Text()[:sessionNameChars]} }

// next begins a call. Its key ends at random, because a cloned machine has the sessions of its original, and must not
// be told that its call is a duplicate.
func (s keySession) next() keySession {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	var random [keyRandomChars]byte
	rand.Read(random[:])
	s.number++
	key := append(append(make([]byte, 0, 64), s.name...), '.')
	key = append(strconv.AppendUint(key, s.number, 10), '.')
	for _, b := range random {
		key = append(key, alphabet[int(b)%len(alphabet)])
	}
	s.key = string(key)
	return s
}

// idleSessions is a stack, so that the same few sessions are used, and the server can forget the others.
type idleSessions struct {
	mu    sync.Mutex
	stack []keySession
}

func (idle *idleSessions) pop() keySession {
	idle.mu.Lock()
	defer idle.mu.Unlock()
	top := len(idle.stack) - 1
	if top < 0 {
		return newKeySession()
	}
	s := idle.stack[top]
	idle.stack = idle.stack[:top]
	return s
}

// push takes a session whose call makes no more attempts.
func (idle *idleSessions) push(s keySession) {
	idle.mu.Lock()
	defer idle.mu.Unlock()
	if len(idle.stack) < idleSessionsMax {
		idle.stack = append(idle.stack, s)
	}
}

// retryInSession is retry with a key of the client's own. A session that the server has refused is not used again.
func (c *Client) retryInSession(ctx context.Context, q *Request, read func(*http.Response) error) error {
	q.Idempotent = true
	if q.begun != nil {
		q.session = q.begun.session
	} else {
		q.session = c.sessions.pop().next()
	}
	err := c.retry(ctx, q, read)
	if errors.Is(err, errUndecided) && !errors.Is(err, ErrUncertain) { // Somebody else uses the session.
		q.session = newKeySession().next()
		err = c.retry(ctx, q, read)
	}
	if !errors.Is(err, errUndecided) {
		c.sessions.push(q.session)
	}
	return err
}

// sessionState returns the value of sessionHeader for an attempt that is about to be sent, or "" for none.
func (q *Request) sessionState() string {
	switch {
	case q.session.key == "":
		return ""
	case q.uncertainAt.IsZero():
		return firstAttempt
	}
	return "retry_ms=" + millis(age(q.uncertainAt))
}

// age takes the larger of two clocks: the steady one may stand still while this machine sleeps, and the wall clock may
// be set back.
func age(t time.Time) time.Duration { return max(time.Since(t), time.Since(t.Round(0))) }
