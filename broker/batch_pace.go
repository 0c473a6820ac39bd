package broker

const (
	paceWindowNs   = 500e6 // over which a disk is judged
	paceStallNs    = 5e6   // a commit that takes longer has probably met the limit
	paceStallsMin  = 3     // in a window: a quick disk also stalls now and then
	paceQuickNs    = 2.5e6 // a commit that takes less is quick
	paceQuickMin   = 3     // quick commits for each stall, or the disk is simply slow
	paceSpacingMin = 100e3 // below it, pacing ends
)

// pace spreads commits over time on a disk that limits writes per second
// (docs/decisions/0022-when-a-batch-goes.md).
//
// Such a disk is quick until its allowance is used up, and then stalls. A loop that commits whatever has arrived spends
// the allowance on a few messages each, and the more so if other loops hand them over one by one. So once the disk has
// stalled again and again for most of a window, commits are spaced at the rate that it has allowed. The spacing shrinks
// with each window without such stalls, because the limit may have gone.
type pace struct {
	spacingNs int64 // 0: commits are not paced
	clients   int   // the most that have waited at once in the last window; a batch that has them all is not held
	submitted int64 // when the last batch went

	window paceWindow
}

// paceWindow is what the commits since a time have met.
type paceWindow struct {
	began, stalledUntil, stalledNs int64
	commits, quick, stalls         int
	clients                        int
}

// observe takes the end of a commit, and the clients that were waiting for it or for later ones.
func (p *pace) observe(submitted, at int64, clients int) {
	w := &p.window
	if p.outdated(submitted) {
		*p = pace{window: paceWindow{began: submitted}}
	}
	w.commits++
	if at-submitted < paceQuickNs {
		w.quick++
	}
	w.clients = max(w.clients, clients)
	if stall := at - max(submitted, w.stalledUntil); stall >= paceStallNs { // overlapping commits share a stall
		w.stalls++
		w.stalledNs += stall
		w.stalledUntil = at
	}
	if length := at - w.began; length >= paceWindowNs {
		p.adjust(length)
		*w = paceWindow{began: at, stalledUntil: w.stalledUntil}
	}
}

// outdated reports that the loop has been idle, so that what its commits have met says nothing any more.
func (p *pace) outdated(now int64) bool { return now-p.window.began > 2*paceWindowNs }

// CommitSpacingNs is how far apart this loop's commits are kept, or 0.
func (l *Loop) CommitSpacingNs() int64 {
	if p := &l.batches.pace; !p.outdated(l.net.Now()) {
		return p.spacingNs
	}
	return 0
}

// adjust ends a window.
func (p *pace) adjust(lengthNs int64) {
	w := &p.window
	stalledMin := lengthNs / 2
	if p.spacingNs > 0 { // pacing itself removes most of the stalls
		stalledMin = lengthNs / 8
	}
	p.clients, p.spacingNs = w.clients, p.spacingNs*3/4
	if w.stalls >= paceStallsMin && w.quick >= paceQuickMin*w.stalls && w.stalledNs >= stalledMin {
		p.spacingNs = min(lengthNs/int64(w.commits), closedLoopWaitMaxNs)
	}
	if p.spacingNs < paceSpacingMin || p.clients < closedLoopClientsMin {
		p.spacingNs = 0
	}
}

// holdUntil returns until when the open batch waits for more writes. A write with ConcernAsync is never held.
func (bs *batcher) holdUntil(now int64) (until int64, held bool) {
	if bs.clients.holds(bs.open, now) {
		return bs.clients.until, true
	}
	p, open := &bs.pace, bs.open
	until = p.submitted + p.spacingNs
	if now >= until || open == nil || open.batch.Synced != nil || open.batch.Size() > closedLoopBytesMax {
		return 0, false
	}
	return until, open.clients() > 0 && open.clients() < p.clients
}
