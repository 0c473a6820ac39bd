package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"sync"
)

const (
	keys        = 8000 // a multiple of what goes to all partitions in one turn, so that a key stays in its partition
	poisonEvery = 97   // such a job is rejected until the dead letters are given back
	clockSlack  = 2    // milliseconds: two clocks are read for a lease, and each is rounded
)

// outcome is what became of a worker's verdict.
type outcome int

const (
	abandoned outcome = iota // it gave none
	inDoubt                  // no answer came
	tooLate
	confirmed // the server has accepted the ack or reject
)

// delivery is a job in the hands of a worker, who alone sets the outcome.
type delivery struct {
	redriven bool
	attempt  int
	untilMs  int64
	outcome  outcome
}

// ledger is all that the workers have seen.
type ledger struct {
	mu       sync.Mutex
	ordered  bool
	redriven bool
	jobs     [][]*delivery
	letters  []int
}

func newLedger(jobs int, ordered bool) *ledger {
	return &ledger{ordered: ordered, jobs: make([][]*delivery, jobs), letters: make([]int, jobs)}
}

// delivered notes a delivery, and says what to do with the job.
func (l *ledger) delivered(job, attempt int, untilMs int64) (_ *delivery, verb string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := &delivery{redriven: l.redriven, attempt: attempt, untilMs: untilMs}
	l.jobs[job] = append(l.jobs[job], d)
	if job%poisonEvery == 0 && !l.redriven {
		return d, "reject"
	}
	return d, "ack"
}

func (l *ledger) letter(job int) { l.letters[job]++ }

func (l *ledger) redrive() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.redriven = true
}

// audit judges every job, once the workers have ended.
func (l *ledger) audit(out io.Writer) error {
	var outcomes [confirmed + 1]int
	var lastOfKey [keys]int64 // the end of the last lease of the key's job before
	for job, all := range l.jobs {
		var first, second []*delivery
		for _, d := range all {
			outcomes[d.outcome]++
			if d.redriven {
				second = append(second, d)
			} else {
				first = append(first, d)
			}
		}
		err, letters := checkAttempts(first), 0
		if job%poisonEvery == 0 {
			err, letters = cmp.Or(err, checkAttempts(second)), 1
		}
		switch {
		case err != nil:
			return fmt.Errorf("job %d: %w", job, err)
		case l.letters[job] != letters || (letters == 0 && len(second) > 0):
			return fmt.Errorf("job %d has %d dead letters, and %d deliveries after the redrive",
				job, l.letters[job], len(second))
		case l.ordered && first[0].untilMs+clockSlack < lastOfKey[job%keys]:
			return fmt.Errorf("job %d was handed out before job %d of its key was done", job, job-keys)
		}
		lastOfKey[job%keys] = first[len(first)-1].untilMs
	}
	_, err := fmt.Fprintf(out, "deliveries: %d confirmed, %d without an answer, %d too late, %d abandoned; no fault\n",
		outcomes[confirmed], outcomes[inDoubt], outcomes[tooLate], outcomes[abandoned])
	return err
}

// checkAttempts sorts the deliveries of a job. Their leases must not overlap, and only the last may have ended it.
func checkAttempts(all []*delivery) error {
	slices.SortFunc(all, func(a, b *delivery) int { return a.attempt - b.attempt })
	if len(all) == 0 {
		return fmt.Errorf("no worker got it")
	}
	for i, d := range all[1:] {
		switch before := all[i]; {
		case d.attempt == before.attempt || d.untilMs-leaseMs+clockSlack < before.untilMs:
			return fmt.Errorf("two workers had it within one lease: %+v and %+v", *before, *d)
		case before.outcome == confirmed:
			return fmt.Errorf("it came again after it was acknowledged or rejected: %+v and %+v", *before, *d)
		}
	}
	if last := all[len(all)-1]; last.outcome != confirmed && last.outcome != inDoubt {
		return fmt.Errorf("nobody has acknowledged or rejected it: %+v", *last)
	}
	return nil
}
