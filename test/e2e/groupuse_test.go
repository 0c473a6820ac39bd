package e2e

import (
	"net/http"
	"testing"

	"ayder/internal/testkit/proc"
)

func TestAReaderAtAFollowerKeepsItsGroup(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for groups to expire")
	}
	t.Parallel()
	g := runGroup(t, 3, proc.Options{Args: []string{ignorePriorities, "--group-retention=1s"}})
	g.put("t", 0, []byte("a"))
	g.put("t", 0, []byte("b"))
	follower := g.follower()
	g.holds(follower, "t", 0, 2)
	request, _ := http.NewRequest("GET", "http://"+follower.http+"/broker/consume/t/reads/0", nil)
	request.Header = http.Header{"Authorization": {"Bearer dev"}, "Accept": {"text/event-stream"}}
	stream, err := http.DefaultClient.Do(request)
	if err != nil || stream.StatusCode != 200 {
		t.Fatal(stream, err)
	}
	defer stream.Body.Close()
	for _, group := range []string{"reads", "unused"} {
		r := g.any("POST", "/broker/commit", []byte(`{"topic":"t","group":"`+group+`","partition":0,"offset":1}`))
		if r.Status != 200 {
			t.Fatal(r)
		}
	}
	gone := func(group string) bool {
		return g.any("GET", "/broker/groups/"+group+"?consistency=leader", nil).Status == 404
	}
	g.eventually("the unused group expires", func() bool { return gone("unused") })
	if gone("reads") {
		t.Error("the group that is being read has expired")
	}
}
