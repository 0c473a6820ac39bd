package api

import (
	"fmt"
	"net"
	"testing"
)

// A poll that is run for nobody would count its generation as told to the member.
func TestAClientThatLeavesDuringABarrierIsNotServed(t *testing.T) {
	f := newLeader(t, readsOn(t), 1)
	f.must("POST", "/broker/topics/t/produce", "v")
	f.must("POST", "/broker/groups/g/join", `{"member":"m","topics":["t"],"session_ms":300000}`)
	f.cluster.set(func(c *fakeCluster) { c.leased, c.hold = false, true })
	c, _ := f.dial()
	fmt.Fprint(c, get("/broker/groups/g/poll?member=m"))
	waitFor(t, "the barrier", func() bool { return f.cluster.barriers() == 1 })
	_ = c.(*net.TCPConn).SetLinger(0)
	_ = c.Close()
	l := f.server.loops[0]
	waitFor(t, "the connection's end", func() (gone bool) {
		l.on(func() { gone = len(l.conns) == 0 })
		return gone
	})
	f.cluster.set(func(c *fakeCluster) { c.hold = false })
	f.cluster.pass(nil)
	f.must("GET", "/broker/topics?consistency=leader", "") // behind the next barrier
	if n := l.counters.MessagesConsumed.Load(); n != 0 {
		t.Errorf("%d messages were polled for a client that had gone", n)
	}
}
