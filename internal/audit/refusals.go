package audit

import (
	"net"
	"sync"
	"time"
)

// Anybody who reaches a port can be refused, so only some refusals of a period get a line.
const (
	period     = time.Minute
	repeatsMax = 10  // of one call, by one token or by one host without a token
	linesMax   = 100 // of the clients with a token, and as many of those without, who therefore cannot hide the others
)

// refusals counts the refused calls of the current period.
type refusals struct {
	mu               sync.Mutex
	began            time.Time
	repeats          map[attempt]int // only of what was logged, so it is bounded
	named, anonymous int
	leftOut          int
	report           *time.Timer // while leftOut is not 0
}

type attempt struct{ token, host, call string }

// admit reports whether a refused call is to be logged. If it is not, report is called by the end of the period.
func (r *refusals) admit(line *Line, report func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.repeats == nil || time.Since(r.began) >= period {
		r.began, r.repeats = time.Now(), map[attempt]int{}
		r.named, r.anonymous = 0, 0
	}
	a, lines := attempt{token: line.Token, call: line.Call}, &r.named
	if line.Token == "" {
		a.host, _, _ = net.SplitHostPort(line.Client)
		lines = &r.anonymous
	}
	if r.repeats[a] < repeatsMax && *lines < linesMax {
		r.repeats[a]++
		*lines++
		return true
	}
	r.leftOut++
	if r.leftOut == 1 {
		r.report = time.AfterFunc(period-time.Since(r.began), report)
	}
	return false
}

// takeLeftOut returns how many calls were not admitted since it was last called.
func (r *refusals) takeLeftOut() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, r.leftOut = r.leftOut, 0
	if n > 0 {
		r.report.Stop()
	}
	return n
}
