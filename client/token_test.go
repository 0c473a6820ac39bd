package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// issuer is a program's token function, and a server that accepts one token.
type issuer struct {
	mu     sync.Mutex
	valid  string
	give   func() (string, error)
	asked  int
	sent   []string
	warned atomic.Int32
}

func (i *issuer) set(valid string, give func() (string, error)) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.valid, i.give = valid, give
	i.asked, i.sent = 0, nil
}

func giving(token string) func() (string, error) { return func() (string, error) { return token, nil } }

func (i *issuer) run(t *testing.T, o Options, test func(*testing.T, *Client)) {
	o.OnWarning = func(error) { i.warned.Add(1) }
	o.TokenFunc = func(context.Context) (string, error) {
		i.mu.Lock()
		give := i.give
		i.asked++
		i.mu.Unlock()
		return give()
	}
	simulate(t, "a", o, func(r *http.Request) (*http.Response, error) {
		i.mu.Lock()
		defer i.mu.Unlock()
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		i.sent = append(i.sent, token)
		if token != i.valid {
			return respond(401, `{"error":"unauthorized"}`)
		}
		return respond(200, "")
	}, test)
}

// writes makes a call that is never repeated in doubt, and checks what has happened since the last set.
func (i *issuer) writes(t *testing.T, c *Client, want error, asked int, sent ...string) {
	t.Helper()
	_, err := c.Do(t.Context(), write)
	i.mu.Lock()
	defer i.mu.Unlock()
	if !errors.Is(err, want) || errors.Is(err, ErrUncertain) || i.asked != asked || !slices.Equal(i.sent, sent) {
		t.Errorf("%v after %d questions and %q, want %v, %d and %q", err, i.asked, i.sent, want, asked, sent)
	}
}

func TestARefusedTokenIsReplacedOnce(t *testing.T) {
	var i issuer
	i.run(t, Options{RetryFor: -1}, func(t *testing.T, c *Client) {
		i.set("a", giving("a\n"))
		i.writes(t, c, nil, 1, "a")
		i.writes(t, c, nil, 1, "a", "a")
		i.set("b", giving("b"))
		i.writes(t, c, nil, 1, "a", "b")
		i.set("c", giving("b"))
		i.writes(t, c, ErrUnauthorized, 1, "b")
		minted := 0
		i.set("c", func() (string, error) {
			minted++
			return fmt.Sprint(minted), nil
		})
		i.writes(t, c, ErrUnauthorized, 1, "b", "1")
		time.Sleep(tokenEvery)
		i.set("d", giving("d"))
		i.writes(t, c, nil, 1, "d")
	})
}

func TestTheLastTokenOutlastsAFunctionThatFailsOrHangs(t *testing.T) {
	var i issuer
	i.run(t, Options{}, func(t *testing.T, c *Client) {
		i.set("a", giving("a"))
		i.writes(t, c, nil, 1, "a")
		time.Sleep(tokenEvery)
		i.set("a", giving(""))
		i.writes(t, c, nil, 1, "a")
		i.writes(t, c, nil, 1, "a", "a")
		time.Sleep(tokenEvery)
		i.set("a", func() (string, error) {
			time.Sleep(3 * timeoutDefault)
			return "late", nil
		})
		began := time.Now()
		i.writes(t, c, nil, 1, "a")
		i.writes(t, c, nil, 1, "a", "a")
		if took := time.Since(began); took != tokenGrace {
			t.Errorf("two calls have waited for %v", took)
		}
		i.set("b", giving("b")) // The question that hangs does not hold up the one after a refusal.
		i.writes(t, c, nil, 1, "a", "b")
		time.Sleep(3 * timeoutDefault)
		i.writes(t, c, nil, 1, "a", "b", "b")
		if n := i.warned.Load(); n != 1 {
			t.Errorf("%d warnings", n)
		}
	})
}

func TestWithoutATokenCallsAreRetriedAndNotSent(t *testing.T) {
	var i issuer
	down := errors.New("the issuer is down")
	i.run(t, Options{}, func(t *testing.T, c *Client) {
		i.set("a", func() (string, error) { return "", down })
		_, err := c.Do(t.Context(), write)
		if !errors.Is(err, ErrNoToken) || !errors.Is(err, down) || errors.Is(err, ErrUncertain) || i.sent != nil {
			t.Errorf("%v, after %q", err, i.sent)
		}
		var calls atomic.Int32
		i.set("a", func() (string, error) {
			if calls.Add(1) == 1 {
				time.Sleep(3 * timeoutDefault)
			}
			return "a", nil
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Do(ctx, write); !errors.Is(err, ErrNoToken) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("at the deadline: %v", err)
		}
		i.writes(t, c, nil, 2, "a")
	})
}
