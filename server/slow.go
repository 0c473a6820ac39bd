package server

import (
	"bufio"
	"fmt"
	"io/fs"
	"time"

	"ayder/internal/slow"
	"ayder/netpoll"
	"ayder/server/config"
)

// newSlowLog returns the node's slow log. It must not run before the store is open.
func (s *Server) newSlowLog() *slow.Log {
	c, root := &s.o.Config, s.o.root()
	return slow.New(slow.Options{
		After: c.SlowAfter, Replicated: c.HA != nil, Now: netpoll.Now, Logger: s.o.Logger,
		ProblemAfter: problemAfter(c), Usage: func() slow.Usage { return usage(root) },
		WritingFor:      func() time.Duration { return s.store.log.WritingFor() },
		Throttled:       func() time.Duration { return throttledTime(root) },
		IgnoreCollector: s.o.Simulated,
	})
}

// problemAfter is at most the commit timeout. A write that takes longer fails, so it would never reach a higher limit.
func problemAfter(c *config.Config) time.Duration { return min(c.SlowProblemAfter, c.CommitTimeout) }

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
		total += throttledIn(stats)
	}
	return total
}

func throttledIn(stats string) time.Duration {
	ns, _ := numberAfter(stats, "throttled_time") // version 1
	us, _ := numberAfter(stats, "throttled_usec") // version 2
	return time.Duration(ns) + time.Duration(us)*time.Microsecond
}

// tickUs is the unit of /proc/stat on every architecture that Go supports.
const tickUs = 10_000

// usage reads the kernel's accounts. Of several CPU quotas, it has the periods of the one that was used up most often.
func usage(root fs.FS) (u slow.Usage) {
	if stat, err := root.Open("proc/stat"); err == nil { // only its first line is read, because the rest can be long
		var user, nice, system, idle, wait, irq, soft, stolen int64
		_, err := fmt.Fscanf(bufio.NewReaderSize(stat, 256), "cpu %d %d %d %d %d %d %d %d",
			&user, &nice, &system, &idle, &wait, &irq, &soft, &stolen)
		if err == nil {
			u[slow.BusyUs], u[slow.StolenUs] = (user+nice+system+irq+soft+stolen)*tickUs, stolen*tickUs
		}
		stat.Close()
	}
	for _, stat := range groupLimits(root, "cpu", "cpu.stat") {
		all, _ := numberAfter(stat, "nr_periods")
		if n, _ := numberAfter(stat, "nr_throttled"); n >= u[slow.ThrottledPeriods] && all > 0 {
			u[slow.QuotaPeriods], u[slow.ThrottledPeriods] = all, n
		}
		u[slow.ThrottledUs] += throttledIn(stat).Microseconds()
	}
	return u
}
