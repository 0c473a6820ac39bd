package broker

// slowCommitsMax slow commits in a row show that the disk is too slow for polling to pay.
const slowCommitsMax = 8

func (l *Loop) timeCommit(tookNs int64) {
	if tookNs <= l.broker.options.BusyPollNs {
		l.slowCommits = 0
	} else if l.slowCommits < slowCommitsMax {
		l.slowCommits++
	}
}

// pollDeadline is the time until which the loop should poll for its oldest commit, or 0. It polls only while somebody
// waits for a commit that is likely to be quick (docs/decisions/0021-poll-for-quick-commits.md).
func (l *Loop) pollDeadline() int64 {
	most := l.broker.options.BusyPollNs
	if most == 0 || l.slowCommits == slowCommitsMax || len(l.inFlight) == 0 || len(l.inFlight[0].waiters) == 0 {
		return 0
	}
	return l.inFlight[0].submitted + most
}
