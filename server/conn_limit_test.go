package server

import (
	"strings"
	"testing"

	"ayder/netpoll"
)

func TestTheLimitOfConnectionsEndsByItself(t *testing.T) {
	limit := netpoll.ConnLimit{Max: 10, Conns: 9, ReachedAt: 1, ByOpenFiles: true}
	if p, is := connLimitProblem(limit, int64(connLimitLasts)); !is || !strings.Contains(p.Advice, "ulimit -n") {
		t.Errorf("soon after the limit was reached: %+v, %t", p, is)
	}
	if p, is := connLimitProblem(limit, 1+int64(connLimitLasts)); is {
		t.Errorf("later: %+v", p)
	}
}
