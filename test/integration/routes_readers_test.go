package integration

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// routedReader reads numbered messages, and keeps its position from one request to the next.
type routedReader struct {
	events   bool // of a topic; otherwise it polls a durable stream
	position string
	next     atomic.Int64
}

var routedMessage = regexp.MustCompile(`number-(\d+)`)

func (r *routedReader) read(ctx context.Context, t *testing.T, addr string) {
	target, header := "/v1/stream/shop.s?live=long-poll&offset="+r.position, http.Header{}
	if r.events {
		target = "/broker/consume/shop.t/g/0"
		header = http.Header{"Accept": {"text/event-stream"}, "Last-Event-Id": {r.position}}
	}
	request, _ := http.NewRequestWithContext(ctx, "GET", "http://:dev@"+addr+target, nil)
	request.Header, request.Close = header, true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return
	}
	defer response.Body.Close()
	if status := response.StatusCode; status > 299 {
		body, _ := io.ReadAll(response.Body)
		if status < 500 || (r.events && r.position != "") {
			t.Errorf("%s: a client would give up after %d %s", target, status, body)
		}
		return
	}
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if id, is := strings.CutPrefix(lines.Text(), "id: "); is {
			r.position = id
		} else if !r.events {
			r.position = response.Header.Get("Stream-Next-Offset")
		}
		for _, found := range routedMessage.FindAllStringSubmatch(lines.Text(), -1) {
			if want := r.next.Add(1) - 1; found[1] != fmt.Sprint(want) {
				t.Errorf("%s: message %s, want %d", target, found[1], want)
			}
		}
	}
}

func TestRoutesKeepReadersGoingThroughFailovers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 3, "shop. a", servertest.Options{})
	main, a := r.Clusters["main"], r.Clusters["a"]
	a.MustDo("PUT", "/v1/stream/shop.s", "")
	a.MustDo("POST", "/broker/topics", `{"name":"shop.t","partitions":1}`)
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer running.Wait()
	defer stop()
	readers := []*routedReader{{events: true}, {position: "-1"}}
	through := main.Nodes[2]
	sent := int64(0)
	for _, reader := range readers {
		running.Go(func() { _ = testkit.Poll(ctx, func() bool { reader.read(ctx, t, through.Addr()); return false }) })
	}
	more := func() {
		for _, request := range []string{
			"POST /broker/topics/shop.t/produce?idempotency_key=%d number-%[1]d",
			"POST /v1/stream/shop.s number-%d\nContent-Type: application/octet-stream\n" +
				"Producer-Id: p\nProducer-Epoch: 0\nProducer-Seq: %[1]d",
		} {
			testkit.Eventually(t, "a write", func() bool {
				return firstOf(t, r, "main").ask(fmt.Sprintf(request, sent)).Status < 300
			})
		}
		sent++
		testkit.Eventually(t, "the readers", func() bool {
			return min(readers[0].next.Load(), readers[1].next.Load()) >= sent
		})
	}
	more()
	for range testkit.BriefOrLong(1, 5) {
		leader := a.Leader()
		a.Crash(leader)
		more()
		a.Start(leader)
		leader = a.Leader()
		a.Stop(leader)
		more()
		a.Start(leader)
		a.Isolate(a.Leader())
		more()
		a.Heal()
		main.Stop(through)
		main.Start(through)
		more()
	}
}

// The first node dies under a long poll. The next must not begin the whole wait again.
func TestRoutesCountTheWaitOfALongPollThatIsSentAgain(t *testing.T) {
	t.Parallel()
	const waitedMs = 300
	var died atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/leader" && !died.Swap(true) {
			time.Sleep(waitedMs * time.Millisecond)
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, r.Header.Get("Ayder-Forwarded"))
	}))
	defer other.Close()
	r := servertest.NewRouted(t, 1, "shop. a", servertest.Options{})
	main := firstOf(t, r, "main")
	remotes := fmt.Sprintf("main http://%s\na %s,%[2]s", main.addr, other.URL)
	testkit.Must(t, os.WriteFile(r.RemotesFile(), []byte(remotes), 0o600))
	r.Clusters["main"].Start(r.Clusters["main"].Nodes...)
	got := main.want(200, "GET /broker/consume/shop.t/g/0?offset=0&wait_ms=30000")
	if told, _ := strconv.Atoi(string(got.Body)); told < waitedMs {
		t.Errorf("the client has waited for %d ms, and the next node is told %s", waitedMs, got.Body)
	}
}
