package api

import (
	"bufio"
	"fmt"
	"net"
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

func TestOnlyAFewConnectionsMove(t *testing.T) {
	f := newFixture(t, readsOn(t), oneOwner)
	f.create(1)
	write := func(c net.Conn, r *bufio.Reader, body string) (moved bool) {
		for range 4 * moveAfterWrites {
			fmt.Fprint(c, post("/broker/topics/t/produce", body))
			expect(t, r, "200 ")
		}
		return f.connLoop(c).index == 0
	}
	if c, r := f.dialAfar(); write(c, r, strings.Repeat("x", moveBodyBytesMax+1)) {
		t.Error("large writes have moved to the owner")
	}
	var guest net.Conn
	for n := range movedConnsMax {
		c, r := f.dialAfar()
		waitFor(t, fmt.Sprint("connection ", n, " to move"), func() bool { return write(c, r, "x") })
		guest = c
	}
	c, r := f.dialAfar()
	if write(c, r, "x") {
		t.Error("a crowd gathers on the owner")
	}
	_ = guest.Close()
	waitFor(t, "the place to be taken", func() bool { return write(c, r, "x") })
}

func TestPollsAreRenderedByTheirConnectionsLoop(t *testing.T) {
	f := newFixture(t, readsOn(t), fourLoops)
	f.create(1)
	f.call("POST", "/broker/topics/t/produce", "x")
	f.join("g", "a", "t")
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
