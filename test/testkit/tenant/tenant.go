package tenant

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"ayder/client"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// Slab is a large message, so that few of them fill a disk.
var Slab = make([]byte, 800_000)

// Tenant is a client. Between all that it writes, it adds messages to the topic "kept", which it never deletes.
type Tenant struct {
	TB           testing.TB
	Addr         string   // of the server, or of any node
	AwaitReclaim func()   // gives the server the time for a pass of reclaiming
	Kept         [][]byte // the messages of "kept"
}

// Ask repeats a request while leaders change. A full disk's refusal is final.
func (u *Tenant) Ask(method, target string, body []byte) (r testkit.Response) {
	u.TB.Helper()
	c, err := client.New(u.Addr, client.Options{Token: "dev", RetryFor: testkit.HangGuard, Timeout: testkit.HangGuard})
	testkit.Must(u.TB, err)
	defer c.Close()
	q := client.Request{Method: method, Path: target, Body: body, Idempotent: true}
	r, err = cluster.Response(c.Do(u.TB.Context(), q))
	testkit.Must(u.TB, err)
	return r
}

// Must is Ask for a request that must succeed.
func (u *Tenant) Must(method, target, body string) testkit.Response {
	u.TB.Helper()
	r := u.Ask(method, target, []byte(body))
	if r.Status/100 != 2 {
		u.TB.Fatalf("%s %s: %s", method, target, &r)
	}
	return r
}

// Write posts a body, and reports whether there was space. A refusal must say that the disk is full, and when to retry.
func (u *Tenant) Write(target string, body []byte) bool {
	u.TB.Helper()
	r := u.Ask("POST", target, body)
	if r.Status != 200 && (r.Status != 507 || r.ErrorCode() != "disk_full" || r.Header.Get("Retry-After") == "") {
		u.TB.Fatalf("%s: %s, Retry-After %q", target, &r, r.Header.Get("Retry-After"))
	}
	return r.Status == 200
}

// Keep adds a message that must survive, and reports whether there was space.
func (u *Tenant) Keep() bool {
	u.TB.Helper()
	body := testkit.Counted(len(u.Kept), 20_000)
	ok := u.Write(fmt.Sprint("/broker/topics/kept/produce?partition=0&idempotency_key=", len(u.Kept)), body)
	if ok {
		u.Kept = append(u.Kept, body)
	}
	return ok
}

// fill writes to numbered targets until the disk is full. Something stays alive in every segment, so none can simply be
// removed.
func (u *Tenant) fill(target string) (count int) {
	u.TB.Helper()
	for ; u.Keep(); u.AwaitReclaim() { // space of earlier deletions may still come back
		for u.Write(fmt.Sprint(target, count), Slab) {
			count++
			u.Keep()
		}
	}
	u.TB.Logf("%d slabs have filled the disk", count)
	return count
}

// FillTopic fills the disk with a topic, and returns its number of messages.
func (u *Tenant) FillTopic(name string) int {
	u.TB.Helper()
	target := "/broker/topics/" + name + "/produce?partition=0&idempotency_key="
	testkit.Eventually(u.TB, "the topic is there", func() bool { return u.Write(target+"first", []byte("x")) })
	testkit.Eventually(u.TB, "groups have something to commit", func() bool {
		return u.Write("/broker/topics/read/produce-ndjson?partition=0", bytes.Repeat([]byte("{}\n"), 256))
	})
	return 1 + u.fill(target)
}

// Resumes waits until writes are taken again.
func (u *Tenant) Resumes(after string) {
	u.TB.Helper()
	testkit.Eventually(u.TB, "writes continue after "+after, u.Keep)
}

// MustBeUnready checks that the node at addr reports its full disk, and stays healthy.
func (u *Tenant) MustBeUnready(addr string) {
	u.TB.Helper()
	testkit.Eventually(u.TB, "/ready reports the full disk", func() bool {
		r, err := testkit.Ask(addr, "GET", "/ready", nil)
		if r.Status == 200 { // a slow server was still compacting
			u.Write("/broker/topics/a/produce?partition=0", Slab)
		}
		return err == nil && r.Status == 503 && bytes.Contains(r.Body, []byte("full"))
	})
	u.Must("GET", "/health", "")
}

// Commit has groups write about size bytes of commits, after FillTopic. Offsets rise, because a commit that changes
// nothing is not logged.
func (u *Tenant) Commit(leader func() string, size int) {
	u.TB.Helper()
	const pipelined = 200
	name, offset := strings.Repeat("g", 200), 1
	testkit.Eventually(u.TB, "the commits are taken", func() bool {
		c, err := testkit.Dial(leader())
		if err != nil {
			return false
		}
		defer c.Close()
		for ; offset*pipelined*len(name) <= size; offset++ {
			var requests []byte
			for i := range pipelined {
				requests = c.AppendRequest(requests, "POST", "/broker/commit",
					fmt.Appendf(nil, `{"topic":"read","group":"%s%d","partition":0,"offset":%d}`, name, i, offset))
			}
			if c.Send(requests) != nil {
				return false
			}
			for range pipelined {
				if r, err := c.Receive("POST"); err != nil || r.Status != 200 {
					return false
				}
			}
		}
		return true
	})
}

// DeleteTopic is the first way out of a disk that the topic "a" has filled.
func (u *Tenant) DeleteTopic() {
	u.TB.Helper()
	// After a change of leader, the first attempt may have deleted it.
	if r := u.Ask("DELETE", "/broker/topics/a", nil); r.Status != 200 && r.Status != 404 {
		u.TB.Fatalf("deleting a topic: %s", &r)
	}
	u.Resumes("deleting a topic")
}

// OtherWaysOut fills the disk again and again, and each time deletes in another way.
func (u *Tenant) OtherWaysOut() {
	u.TB.Helper()
	u.Must("POST", "/broker/delete-before",
		fmt.Sprintf(`{"topic":"b","partition":0,"before_offset":%d}`, u.FillTopic("b")))
	u.Resumes("delete-before")

	u.FillTopic("c")
	u.Must("POST", "/broker/retention", `{"topic":"c","ttl_ms":1}`)
	u.Resumes("setting ttl_ms")

	for i := range u.fill("/kv/ns/k") {
		u.Must("DELETE", fmt.Sprint("/kv/ns/k", i), "")
	}
	u.Resumes("deleting keys")
}
