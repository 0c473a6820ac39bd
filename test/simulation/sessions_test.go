//go:build sim

package simulation

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
)

func TestEvictingLiveSessionsIsAProblem(t *testing.T) {
	w := newWorld(t, setup{nodes: 1, fleetLimits: true})
	s, sessions := w.main, 0
	fillTable := func() {
		for range fleetSessionBytes / 160 {
			sessions++
			testkit.Must(t, s.admin().DoJSON(ctx, client.Request{
				Method: "POST", Path: fmt.Sprintf("/broker/topics/t/produce?idempotency_key=%012d.1", sessions),
				Header: http.Header{"Ayder-Session": {"first"}}, Body: []byte("x"),
			}, nil))
		}
	}
	fillTable()
	time.Sleep(2 * time.Minute)
	fillTable() // which evicts only silent sessions
	testkit.Must(t, s.checkNoProblems())
	fillTable()
	if err := s.checkNoProblems(); !strings.Contains(fmt.Sprint(err), "evicts sessions") {
		t.Errorf("the problems are %v", err)
	}
	time.Sleep(11 * time.Minute)
	testkit.Must(t, s.checkNoProblems())
}
