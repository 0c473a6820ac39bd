package clients

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// A producer's program gets servers, a topic, and "handler" or "plain". It has one background producer with batches of
// 2,000 bytes, whose client retries for a second and gets its token from a function. It obeys these lines, and closes
// the producer when its input ends:
//
//	send FROM TO  submit the numbers from FROM up to TO, each under the key N mod 16, and print "sent"
//	huge N        submit N, padded with spaces to 100,000 bytes, and print "sent"
//	flush         flush, and print "flush ok", "flush failed" or "flush stopped"
//
// It prints "rejected N" for a message that is not accepted, and "warning" when the library warns. After a flush that
// is ok or stopped, and before it says so, it prints "stored N PARTITION OFFSET" for each new message that has a
// position. For each that its handler or the first error of a stopped producer hands back, it prints "back N HOW",
// where HOW is "uncertain", "unsent" or the refusal's code.
//
// producerPrograms start one, by language. The file of each adds its own.
var producerPrograms = map[string]func(t *testing.T, servers, topic, mode string) *program{}

const (
	producerBodyBytes = 65536
	producerRound     = 400 // messages, which fit into the producer
)

func TestProducers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for language, start := range producerPrograms {
		for _, mode := range []string{"handler", "plain"} {
			t.Run(language+"/"+mode, func(t *testing.T) {
				t.Parallel()
				runProducer(t, start, mode)
			})
		}
	}
}

// producerRun is one program with a cluster of its own.
type producerRun struct {
	*program
	admin *client.Client
	sent  int

	down            atomic.Bool
	requests, named atomic.Int64
}

func runProducer(t *testing.T, start func(*testing.T, string, string, string) *program, mode string) {
	c := servertest.StartCluster(t, 3, servertest.Options{
		Args: []string{cluster.IgnorePriorities, fmt.Sprint("--body-bytes=", producerBodyBytes)}, ShortTimeouts: true,
	})
	c.MustDo("POST", "/broker/topics", `{"name":"t","partitions":4}`)
	admin, err := client.New(strings.Join(c.Addrs(), ","), client.Options{Token: "dev", RetryFor: testkit.HangGuard})
	testkit.Must(t, err)
	defer admin.Close()
	r := &producerRun{admin: admin}
	var fronts []*httptest.Server
	for _, addr := range c.Addrs() {
		fronts = append(fronts, r.unreliableFront(t, addr))
	}
	r.program = start(t, strings.Join(urlsOf(fronts), ","), "t", mode)

	r.send(producerRound)
	r.flushWhenStored(r.sent)
	r.send(producerRound)
	c.Crash(c.Leader())
	r.flushWhenStored(r.sent)

	r.down.Store(true)
	r.send(20)
	if mode == "handler" {
		r.mustFlush("failed")
	}
	time.Sleep(2 * time.Second) // longer than the time for retries
	r.down.Store(false)
	r.flushWhenStored(r.sent)

	huge, warnings := r.sent, len(r.lines("warning"))
	r.command(fmt.Sprint("huge ", huge), "sent")
	r.sent++
	r.send(20)
	want := []string{fmt.Sprint(huge, " body_too_large")}
	if mode == "handler" {
		r.flushWhenStored(r.sent - 1)
	} else {
		r.await("warning", warnings+1)
		r.mustFlush("stopped")
		for n := huge + 1; n < r.sent-len(r.lines("rejected")); n++ {
			want = append(want, fmt.Sprint(n, " unsent"))
		}
	}
	r.finish()
	if back := r.lines("back"); !slices.Equal(back, want) {
		t.Errorf("it has handed back %q, want %q", back, want)
	}
	r.judge(r.sent - len(want) - len(r.lines("rejected")))
}

// unreliableFront delays some produces, so that others overtake them, and loses the responses of some that are stored.
func (r *producerRun) unreliableFront(t *testing.T, addr string) *httptest.Server {
	proxy := newFaultyProxy(addr).ReverseProxy
	proxy.ModifyResponse = func(resp *http.Response) error {
		if resp.Request.Method == "POST" && resp.StatusCode == http.StatusOK && r.requests.Add(1)%7 == 0 {
			return io.ErrUnexpectedEOF
		}
		return nil
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		req.Body = io.NopCloser(bytes.NewReader(body))
		if r.down.Load() {
			http.Error(w, `{"error":"starting"}`, http.StatusServiceUnavailable)
			return
		}
		if req.URL.Query().Has("after") && r.named.Add(1)%3 == 0 {
			time.Sleep(20 * time.Millisecond)
		}
		proxy.ServeHTTP(w, req)
	}))
	t.Cleanup(front.Close)
	return front
}

// command returns the rest of the line with which the program answers.
func (r *producerRun) command(line, answer string) string {
	r.t.Helper()
	before := len(r.lines(answer))
	r.say(line)
	return r.await(answer, before+1)[before]
}

func (r *producerRun) send(count int) {
	r.t.Helper()
	r.command(fmt.Sprint("send ", r.sent, " ", r.sent+count), "sent")
	r.sent += count
}

func (r *producerRun) mustFlush(want string) {
	r.t.Helper()
	if got := r.command("flush", "flush"); got != want {
		r.t.Fatalf("the flush has printed %q, not %q", got, want)
	}
}

func (r *producerRun) ends() (ends []uint64, sum int) {
	described, err := r.admin.DescribeTopic(r.t.Context(), "t")
	testkit.Must(r.t, err)
	for _, part := range described.Ranges {
		ends, sum = append(ends, part.Next), sum+int(part.Next)
	}
	return ends, sum
}

// flushWhenStored first waits for the topic, because on a slow machine a flush could run out of time.
func (r *producerRun) flushWhenStored(count int) {
	r.t.Helper()
	testkit.Eventually(r.t, fmt.Sprint(count, " messages"), func() bool {
		_, sum := r.ends()
		return sum >= count
	})
	r.mustFlush("ok")
}

// judge wants the topic to have so many messages, in order, and exactly where the program says.
func (r *producerRun) judge(count int) {
	var stored []string
	testkit.Eventually(r.t, "the last commit", func() bool {
		_, sum := r.ends()
		return sum >= count
	})
	ends, _ := r.ends()
	for partition, end := range ends {
		last := -1
		for record, err := range r.admin.Read(r.t.Context(), "t", client.Position{Partition: partition}) {
			testkit.Must(r.t, err)
			n, _ := strconv.Atoi(string(record.Value))
			if n <= last {
				r.t.Fatalf("%v follows %d", record, last)
			}
			last, stored = n, append(stored, fmt.Sprint(n, " ", partition, " ", record.Offset))
			if record.Offset+1 == end {
				break
			}
		}
	}
	told := r.lines("stored")
	slices.Sort(stored)
	slices.Sort(told)
	if len(stored) != count || !slices.Equal(stored, told) || r.named.Load() == 0 {
		r.t.Errorf("of %d messages, %d are stored, and the program knows %d positions; %d batches have named another",
			count, len(stored), len(told), r.named.Load())
	}
}
