package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ayder/aof"
)

// monitor looks after what time brings: timeouts, capacity for refused writers, a better leader, a disk that hangs.
func (n *Node) monitor() {
	tick := time.NewTicker(monitorEvery)
	defer tick.Stop()
	var better priorityWatch
	var disk diskWatch
	var full fullDiskWatch
	var stuck stuckFollower
	var leaderless leaderlessFollower
	for i := 0; ; i++ {
		asleep := time.Now()
		select {
		case <-n.stop:
			return
		case <-tick.C:
		}
		n.ticks.Add(1)
		n.timeouts.noteStall(time.Since(asleep) - monitorEvery)
		n.timeouts.adapt()
		n.updateAge()
		if n.hasCapacity() || n.Shortage() != aof.NoShortage {
			n.proposers.wakeRefused()
		}
		n.healing.check()
		if n.o.Log.Full() {
			n.healing.emptyQuarantine()
		}
		n.leaders.check(n)
		disk.check(n)
		full.check(n)
		n.keyBudget.check(n)
		stuck.check(n)
		n.restartIfDeposed()
		leaderless.check(n)
		n.members.finishRemoval()
		if i%priorityTicks == 0 {
			better.check(n)
			n.members.correctAddress()
			n.raiseVersion()
		}
	}
}

// runningTime is the clock of the watchdogs. It counts the monitor's ticks, so it stands still while the process does:
// a paused machine has had no time to write, or to free space.
func (n *Node) runningTime() time.Time { return time.Unix(0, n.ticks.Load()*int64(monitorEvery)) }

// withRunningTimeout returns a context that is cancelled once the process has run for d. The monitor may be waiting for
// it.
func withRunningTimeout(d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for ; d > 0 && ctx.Err() == nil; d -= monitorEvery {
			select {
			case <-time.After(monitorEvery):
			case <-ctx.Done():
			}
		}
	}()
	return ctx, cancel
}

// hasCapacity reports whether a batch may be proposed: there is a place for it in the log, and the disk is not so far
// behind that the memory would fill, or StoreLogs have to wait. That keeps raft from hearing anything, a transfer of
// leadership included.
func (n *Node) hasCapacity() bool {
	return n.o.Log.CanAppend() && n.store.backlog.admits(n.o.Log.Durable(), n.o.Log.LastIndex())
}

// diskWatch detects a disk that hangs without failing. Nothing else would, because the leader does not wait for its own
// sync when the other nodes form a majority.
type diskWatch struct {
	durable uint64
	since   time.Time
	moved   bool // leadership was given away for this
}

func (d *diskWatch) check(n *Node) {
	durable, now := n.o.Log.Durable(), n.runningTime()
	if d.since.IsZero() || durable != d.durable || n.o.Log.LastIndex() == durable {
		*d = diskWatch{durable: durable, since: now}
		n.diskHung.Store(0)
		return
	}
	stuck := now.Sub(d.since)
	if stuck > diskHangsTransfer {
		n.diskHung.Store(int64(stuck))
	}
	switch {
	case stuck > diskHangsExit:
		n.fatal(fmt.Errorf("no write has reached the disk for %v", stuck.Round(time.Second)))
	case stuck > diskHangsTransfer && !d.moved && n.Leading():
		d.moved = true
		n.o.Logger.Warn("the disk is stalled: transferring leadership", "for", stuck.Round(time.Millisecond))
		// A timeout means that raft itself waits for the disk. Once this process is gone the others can elect.
		if err := n.handover.attempt(""); errors.Is(err, context.Canceled) {
			n.fatal(fmt.Errorf("no write has reached the disk for %v, and leadership cannot be transferred: %w",
				stuck.Round(time.Second), err))
		}
	}
}

// DiskHung is for how long no write has reached the disk, or 0 while that is too short to be a fault.
func (n *Node) DiskHung() time.Duration { return time.Duration(n.diskHung.Load()) }
