package integration

import (
	"fmt"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The protocol of Durable Streams and its clients are tested in tools/streams.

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

// Few large appends die among many small ones, and so does what a fork does not inherit. Nothing is written afterwards.
func TestDeletedStreamsGiveTheirSpaceBack(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := servertest.Start(t, oneLoop)
	c := s.Connect(t)
	filler := strings.Repeat("x", 200<<10)
	want := ""
	onStream(t, c, 201, "PUT", "source", "")
	onStream(t, c, 201, "PUT", "large", "")
	for i := range 200 {
		want += fmt.Sprint(i, " ")
		onStream(t, c, 204, "POST", "source", fmt.Sprint(i, " "))
		if i%10 == 0 {
			onStream(t, c, 204, "POST", "large", strings.Repeat(filler, 4))
		}
	}
	onStream(t, c, 201, "PUT", "fork", "", "Stream-Forked-From: /v1/stream/source")
	for range 80 {
		onStream(t, c, 204, "POST", "source", filler)
	}
	producer := []string{"Producer-Id: p", "Producer-Epoch: 1", "Producer-Seq: 0"}
	onStream(t, c, 200, "POST", "fork", "end", producer...)
	before := occupied(s) // reclaiming may begin at once
	onStream(t, c, 204, "DELETE", "source", "")
	onStream(t, c, 204, "DELETE", "large", "")
	shrinksTo(t, s, before-22<<20)
	testkit.Must(t, s.PowerCut())
	s.Start()
	c = s.Connect(t)
	onStream(t, c, 204, "POST", "fork", "end", producer...)
	onStream(t, c, 410, "GET", "source", "")
	if got := onStream(t, c, 200, "GET", "fork", ""); string(got.Body) != want+"end" {
		t.Errorf("%s", got.Body)
	}
}
