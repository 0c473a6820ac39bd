package netpoll

import (
	"time"

	"golang.org/x/sys/unix"
)

// wait ends a turn: it submits the turn's work and returns when there is more.
func (u *uringLoop) wait() error {
	if u.l.stalls.meterDue() {
		u.submit()
	}
	timeout := u.sleep()
	u.l.stalls.beforeWait(int64(timeout))
	if timeout == 0 || u.l.pollUntil <= u.l.now || !u.backoff.over(u.l.now) || u.engine.polling.Swap(true) {
		return u.ring.Wait(timeout)
	}
	began, until := Now(), u.l.pollUntil
	if timeout > 0 {
		until = min(until, began+int64(timeout))
	}
	u.l.stats.Polls++
	err := u.poll(until)
	u.engine.polling.Store(false)
	if err != nil || u.ring.Ready() {
		return err
	}
	if timeout > 0 {
		timeout = max(timeout-time.Duration(Now()-began), 0)
	}
	return u.ring.Wait(timeout)
}

// poll looks for a completion until the given time. It offers the core to other threads between looks, because the
// kernel's own workers need it to complete a synced write.
func (u *uringLoop) poll(until int64) error {
	for {
		if err := u.ring.Submit(); err != nil || u.ring.Ready() {
			return err
		}
		before := Now()
		if before >= until {
			return nil
		}
		Yield()
		u.backoff.yielded(before, Now())
	}
}

const (
	pollLossMin   = time.Millisecond       // a shorter yield went to a kernel worker or a client, and is no loss
	pollLossRatio = 50                     // polling pauses for so many times each loss
	pollCredit    = 500 * time.Millisecond // of pauses are waived, so that one hiccup does not stop polling
)

// pollBackoff stops polling while the core is contended. A sleeping loop gets its core back as soon as it is woken, but
// one that has yielded to a busy thread waits for the end of that thread's time slice.
type pollBackoff struct{ until int64 }

func (b *pollBackoff) over(now int64) bool { return now >= b.until }

func (b *pollBackoff) yielded(from, to int64) {
	if lost := to - from; lost >= int64(pollLossMin) {
		// The cap is for a process that was suspended.
		b.until = max(b.until, to-int64(pollCredit)) + pollLossRatio*min(lost, int64(pollCredit)/10)
	}
}

// Yield lets threads that wait for the caller's core run first. Long work beside the loops should call it often.
func Yield() { _, _, _ = unix.Syscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }
