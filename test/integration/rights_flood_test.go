package integration

import (
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

// The flood has more connections than may wait for a check or for a key. Its bounds grow with the time that has passed,
// so a slow machine cannot exceed them.
func TestAFloodOfBadJWTsTurnsNoGoodClientAway(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const connections = 120
	const refusalEvery, fetchEvery = 50 * time.Millisecond, 3 * time.Second
	issuer, began := jwttest.Start(t), time.Now()
	s := servertest.Start(t, servertest.Options{Env: append(usersOf(t, issuer).env(), "AYDER_MEMORY_LIMIT=128MiB")})
	known := issuer.Sign("ann", nil)
	ann, root := connectWith(t, s.Addr, known), connectWith(t, s.Addr, "dev")
	ann.expect(200, "PUT /kv/user.ann.n/k v")

	stranger, padded := jwttest.New(t, issuer.URL), jwttest.Claims{"pad": strings.Repeat("x", 5000)}
	bad := []string{stranger.Sign("ann", padded)} // It names the issuer's key, and the next one an unknown key.
	stranger.Rotate()
	bad = append(bad, stranger.Sign("ann", padded))
	var flood sync.WaitGroup
	var refused, busy atomic.Int64
	var attackers []bearer
	stop := sync.OnceFunc(func() {
		for _, c := range attackers {
			c.Close()
		}
		flood.Wait()
	})
	defer stop()
	for i := range connections {
		c := connectWith(t, s.Addr, bad[i%2])
		attackers = append(attackers, c)
		flood.Go(func() {
			for r, err := c.Get("/broker/token"); err == nil; r, err = c.Get("/broker/token") {
				refused.Add(1)
				if r.Status == 503 {
					busy.Add(1)
				} else if r.Status != 401 {
					t.Errorf("a bad JWT: %s", &r)
				}
			}
		})
	}
	testkit.Eventually(t, "the flood has filled its share of a queue", func() bool { return busy.Load() > 0 })

	from := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	otherHost := &http.Transport{DialContext: from.DialContext, DisableKeepAlives: true}
	served, phase := 0, time.Now()
	for until := refused.Load() + connections; served < 20 || refused.Load() < until; served += 4 {
		root.expect(200, "GET /broker/token")
		ann.expect(200, "GET /broker/token")
		again := connectWith(t, s.Addr, known)
		again.expect(200, "GET /broker/token")
		again.Close()
		request, err := http.NewRequest("GET", "http://"+s.Addr+"/broker/token", nil)
		testkit.Must(t, err)
		request.Header.Set("Authorization", "Bearer "+issuer.Sign("bob", nil))
		r, err := otherHost.RoundTrip(request)
		testkit.Must(t, err)
		r.Body.Close()
		if r.StatusCode != 200 {
			t.Fatalf("a new JWT from another host: %s", r.Status)
		}
	}
	t.Logf("%d good requests in %v", served, time.Since(phase))
	stop()
	took := time.Since(began)
	t.Logf("%d refusals, %d of them 503, and %d fetches in %v", refused.Load(), busy.Load(), issuer.Fetches(), took)
	if refused.Load() > connections*int64(took/refusalEvery) || issuer.Fetches() > 3+int(took/fetchEvery) {
		t.Error("the flood has caused too much work")
	}
}
