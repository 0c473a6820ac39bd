package engine

import (
	"cmp"
	"math"
)

// Why a message was given up. A worker's own words may follow after a colon.
const (
	reasonExpired  = "lease_expired"
	reasonNacked   = "nacked"
	reasonRejected = "rejected"
)

// Verdict is what a worker says about a message that it has taken.
type Verdict struct {
	Kind   VerdictKind
	Ms     uint64 // the delay of a Nack or a Release, or how long from now an Extend lasts
	HasMs  bool   // else the settings decide, and a Release has no delay
	Reason string // of a Nack or a Reject, for the dead letter
}

// VerdictKind is one of the things that a worker can say.
type VerdictKind uint8

// The kinds of verdicts.
const (
	Ack     VerdictKind = iota // it is done
	Nack                       // try again, unless that was the last attempt
	Extend                     // the work goes on
	Reject                     // give up now
	Release                    // try again, and do not count this attempt
)

// Stale reports whether it is too late for a verdict. A receipt outlasts its lease for as long as the job waits for the
// next worker.
func (d *Dispatcher) Stale(r Receipt) bool { return d.stale(r, d.state.job(r.QueueRef)) }

func (d *Dispatcher) stale(r Receipt, j job) bool {
	lapsed := j.state == jobWaiting && j.marks&markLapsed != 0
	return r.Queue != d.state.ID || j.deliveries != r.Delivery || (j.state != jobLeased && !lapsed)
}

// ApplyVerdict acts on a verdict. It returns false, and changes nothing, if the receipt is stale.
func (d *Dispatcher) ApplyVerdict(r Receipt, v Verdict, nowMs uint64) bool {
	j := d.state.job(r.QueueRef)
	if d.stale(r, j) {
		return false
	}
	late := j.state == jobWaiting
	displaced := d.state.full() || j.dueMs == heldMs // another job has taken its place, or its key
	if late && v.Kind == Extend && displaced {
		return false
	}
	orElse := func(ms uint64) uint64 {
		if v.HasMs {
			return nowMs + v.Ms
		}
		return nowMs + ms
	}
	j.marks &^= markLapsed
	switch v.Kind {
	case Ack:
		d.finish(changeAck, r.QueueRef, j)
	case Nack:
		d.fail(r.QueueRef, j, orElse(d.backoff(r.QueueRef, j)), v.because(reasonNacked))
	case Extend:
		j.state, j.atMs = jobLeased, orElse(d.state.Settings.LeaseMs)
		d.set(r.QueueRef, j, "")
	case Reject:
		j.state, j.atMs = jobExhausted, 0
		d.set(r.QueueRef, j, v.because(reasonRejected))
	case Release:
		j.state = jobWaiting
		j.atMs = orElse(0)
		j.marks += markReleased
		d.set(r.QueueRef, j, "")
	}
	return true
}

func (v *Verdict) because(reason string) string {
	if v.Reason == "" {
		return reason
	}
	return reason + ": " + v.Reason
}

// fail ends an attempt: the job waits until retryMs, or is given up.
func (d *Dispatcher) fail(ref QueueRef, j job, retryMs uint64, reason string) {
	if j.attempts() >= cmp.Or(d.state.Settings.MaxAttempts, math.MaxUint32) {
		j.state, j.atMs = jobExhausted, 0
	} else {
		j.state = jobWaiting
		j.atMs = retryMs
		reason = ""
	}
	d.set(ref, j, reason)
}

// backoff is up to a quarter longer than the settings say, so that jobs which fail together do not come back together.
// Where that would exceed the maximum, the range ends there. A hash of the receipt stands in for chance.
func (d *Dispatcher) backoff(ref QueueRef, j job) uint64 {
	h := uint64(0)
	for _, n := range [...]uint64{d.state.ID, uint64(ref.Stream.Partition), ref.Offset, uint64(j.deliveries)} {
		h = mix(h, n)
	}
	s := &d.state.Settings
	most := min(s.backoff(j.attempts())*5/4, s.BackoffMaxMs)
	return most - h%(most/5+1)
}
