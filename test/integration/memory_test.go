package integration

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func isMemoryFull(r testkit.Response, err error) bool {
	return err == nil && r.Status == 507 && r.ErrorCode() == "memory_full"
}

func TestFullMemoryRefusesOnlyWhatNeedsMore(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	const topic = `{"name":"old","partitions":1}`
	c.MustDo(t, "POST", "/broker/topics", topic)
	c.MustDo(t, "PUT", "/kv/ns/old", "1")
	c.MustDo(t, "PUT", "/v1/stream/old", "")
	c.MustDo(t, "POST", "/broker/topics", `{"name":"grows","partitions":1}`)
	const commit = `{"topic":"old","partition":0,"offset":0,"group":"g%d"}`
	for i := range 16 {
		c.MustDo(t, "POST", "/broker/commit", fmt.Sprintf(commit, i))
	}
	growing := [][3]string{
		{"POST", "/broker/commit", fmt.Sprintf(commit, 16)},
		{"POST", "/broker/queues/old/new/take", ""},
		{"PUT", "/kv/ns/new", "1"},
		{"PUT", "/v1/stream/new", ""},
		{"POST", "/broker/topics", `{"name":"new"}`},
		{"POST", "/broker/topics/automatic/produce", "1"},
		{"POST", "/broker/topics/grows/produce?idempotency_key=k", "1"},
		{"POST", "/broker/topics/grows/produce?delay_ms=1000", "1"},
		{"POST", "/broker/topics/grows/produce-ndjson?envelope=1", `{"value":1,"delay_ms":1000}`},
		{"POST", "/broker/pipelines", `{"name":"p","into":"old","query":{"source":{"topic":"grows"}}}`},
	}

	s.SetMemoryFull(true)
	for _, call := range growing {
		if r, err := c.Do(call[0], call[1], []byte(call[2])); !isMemoryFull(r, err) {
			t.Errorf("%v: %s, %v", call, &r, err)
		}
	}
	if r := c.MustDo(t, "GET", "/metrics", ""); !bytes.Contains(r.Body, []byte("\nayder_memory_full 1\n")) {
		t.Error("the metrics do not say that memory is full")
	}
	c.MustDo(t, "POST", "/broker/topics", topic)
	c.MustProduce(t, "old", 0, []byte("1"))
	c.MustDo(t, "POST", "/broker/commit", `{"topic":"old","partition":0,"offset":1,"group":"g0"}`)
	c.MustDo(t, "PUT", "/kv/ns/old", "2")
	c.MustDo(t, "DELETE", "/kv/ns/old", "")
	c.MustDo(t, "DELETE", "/v1/stream/old", "")

	s.SetMemoryFull(false)
	for _, call := range growing {
		c.MustDo(t, call[0], call[1], call[2])
	}
	s.SetMemoryFull(true)
	c.MustDo(t, "DELETE", "/broker/topics/new", "")
}

func TestFullMemoryNamesWhatHoldsIt(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	c.MustDo(t, "POST", "/broker/topics", `{"name":"wide","partitions":1000}`)
	s.SetMemoryFull(true)
	want := []string{"0.8 MiB for topics and partitions", "delete topics, and give new ones fewer partitions"}
	refusal, err := c.Do("PUT", "/kv/ns/new", []byte("1"))
	if !isMemoryFull(refusal, err) {
		t.Fatal(&refusal, err)
	}
	for _, said := range []string{string(refusal.Body), string(c.MustDo(t, "GET", "/admin/problems", "").Body)} {
		if !strings.Contains(said, want[0]) || !strings.Contains(said, want[1]) || strings.Contains(said, "schemas") {
			t.Error(said)
		}
	}
	clitest.AwaitStatus(t, s.Addr, 1, want...)
	const series = `ayder_memory_held_bytes{kind="topics"} 8`
	if r := c.MustDo(t, "GET", "/metrics?totals=1", ""); !bytes.Contains(r.Body, []byte(series)) {
		t.Errorf("no %s in\n%s", series, r.Body)
	}
}

func TestTheLimitOnRunnersFollowsTheBudget(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const schedule, fit = `{"cron":"@daily","topic":"jobs"}`, 279
	r := startPush(t, nil, "--memory-limit=128MiB")
	var raw []byte
	for i := range fit {
		raw = r.c.AppendRequest(raw, "PUT", fmt.Sprint("/broker/schedules/s", i), []byte(schedule))
	}
	testkit.Must(t, r.c.Send(raw))
	for range fit {
		testkit.Must(t, testkit.Succeeded(r.c.Receive("PUT")))
	}
	r.do("PUT", pushEndpoint, `{"remote":"r"}`)

	testkit.Must(t, r.Stop())
	r.Args = append(r.Args, "--memory-limit=32MiB")
	r.Start()
	r.c = r.Connect(t)
	if !strings.Contains(r.Log(), "more runners than the memory budget allows") {
		t.Error("the log does not say that the runners do not fit")
	}
	r.produce(1, "1")
	r.next()
	r.do("PUT", pushEndpoint, `{"concurrency":2}`)
	r.do("DELETE", "/broker/schedules/s0", "")
	for target, body := range map[string]string{
		"/broker/schedules/s0": schedule, pushGroup + "2/push": `{"remote":"r"}`,
	} {
		refusal, err := r.c.Do("PUT", target, []byte(body))
		if err != nil || refusal.ErrorCode() != "limit_reached" ||
			!bytes.Contains(refusal.Body, fmt.Append(nil, "memory for ", fit, " runners")) {
			t.Error(&refusal, err)
		}
	}
	r.await(pushGroup+"2", "unknown_queue")
	r.do("DELETE", "/broker/schedules/s1", "")
	r.do("PUT", "/broker/schedules/s0", schedule)
}

// A deleted key takes as much memory as a live one, so deleting would not help while its name is kept.
func TestFullMemoryForgetsDeletedKeys(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	const namespaces = 10
	for i := range namespaces {
		c.MustDo(t, "PUT", fmt.Sprintf("/kv/ns%d/old", i), "1")
		c.MustDo(t, "DELETE", fmt.Sprintf("/kv/ns%d/old", i), "")
	}
	for i := range namespaces {
		key := 0
		testkit.Eventually(t, "new keys start above the cas of the forgotten one", func() bool {
			s.SetMemoryFull(true)
			time.Sleep(time.Duration(key) * 10 * time.Millisecond)
			s.SetMemoryFull(false)
			key++
			var put struct{ CAS int }
			r := c.MustDo(t, "PUT", fmt.Sprintf("/kv/ns%d/new%d", i, key), "1")
			testkit.Must(t, r.JSON(&put))
			return put.CAS > 2
		})
	}
}

func TestFullMemoryStopsJobsFromPilingUp(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	const produce, take = "/broker/topics/jobs/produce-ndjson?partition=0", "/broker/queues/jobs/w/take"
	var delayed []byte
	for key := range 2000 { // the first message of a key is never deferred
		delayed = fmt.Appendf(delayed, `{"key":"%d","value":"1","delay_ms":3600000}`+"\n", key)
	}
	c.MustDo(t, "POST", produce+"&envelope=1", string(delayed))
	c.MustDo(t, "POST", produce, `"due"`)
	c.MustDo(t, "PUT", "/broker/queues/jobs/w", `{"ordered":true}`)
	for _, step := range []struct {
		full bool
		want string
	}{{true, `"limited":"memory_full"`}, {false, "due"}} {
		s.SetMemoryFull(step.full)
		testkit.Eventually(t, "a take says "+step.want, func() bool {
			return bytes.Contains(c.MustDo(t, "POST", take, "").Body, []byte(step.want))
		})
	}
}

func TestRocketTopicsStayWithinTheBudget(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: []string{"--rocket", "--memory-limit=32MiB"}})
	c := s.Connect(t)
	produce := func(i int) (testkit.Response, error) {
		return c.Post(fmt.Sprintf("/broker/topics/t%d/produce", i), make([]byte, 1<<20))
	}
	n := 0
	for ; !isMemoryFull(produce(n)); n++ {
		if n == 16 {
			t.Fatal("rocket topics take half of the budget")
		}
	}
	for i := range n {
		c.MustDo(t, "DELETE", fmt.Sprint("/broker/topics/t", i), "")
	}
	testkit.Eventually(t, "there is room again", func() bool { return testkit.Succeeded(produce(n)) == nil })
}

func TestLeaderSparesFollowerWhoseMemoryIsFull(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.Options{})
	follower, key := c.Follower(), 0
	put := func() (testkit.Response, error) {
		key++
		return c.Ask(c.Leader(), "PUT", fmt.Sprint("/kv/ns/", key), []byte("1"))
	}
	c.MustDo("POST", "/broker/topics", `{"name":"plain"}`)
	c.Machine(follower).SetMemoryFull(true)
	testkit.Eventually(t, "new keys are refused", func() bool { return isMemoryFull(put()) })
	if r, _ := put(); !bytes.Contains(r.Body, []byte("A follower's memory is full, with about ")) {
		t.Error(&r)
	}
	c.MustDo("POST", "/broker/topics/plain/produce", "1")
	c.Crash(follower)
	testkit.Eventually(t, "a node that is gone has no say", func() bool { return testkit.Succeeded(put()) == nil })
}

// The server shares this process's heap, which is far beyond its budget.
func TestMemoryIsFullByWhatIsStored(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const limit, keyBytes = 13 << 20, 45 + 1000
	s := servertest.Start(t, servertest.Options{Args: []string{"--memory-limit=32MiB"}})
	c := s.Connect(t)
	key := func(i int) string { return fmt.Sprintf("/kv/ns/%06d%s", i, strings.Repeat("k", 1000)) }
	// each sends the requests for a hundred keys at once, and reports whether one was refused.
	each := func(method string, first int) (refused bool) {
		var raw []byte
		for i := range 100 {
			raw = c.AppendRequest(raw, method, key(first+i), nil)
		}
		testkit.Must(t, c.Send(raw))
		for range 100 {
			refused = isMemoryFull(c.Receive(method)) || refused
		}
		return refused
	}
	n := 0
	for ; !each("PUT", n) && n < 2*limit/keyBytes; n += 100 {
		continue
	}
	if want := limit / keyBytes; n < want*9/10 || n > want*11/10 {
		t.Fatalf("%d keys fit, want %d", n, want)
	}
	for i := 0; i < n/4; i += 100 {
		each("DELETE", i)
	}
	testkit.Eventually(t, "there is room again", func() bool { return !each("PUT", 0) })
}

// wideTopics is a small server with topics of a thousand partitions.
type wideTopics struct {
	*servertest.Server
	c     *testkit.Client
	lines []byte // for most partitions of one
}

func startWideTopics(t *testing.T, topics int, args ...string) *wideTopics {
	w := &wideTopics{Server: servertest.Start(t, servertest.Options{Args: args})}
	w.c = w.Connect(t)
	for key := range 2000 {
		w.lines = fmt.Appendf(w.lines, `{"key":"%d","value":1}`+"\n", key)
	}
	for i := range topics {
		w.c.MustDo(t, "POST", "/broker/topics", fmt.Sprintf(`{"name":"t%d","partitions":1000}`, i))
	}
	return w
}

func (w *wideTopics) produce(topic int) (testkit.Response, error) {
	return w.c.Do("POST", fmt.Sprintf("/broker/topics/t%d/produce-ndjson?envelope=1&route=key", topic), w.lines)
}

// Each produce adds a mark to its partition's sparse index, though no topic has a policy.
func TestTheMarksOfManyPartitionsKeepToTheirShare(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const topics, seconds = 4, 40
	w := startWideTopics(t, topics, "--memory-limit=32MiB", "--segment-bytes=16MiB")
	e := w.Broker().Engine()
	empty := e.TopicBytes()
	for range seconds {
		for i := range topics {
			testkit.Must(t, testkit.Succeeded(w.produce(i)))
		}
		w.Pass(time.Second)
	}
	share := int64(cleanerMetric(t, w.Server, "memory_stored_limit_bytes")) / 4
	testkit.Eventually(t, "the marks fit their share", func() bool { return e.TopicBytes()-empty <= share })
}

func TestProducesAreRefusedWhileTheLogsIndexHasNoRoom(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const topics = 16
	w := startWideTopics(t, topics, "--memory-limit=32MiB", "--segment-bytes=4MiB", "--body-bytes=128KiB")
	for i := 0; ; i++ {
		r, err := w.produce(i % topics)
		if isMemoryFull(r, err) && bytes.Contains(r.Body, []byte("the log's index")) {
			break
		}
		testkit.Must(t, testkit.Succeeded(r, err))
		if i == 100*topics {
			t.Fatal("no produce is refused")
		}
	}
	w.HoldBackground() // or a summary might make room
	for _, call := range [][2]string{
		{"/broker/topics/t0/produce", "1"},
		{"/broker/atomic", `{"ops":[{"produce":{"topic":"t0","value":"1"}}]}`},
	} {
		if r, err := w.c.Do("POST", call[0], []byte(call[1])); !isMemoryFull(r, err) {
			t.Errorf("%v: %s, %v", call, &r, err)
		}
	}
	w.c.MustDo(t, "POST", "/broker/commit", `{"topic":"t0","partition":0,"offset":0,"group":"g"}`)
	for i := 1; i < topics; i++ {
		w.c.MustDo(t, "DELETE", fmt.Sprint("/broker/topics/t", i), "")
	}
	testkit.Eventually(t, "produces go on", func() bool { return testkit.Succeeded(w.produce(0)) == nil })
}
