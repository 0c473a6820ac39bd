package eval

import "ayder/netpoll"

// Working is how many jobs run now.
func (p *Pool) Working() int { return len(p.turns) }

// idleCores is negative if the workers that are lent should give theirs back.
func (p *Pool) idleCores() int {
	if p.options.Cores == nil || len(p.jobs) > 0 {
		return -1
	}
	return p.options.Cores() - p.Working() - int(p.lent.Load())
}

// lend has an idle worker help a running job, if there is a core for it. help takes no turn and no Worker. It must never
// wait, and must return within about a millisecond once idleCores is negative.
func (p *Pool) lend(help func()) bool {
	p.lent.Add(1)
	if p.idleCores() >= 0 {
		select {
		case p.helps <- help:
			return true
		default:
		}
	}
	p.lent.Add(-1)
	return false
}

func (p *Pool) runLent(help func()) {
	began := netpoll.Now()
	help()
	p.workedNs.Add(uint64(netpoll.Now() - began))
	p.lent.Add(-1)
}
