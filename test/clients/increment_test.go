package clients

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/client"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/reverseproxy"
)

// increment is a call in the namespace n.
type increment struct {
	key        string
	by         int64
	ttlSeconds int
	ownKey     string
}

// counter makes a call with one client, and returns the new value or the text of the error.
type counter func(increment) string

// counters connect each client to a server's URL.
var counters = map[string]func(t *testing.T, server string) counter{
	"go":           goCounter,
	"command line": commandCounter,
	"python":       programCounter(python, "counting.py", "blocking"),
	"asyncio":      programCounter(python, "counting.py", "asyncio"),
	"typescript":   programCounter("node", "counting.mjs"),
}

func goCounter(t *testing.T, server string) counter {
	c, err := client.New(server, client.Options{Token: "dev", RetryFor: testkit.HangGuard})
	testkit.Must(t, err)
	t.Cleanup(c.Close)
	return func(i increment) string {
		options := []client.IncrementOption{client.IdempotencyKey(i.ownKey)}
		if i.ttlSeconds > 0 {
			options = append(options, client.TTL(time.Duration(i.ttlSeconds)*time.Second))
		}
		value, err := c.KV("n").Increment(t.Context(), i.key, i.by, options...)
		if err != nil {
			return err.Error()
		}
		return strconv.FormatInt(value, 10)
	}
}

func commandCounter(t *testing.T, server string) counter {
	return func(i increment) string {
		out, _ := clitest.Run(t, server, "", "kv", "increment", "n", i.key, "--by", fmt.Sprint(i.by),
			"--ttl", fmt.Sprint(i.ttlSeconds, "s"), "--idempotency-key", i.ownKey,
			"--retry", testkit.HangGuard.String(), "--quiet")
		return strings.TrimSuffix(out, "\n")
	}
}

func programCounter(argv ...string) func(*testing.T, string) counter {
	return func(t *testing.T, server string) counter {
		testkit.Slow(t)
		needProject(t)
		p, calls := start(t, []string{"AYDER_SERVER=" + server}, argv...), 0
		return func(i increment) string {
			calls++
			p.say(fmt.Sprintf("%s,%d,%d,%s", i.key, i.by, i.ttlSeconds, i.ownKey))
			return p.await("result", calls)[calls-1]
		}
	}
}

// forEachCounter gives each client a server of its own, behind a proxy. A handler that is sent to the channel takes the
// next request.
func forEachCounter(t *testing.T, test func(*testing.T, *servertest.Server, counter, chan<- reverseproxy.Handler)) {
	t.Parallel()
	for name, connect := range counters {
		t.Run(name, func(t *testing.T) {
			s, next := servertest.Start(t, servertest.Options{}), make(chan reverseproxy.Handler, 2)
			proxy := reverseproxy.Start(t, s.Addr, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
				select {
				case handle := <-next:
					handle(w, r, server)
				default:
					server.ServeHTTP(w, r)
				}
			})
			test(t, s, connect(t, proxy), next)
			if len(next) > 0 {
				t.Error("a fault has met no request")
			}
		})
	}
}

func (count counter) wantValue(t *testing.T, i increment, want int64) {
	t.Helper()
	if got := count(i); got != strconv.FormatInt(want, 10) {
		t.Errorf("%+v: %s, want %d", i, got, want)
	}
}

func (count counter) wantError(t *testing.T, i increment, want string) {
	t.Helper()
	if got := count(i); !strings.Contains(got, want) {
		t.Errorf("%+v: %s, want %q", i, got, want)
	}
}

func TestIncrements(t *testing.T) {
	forEachCounter(t, func(t *testing.T, s *servertest.Server, count counter, _ chan<- reverseproxy.Handler) {
		const odd = "a b+?%/../ä/meta"
		count.wantValue(t, increment{key: odd, by: 2}, 2)
		count.wantValue(t, increment{key: odd, by: -7}, -5)
		count.wantValue(t, increment{key: odd}, -5)

		for _, end := range []int64{math.MaxInt64, math.MinInt64} {
			key := fmt.Sprint("to", end)
			count.wantValue(t, increment{key: key, by: end}, end)
			count.wantError(t, increment{key: key, by: end}, "409 "+string(client.ErrOverflow))
			count.wantValue(t, increment{key: key}, end)
		}
		s.Connect(t).MustDo(t, "PUT", "/kv/n/text", "1.5")
		count.wantError(t, increment{key: "text", by: 1}, "409 "+string(client.ErrNotAnInteger))

		count.wantValue(t, increment{key: "brief", by: 1, ttlSeconds: 900}, 1)
		s.Pass(10 * time.Minute)
		count.wantValue(t, increment{key: "brief", by: 1, ttlSeconds: 900}, 2)
		s.Pass(10 * time.Minute)
		count.wantValue(t, increment{key: "brief", by: 1}, 1)

		count.wantValue(t, increment{key: "own", by: 3, ownKey: "order 17"}, 3)
		count.wantValue(t, increment{key: "own", by: 3}, 6)
		count.wantValue(t, increment{key: "own", by: 3, ownKey: "order 17"}, 3)
		count.wantValue(t, increment{key: "own"}, 6)
	})
}

// losing has the server carry a request out, and breaks the connection after something else has happened.
func losing(t *testing.T, meanwhile func() error) reverseproxy.Handler {
	return func(_ http.ResponseWriter, r *http.Request, server http.Handler) {
		lost := httptest.NewRecorder()
		server.ServeHTTP(lost, r)
		if err := meanwhile(); err != nil || lost.Code != http.StatusOK {
			t.Errorf("after the response %d %s: %v", lost.Code, lost.Body, err)
		}
		panic(http.ErrAbortHandler)
	}
}

func TestARetriedIncrementCountsOnce(t *testing.T) {
	forEachCounter(t, func(t *testing.T, s *servertest.Server, count counter, next chan<- reverseproxy.Handler) {
		other := goCounter(t, s.Addr)
		for _, ownKeys := range [][2]string{{}, {"first", "second"}} {
			key := "k" + ownKeys[0]
			next <- losing(t, func() error {
				other.wantValue(t, increment{key: key, by: 100}, 101)
				return nil
			})
			count.wantValue(t, increment{key: key, by: 1, ownKey: ownKeys[0]}, 1)

			next <- losing(t, func() error { return errors.Join(s.PowerCut(), s.Launch()) })
			count.wantValue(t, increment{key: key, by: 10, ownKey: ownKeys[1]}, 111)
			count.wantValue(t, increment{key: key}, 111)
		}
	})
}

func TestAnIncrementWhoseSessionIsRefused(t *testing.T) {
	refuse := func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		http.Error(w, `{"error":"uncertain"}`, http.StatusConflict)
	}
	forEachCounter(t, func(t *testing.T, _ *servertest.Server, count counter, next chan<- reverseproxy.Handler) {
		next <- refuse // Nothing can have been counted, so the call goes on in another session.
		count.wantValue(t, increment{key: "k", by: 1}, 1)

		next <- losing(t, func() error { return nil })
		next <- refuse
		count.wantError(t, increment{key: "k", by: 1}, "may or may not have taken effect")
		count.wantValue(t, increment{key: "k"}, 2)
	})
}

func TestAnIncrementSaysToUpgradeAnOldRelease(t *testing.T) {
	s := proc.Run(t, proc.Options{Bin: proc.V08.Binary(t)})
	for name, connect := range counters {
		t.Run(name, func(t *testing.T) {
			connect(t, "http://"+s.Addr).wantError(t, increment{key: "k", by: 1}, "upgrade the server")
		})
	}
}
