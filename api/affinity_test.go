package api

import (
	"fmt"
	"strings"
	"testing"
)

func fourLoops(o *settings) { o.Loops = 4 }

func (f *fixture) forwarded() (n uint64) {
	for _, l := range f.server.loops {
		n += l.counters.ForwardedOut.Load()
	}
	return n
}

// Four connections in a row begin on four loops.
func TestPipelinedWritesShareCommitsOnEveryLoop(t *testing.T) {
	for _, tls := range []string{"", overTLS} {
		f := newFixture(t, readsOn(t)+tls, fourLoops)
		f.create(1)
		const each = 100
		for n := range 4 {
			c, r := f.dial()
			fmt.Fprint(c, strings.Repeat(post("/broker/topics/t/produce", "x"), each)+
				post("/broker/topics/t/produce?expected_offset=0", "x")+get("/health"))
			for i := range each {
				if _, body := answer(t, r, "POST"); !strings.Contains(body, fmt.Sprintf(`"offset":%d,`, n*each+i)) {
					t.Fatalf("connection %d, answer %d: %s", n, i, body)
				}
			}
			for _, want := range []int{412, 200} {
				if status, body := answer(t, r, "POST"); status != want {
					t.Fatalf("%d %s, want %d", status, body, want)
				}
			}
		}
		if n := f.forwarded(); n > each/2 {
			t.Errorf("%d writes were forwarded, one commit each", n)
		}
	}
}

func TestPipelinedWritesForManyLoopsKeepTheirOrder(t *testing.T) {
	f := newFixture(t, readsOn(t), fourLoops)
	f.create(4)
	c, r := f.dial()
	for i := range 200 {
		fmt.Fprint(c, post(fmt.Sprint("/broker/topics/t/produce?partition=", i%4), "x"))
	}
	for i := range 200 {
		_, body := answer(t, r, "POST")
		if !strings.Contains(body, fmt.Sprintf(`"offset":%d,"partition":%d,`, i/4, i%4)) {
			t.Fatalf("answer %d: %s", i, body)
		}
	}
}

func TestConnectionFollowsItsWrites(t *testing.T) {
	f := newFixture(t, readsOn(t), fourLoops)
	f.create(1)
	const each = 10 * moveAfterWrites
	for range 4 {
		c, r := f.dial()
		for range each {
			fmt.Fprint(c, post("/broker/topics/t/produce", "x"))
			if status, body := answer(t, r, "POST"); status != 200 {
				t.Fatal(body)
			}
		}
	}
	if n := f.forwarded(); n >= each {
		t.Errorf("%d writes were forwarded", n)
	}
}

func TestPollsAreRenderedByTheirConnectionsLoop(t *testing.T) {
	f := newFixture(t, readsOn(t), fourLoops)
	f.create(1)
	f.call("POST", "/broker/topics/t/produce", "x")
	f.joinForLong("g", "a")
	for range 4 {
		c, r := f.dial()
		fmt.Fprint(c, get("/broker/groups/g/poll?member=a"))
		if _, body := answer(t, r, "GET"); !strings.Contains(body, `"count":1`) {
			t.Fatal(body)
		}
	}
	for _, l := range f.server.loops {
		if n := l.counters.MessagesConsumed.Load(); n != 1 {
			t.Errorf("loop %d has rendered %d messages", l.index, n)
		}
	}
}
