package broker

import "ayder/aof"

// lingeringCommits is a batch's account of the progress whose clients are in no hurry (Waiter.LingerUntil). Progress
// is a commit of an offset, or the acknowledgement of a job.
//
// Such a commit is checked and put into the open batch like any other, so its order among fences, resets and terms is
// the same. Only the batch is held, for as long as it has nothing else and nobody else waits for it.
type lingeringCommits struct {
	waiters int
	until   int64 // the earliest of their times
	bytes   int   // the batch's size when it last had nothing but progress
}

// clients is how many waiters of p are in a hurry, and so may write again as soon as they are answered.
func (p *pendingBatch) clients() int { return len(p.waiters) - p.lingering.waiters }

func (p *pendingBatch) hasOnlyProgress() bool {
	return p.batch.Empty() || p.batch.Size() == p.lingering.bytes
}

// mayHaveLingered reports whether p, the open batch, may be much older than the turn. It has no messages then.
func (p *pendingBatch) mayHaveLingered() bool { return p.lingering.waiters > 0 && p.hasOnlyProgress() }

// addLingering counts a waiter that has just been parked on p.
func (bs *batcher) addLingering(p *pendingBatch, until *int64) {
	if p != bs.open {
		*until = 0
	}
	if p.lingering.waiters == 0 || *until < p.lingering.until {
		p.lingering.until = *until
	}
	p.lingering.waiters++
	bs.holdsSpace.Store(true)
}

// awaitsWrite reports whether the open batch is held for another write to join it.
func (bs *batcher) awaitsWrite() bool {
	l, p := bs.loop, bs.open
	if p == nil || !p.mayHaveLingered() || p.clients() > 0 || l.net.Now() >= p.lingering.until {
		return false
	}
	return p.shortage == aof.NoShortage && bs.failed == nil && len(l.waits.retries) == 0 && !l.net.Draining()
}

// readmit makes a batch that has lingered as good as one that is opened now, unless the log would answer otherwise.
func (bs *batcher) readmit(p *pendingBatch) bool {
	if shortage, err := bs.admit(); err != nil || shortage != p.shortage {
		return false
	}
	bs.renew(p)
	return true
}

// endLinger tells the waiters of p, which has been closed, how long they have lingered.
func (p *pendingBatch) endLinger() {
	for w := range p.waiting {
		if w.LingerUntil != nil {
			*w.LingerUntil = min(*w.LingerUntil, p.submitted)
		}
	}
}

// hurryOthers ends the linger on the other loops, whose batches hold space in the log that this loop needs.
func (bs *batcher) hurryOthers() {
	for _, l := range bs.loop.broker.owners {
		if l != bs.loop && l.batches.holdsSpace.Swap(false) {
			l.net.Post(func() {
				if p := l.batches.open; p != nil {
					p.lingering.until = 0
				}
			})
		}
	}
}
