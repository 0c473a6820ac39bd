package together

import "time"

const year = 365 * 24 * time.Hour

// jumpClock puts one machine's clock, or all, a year ahead for a minute. No point of the backup and no tombstone may
// expire by that. Idempotency keys do, as the manual says, so no request is under way when the clock is set.
func (tr *trial) jumpClock(n *node) {
	tr.recover()
	tr.setLandmark(n)

	// The landmark must come to depend on a point that is not the newest, and tombstones must begin their wait.
	tr.work(20)
	tr.rest()
	tr.erase(n)
	tr.pass(tr.audit())

	alone := !tr.single() && tr.random.IntN(2) == 0
	set := func(ahead, by time.Duration) {
		tr.event("the clock is %v ahead; only that of %s: %v", ahead, n.ID, alone)
		if alone {
			n.machine.SkewClock(ahead)
		} else {
			n.machine.SetClock(n.machine.Now().Add(by))
		}
	}
	tr.jumped = true
	set(year, year)
	tr.writeOne()
	tr.work(20)
	tr.rest()
	tr.pass(time.Minute)
	tr.erase(n) // it removes the tombstones that the node takes for expired
	set(0, -year)
	tr.writeOne()
	tr.pass(time.Minute)

	tr.recover()
	tr.checkLandmark(n)
	tr.checkNode(n)
}
