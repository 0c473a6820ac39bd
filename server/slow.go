package server

import (
	"io/fs"
	"os"
	"time"

	"ayder/internal/slow"
	"ayder/netpoll"
)

// newSlowLog returns the node's slow log. It must not run before the store is open.
func (s *Server) newSlowLog() *slow.Log {
	c, root := &s.o.Config, os.DirFS("/")
	return slow.New(slow.Options{
		After: c.SlowAfter, Replicated: c.HA != nil, Now: netpoll.Now, Logger: s.o.Logger,
		Writing:   func() bool { return s.store.log.Writing() },
		Throttled: func() time.Duration { return throttledTime(root) },
	})
}

// stallCauses are the causes of the requests that a loop's stall holds up.
var stallCauses = [...]slow.Cause{
	netpoll.StallWorking:  slow.BusyLoop,
	netpoll.StallCrowded:  slow.Overload,
	netpoll.StallRunnable: slow.CPU,
	netpoll.StallBlocked:  slow.Unknown,
	netpoll.StallStopped:  slow.Paused,
}

func (s *Server) onStall(stall netpoll.Stall) {
	s.slow.Stall(stall.From, stall.To, stallCauses[stall.Kind])
}

// throttledTime is for how long the CPU quotas of this process's control groups have stopped it so far.
func throttledTime(root fs.FS) (total time.Duration) {
	for _, stats := range groupLimits(root, "cpu", "cpu.stat") {
		ns, _ := numberAfter(stats, "throttled_time") // version 1
		us, _ := numberAfter(stats, "throttled_usec") // version 2
		total += time.Duration(ns) + time.Duration(us)*time.Microsecond
	}
	return total
}
