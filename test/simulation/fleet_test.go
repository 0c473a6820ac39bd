//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"ayder/client"
)

// The fleet and its limits are those of a few hundred producers at a small server, scaled down.
const (
	fleetSize       = 8
	fleetPartitions = 256
	fleetBursts     = 2 // of one producer
	trickleConnsMax = 4 // to one node, for a producer that sends a few messages a second

	fleetConns        = 14 * fleetSize
	fleetSessionBytes = fleetSize * (17*160 + fleetBursts*6*fleetPartitions) // by the manual
)

// fitsFleetLimits reports whether a run's other workloads, and the restarts of its programs, take little enough.
func fitsFleetLimits(work, faults []string) bool {
	restarts := func(name string) bool { return name == "client-kill" || slices.Contains(refusalFaults, name) }
	return slices.Contains(work, "fleet") && len(work) <= 3 && len(faults) <= 3 &&
		!slices.ContainsFunc(faults, restarts)
}

// fleet is background producers with default settings. Each sends a trickle, and now and then a batch for most
// partitions. None may give up a message, or keep the connections that it has opened during a fault.
func fleet(w *world) {
	l := w.main.newWideLedger("fleet", fleetPartitions)
	programs := w.main.runMany("fleet", fleetSize, l.trickle)
	w.underLoad = append(w.underLoad, check{"the fleet's connections", func() error {
		for _, p := range programs {
			if conns := p.process.Conns(); conns > trickleConnsMax+2*(w.nodes-1) { // it also probes the other nodes
				return fmt.Errorf("%s keeps %d", p.name, conns)
			}
		}
		return nil
	}}, check{"the sessions", w.main.checkNoEvictions})
}

// checkNoEvictions holds the servers to the manual's cost of sessions.
func (s *site) checkNoEvictions() error {
	for _, n := range s.members {
		if !n.serving() {
			return fmt.Errorf("%s does not serve", n.name)
		}
		if stats := n.server.Broker().Engine().Sessions(); stats.Evicted > 0 && !s.had("evicted-sessions") {
			s.found("%s evicts the sessions of a fleet that should fit: %+v", n.name, stats)
		}
	}
	return nil
}

// trickle flushes only at its end, so it goes on sending while the server stalls.
func (l *ledger) trickle(c *client.Client) (err error) {
	b := l.newBackground(c, oneIn(2), 0, 0)
	for err == nil && l.pause(time.Second/2) {
		count := 1
		if len(b.pending) < fleetBursts*fleetPartitions && oneIn(10) {
			count = fleetPartitions
		}
		for ; count > 0 && err == nil; count-- {
			a := l.nextOfSize(0)
			a.key = fmt.Sprint(rand.N(10 * fleetPartitions))
			err = b.submitAttempt(a, false)
		}
		if err == nil {
			go l.noteProgress(b.pending[len(b.pending)-1])
		}
	}
	for {
		if err := b.flush(); err == nil || errors.As(err, new(*client.StoppedError)) {
			return err
		}
	}
}

func (l *ledger) noteProgress(s submitted) {
	if _, err := s.Wait(ctx); err == nil {
		l.did("fleet")
	}
}
