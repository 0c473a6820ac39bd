package slow

import (
	"context"
	"sync"
)

// Usage is the kernel's accounts of the processors, which only grow.
type Usage [usageCount]int64

// The parts of a Usage. One that the kernel does not tell is zero.
const (
	BusyUs      = iota // for which the machine's processors had work
	StolenUs           // the part of that which a hypervisor has taken
	ThrottledUs        // for which a CPU quota has stopped the process
	QuotaPeriods
	ThrottledPeriods

	usageCount
)

// usageReader remembers the last reading.
type usageReader struct {
	sync.Mutex // is held while files are read, so no loop takes it

	last Usage
	at   int64
}

// watchUsage reads the usage whenever a step begins. On an idle server none does.
func (l *Log) watchUsage(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.history.began:
			l.readUsage()
		}
	}
}

// readUsage spreads what was used since the last reading evenly over that time. It returns the reading.
func (l *Log) readUsage() Usage {
	if l.o.Usage == nil {
		return Usage{}
	}
	h, r := &l.history, &l.history.usage
	r.Lock()
	defer r.Unlock()
	usage := l.o.Usage()
	before, since := r.last, span{r.at, l.o.Now()}
	if since.length() == 0 {
		return usage
	}
	for i := range usage {
		if usage[i] > 0 { // or a file that could not be read once would bring all since the boot the next time
			r.last[i] = usage[i]
		}
	}
	r.at = since.to
	if since.from == 0 {
		return usage
	}
	usedBy := func(i int, at int64) int64 {
		return int64(float64(max(usage[i]-before[i], 0)) * (float64(at-since.from) / float64(since.length())))
	}
	// A long idle time is added in parts, so that no loop waits long for the lock.
	for to := since.to; to > max(since.from, since.to-minutesKept*minuteNs); to -= usagePartNs {
		h.mu.Lock()
		h.spread(since.within(span{to - usagePartNs, to}), h.stepAt(since.to), func(t *totals, part span) {
			for i := range usage {
				t.usage[i] += usedBy(i, part.to) - usedBy(i, part.from)
			}
		})
		h.mu.Unlock()
	}
	return usage
}
