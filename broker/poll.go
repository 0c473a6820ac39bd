package broker

const (
	slowCommitsMax = 8 // so many slow commits in a row show that the disk is too slow for polling to pay
	pollWaitersMax = 8 // in a larger commit one wake-up is a small share, and others have work for the core
)

func (l *Loop) timeCommit(tookNs int64) {
	if tookNs <= l.broker.options.BusyPollNs {
		l.slowCommits = 0
	} else if l.slowCommits < slowCommitsMax {
		l.slowCommits++
	}
}

// pollDeadline is the time until which the loop should poll for its oldest commit, or 0. It polls only while a few
// wait for a commit that is likely to be quick (docs/decisions/0021-poll-for-quick-commits.md).
func (l *Loop) pollDeadline() int64 {
	most := l.broker.options.BusyPollNs
	if most == 0 || l.slowCommits == slowCommitsMax || len(l.inFlight) == 0 {
		return 0
	}
	if n := len(l.inFlight[0].waiters); n == 0 || n > pollWaitersMax {
		return 0
	}
	return l.inFlight[0].submitted + most
}
