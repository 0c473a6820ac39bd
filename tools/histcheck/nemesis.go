package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// nemesis carries out a plan: for each step it finds the target node, injects the fault, holds it, and undoes it. It
// prints each action as it happens, because the seed does not determine which node is hit. At the end it heals
// everything, whether broken or not.
type nemesis struct {
	cluster  *testbed
	began    time.Time
	lasting  time.Duration // no fault but an upgrade begins later, even if the plan is behind
	losing   bool          // faultLose is wanted
	patience time.Duration
	damage   damage

	failed atomic.Bool // one track has, so the other ends too
	whole  sync.Mutex  // held while the network must not be cut

	mu   sync.Mutex // tracks are played side by side
	out  io.Writer
	made map[faultKind]int
}

// play carries out one track.
func (n *nemesis) play(steps []step) error {
	for _, s := range steps {
		if (time.Since(n.began) > n.lasting && s.kind != faultUpgrade) || n.failed.Load() {
			continue
		}
		time.Sleep(time.Until(n.began.Add(s.at)))
		if err := n.carryOut(s); err != nil {
			n.failed.Store(true)
			return fmt.Errorf("%s: %w", s.kind, err)
		}
	}
	return nil
}

// carryOut makes a fault and takes it back. The loss of a minority may take the place of that, or follow it closely.
func (n *nemesis) carryOut(s step) error {
	undo, err := n.inject(s)
	if err != nil {
		return err
	}
	time.Sleep(s.hold)
	random := s.random(2)
	if !n.losing || slices.Contains(networkFaults, s.kind) || random.IntN(2) == 0 {
		return undo()
	}
	if needsNode := s.kind == faultWipe || s.kind == faultSlow; needsNode || random.IntN(3) == 0 {
		if err := undo(); err != nil {
			return err
		}
		time.Sleep(between(random, 0, loseAfterMax))
	}
	return n.loseMinority(random)
}

// find chooses the node that a step is about.
func (n *nemesis) find(s step) (node int, text string) {
	random := s.random(0)
	count := len(n.cluster.nodes)
	leader := n.cluster.leader()
	node = random.IntN(count)
	if s.kind == faultUpgrade {
		node = int(s.pick)
	} else if leader >= 0 {
		switch s.target {
		case targetLeader:
			node = leader
		case targetFollower:
			node = without(random.Perm(count), leader)[0]
		}
	}
	role := "follower"
	if leader < 0 {
		role = "no leader known"
	} else if node == leader {
		role = "leader"
	}
	return node, fmt.Sprintf("%s (%s)", name(node), role)
}

func nothing() error { return nil }

// inject makes one fault; undo takes it back.
func (n *nemesis) inject(s step) (undo func() error, err error) {
	node, text := n.find(s)
	c := n.cluster
	undo = func() error { return c.start(node) }
	switch s.kind {
	case faultKill:
		err = c.kill(node)
	case faultStop:
		err = c.stop(node)
	case faultUpgrade:
		err = c.stop(node)
		c.upgrade(node)
	case faultKillAll:
		text = "all nodes"
		undo = nothing
		err = n.killAll()
	case faultPause:
		undo = func() error { return c.signal(node, syscall.SIGCONT) }
		err = c.signal(node, syscall.SIGSTOP)
	case faultMove:
		undo = nothing
		text = fmt.Sprintf("to %s: %s", text, c.transfer(node))
	case faultSlow:
		writes := slowWrites[s.pick%uint64(len(slowWrites))]
		text = fmt.Sprintf("%s, %d writes a second", text, writes)
		undo = func() error { return c.slow.Limit(node, 0) }
		err = c.slow.Limit(node, writes)
	case faultOutrun:
		err = n.outrun(node)
	case faultRot:
		undo = func() error { return c.each(c.start) }
		text, err = n.rotOld(node, s.random(3))
	case faultRotTail:
		text, err = n.rotTail(node, s.random(3))
	case faultWipe:
		undo = func() error { return n.addAgain(node) }
		err = n.wipe(node)
	default:
		n.whole.Lock()
		defer n.whole.Unlock()
		links := s.cut(node, len(c.nodes))
		text += " " + describe(links)
		undo = func() error { return c.net.cut(nil) }
		err = c.net.cut(links)
	}
	n.note(s, text)
	return undo, err
}

func (n *nemesis) killAll() error {
	err := n.cluster.each(n.cluster.kill)
	time.Sleep(restartGap)
	return errors.Join(err, n.cluster.each(n.cluster.start))
}

// note counts and prints a fault that was made.
func (n *nemesis) note(s step, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.made[s.kind]++
	say(n.out, n.began, "%-8s %s for %v", s.kind, text, s.hold.Round(time.Millisecond))
}

// describe lists links, "1→2 2→1".
func describe(links []link) (text string) {
	for i, l := range links {
		if i > 0 {
			text += " "
		}
		text += fmt.Sprintf("%d→%d", l.from+1, l.to+1)
	}
	return text
}

// heal takes everything back that may still be there, and starts all nodes but some.
func (n *nemesis) heal(but ...int) error {
	c := n.cluster
	errs := []error{c.net.cut(nil)}
	errs = append(errs, c.each(func(node int) error {
		if slices.Contains(but, node) {
			return nil
		}
		if c.slow != nil {
			if err := c.slow.Limit(node, 0); err != nil {
				return err
			}
		}
		return errors.Join(c.signal(node, syscall.SIGCONT), c.revive(node), c.start(node))
	}))
	return errors.Join(errs...)
}
