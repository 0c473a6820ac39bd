package proc

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"ayder/internal/testkit"
)

func TestLeader(t *testing.T) {
	const (
		deposed  = "ramforge_ha_role 0\nramforge_ha_term 6\n"
		leader   = "# TYPE ramforge_ha_role gauge\nramforge_ha_term{a=\"b\"} 7\nramforge_ha_role{a=\"b\"} 0"
		follower = "ramforge_ha_role 1\nramforge_ha_term 8\n"
	)
	for _, test := range []struct {
		metrics []string
		leader  int
		term    uint64
	}{
		{[]string{deposed, leader, follower}, 1, 7},
		{[]string{follower, "", "ramforge_ha_role 0\n", "ramforge_ha_roles 0\nramforge_ha_term 1\n"}, -1, 0},
	} {
		var c Cluster
		for _, text := range test.metrics {
			answer := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) }
			s := httptest.NewServer(http.HandlerFunc(answer))
			t.Cleanup(s.Close)
			c = append(c, Node{Host: testkit.Loopback, HTTPPort: s.Listener.Addr().(*net.TCPAddr).Port})
		}
		if got, term := c.Leader(testkit.Dial, testkit.HangGuard); got != test.leader || term != test.term {
			t.Errorf("%q: node %d leads in term %d", test.metrics, got, term)
		}
	}
}
