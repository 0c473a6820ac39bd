package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"ayder/bench/procfs"
)

// cost is what a process took for one run of a query.
type cost struct {
	cpu        time.Duration
	peakBytes  int64 // resident
	stateBytes int64 // the most that a pipeline was seen to hold
}

type meter struct {
	pid    int
	clock  func(pid int) (time.Duration, error)
	before time.Duration
	err    error
}

func startMeter(pid int, clock func(pid int) (time.Duration, error)) meter {
	const resetPeak = "5" // see proc_pid_clear_refs(5)
	errReset := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte(resetPeak), 0)
	before, err := clock(pid)
	return meter{pid, clock, before, errors.Join(errReset, err)}
}

func (m meter) stop() (cost, error) {
	after, errClock := m.clock(m.pid)
	_, peak, errMemory := procfs.Memory(m.pid)
	return cost{cpu: after - m.before, peakBytes: peak}, errors.Join(m.err, errClock, errMemory)
}
