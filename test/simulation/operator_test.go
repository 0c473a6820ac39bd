//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"ayder/client"
)

// writeOwedWithin is how soon a majority without faults must accept a write, even if it has to copy a log first.
const writeOwedWithin = time.Minute

// takeDown ends a node in one of the three ways, and keeps it down until release.
func (n *node) takeDown() {
	if oneIn(4) {
		n.stopAndHold()
	}
	n.hold(oneIn(2))
}

func (n *node) stopAndHold() {
	if n.serving() {
		process := n.process
		n.stop()
		n.w.await(n.name+" stops", func() error {
			if !process.Dead() {
				return errors.New("it still runs")
			}
			return nil
		})
	}
	n.hold(false)
}

// loseMinority takes a minority away, may restart the rest, and demands writes of those.
func loseMinority(n *node, _ time.Duration) {
	s := n.site
	s.calmly(func() {
		gone := append([]*node{n}, shuffled(s.others(n))[:(len(s.founders)-1)/2-1]...)
		for _, m := range s.members {
			if slices.Contains(gone, m) {
				s.note("%s is gone", m.name)
				m.hold(oneIn(2))
				continue
			}
			m.release()
			if oneIn(2) {
				m.crash(false, 0)
			}
		}
		for range 2 { // a node may give up after the first, when it finds its damage
			began := time.Now()
			s.do("POST", "/broker/topics/liveness/produce?partition=0", "x")
			if took := time.Since(began); took > writeOwedWithin {
				s.found("a majority has taken %v to accept a write", took)
			}
			time.Sleep(time.Second)
		}
		for _, m := range gone {
			m.release()
		}
	})
}

// comeBack releases a node that is behind or damaged. At times the cluster then depends on it.
func (n *node) comeBack() {
	if others := n.site.others(n); len(others) > 0 && oneIn(3) {
		loseMinority(pick(others...), 0)
	}
	n.release()
}

func (s *site) others(n *node) []*node {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *node) bool { return m == n })
}

// stayAway keeps a node down until the others have reclaimed what it needs next. What it has missed often shows only
// when it leads.
func stayAway(n *node, d time.Duration) {
	n.fallBehind(func() { time.Sleep(lateBy + d/4) }) // until the leader keeps nothing for it
	n.w.beside(n.cutInstall, n.comeBack)
	n.w.await(n.name+" is ready", n.ready)
	if n != n.site.extra && oneIn(2) {
		n.demandLead(pick(n.site.others(n)...))
	}
}

// missChange keeps a node down while another is replaced, and until the log no longer says so. It must then lead that
// one, which has had no chance to introduce itself.
func missChange(victim *node, d time.Duration) {
	s := victim.site
	n := pick(s.founders...) // which can lead
	other := pick(s.others(n)...)
	if len(s.founders) < 5 { // Without two of three, no majority would be left.
		if !slices.Contains(s.members, s.extra) {
			changeMembers(n, d)
			time.Sleep(5 * time.Second) // in which the nodes meet
		}
		other = s.extra
	}
	n.fallBehind(func() {
		s.remove(other)
		replaceNode(other, d)
	})
	other.takeDown()
	n.release()
	s.await(n.name+" is ready", n.ready)
	other.release()
	n.demandLead(other)
}

// fallBehind takes a node down, calls meanwhile, and has the others reclaim a part of the log that follows the node's.
// That is the very next part, or one after segments that stay whole.
func (n *node) fallBehind(meanwhile func()) {
	s, kept := n.site, pick(0, 1)
	s.fill(keptBallast, kept)
	n.takeDown()
	s.fill(keptBallast, kept)
	meanwhile()
	s.fillSegments(4) // of which a node spares the newest for its followers
	s.reclaim()
	if oneIn(2) { // which empties their caches of entries
		for _, m := range s.others(n) {
			m.crashNow()
		}
	}
}

// demandLead makes the node the leader, and demands that another takes a write from it. It need not lead for long,
// which it cannot if its timeouts are longer than the others'.
func (n *node) demandLead(follower *node) {
	s := n.site
	s.await(n.name+" leads "+follower.name, func() error {
		if !n.leads() {
			n.takeLead()
		}
		if !within(lateBy, n.leads) {
			return errors.New("it does not lead")
		}
		before := s.highestIndex()
		if err := call(n.direct(), "POST", "/broker/topics/liveness/produce?partition=0", "x", nil); err != nil {
			return err
		}
		follows := func() bool { return n.leads() && follower.serving() && follower.server.Broker().Applied() > before }
		if !within(time.Second, follows) {
			return fmt.Errorf("that has applied nothing of it after index %d", before)
		}
		return nil
	})
}

// cutPowerSoon does so at one of the node's next synced writes, and perhaps again after its start.
func (n *node) cutPowerSoon() {
	for again := true; again; again = oneIn(3) {
		for range 1 + rand.N(pick(4, 30)) {
			n.awaitWrite(2 * time.Second)
		}
		time.Sleep(rand.N(1 + n.w.disk.Latency))
		n.w.note("%s loses its power", n.name)
		n.crash(true, 0)
	}
}

// replaceNode does what the manual says for a node that has lost its disk, or removes one before it is wiped.
func replaceNode(n *node, d time.Duration) {
	s := n.site
	if oneIn(3) {
		s.remove(n)
	}
	n.takeDown()
	n.wipe()
	s.remove(n)
	time.Sleep(d / 4)
	s.beside(n.cutInstall, func() { s.add(n, n != s.extra) })
	s.settle()
}

// changeMembers has a further node join, as a standby or as a voter, or else leave.
func changeMembers(n *node, _ time.Duration) {
	s := n.site
	defer s.settle()
	if s.extra == nil {
		s.extra = s.newNode(len(s.founders))
	}
	if !slices.Contains(s.members, s.extra) {
		s.members = append(s.members, s.extra)
		s.add(s.extra, oneIn(2))
		return
	}
	s.remove(s.extra)
	s.extra.takeDown()
	s.extra.wipe()
	s.members = s.others(s.extra)
}

// changeAtLeader keeps a request from being forwarded. One that the operator has given up on could else arrive late,
// and undo the next change.
func (s *site) changeAtLeader(change, body string) error {
	leader := s.leader()
	if leader == nil {
		return errors.New("there is no leader")
	}
	return leader.direct().DoJSON(ctx, client.Request{
		Method: "POST", Path: "/ha/membership/" + change, Body: []byte(body),
		Header: http.Header{"Ayder-Forward": {"0"}},
	}, nil)
}

func (s *site) remove(n *node) {
	s.await("remove "+n.name, func() error {
		err := s.changeAtLeader("remove", fmt.Sprintf(`{"node_id":%q}`, n.name))
		if e, refused := errors.AsType[*client.Error](err); refused && e.Status == http.StatusNotFound {
			return nil // an attempt without an answer has removed it
		}
		return err
	})
}

func (s *site) add(n *node, votes bool) {
	n.release()
	time.Sleep(rand.N(time.Second))
	s.note("before %s is added, it says: %v", n.name, n.ready())
	priority := 10 - (n.port-s.port)/10
	s.await("add "+n.name, func() error {
		return s.changeAtLeader("add", fmt.Sprintf(`{"node_id":%q,"advertise_addr":%q,"http_addr":%q,"priority":%d}`,
			n.name, n.raftAddr(), n.addr(), priority))
	})
	if votes {
		s.await("promote "+n.name, func() error {
			return s.changeAtLeader("promote", fmt.Sprintf(`{"node_id":%q}`, n.name))
		})
	}
	s.await(n.name+" is ready", n.ready)
}

// settle keeps later forks from undoing what the operator has just done.
func (s *site) settle() { s.settled, s.saved = s.highestIndex(), nil }

func growOrders(n *node, _ time.Duration) {
	orders := n.w.orders
	orders.partitions++
	n.site.do("POST", "/broker/topics/orders/partitions", fmt.Sprintf(`{"partitions":%d}`, orders.partitions))
	n.site.settle()
}

// jumpClock puts one machine's clock, or all, a year ahead. Nothing but idempotency keys may expire by that, and so no
// other fault may cause a retry meanwhile.
func jumpClock(n *node, d time.Duration) {
	s := n.site
	s.calmly(func() {
		s.awaitReady()
		s.awaitProgress()
		ahead := pick([]*node{n}, s.members)
		for _, m := range ahead {
			m.skew = 365 * 24 * time.Hour
		}
		s.clockBackAt = latest(s.clockBackAt, time.Now().Add(d+lateBy))
		time.Sleep(d)
		for _, m := range ahead {
			m.skew = 0
		}
		if _, has := s.lastDid["schedule"]; has { // Its next tick is in a year, and its problem gives this advice.
			time.Sleep(5 * time.Second)
			s.putSchedule()
		}
		s.settle()
	})
}
