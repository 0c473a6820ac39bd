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
		others := slices.DeleteFunc(slices.Clone(s.members), func(m *node) bool { return m == n })
		rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
		gone := append([]*node{n}, others[:(len(s.founders)-1)/2-1]...)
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

// stayAway keeps a node down until the others have reclaimed what it needs next, which may be the replacement of a
// further node. What it has missed often shows only when it leads.
func stayAway(n *node, d time.Duration) {
	s := n.site
	replaces := n != s.extra && oneIn(2)
	if replaces && !slices.Contains(s.members, s.extra) {
		changeMembers(n, d)
	}
	n.takeDown()
	if replaces {
		changeMembers(n, d)
		changeMembers(n, d)
	}
	s.fillSegments(5)
	time.Sleep(d)
	if replaces { // or that one would introduce itself
		s.extra.takeDown()
		defer s.extra.release()
	}
	n.comeBack()
	if oneIn(2) {
		n.cutPowerSoon() // while it fetches the leader's files
	}
	if replaces || oneIn(2) {
		s.await(n.name+" is ready", n.ready)
		n.takeLead()
	}
}

const ballastBytes, ballastPerSegment = 900 << 10, 4

// writeBallast adds a large message to a topic that keeps little.
func (s *site) writeBallast() error {
	return call(s.admin(), "POST", "/broker/topics/ballast/produce", string(make([]byte, ballastBytes)), nil)
}

func (s *site) fillSegments(count int) {
	for range count * ballastPerSegment {
		s.await("the ballast", s.writeBallast)
	}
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
	s.add(n, n != s.extra)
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
