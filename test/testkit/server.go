package testkit

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"
)

// SmallLog are the flags for a test that does not depend on the size of segments. With the default size, a start first
// writes over a hundred megabytes of zeros.
var SmallLog = []string{"--segment-bytes=4MiB", "--body-bytes=1MiB", "--tail-bytes=1MiB"}

// LoopsFlag is the flag that AYDER_TEST_LOOPS asks for, if any. A test's own flags must come after it.
func LoopsFlag() []string {
	if loops := os.Getenv("AYDER_TEST_LOOPS"); loops != "" {
		return []string{"--loops", loops}
	}
	return nil
}

// Shards is the --shards of a server whose test does not choose. Unlike the server's default, it gives two or three
// loops several owners, and four loops also one that owns nothing.
func Shards() string { return cmp.Or(os.Getenv("AYDER_TEST_SHARDS"), "3") }

// IsReady reports whether a response of /ready says that the server is ready, or lacks nothing but disk space.
func IsReady(r Response, err error) bool {
	return err == nil && (r.Status == 200 || bytes.Contains(r.Body, []byte("space is added")))
}

// Ask sends one request over a connection of its own.
func Ask(addr, method, target string, body []byte) (Response, error) {
	c, err := Dial(addr)
	if err != nil {
		return Response{}, err
	}
	defer c.Close()
	return c.Do(method, target, body)
}

// Ready asks the server at addr, and reports IsReady.
func Ready(addr string) bool { return IsReady(Ask(addr, "GET", "/ready", nil)) }

// Connect opens a connection that is closed when the test ends.
func Connect(tb testing.TB, addr string) *Client {
	tb.Helper()
	c, err := Dial(addr)
	Must(tb, err)
	tb.Cleanup(c.Close)
	return c
}

// MustFreeAddr is FreeAddr for a test.
func MustFreeAddr(tb testing.TB) string {
	tb.Helper()
	addr, err := FreeAddr()
	Must(tb, err)
	return addr
}

// Must fails the test if there is an error.
func Must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// MustPanic calls f, which must panic with a text that says that this is a bug.
func MustPanic(tb testing.TB, what string, f func()) {
	tb.Helper()
	defer func() {
		tb.Helper()
		if p := recover(); !strings.HasPrefix(fmt.Sprint(p), "bug:") {
			tb.Errorf("%s: panic %v, want one that starts with bug:", what, p)
		}
	}()
	f()
}

// Counted is a message of at least size bytes, which follow from its number.
func Counted(number, size int) []byte {
	head := fmt.Appendf(nil, "message %d ", number)
	if len(head) >= size {
		return head
	}
	b := bytes.Repeat([]byte{byte('a' + number%26)}, size)
	copy(b, head)
	return b
}

// MustDo is Do for a request that must succeed.
func (c *Client) MustDo(tb testing.TB, method, target, body string) Response {
	tb.Helper()
	r, err := c.Do(method, target, []byte(body))
	if err != nil || r.Status/100 != 2 {
		tb.Fatalf("%s %s %.200s: %s, %v", method, target, body, &r, err)
	}
	return r
}

// MustDoMany is MustDo for many small requests, which it pipelines: beside busy tests, every round trip takes long.
func (c *Client) MustDoMany(tb testing.TB, count int, method string, request func(i int) (target, body string)) {
	tb.Helper()
	const atOnce = 100
	for first := 0; first < count; first += atOnce {
		end := min(first+atOnce, count)
		var requests []byte
		for i := first; i < end; i++ {
			target, body := request(i)
			requests = c.AppendRequest(requests, method, target, []byte(body))
		}
		Must(tb, c.Send(requests))
		for i := first; i < end; i++ {
			if r, err := c.Receive(method); err != nil || r.Status/100 != 2 {
				tb.Fatalf("%s, request %d: %s, %v", method, i, &r, err)
			}
		}
	}
}

// MustProduce appends a message and insists that it is durable.
func (c *Client) MustProduce(tb testing.TB, topic string, partition int, body []byte) Append {
	tb.Helper()
	a, err := c.Produce(topic, partition, body)
	Must(tb, err)
	if !a.OK || !a.Durable || a.Synced == nil || !*a.Synced {
		tb.Fatalf("not durable: %+v", a)
	}
	return a
}

// MustFind reads one message and compares it.
func (c *Client) MustFind(tb testing.TB, topic string, partition int, offset uint64, want []byte) {
	tb.Helper()
	p, err := c.Consume(topic, partition, offset, "&limit=1&max_bytes=16777216")
	Must(tb, err)
	if p.Count != 1 || p.Messages[0].Offset != offset || !bytes.Equal(p.Messages[0].ValueB64, want) {
		tb.Fatalf("at offset %d of %s/%d is not what was produced: count %d, next %d",
			offset, topic, partition, p.Count, p.Next)
	}
}
