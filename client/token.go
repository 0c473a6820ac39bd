package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

var errControlInToken = errors.New("the token contains a control character, such as a line break")

// TokenFile returns an [Options.TokenFunc] that reads a file, such as one in which Kubernetes rotates a token.
func TokenFile(path string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		content, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		token, err := cleanToken(string(content))
		if err != nil {
			return "", fmt.Errorf("%s: %w", path, err)
		}
		return token, nil
	}
}

// cleanToken refuses an empty token, which is what a file has while it is being rewritten.
func cleanToken(text string) (string, error) {
	switch text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")); {
	case text == "":
		return "", errors.New("the token is empty")
	case strings.ContainsFunc(text, unicode.IsControl):
		return "", errControlInToken
	}
	return text, nil
}

// tokens has a client's token, and asks the program for the next. Requests share one question at a time.
type tokens struct {
	ask     func(context.Context) (string, error) // nil: the token never changes
	timeout time.Duration
	warn    func(error)

	last atomic.Pointer[token] // replaced whole under mu, so that a request reads it without a lock

	accepted atomic.Bool // a request has succeeded; never reset

	mu      sync.Mutex
	pending *tokenQuestion
}

type token struct {
	text    string
	askedAt time.Time // zero if there is none yet, or a server has refused it
}

// tokenQuestion is one call of the program's function.
type tokenQuestion struct {
	began time.Time
	done  chan struct{}
	text  string // the outcome, once done is closed
	err   error
}

func newTokens(o Options) *tokens {
	t := &tokens{ask: o.TokenFunc, timeout: o.Timeout, warn: o.OnWarning}
	t.last.Store(&token{text: o.Token})
	return t
}

// fresh returns the last token, and whether that may be used without asking.
func (t *tokens) fresh() (string, bool) {
	last := t.last.Load()
	return last.text, t.ask == nil || (!last.askedAt.IsZero() && age(last.askedAt) < tokenEvery)
}

// get returns the token for an attempt. Its error is that of an attempt which was not sent.
func (t *tokens) get(ctx context.Context) (string, error) {
	if text, fresh := t.fresh(); fresh {
		return text, nil
	}
	q, last := t.question()
	var impatient <-chan time.Time
	if !last.askedAt.IsZero() {
		impatient = time.After(tokenGrace - time.Since(q.began))
	}
	err := errors.New("the token function has not returned in time")
	select {
	case <-q.done:
		if q.err == nil {
			return q.text, nil
		}
		err = q.err
	case <-impatient:
	case <-ctx.Done():
	}
	if !last.askedAt.IsZero() {
		return last.text, nil
	}
	return "", netError{error: fmt.Errorf("%w: %w", ErrNoToken, err)}
}

// question returns the one that is under way, or a new one, and the token that it is to replace.
func (t *tokens) question() (*tokenQuestion, *token) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending == nil {
		t.pending = &tokenQuestion{began: time.Now(), done: make(chan struct{})}
		go t.answer(t.pending)
	}
	return t.pending, t.last.Load()
}

func (t *tokens) answer(q *tokenQuestion) {
	q.text, q.err = t.call()
	keeps := false
	t.mu.Lock()
	if t.pending == q {
		last := t.last.Load()
		t.pending, keeps = nil, q.err != nil && !last.askedAt.IsZero()
		if q.err == nil {
			t.last.Store(&token{q.text, time.Now()})
		} else if keeps {
			t.last.Store(&token{last.text, time.Now()})
		}
	}
	t.mu.Unlock()
	close(q.done)
	if keeps {
		t.warn(fmt.Errorf("going on with the last token: %w: %w", ErrNoToken, q.err))
	}
}

// call returns in time even if the program's function ignores its context, as the read of a file does.
func (t *tokens) call() (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), t.timeout)
	defer cancel()
	var text string
	failure := make(chan error, 1)
	go func() {
		var err error
		text, err = t.ask(ctx)
		failure <- err
	}()
	select {
	case err := <-failure:
		if err != nil {
			return "", err
		}
		return cleanToken(text)
	case <-ctx.Done():
		return "", fmt.Errorf("the token function has not returned within %v", t.timeout)
	}
}

func (t *tokens) noteAccepted() {
	if t.ask != nil && !t.accepted.Load() {
		t.accepted.Store(true)
	}
}

// mayBeLate reports whether a refused token may yet be renewed. If none has ever worked, the setup is likely wrong.
func (t *tokens) mayBeLate() bool { return t.accepted.Load() }

// reject notes that a server has refused a token. A question from before that could bring the same one again.
func (t *tokens) reject(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := t.last.Load(); last.text == text && !last.askedAt.IsZero() {
		t.last.Store(&token{text: text})
		t.pending = nil
	}
}
