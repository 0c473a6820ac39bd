package api

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// sendHeld sends a write while commits are held. The function that it returns waits for the status.
func (f *fixture) sendHeld(method, path string) func() int {
	f.t.Helper()
	before := f.parked()
	c, r := f.dial()
	if _, err := c.Write([]byte(method + strings.TrimPrefix(post(path, "v"), "POST"))); err != nil {
		f.t.Fatal(err)
	}
	waitFor(f.t, "the request is executed", func() bool { return f.parked() > before })
	return func() int { status, _ := answer(f.t, r, method); return status }
}

// A delay counts from the request, not from when its batch was opened.
func TestADelayInAnOldBatchIsNotCutShort(t *testing.T) {
	f := newFixture(t, "evio")
	f.queueFixture(1, "")
	f.createTopic("other", 1)
	f.log.Set(func(m *memLog) { m.Hold = true })
	for range 3 { // two in flight, and one that opens the batch
		f.sendHeld("POST", "/broker/topics/other/produce")
	}
	time.Sleep(time.Second)
	sent := time.Now()
	status := f.sendHeld("POST", "/broker/topics/t/produce?delay_ms=1000")
	f.log.Release()
	if got := status(); got != 200 {
		t.Fatal(got)
	}
	f.takeOne("")
	if after := time.Since(sent); after < 990*time.Millisecond {
		t.Errorf("a job with a delay of 1s was handed out after %v", after)
	}
}

// A lock that was renewed in time has never been free.
func TestAListDoesNotMissAKeyWhoseRenewalIsInFlight(t *testing.T) {
	f := newFixture(t, "evio")
	held := f.expect(200, "POST", "/kv/n/lock?ttl_ms=500", "v")
	f.log.Set(func(m *memLog) { m.Hold = true })
	status := f.sendHeld("POST", fmt.Sprintf("/kv/n/lock?ttl_ms=60000&cas=%v", held["cas"]))
	time.Sleep(600 * time.Millisecond)
	time.AfterFunc(500*time.Millisecond, f.log.Release) // a list may wait for the commit
	code, list, _ := f.raw("GET", "/kv/n", "")
	if renewed := status(); code != 200 || renewed == 200 && !strings.Contains(string(list), `"lock"`) {
		t.Errorf("the renewal got %d, and meanwhile the list was %d %s", renewed, code, list)
	}
}
