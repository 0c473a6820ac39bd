//go:build sim

package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/raftlog"
	"ayder/test/testkit/sim"
)

// These faults bring a node into a state that lasts for milliseconds, and hit it there. By chance they never would.

// suffer makes a fault of a machine at once, as a part of another.
func (n *node) suffer(name string, do func(*node, time.Duration), d time.Duration) {
	if n.held {
		return
	}
	n.w.note("FAULT %s %s for %v", name, n.name, d)
	n.w.made[name]++
	n.w.troubleFor(d)
	do(n, d)
}

// crashNow is mostly a kill, because a power cut often undoes the step that it was aimed at.
func (n *node) crashNow() {
	name := pick("kill", "kill", "power")
	n.suffer(name, func(n *node, d time.Duration) { n.crash(name == "power", d) }, rand.N(restartPause))
}

// awaitState reports whether a condition comes true in a time. It looks at each write and sync, and so returns while
// the first one in that state is under way.
func (n *node) awaitState(limit time.Duration, condition func() bool) bool {
	for end := time.Now().Add(limit); !condition(); n.awaitWrite(20 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// has returns the condition that a file in a directory has a suffix.
func (n *node) has(dir, suffix string) func() bool {
	return func() bool {
		return slices.ContainsFunc(n.disk.Paths(), func(p string) bool {
			return path.Dir(p) == dir && strings.HasSuffix(p, suffix)
		})
	}
}

func (n *node) newestSegment() string { return slices.Max(append(n.files(".aof"), "")) }

// cutRoll cuts the power during the first write to a new segment.
func cutRoll(n *node, _ time.Duration) {
	for range 2 + rand.N(3) {
		n.w.await(n.name+" is ready", n.ready)
		before := n.newestSegment()
		n.site.beside(func() {
			if n.awaitState(lateBy, func() bool { return n.newestSegment() > before }) {
				n.suffer("power", func(n *node, d time.Duration) { n.crash(true, d) }, 0)
			}
		}, func() { n.site.fillSegments(1) })
	}
}

// beside runs two functions at once, and returns when both have.
func (w *world) beside(f, g func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	g()
	<-done
}

// cutRewrite has segments rewritten, and then others compressed. It fails the node while it writes a new file, or
// before it has removed the old ones.
func cutRewrite(n *node, d time.Duration) {
	s, writes := n.site, n.has(dataDir, ".aof.tmp")
	for _, topic := range []string{deletedBallast, deletedBallast, keptBallast} {
		s.await(n.name+" is ready", n.ready)
		s.beside(func() {
			switch {
			case !n.awaitState(8*time.Second, writes):
			case topic == deletedBallast && !oneIn(4):
				n.awaitState(time.Second, func() bool { return !writes() })
				n.crashNow()
			case oneIn(6):
				n.crashNow()
			case oneIn(4):
				n.suffer("full-disk", fillDisk, d/4)
			default:
				n.suffer("eio", failDisk, d/4)
				n.disk.FailSync(1)
			}
		}, func() {
			s.fill(topic, 4)
			s.reclaim()
		})
	}
}

// cutInstall breaks the connections of a node that fetches the leader's files, and ends it when it has some.
func (n *node) cutInstall() {
	dir := path.Join(dataDir, raftlog.InstallDir)
	n.narrowLine(n.w.sized(16<<20), 3*lateBy)
	fetches := n.has(dir, ".part")
	if !n.awaitState(3*lateBy, fetches) {
		return
	}
	for left := rand.N(5); left > 0 && n.awaitState(time.Second, fetches); left-- {
		time.Sleep(rand.N(n.w.roundTrip + 20*ms))
		n.suffer("reset", func(n *node, _ time.Duration) { sim.Net.Reset(n.name) }, 0)
		time.Sleep(50 * ms)
	}
	if !oneIn(6) && n.awaitState(2*lateBy, n.has(dir, ".aof")) {
		n.crashNow()
	}
	if oneIn(2) {
		n.cutPowerSoon()
	}
}

// overflow fills a disk with a topic that keeps all, and then deletes that. A follower cannot store the deletion, so
// only discarding its log makes room.
func overflow(n *node, d time.Duration) {
	const topic, segments = "surplus", 14
	s := n.site
	if n.leads() && !s.single() {
		n = pick(s.others(n)...)
	}
	s.createTopic(topic, 1)
	s.fill(topic, 6)
	s.reclaim()
	disk := n.disk
	s.made["full-disk"]++
	n.fullUntil = time.Now().Add(time.Hour)
	for range segments * ballastPerSegment {
		disk.SetSpace(0)
		if err := s.writeBallastTo(topic); err != nil {
			s.note("the surplus: %v", err)
			break
		}
	}
	mend := time.AfterFunc(d+4*lateBy, func() { disk.SetSpace(-1) })
	s.await("the deletion of the surplus", func() error {
		if err := call(s.admin(), "DELETE", "/broker/topics/"+topic, "", nil); !errors.Is(err, client.ErrUnknownTopic) {
			return err
		}
		return nil // an attempt without an answer has deleted it
	})
	if !s.single() { // The others spare their newest segments.
		s.fillSegments(3)
	}
	s.reclaim()
	time.Sleep(2 * lateBy)
	mend.Stop()
	disk.SetSpace(-1)
	n.fullUntil = time.Now()
	s.settle()
}

// strandLeader cuts the leader off as it begins a segment, with writes under way that it can never commit.
func strandLeader(n *node, d time.Duration) {
	leader, d := cmp.Or(n.site.leader(), n), min(d, lateBy)+time.Second
	n.w.troubleFor(d + time.Second)
	for range 2 * ballastPerSegment {
		leader.post("/broker/topics/"+deletedBallast+"/produce", n.w.ballast(deletedBallast))
	}
	newest := leader.newestSegment()
	go func() {
		leader.awaitState(time.Second, func() bool { return leader.newestSegment() > newest })
		isolate(leader, d)
	}()
}

// failTransfer hands leadership to a node whose disk has just become slow, before it has all entries or after.
func failTransfer(n *node, _ time.Duration) {
	leader := cmp.Or(n.site.leader(), n)
	successor := pick(n.site.others(leader)...)
	if oneIn(2) {
		successor.suffer("slow-disk", (*node).delayDisk, time.Second)
		leader.post("/broker/topics/liveness/produce?partition=0", "x")
		successor.takeLead()
		return
	}
	successor.takeLead()
	select {
	case <-n.w.logged: // that the transfer begins
		successor.suffer("slow-disk", (*node).delayDisk, time.Second)
	case <-time.After(time.Second):
	}
}

// cutNewLeader isolates a node between its election and its first commit.
func cutNewLeader(n *node, d time.Duration) {
	successor := pick(n.site.others(cmp.Or(n.site.leader(), n))...)
	successor.takeLead()
	go func() {
		if successor.awaitState(time.Second, successor.leads) && !n.w.truce {
			successor.suffer("isolate", isolate, min(d, lateBy))
		}
	}()
}

// hangDisk holds the leader's writes for long enough that it hands over, or even ends.
func hangDisk(n *node, d time.Duration) {
	n, d = cmp.Or(n.site.leader(), n), lateBy+min(d, 4*lateBy)
	disk := n.disk
	n.w.troubleFor(2 * d)
	disk.SetSpeed(aoftest.Speed{Latency: d})
	n.diskFault(d, func() { disk.SetSpeed(n.w.disk) })
}

// freezeMember stops one in its handler, for longer than its session.
func freezeMember(n *node, d time.Duration) {
	d = 11*time.Second + d/4
	n.w.troubleFor(d + lateBy)
	go func() {
		if p := n.w.awaitBusy("members", lateBy); p != nil {
			p.Freeze(d)
		}
	}()
}

// stallLeader freezes it as a background producer begins to send, so that batches pile up behind the first. It wakes
// with late goroutines, so some still propose while others learn that it is deposed.
func stallLeader(n *node, d time.Duration) {
	if n.w.awaitBusy("background", 2*lateBy) != nil && !n.w.truce {
		d = lateBy + min(d, lateBy)
		n.w.troubleFor(d + time.Second/4)
		leader := cmp.Or(n.site.leader(), n)
		p := leader.process
		p.Freeze(d)
		for range 4 {
			leader.post("/broker/topics/liveness/produce?partition=0", "x")
		}
		p.Starve(3, 5*ms)
		time.AfterFunc(d+time.Second/4, func() { p.Starve(0, 0) })
	}
}

// busy says that the calling program has just begun something that a fault can interrupt.
func (w *world) busy() {
	select {
	case w.busied <- sim.Current():
	default:
	}
}

// awaitBusy returns the next busy program whose name has a prefix, or nil after the limit.
func (w *world) awaitBusy(prefix string, limit time.Duration) *sim.Process {
	for late := time.After(limit); ; {
		select {
		case p := <-w.busied:
			if strings.HasPrefix(p.Machine, prefix) {
				return p
			}
		case <-late:
			return nil
		}
	}
}

// evictSessions has the servers forget the sessions of background producers that have lost their answers. No other
// fault may hold up a first attempt meanwhile, which the manual allows to be stored twice.
func evictSessions(n *node, _ time.Duration) {
	s := n.site
	s.calmly(func() {
		s.limitSessions(true)
		defer s.limitSessions(false)
		s.awaitProgressOf("produce", "background")
		p := s.awaitBusy("background", faultMax)
		if p == nil {
			return
		}
		for _, m := range s.members {
			block(m.name, p.Machine, 2*time.Second)
		}
		time.Sleep(s.roundTrip + 10*ms)
		p.Freeze(2 * lateBy)
		time.Sleep(time.Second)
		sim.Net.Reset(p.Machine)
		s.openSessions(2 * fewSessionBytes / sessionBytes)
		time.Sleep(2 * lateBy)
	})
}

// limitSessions starts all nodes again. With the small table for longer, the load alone might evict sessions.
func (s *site) limitSessions(few bool) {
	s.fewSessions = few
	for _, m := range s.members {
		m.crash(false, 0)
	}
	s.awaitReady()
}

// sessionBytes is what the manual says that a session takes.
const sessionBytes, fewSessionBytes = 160, 100 * sessionBytes

func (s *site) openSessions(count int) {
	var calls sync.WaitGroup
	for range 10 {
		calls.Go(func() {
			for range count / 10 {
				target := fmt.Sprintf("/broker/topics/liveness/produce?partition=0&idempotency_key=%x.1", rand.Uint64())
				q := client.Request{Method: "POST", Path: target, Header: http.Header{"Ayder-Session": {"first"}}}
				q.Body = []byte("x")
				if err := s.admin().DoJSON(ctx, q, nil); err != nil {
					s.note("a new session: %v", err)
				}
			}
		})
	}
	calls.Wait()
}
