package server

import (
	"fmt"
	"time"

	"ayder/internal/health"
	"ayder/netpoll"
)

// connLimitLasts is how long the problem outlasts the last connection that met the limit. Clients that come and go
// would otherwise hide it from most who look.
const connLimitLasts = 30 * time.Second

func connLimitProblem(limit netpoll.ConnLimit, now int64) (p health.Problem, is bool) {
	p = health.Problem{
		Kind:   health.ConnLimit,
		Advice: "find the clients that hold them (ss -tn), or raise --conns, which needs memory (--memory-limit)",
	}
	switch {
	case limit.Conns >= limit.Max:
		p.Reason = fmt.Sprintf("all %d connections are in use, so new clients are refused", limit.Max)
	case limit.ReachedAt != 0 && now-limit.ReachedAt < int64(connLimitLasts):
		p.Reason = fmt.Sprintf("all %d connections were in use within the last %v", limit.Max, connLimitLasts)
	default:
		return p, false
	}
	if limit.ByOpenFiles {
		p.Reason += "; its limit of open files allows no more"
		p.Advice = "find the clients that hold them (ss -tn), or raise that limit (ulimit -n, LimitNOFILE) and restart"
	}
	return p, true
}
