package e2e

import (
	"fmt"
	"strings"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// Durable streams on a real disk. Their protocol and its clients are tested in tools/streams.

// onStream sends text to a stream and wants a status.
func onStream(t *testing.T, c *testkit.Client, want int, method, path, body string, header ...string) testkit.Response {
	t.Helper()
	before := c.Header
	defer func() { c.Header = before }()
	c.Header += strings.Join(append(header, "Content-Type: text/plain\r\n"), "\r\n")
	r, err := c.Do(method, "/v1/stream/"+path, []byte(body))
	if err != nil || r.Status != want {
		t.Fatalf("%s %s: %d %.200s %v, want %d", method, path, r.Status, r.Body, err, want)
	}
	return r
}

func TestDeletedStreamsGiveTheirSpaceBack(t *testing.T) {
	t.Parallel()
	s := runSmall(t, proc.Options{})
	c, filler, want := s.Connect(t), strings.Repeat("x", 200<<10), ""
	onStream(t, c, 201, "PUT", "source", "")
	onStream(t, c, 201, "PUT", "large", "")
	for i := range 200 {
		want += fmt.Sprint(i, " ")
		onStream(t, c, 204, "POST", "source", fmt.Sprint(i, " "))
		onStream(t, c, 204, "POST", "large", filler)
	}
	onStream(t, c, 201, "PUT", "fork", "", "Stream-Forked-From: /v1/stream/source")
	producer := []string{"Producer-Id: p", "Producer-Epoch: 1", "Producer-Seq: 0"}
	onStream(t, c, 200, "POST", "fork", "end", producer...)
	onStream(t, c, 204, "DELETE", "source", "")
	onStream(t, c, 204, "DELETE", "large", "")
	before := logBytes(t, s.Dir)
	testkit.Eventually(t, "half of the deleted bytes are given back", func() bool {
		_, err := c.Post("/admin/sealed/gc", nil)
		must(t, err)
		onStream(t, c, 201, "PUT", "tick", "") // it takes two checkpoints
		onStream(t, c, 204, "DELETE", "tick", "")
		return logBytes(t, s.Dir) < before-20<<20
	})
	mustKill(t, s)
	c = s.Again(t).Connect(t)
	onStream(t, c, 204, "POST", "fork", "end", producer...)
	onStream(t, c, 410, "GET", "source", "")
	if got := onStream(t, c, 200, "GET", "fork", ""); string(got.Body) != want+"end" {
		t.Errorf("%s", got.Body)
	}
}

func TestCutCostsAStreamOnlyWhatIsLost(t *testing.T) {
	r := newRepairTest(t)
	onStream(t, r.c, 201, "PUT", "chat", "before ")
	at := onStream(t, r.c, 204, "POST", "chat", "rotten ").Header.Get("Stream-Next-Offset")
	onStream(t, r.c, 204, "POST", "chat", "after")
	r.crashAndCut("rotten", "1 of the appends to stream chat")
	for query, want := range map[string]string{"": "before after", "?offset=" + at: "after"} {
		if got := onStream(t, r.c, 200, "GET", "chat"+query, ""); string(got.Body) != want {
			t.Errorf("%s, want %s", got.Body, want)
		}
	}
}

func TestStreamsWaitForTheLastNodesUpgrade(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, proc.Options{})
	last, current := g.nodes[2], g.nodes[2].options.Bin
	last.options.Bin = proc.V01.Binary(t)
	g.start(g.nodes...)
	g.lead(g.nodes[0])
	create := func() testkit.Response {
		r, _ := follow(g.nodes[0].http, "PUT", "/v1/stream/s", nil)
		return r
	}
	g.eventually("the leader refuses", func() bool {
		r := create()
		if r.Status == 201 {
			t.Fatal("a stream was written that a member cannot apply")
		}
		return r.ErrorCode() == "not_upgraded"
	})
	mustStop(t, last.Server)
	last.options.Bin = current
	g.start(last)
	g.eventually("the stream is created", func() bool { return create().Status/100 == 2 })
}
