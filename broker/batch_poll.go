package broker

const (
	slowCommitsMax = 8 // so many slow commits in a row show that the disk is too slow for polling to pay
	pollWaitersMax = 8 // in a larger commit one wake-up is a small share, and others have work for the core
)

func (bs *batcher) timeCommit(tookNs int64) {
	if tookNs <= bs.loop.broker.options.BusyPollNs {
		bs.slowCommits = 0
	} else if bs.slowCommits < slowCommitsMax {
		bs.slowCommits++
	}
}

// pollDeadline is the time until which the loop should poll for its oldest commit, or 0. It polls only while a few
// wait for a commit that is likely to be quick (docs/decisions/0021-poll-for-quick-commits.md).
func (bs *batcher) pollDeadline() int64 {
	most := bs.loop.broker.options.BusyPollNs
	if most == 0 || bs.slowCommits == slowCommitsMax || len(bs.inFlight) == 0 {
		return 0
	}
	if n := bs.inFlight[0].clients(); n == 0 || n > pollWaitersMax {
		return 0
	}
	return bs.inFlight[0].submitted + most
}
