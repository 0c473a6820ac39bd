package main

import (
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"ayder/test/testkit"
)

// play carries out the plan, one fault at a time. It prints each, because the seed does not decide who leads.
func play(o *options, c *testbed, out io.Writer) error {
	steps := newPlan(o.seed, o.faults, o.duration)
	if o.from != "" {
		steps = withUpgrades(steps, o.nodes, o.duration)
	}
	began, made := time.Now(), map[faultKind]int{}
	say(out, began, "load and faults begin at %s", began.UTC().Format("15:04:05.000"))
	for _, s := range steps {
		if time.Since(began) > o.duration && s.kind != faultUpgrade { // the plan is behind
			continue
		}
		time.Sleep(time.Until(began.Add(s.at)))
		node, leader := int(s.pick%uint64(o.nodes)), c.leader()
		if s.atLeader && leader >= 0 {
			node = leader
		}
		say(out, began, "%-8s %s for %v; it leads: %v",
			s.kind, name(node), s.hold.Round(time.Millisecond), node == leader)
		made[s.kind]++
		if err := c.inject(s, node); err != nil {
			return fmt.Errorf("%s: %w", s.kind, err)
		}
	}
	time.Sleep(time.Until(began.Add(o.duration)))
	say(out, began, "all faults are over; made: %v", made)
	return nil
}

// inject makes one fault, holds it, and takes it back.
func (c *testbed) inject(s step, node int) (err error) {
	switch s.kind {
	case faultKill:
		err = c.kill(node)
	case faultStop:
		err = c.stop(node)
	case faultUpgrade:
		err = c.stop(node)
		c.upgrade(node)
	case faultKillAll:
		err, s.hold = c.each(c.kill), restartGap
	case faultPause:
		err = c.signal(node, syscall.SIGSTOP)
	case faultMove: // any answer will do
		_, _ = c.NewClient(node).Try("POST", "/ha/transfer", fmt.Appendf(nil, `{"node_id":%q}`, name(node)))
	case faultOutrun:
		err = c.kill(node)
		c.writeBallast()
	}
	time.Sleep(s.hold)
	return errors.Join(err, c.signal(node, syscall.SIGCONT), c.each(c.start))
}

// writeBallast has the running nodes fill some segments and reclaim them, if they accept writes.
func (c *testbed) writeBallast() {
	client, body := c.NewClient(0), make([]byte, ballastBytes)
	count := 0
	testkit.Within(ballastWait, func() bool {
		for count < ballastMessages &&
			testkit.Succeeded(client.Try("POST", "/broker/topics/"+ballast+"/produce?partition=0", body)) == nil {
			count++
		}
		return count == ballastMessages
	})
	time.Sleep(reclaimWait)
}
