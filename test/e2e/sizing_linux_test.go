package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"ayder/client"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// sized is a server in which something is measured.
type sized struct {
	t *testing.T
	s *proc.Server
	c *testkit.Client
}

// heldBytes scrapes the metrics until their garbage has caused collections, and returns the heap after the last one,
// with the stacks.
func (z sized) heldBytes() int {
	const cycles = "go_gc_duration_seconds_count"
	for until := gaugeOf(z.t, z.s.Addr, cycles) + 3; gaugeOf(z.t, z.s.Addr, cycles) < until; {
		z.c.MustDo(z.t, "POST", "/broker/query", `{"source":{"topic":"ballast"},"filter":[]}`)
	}
	return gaugeOf(z.t, z.s.Addr, "go_memstats_next_gc_bytes")*10/11 +
		gaugeOf(z.t, z.s.Addr, "go_memstats_stack_inuse_bytes")
}

// estimatedBytes is what the server attributes to any kind but "other".
func (z sized) estimatedBytes() (sum int) {
	series := regexp.MustCompile(`(?m)^ayder_memory_held_bytes\{kind="(\w+)"\} (.*)`)
	for _, found := range series.FindAllSubmatch(z.c.MustDo(z.t, "GET", "/metrics?totals=1", "").Body, -1) {
		value, err := strconv.ParseFloat(string(found[2]), 64)
		testkit.Must(z.t, err)
		if string(found[1]) != "other" {
			sum += int(value)
		}
	}
	return sum
}

// endpoints has n push endpoints deliver one job each.
func (z sized) endpoints(n int) {
	z.topics(n, 1)
	z.each(n, "PUT", "/broker/queues/topic-%d/g/push", `{"remote":"hook"}`)
	z.each(n, "POST", "/broker/topics/topic-%d/produce", "1")
	testkit.Eventually(z.t, "all have delivered", func() bool {
		return gaugeOf(z.t, z.s.Addr, `ayder_push_requests_total\{result="delivered"\}`) >= n
	})
}

// links has n links copy one message each to the centre.
func (z sized) links(n int, centre *proc.Server) {
	z.topics(n, 1)
	z.each(n, "POST", "/broker/topics/topic-%d/produce", "1")
	there := sized{z.t, centre, centre.Connect(z.t)}
	there.topics(n, 1)
	for i := range n {
		z.c.MustDo(z.t, "PUT", fmt.Sprint("/broker/links/l", i),
			fmt.Sprintf(`{"remote":"centre","push":"topic-%d","into":"topic-%[1]d"}`, i))
	}
	testkit.Eventually(z.t, "all have copied", func() bool {
		return gaugeOf(z.t, centre.Addr, "ayder_messages_appended_total") >= n
	})
}

// each sends n numbered requests over several connections.
func (z sized) each(n int, method, target, body string) {
	const conns, step = 20, 50
	var wg sync.WaitGroup
	for i := range conns {
		c := z.s.Connect(z.t)
		wg.Go(func() {
			defer c.Close()
			for at := i * step; at < n; at += conns * step {
				if refused := pipelined(z.t, c, method, target, body, at, min(at+step, n)); refused != nil {
					z.t.Error(refused)
					return
				}
			}
		})
	}
	wg.Wait()
}

func (z sized) topics(n, partitions int) {
	z.each(n, "POST", "/broker/topics", fmt.Sprintf(`{"name":"topic-%%d","partitions":%d}`, partitions))
}

// messages writes one to each partition of n topics.
func (z sized) messages(n, partitions int) {
	if n < partitions {
		for i := range n {
			z.each(partitions, "POST", fmt.Sprintf("/broker/topics/topic-%d/produce?partition=%%d", i), "v")
		}
		return
	}
	for i := range partitions {
		z.each(n, "POST", fmt.Sprintf("/broker/topics/topic-%%d/produce?partition=%d", i), "v")
	}
}

// jobs has a queue group look at n delayed messages.
func (z sized) jobs(n int) {
	const produce = "/broker/topics/t/produce-ndjson?partition=0"
	z.each(n/10_000, "POST", produce+"&delay_ms=3600000", strings.Repeat("1\n", 10_000))
	z.c.MustDo(z.t, "POST", produce, `"last"`)
	testkit.Eventually(z.t, "the group is through", func() bool {
		return strings.Contains(string(z.c.MustDo(z.t, "POST", "/broker/queues/t/w/take", "").Body), "last")
	})
}

// connections opens n connections that each send a request and stay.
func (z sized) connections(n int, target, header string) {
	for range n {
		c := z.s.Connect(z.t)
		request := fmt.Sprintf("GET %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer dev\r\n%s\r\n", target, header)
		testkit.Must(z.t, c.Send([]byte(request)))
	}
}

// sessions has n sessions each write a batch to about so many partitions.
func (z sized) sessions(n, partitions int) {
	z.c.MustDo(z.t, "POST", "/broker/topics", `{"name":"wide","partitions":1024,"max_bytes":1}`)
	c, err := client.New(z.s.Addr, client.Options{Token: "dev"})
	testkit.Must(z.t, err)
	var lines []byte
	for key := range partitions * 8 / 7 { // some keys share a partition
		lines = fmt.Appendf(lines, `{"key":"%d","value":1}`+"\n", key)
	}
	for i := range n {
		const target = "/broker/topics/wide/produce-ndjson?envelope=1&route=key&idempotency_key=session-%09d.1"
		testkit.Must(z.t, c.DoJSON(z.t.Context(), client.Request{
			Method: "POST", Path: fmt.Sprintf(target, i), Body: lines, Header: http.Header{"Ayder-Session": {"first"}},
		}, nil))
	}
}

// segments fills n segments, each with messages for so many partitions.
func (z sized) segments(n, partitions int) {
	z.c.MustDo(z.t, "POST", "/broker/topics", fmt.Sprintf(`{"name":"wide","partitions":%d}`, partitions))
	for range n {
		z.each(partitions, "POST", "/broker/topics/wide/produce?partition=%d", strings.Repeat("x", 4*mib/partitions))
	}
}

// TestSizingTable measures the manual's table of what takes memory. Each row is the growth of the live heap and the
// stacks, divided by the number of things that were made. The server's own estimate must be near that too.
func TestSizingTable(t *testing.T) {
	testkit.LongOnly(t)
	proc.NotEmulated(t, "too slow")
	manual, err := os.ReadFile("../../docs/guide/operations.md")
	testkit.Must(t, err)
	commit := `{"topic":"t","group":"group-%d","partition":0,"offset":0}`
	centre := proc.Run(t, proc.Options{})
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer hook.Close()
	token := filepath.Join(t.TempDir(), "token")
	testkit.Must(t, os.WriteFile(token, []byte("dev"), 0o600))
	remotes := testkit.MustPushFlags(t, "hook "+hook.URL+"\ncentre http://"+centre.Addr+" token-file="+token)
	for _, row := range []struct {
		name string
		n    int
		make func(z sized, n int)
	}{
		{"Topic", 20_000, func(z sized, n int) {
			z.topics(n, 1)
			z.messages(n, 1)
		}},
		{"Further partition", 50_000, func(z sized, n int) {
			z.topics(n/1000, 1000)
			z.messages(n/1000, 1000)
		}},
		{"Partition's part of a segment", 40_000, func(z sized, n int) { z.segments(n/1000, 1000) }},
		{"Key", 200_000, func(z sized, n int) { z.each(n, "PUT", "/kv/ns/key-%d", "v") }},
		{"Idempotency key", 200_000, func(z sized, n int) {
			z.each(n, "POST", "/broker/topics/t/produce?partition=0&idempotency_key=%d", "v")
		}},
		{"Session", 50_000, func(z sized, n int) { z.sessions(n, 1) }},
		{"Further partition of a session's last batch", 2_000_000, func(z sized, n int) { z.sessions(n/250, 250) }},
		{"Delayed or leased job", 500_000, sized.jobs},
		{"Queue group", 250, func(z sized, n int) { z.each(n, "POST", "/broker/queues/t/w%d/take", "") }},
		{"Committed offset", 10_000, func(z sized, n int) { z.each(n, "POST", "/broker/commit", commit) }},
		{"Group with a member", 5000, func(z sized, n int) {
			z.each(n, "POST", "/broker/groups/g%d/join", `{"member":"m","topics":["t"],"session_ms":300000}`)
		}},
		{"Durable stream", 20_000, func(z sized, n int) { z.each(n, "PUT", "/v1/stream/chat/%d", "") }},
		{"Idle pipeline", 900, func(z sized, n int) {
			z.c.MustDo(t, "POST", "/broker/topics", `{"name":"out","partitions":1}`)
			z.each(n, "POST", "/broker/pipelines", `{"name":"p%d","into":"out","query":{"source":{"topic":"t"}}}`)
		}},
		{"Push endpoint", 1000, sized.endpoints},
		{"Link", 1000, func(z sized, n int) { z.links(n, centre) }},
		{"Idle connection", 3000, func(z sized, n int) { z.connections(n, "/health", "") }},
		{"Event stream", 3000, func(z sized, n int) {
			z.connections(n, "/broker/consume/t/g/0", "Accept: text/event-stream\r\n")
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			args := append([]string{"--gc-percent=10", "--loops=1", "--memory-limit=2GiB"}, remotes...)
			s := proc.Run(t, proc.Options{Args: args})
			z := sized{t, s, s.Connect(t)}
			z.c.MustDo(t, "POST", "/broker/topics", `{"name":"t","partitions":1}`)
			z.each(1000, "POST", "/broker/topics/ballast/produce", `{"a":"`+strings.Repeat("x", 1000)+`"}`)
			before, estimatedBefore := z.heldBytes(), z.estimatedBytes()
			row.make(z, row.n)
			z.c = s.Connect(t) // the first may have reached the idle timeout
			got, estimated := (z.heldBytes()-before)/row.n, (z.estimatedBytes()-estimatedBefore)/row.n
			t.Logf("%d bytes each, estimated %d", got, estimated)
			if !strings.Contains(row.name, "segment") && (estimated > got*2 || estimated < got/2) {
				t.Error("the server's estimate is far off")
			}
			said := regexp.MustCompile(`(?m)^\| ` + row.name + ` \| ([\d,]+) `).FindSubmatch(manual)
			if said == nil {
				t.Fatal("the manual has no such row")
			}
			if want, _ := strconv.Atoi(strings.ReplaceAll(string(said[1]), ",", "")); got > want*3/2 || got < want/2 {
				t.Errorf("the manual says %d", want)
			}
		})
	}
}
