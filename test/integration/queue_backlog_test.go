package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/tenant"
)

// What a queue group's backlog costs, and what its figures say while nobody works on it.

const bigQueue = "/broker/queues/big/g"

type backlogFigures struct {
	Waiting, Delayed int
	OldestMs         *int64 `json:"oldest_ms"`
	DeadLetters      int    `json:"dead_letters"`
	Totals           struct{ Acked, Expired int }
}

func figuresOf(u *tenant.Tenant) (f backlogFigures) {
	r := u.Must("GET", bigQueue, "")
	testkit.Must(u.TB, r.JSON(&f))
	return f
}

// mustFigure waits for the age to be known, since a slow machine may need several requests to read enough.
func mustFigure(u *tenant.Tenant, waiting, delayed int, oldest time.Duration) {
	u.TB.Helper()
	var f backlogFigures
	testkit.Eventually(u.TB, "the age is known", func() bool { f = figuresOf(u); return f.OldestMs != nil })
	age := time.Duration(*f.OldestMs) * time.Millisecond
	if f.Waiting != waiting || f.Delayed != delayed || age.Round(time.Hour) != oldest {
		u.TB.Fatalf("%+v, for %v; want %d waiting for %v, and %d delayed", f, age, waiting, oldest, delayed)
	}
}

// workOff gives so many jobs a verdict.
func workOff(u *tenant.Tenant, jobs int, verdict string) {
	u.TB.Helper()
	for jobs > 0 {
		var got struct{ Messages []struct{ Receipt string } }
		r := u.Must("POST", fmt.Sprint(bigQueue, "/take?lease_ms=3600000&limit=", min(jobs, 1000)), "")
		if r.JSON(&got) != nil || len(got.Messages) == 0 {
			u.TB.Fatalf("%d jobs are missing: %s", jobs, &r)
		}
		var receipts []string
		for _, m := range got.Messages {
			receipts = append(receipts, m.Receipt)
		}
		body, _ := json.Marshal(map[string]any{"receipts": receipts})
		u.Must("POST", bigQueue+"/"+verdict, string(body))
		jobs -= len(receipts)
	}
}

func startBigQueue(t *testing.T, o servertest.Options, settings string) (*servertest.Server, *tenant.Tenant) {
	s := servertest.Start(t, o)
	u := &tenant.Tenant{TB: t, Addr: s.Addr}
	u.Must("POST", "/broker/topics", `{"name":"big",`+settings+`}`)
	u.Must("PUT", bigQueue, "")
	return s, u
}

func TestSpaceOfFinishedJobsComesBack(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s, u := startBigQueue(t, withPlainBatches(oneLoop), `"retain":"unfinished"`)
	jobs := testkit.BriefOrLong(100_000, 1_000_000)
	thousand := strings.Repeat(hundredLines, 10)
	for i := range jobs / 1000 {
		u.Must("POST", fmt.Sprint("/broker/topics/big/produce-ndjson?partition=", i%8), thousand)
	}
	s.Pass(time.Minute)
	full := withoutSpares(s)
	workOff(u, jobs/2, "ack")
	s.Pass(time.Minute)
	testkit.Must(t, s.PowerCut())
	s.Start()
	workOff(u, jobs/2, "ack")
	const floor = 2 * 4 << 20 // the active segment, and one that ends at the older checkpoint
	testkit.Eventually(t, "the log shrinks", func() bool { s.Pass(time.Minute); return withoutSpares(s) <= floor })
	f, topics := figuresOf(u), u.Must("GET", "/broker/topics", "")
	if f.Totals.Acked != jobs || f.Totals.Expired != 0 || full <= 2*floor || !bodyHas(topics, `"bytes":0`) {
		t.Errorf("%+v, in %d bytes: %s", f, full, &topics)
	}
	t.Logf("%d jobs took %d MiB of segments; %d MiB are left, and %d with spares",
		jobs, full>>20, withoutSpares(s)>>20, occupied(s)>>20)
}

func TestUnfinishedJobsOutliveLeaders(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, notForwarding)
	c.MustDo("POST", "/broker/topics", `{"name":"big","partitions":2}`)
	c.MustDo("POST", "/broker/retention", `{"topic":"big","retain":"unfinished"}`)
	c.MustDo("POST", "/broker/topics/big/produce-ndjson?partition=1&idempotency_key=a", hundredLines)
	c.MustDo("PUT", bigQueue, `{"start":"latest"}`)
	c.MustDo("POST", "/broker/topics/big/produce?partition=1&idempotency_key=b&delay_ms=86400000", "later")
	c.MustDo("POST", "/broker/topics/big/produce?partition=1&idempotency_key=c", "now")
	c.MustDo("PUT", bigQueue+"2", `{"start":"latest"}`)
	c.agree("what no group needs has gone", func(d *topicDescription) bool { return d.Partitions[1].Floor == 100 })
	for _, n := range c.Nodes {
		mustFigure(&tenant.Tenant{TB: t, Addr: c.Machine(n).Addr}, 1, 1, 0)
	}
	c.powerCut(c.Leader())
	c.Do("DELETE", bigQueue, nil) // 404 if it had to be sent again
	c.agree("the next leader goes on", func(d *topicDescription) bool { return d.Partitions[1].Floor == 102 })
}

func TestRetainIsRefusedWhereItCannotWork(t *testing.T) {
	t.Parallel()
	_, u := startBigQueue(t, servertest.Options{}, `"partitions":1`)
	const on = `"retain":"unfinished"}`
	for _, c := range [][3]string{
		{"topics", `{"name":"r","mode":"rocket",` + on, "needs_sealed"},
		{"topics", `{"name":"r","mode":"rocket"}`, ""},
		{"retention", `{"topic":"r",` + on, "needs_sealed"},
		{"topics", `{"name":"c","compact":true,` + on, "compaction_conflict"},
		{"topics", `{"name":"c",` + on, ""},
		{"topics", `{"name":"c",` + on, ""},
		{"retention", `{"topic":"c","ttl_ms":0}`, ""},
		{"topics/c/compaction", `{"compact":true}`, "compaction_conflict"},
		{"retention", `{"topic":"c","retain":"all"}`, ""},
		{"topics/c/compaction", `{"compact":true}`, ""},
		{"retention", `{"topic":"c",` + on, "compaction_conflict"},
		{"topics", `{"name":"big","partitions":1,` + on, "topic_exists"},
		{"topics", `{"name":"new","retain":"some"}`, "bad_json"},
		{"retention", `{"topic":"big","retain":""}`, "bad_json"},
		{"retention", `{"topic":"*",` + on, "bad_json"},
		{"retention", `{"topic":"big","partition":0,` + on, "bad_json"},
		{"retention", `{"topic":"none",` + on, "unknown_topic"},
	} {
		if r := u.Ask("POST", "/broker/"+c[0], []byte(c[1])); r.ErrorCode() != c[2] {
			t.Errorf("%v: %s", c, &r)
		}
	}
}

func TestFiguresAreTrueWithoutWorkers(t *testing.T) {
	t.Parallel()
	s, u := startBigQueue(t, servertest.Options{}, `"partitions":40`)
	u.Must("POST", "/broker/topics/big/produce-ndjson?partition=39&delay_ms=10800000", hundredLines)
	s.Pass(time.Hour)
	mustFigure(u, 0, 100, 0)
	u.Must("POST", "/broker/topics/big/produce?partition=39", "behind the delayed ones")
	s.Pass(time.Hour)
	for p := range 39 {
		u.Must("POST", fmt.Sprint("/broker/topics/big/produce?partition=", p), "newer")
	}
	mustFigure(u, 40, 100, time.Hour)
	workOff(u, 40, "reject")
	testkit.Eventually(t, "the letters are written", func() bool { return figuresOf(u).DeadLetters == 40 })
	mustFigure(u, 0, 100, 0)
	s.Pass(2 * time.Hour)
	mustFigure(u, 100, 0, time.Hour)
	u.Must("POST", bigQueue+"/redrive", "")
	mustFigure(u, 140, 0, 2*time.Hour) // the first letter is that of partition 0
}

func TestAColdBacklogIsReadOnce(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	o := servertest.Options{Args: []string{"--tail-bytes", "8MiB", "--compress-after", "off"}}
	s, u := startBigQueue(t, o, `"partitions":8`)
	const each, stored = 10_000, 8 * 10_000 * 45
	for p := range 8 {
		u.Must("POST", fmt.Sprint("/broker/topics/big/produce-ndjson?delay_ms=1&partition=", p),
			strings.Repeat(`{"id":123456}`+"\n", each))
	}
	for range 30 {
		u.Must("POST", "/broker/topics/other/produce", strings.Repeat("x", 500_000))
	}
	testkit.Must(t, s.Stop())
	s.Start()
	s.HoldBackground()

	s.Disk().FailOpens(errors.New("too many open files"))
	f, scrape := figuresOf(u), u.Must("GET", "/metrics", "")
	if f.OldestMs != nil || f.Waiting != 8*each ||
		bodyHas(scrape, "queue_group_oldest_seconds{") || !bodyHas(scrape, "queue_group_waiting{") {
		t.Errorf("the age, and only that, must be absent while nothing can be read: %+v", f)
	}
	s.Disk().FailOpens(nil)
	s.Pass(time.Hour) // in which the scrubber reads the log

	reads := func(what string, least, most int64, work func()) {
		before := s.Disk().Traffic()
		work()
		n := s.Disk().Traffic().Sub(before).ReadBytes
		t.Logf("%s: %d bytes read of %d", what, n, stored)
		if n < least || n > most {
			t.Errorf("want %d to %d", least, most)
		}
	}
	reads("the first figures", stored/2, stored*3/2, func() { mustFigure(u, 8*each, 0, time.Hour) })
	reads("the next figures", 0, 0, func() { mustFigure(u, 8*each, 0, time.Hour) })
	reads("a slow worker, and then a fast one", stored/2, stored*3/2, func() {
		for range 10 {
			workOff(u, 300, "ack")
			for range 3 {
				s.Pass(time.Second)
			}
		}
		workOff(u, 8*each-3000, "ack")
	})
}
