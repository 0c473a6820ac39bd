package api

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/test/testkit"
)

// Who waits while something else happens: the topic is deleted and made anew, or the client goes.

func (f *fixture) eachLongPoll(do func(*longPoll)) {
	f.onLoops(func(l *loop) {
		for lp := range l.longPolls.waiting {
			do(lp)
		}
	})
}

// remake deletes the topic t and makes it anew, before any long poll is notified, and gives its last partition
// messages.
func (f *fixture) remake(partitions int, values ...string) {
	f.t.Helper()
	f.eachLongPoll(func(lp *longPoll) { lp.loop.broker.Unsubscribe(&lp.subscriptions[0]) })
	f.expect(200, "DELETE", "/broker/topics/t", "")
	f.createTopic("t", partitions)
	f.put(partitions-1, values...)
	f.eachLongPoll(func(lp *longPoll) {
		// The broker may meanwhile have woken one of an earlier loop, which now waits here and has subscribed itself.
		lp.loop.broker.Unsubscribe(&lp.subscriptions[0])
		lp.loop.broker.Subscribe(&lp.subscriptions[0], lp.wait.read.at.stream, lp.notify)
	})
	f.eachLongPoll((*longPoll).notify) // as the broker would within a second
}

// awaitOneTopic waits until nobody waits for a topic that is gone.
func (f *fixture) awaitOneTopic() {
	f.t.Helper()
	waitFor(f.t, "long polls that wait for what is there", func() bool {
		gone := false
		f.eachLongPoll(func(lp *longPoll) { gone = gone || lp.loop.engine.Partition(lp.wait.read.at.stream) == nil })
		return !gone
	})
}

// TestWaitingForATopicMadeAnew: what the new topic has got is new to everybody who waits, whatever offset the old one
// had reached.
func TestWaitingForATopicMadeAnew(t *testing.T) {
	eachWay(t, func(t *testing.T, backend string, loops int) {
		f := newFixture(t, backend, func(o *settings) { o.Loops = loops })
		f.createTopic("t", 4)
		f.put(3, "a", "b", "c", "d", "e")
		f.call("POST", "/broker/commit", `{"topic":"t","group":"g","partition":3,"offset":5}`)
		var answers []*bufio.Reader
		for _, path := range []string{
			"/broker/consume/t/g/3?", "/broker/consume/t/g/3?offset=latest&",
			"/cloudevents/t?partition=3&offset=latest&", "/feed/t?n=4&cursor3=_last&",
		} {
			c, r := f.dial()
			fmt.Fprint(c, get(path+"wait_ms=30000"))
			answers = append(answers, r)
		}
		f.awaitWaiting(len(answers))
		f.remake(4, "new 0", "new 1", "new 2", "new 3", "new 4", "new 5", "new 6")
		for i, r := range answers {
			if status, text := answer(t, r, "GET"); status != 200 || strings.Count(text, `"new `) != 7 {
				t.Errorf("request %d: %d %s", i, status, text)
			}
		}
		f.awaitNoSubscriptions()
	})
}

// TestLeavingATopicMadeAnew: a request that goes on waiting for the new topic, perhaps on another loop, ends with its
// client.
func TestLeavingATopicMadeAnew(t *testing.T) {
	eachWay(t, func(t *testing.T, backend string, loops int) {
		f := newFixture(t, backend, func(o *settings) { o.Loops = loops })
		f.createTopic("t", 2)
		for range 4 {
			var all []net.Conn
			for range 9 {
				c, _ := f.dial()
				fmt.Fprint(c, get("/broker/consume/t/g/1?wait_ms=30000"))
				all = append(all, c)
			}
			f.awaitWaiting(len(all))
			f.remake(2)
			f.awaitOneTopic()
			f.awaitWaiting(len(all))
			for _, c := range all {
				_ = c.Close()
			}
			f.awaitWaiting(0)
			f.awaitNoSubscriptions()
		}
	})
}

// connLoop is the loop of c, once one has accepted it.
func (f *fixture) connLoop(c net.Conn) (connLoop *loop) {
	f.t.Helper()
	waitFor(f.t, "the connection", func() bool {
		f.onLoops(func(l *loop) {
			for x := range l.conns {
				if x.net.RemoteAddr() == c.LocalAddr().String() {
					connLoop = l
				}
			}
		})
		return connLoop != nil
	})
	return connLoop
}

// TestLeavingBeforeTheWait: a client goes while its request looks for messages that are young enough. There are none,
// so the request would wait, on the connection's loop or another. An earlier request of the connection has waited on
// yet another.
func TestLeavingBeforeTheWait(t *testing.T) {
	testkit.Slow(t)
	eachWay(t, func(t *testing.T, backend string, loops int) {
		f := newFixture(t, backend, func(o *settings) { o.Loops = loops })
		f.createTopic("t", 6)
		topic := f.broker.Engine().Topic([]byte("t"))
		for p := range 6 {
			f.put(p, "old")
		}
		for i := range 36 {
			p, before := i/6, i%6
			if topic.Partition(uint32(p)).Shard() == topic.Partition(uint32(before)).Shard() && loops > 1 {
				continue
			}
			f.leaveWhileReading(p, before)
			f.awaitWaiting(0)
			f.awaitNoSubscriptions()
			f.checkTimers()
		}
	})
}

// leaveWhileReading has a client go while its request reads partition p, after one that has waited at another
// partition. The other loops hear of its end late.
func (f *fixture) leaveWhileReading(p, before int) {
	c, r := f.dial()
	fmt.Fprint(c, get(fmt.Sprintf("/broker/consume/t/g/%d?offset=latest&wait_ms=1", before)))
	answer(f.t, r, "GET")
	connLoop, free := f.connLoop(c), make(chan struct{})
	reading, goOn := make(chan struct{}), make(chan struct{})
	f.log.Set(func(m *memLog) { m.Gate = func() { reading <- struct{}{}; <-goOn } })
	fmt.Fprint(c, get(fmt.Sprintf("/broker/consume/t/g/%d?from_ts_ms=%d&wait_ms=30000", p,
		time.Now().Add(time.Hour).UnixMilli())))
	<-reading
	f.log.Set(func(m *memLog) { m.Gate = nil })
	for _, l := range f.server.loops {
		if l != connLoop {
			l.net.Post(func() { <-free })
		}
	}
	_ = c.(*net.TCPConn).SetLinger(0)
	_ = c.Close()
	waitFor(f.t, "the end of the connection", func() (gone bool) {
		connLoop.on(func() { gone = len(connLoop.conns) == 0 })
		return gone
	})
	goOn <- struct{}{}
	done := make(chan struct{}) // the other readers are occupied, so this job follows that read
	connLoop.on(func() {
		connLoop.broker.OffloadAnyway(broker.LongRead,
			func(broker.Reader) error { return nil }, func(error) { close(done) })
	})
	<-done
	close(free)
}

// TestLeadershipEndsBeforeTheStream: another loop has found that this node leads, as the client asked; by the time that
// the connection's loop begins the stream it does not any more.
func TestLeadershipEndsBeforeTheStream(t *testing.T) {
	f := newLeader(t, readsOn(t), 6, func(o *settings) { o.Loops = 3 })
	topic := f.broker.Engine().Topic([]byte("t"))
	c, r := f.dial()
	fmt.Fprint(c, get("/health"))
	answer(t, r, "GET")
	connLoop, p := f.connLoop(c), 0
	for topic.Partition(uint32(p)).Shard() == connLoop.index {
		p++
	}
	own := slices.IndexFunc(broker.Partitions(topic), func(p *engine.Partition) bool {
		return p.Shard() == connLoop.index
	})
	f.manual()
	f.must("POST", fmt.Sprint("/broker/topics/t/produce?timeout_ms=0&partition=", own), "to be lost")
	f.await(1)
	free, forwarded := make(chan struct{}), connLoop.counters.ForwardedOut.Load()
	f.server.loops[topic.Partition(uint32(p)).Shard()].net.Post(func() { <-free })
	fmt.Fprint(c, strings.Replace(get(fmt.Sprintf("/broker/consume/t/g/%d?consistency=leader", p)), "Host:",
		"Accept: application/x-ndjson\r\nHost:", 1))
	waitFor(t, "the other loop's turn", func() bool { return connLoop.counters.ForwardedOut.Load() > forwarded })
	f.lose()
	close(free)
	if status, text := answer(t, r, "GET"); status != 200 || text != "" {
		t.Error(status, text)
	}
	f.awaitStreaming(0)
}
