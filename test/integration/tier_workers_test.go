package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// twinRig is a server whose topics "cold" and "twin" get the same messages. Only "cold" is evicted.
type twinRig struct {
	*pushRig
	store *servertest.FaultyStore
}

func startTwinRig(t *testing.T) twinRig {
	r := twinRig{pushRig: startReceiver(t, func(http.ResponseWriter, pushed) {})}
	r.Server = servertest.New(t, servertest.Options{Args: append(r.flags, "--tier-to", servertest.TierDir)})
	r.store = r.UseFaultyTierStore()
	r.SetTierFileBytes(4 << 10)
	r.Start()
	r.c = r.Connect(t)
	testkit.Must(t, r.c.CreateTopic("cold", 2))
	testkit.Must(t, r.c.CreateTopic("twin", 2))
	return r
}

// eachStoreFault runs a test with each fault, which it turns on itself, and the code of the error that follows.
func eachStoreFault(t *testing.T, test func(r twinRig, fault func(), code string)) {
	testkit.Slow(t)
	t.Parallel()
	for _, c := range []struct {
		name, code string
		fault      func(*servertest.FaultyStore)
	}{
		{"down", "tier_unavailable", (*servertest.FaultyStore).Fail},
		{"frozen", "tier_unavailable", (*servertest.FaultyStore).Freeze},
		{"files lost", "storage_damaged", (*servertest.FaultyStore).LoseFiles},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := startTwinRig(t)
			test(r, func() { c.fault(r.store) }, c.code)
		})
	}
}

func (r twinRig) add(partition, from, to int) {
	for ; from < to; from += 20 {
		var lines []byte
		for i := from; i < min(from+20, to); i++ {
			pad := testkit.Counted(i, 40)
			lines = fmt.Appendf(lines, `{"n":%d,"id":%d,"at":%d,"pad":"%x"}`+"\n", i, i%7, i*100, pad)
		}
		for _, topic := range []string{"cold", "twin"} {
			_, err := r.c.ProduceLines(topic, partition, lines)
			testkit.Must(r.t, err)
		}
	}
}

// evict leaves nothing of what "cold" has now in the log or in a cache.
func (r twinRig) evict(before ...func()) {
	r.Evict(r.t, "cold")
	testkit.Must(r.t, r.Stop())
	for _, f := range before {
		f()
	}
	r.Start()
	r.c = r.Connect(r.t)
}

func (r twinRig) post(target, body string) testkit.Response {
	got, err := r.c.Post(target, []byte(body))
	testkit.Must(r.t, err)
	return got
}

type twinJob struct {
	Partition, Offset, Attempt int
	Value                      string
	Receipt                    string
}

// take returns the jobs of one take, or its error's code.
func (r twinRig) take(topic, params string) ([]twinJob, string) {
	got := r.post("/broker/queues/"+topic+"/g/take?limit=100&lease_ms=3600000"+params, "")
	var page struct{ Messages []twinJob }
	testkit.Must(r.t, got.JSON(&page))
	return page.Messages, got.ErrorCode()
}

// takeAll returns so many jobs by their places, without their receipts.
func (r twinRig) takeAll(topic string, n int) (all []twinJob) {
	testkit.Eventually(r.t, "all jobs", func() bool {
		jobs, _ := r.take(topic, "&wait_ms=2000")
		for _, j := range jobs {
			j.Receipt = ""
			all = append(all, j)
		}
		return len(all) >= n
	})
	slices.SortStableFunc(all, func(a, b twinJob) int { return a.Partition - b.Partition })
	return all
}

var twinReads = []struct{ target, body, member string }{
	{"/broker/sql", `SELECT id, count(*) AS c, sum(n) AS s FROM TOPIC GROUP BY 1 ORDER BY 1`, "rows"},
	{"/broker/sql", `SELECT count(*) AS c FROM TOPIC a JOIN TOPIC b ON a.id = b.id
		AND b.at BETWEEN a.at AND a.at + INTERVAL '1 second'`, "rows"},
	{"/broker/query", `{"source":{"topic":"TOPIC","from_ts_ms":1},
		"aggregate":{"group_by":["id"],"measures":[{"op":"count"}]}}`, "rows"},
	{"/broker/search", `{"topic":"TOPIC","filter":[{"part":"value","op":"contains","value":"\"id\":3"}]}`, "count"},
}

func (r twinRig) compareQueries() {
	for _, q := range twinReads {
		var answers [2]map[string]json.RawMessage
		for i, topic := range []string{"cold", "twin"} {
			body := strings.ReplaceAll(q.body, "TOPIC", topic)
			testkit.Must(r.t, r.c.Call("POST", q.target, []byte(body), &answers[i]))
		}
		if cold, twin := string(answers[0][q.member]), string(answers[1][q.member]); cold != twin || len(twin) < 2 {
			r.t.Errorf("%s: %s, and without tiering %s", q.body, cold, twin)
		}
	}
}

func TestQueriesAndQueueGroupsReadEvictedMessages(t *testing.T) {
	t.Parallel()
	r := startTwinRig(t)
	r.add(0, 0, 200)
	r.add(1, 0, 100)
	r.evict()
	r.add(0, 200, 220)

	r.do("PUT", "/broker/queues/cold/g", "{}")
	reads := r.store.Reads()
	r.await("/broker/queues/cold/g", `"waiting":320`, `"oldest_ms"`)
	r.await("/metrics", "ayder_queue_group_oldest_seconds{")
	if r.store.Reads() != reads {
		t.Error("a group's figures have asked the store")
	}
	if jobs, code := r.take("cold", ""); len(jobs) == 0 { // a take that does not wait for jobs waits for the store
		t.Fatalf("no job: %q", code)
	}
	r.do("DELETE", "/broker/queues/cold/g", "")
	if !slices.Equal(r.takeAll("cold", 320), r.takeAll("twin", 320)) {
		t.Error("the jobs differ")
	}
	r.compareQueries()
}

func TestQueriesFailWithTheStore(t *testing.T) {
	eachStoreFault(t, func(r twinRig, fault func(), code string) {
		r.add(0, 0, 200)
		r.evict(fault)
		r.add(1, 0, 20)
		defer prolongOutage(r.Server)()
		for _, q := range twinReads {
			got := r.post(q.target, strings.ReplaceAll(q.body, "TOPIC", "cold"))
			if got.ErrorCode() != code && !strings.Contains(string(got.Body), `"truncated":true`) {
				r.t.Errorf("%s: %s", q.body, &got)
			}
		}
	})
}

// Partition 0 has evicted jobs of each kind: one that is retried, a large one, one that fails for good, and new ones.
func TestQueueGroupPassesOverWhatTheStoreCannotGive(t *testing.T) {
	eachStoreFault(t, func(r twinRig, fault func(), code string) {
		const queue = "/broker/queues/cold/g"
		large := strings.Repeat("x", 300<<10)
		r.add(0, 0, 2)
		r.do("PUT", queue, `{"lease_ms":3600000}`)
		first, _ := r.take("cold", "")
		r.c.MustProduce(r.t, "cold", 0, []byte(large))
		r.add(0, 3, 100)
		r.evict(fault)
		r.do("POST", queue+"/nack?delay_ms=0&receipt="+first[0].Receipt, "")
		r.do("POST", queue+"/reject?receipt="+first[1].Receipt, "")

		r.add(1, 0, 10)
		local, _ := r.take("cold", "")
		if len(local) != 10 || local[0].Partition != 1 {
			r.t.Fatalf("beside the evicted jobs: %v", local)
		}
		if jobs, got := r.take("cold", ""); got != code {
			r.t.Errorf("with only evicted jobs: %v, error %q", jobs, got)
		}
		r.do("POST", queue+"/reject?receipt="+local[0].Receipt, "")
		r.await(queue, `"dead_letters":1`, `"dead_pending":1`, `"delivered":12`, `"expired":0`)

		r.store.Heal()
		jobs := r.takeAll("cold", 99)
		// The retry and the new jobs are read side by side, so either may come first.
		slices.SortStableFunc(jobs, func(a, b twinJob) int { return b.Attempt - a.Attempt })
		for i, j := range jobs {
			offset, attempt := i+1, 1
			if i == 0 {
				offset, attempt = 0, 2
			}
			if j.Offset != offset || j.Attempt != attempt || (offset == 2) != (j.Value == large) {
				r.t.Fatalf("job %d: offset %d, attempt %d, %d bytes", i, j.Offset, j.Attempt, len(j.Value))
			}
		}
		r.await(queue, `"dead_letters":2`)
	})
}

func TestPushWaitsForTheStore(t *testing.T) {
	eachStoreFault(t, func(r twinRig, fault func(), _ string) {
		const endpoint = "/broker/queues/cold/g/push"
		r.add(0, 0, 50)
		r.evict(fault)
		r.do("PUT", endpoint, `{"remote":"r"}`)
		r.await(endpoint, `"state":"failing"`)
		r.add(1, 0, 5)
		r.await("/broker/queues/cold/g", `"acked":5,`)
		r.store.Heal()
		r.await("/broker/queues/cold/g", `"acked":55,`, `"delivered":55,`)
		r.await(endpoint, `"state":"running"`)
	})
}

// The store fails when the pipeline has to replay its open windows, and has evicted messages still to read.
func TestPipelineWaitsForTheStore(t *testing.T) {
	eachStoreFault(t, func(r twinRig, fault func(), _ string) {
		create := func(name, topic string) {
			r.do("POST", "/broker/sql", fmt.Sprintf(`CREATE PIPELINE %s INTO %[1]s_rows AS SELECT id, window_end,
				sum(n) AS s FROM %s GROUP BY id, TUMBLE(at, INTERVAL '10 seconds')`, name, topic))
		}
		rows := func(name string) (all []string) {
			r.await("/broker/pipelines/"+name, `"lag":0`, `"rows":14,`, `"lost":0`, `"state":"running"`)
			_, err := r.c.Each(name+"_rows", 0, 0, func(m *testkit.Message) error {
				all = append(all, string(m.ValueB64))
				return nil
			})
			testkit.Must(r.t, err)
			return all
		}
		create("twin", "twin")
		create("replays", "cold")
		r.add(0, 0, 150)
		r.await("/broker/pipelines/replays", `"lag":0`)
		r.evict(fault)
		create("begins", "cold")
		r.add(0, 150, 250)
		r.await("/broker/pipelines/begins", `"state":"waiting"`, " tier", `"rows":0,`)
		r.store.Heal()
		for _, name := range []string{"replays", "begins"} {
			if got, want := rows(name), rows("twin"); !slices.Equal(got, want) || want[0] == "" {
				r.t.Errorf("%s: %v, want %v", name, got, want)
			}
		}
	})
}

// The store passes over files by their timestamps, so wrong times on both sides of one must not count as a row.
func TestAWrongTimeEndsNoRangeAmongEvictedMessages(t *testing.T) {
	t.Parallel()
	const within, past = 1000, 1_000_000
	r := startTwinRig(t)
	for _, file := range [][]int{{within, past}, {within, within}, slices.Repeat([]int{past}, 16)} {
		for _, ms := range file {
			r.c.MustDo(t, "POST", fmt.Sprint("/broker/topics/cold/produce?partition=0&ts_ms=", ms), "{}")
		}
		r.Evict(t, "cold")
	}
	got := r.post("/broker/query", `{"source":{"topic":"cold","from_ts_ms":1,"to_ts_ms":2000}}`)
	if !strings.Contains(string(got.Body), `"matched":3,`) {
		t.Error(&got)
	}
}

func TestLocalRetriesPassAnEvictedOneInTheirPartition(t *testing.T) {
	t.Parallel()
	const queue = "/broker/queues/cold/g"
	r := startTwinRig(t)
	r.add(0, 0, 1)
	evicted, _ := r.take("cold", "")
	r.evict(r.store.Fail)
	r.add(0, 1, 2)
	local, _ := r.take("cold", "")
	r.do("POST", queue+"/nack?delay_ms=0&receipt="+evicted[0].Receipt, "")
	r.do("POST", queue+"/nack?delay_ms=0&receipt="+local[0].Receipt, "")
	local, code := r.take("cold", "")
	if len(local) != 1 || local[0].Offset != 1 {
		t.Fatalf("%v, error %q", local, code)
	}
}

// After an error the worker would send its receipt again, and be told that it has lost the job.
func TestATakeThatAcknowledgesDoesNotFailWithTheStore(t *testing.T) {
	t.Parallel()
	r := startTwinRig(t)
	r.add(0, 0, 1)
	r.evict(r.store.Fail)
	r.add(1, 0, 2)
	jobs, _ := r.take("cold", "")
	for i, params := range []string{"", "&wait_ms=10&linger_ms=5"} {
		if _, code := r.take("cold", "&ack="+jobs[i].Receipt+params); code != "" {
			t.Errorf("with %q: error %s", params, code)
		}
	}
	r.await("/broker/queues/cold/g", `"acked":2,`)
}

func TestListsOfJobsWaitForTheStoreWithoutTheirTurn(t *testing.T) {
	t.Parallel()
	const lists = 16
	r := startTwinRig(t)
	r.c.MustDo(t, "POST", "/broker/topics/cold/produce?delay_ms=86400000", "later")
	r.do("PUT", "/broker/queues/cold/g", "{}")
	r.evict(r.store.Freeze)
	var running sync.WaitGroup
	for range lists {
		c := r.Connect(t)
		running.Go(func() { _, _ = c.Get("/broker/queues/cold/g/jobs") })
	}
	testkit.Eventually(t, "all lists wait", func() bool { return r.TierReader().Stats().Waiting == lists })
	r.store.Heal()
	running.Wait()
}

func TestAPushStopsFailingWhenItsUnreadableJobsAreGone(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const endpoint = "/broker/queues/cold/g/push"
	r := startTwinRig(t)
	r.add(0, 0, 5)
	r.evict(r.store.LoseFiles)
	r.do("PUT", endpoint, `{"remote":"r"}`)
	r.await(endpoint, `"state":"failing"`)
	r.do("POST", "/broker/queues/cold/g/purge", "")
	r.await(endpoint, `"state":"running"`)
}
