package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

type takenJob struct {
	Partition, Attempt int
	Value, Receipt     string
}

func TestNoJobWaitsBehindABacklogAfterAFailover(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	c := startThree(t, notForwarding)
	c.MustDo("POST", "/broker/topics", `{"name":"big","partitions":64}`)
	for i := range testkit.BriefOrLong(4, 100) {
		target := fmt.Sprint("/broker/topics/big/produce-ndjson?partition=2&key=k&idempotency_key=", i)
		c.MustDo("POST", target, strings.Repeat("1\n", 10_000))
	}
	groups := map[string]string{
		"priority": `"dispatch":"priority"`, "fair": `"dispatch":"fair"`, "key": `"ordered":true`,
	}
	take := func(group string, limit int) []takenJob {
		var got struct{ Messages []takenJob }
		r := c.MustDo("POST", fmt.Sprint("/broker/queues/big/", group, "/take?limit=", limit), "")
		testkit.Must(t, r.JSON(&got))
		return got.Messages
	}
	for group, setting := range groups {
		c.MustDo("PUT", "/broker/queues/big/"+group, `{"lease_ms":3600000,`+setting+`}`)
		take(group, 2)
	}
	for round := range 2 {
		value := fmt.Sprint("other", round)
		c.MustDo("POST", "/broker/topics/big/produce?partition=0&idempotency_key="+value, value)
		for group := range groups {
			for attempt := 1; attempt <= 2; attempt++ {
				jobs := take(group, 1)
				if group == "fair" && jobs[0].Partition == 2 {
					jobs = take(group, 1)
				}
				if len(jobs) != 1 || jobs[0].Value != value || jobs[0].Attempt != attempt {
					t.Fatalf("%s, round %d, attempt %d: %+v", group, round, attempt, jobs)
				}
				if attempt == 1 {
					c.MustDo("POST", "/broker/queues/big/"+group+"/nack?delay_ms=0&receipt="+jobs[0].Receipt, "")
				}
			}
		}
		if round == 0 {
			c.powerCut(c.Leader())
		}
	}
}

func TestDeferredJobsComeAfterAPowerCut(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const jobs = 30_000
	s, u := startBigQueue(t, servertest.Options{}, `"partitions":2,"retain":"unfinished"`)
	for i := range jobs / 10_000 {
		target := fmt.Sprint("/broker/topics/big/produce-ndjson?partition=1&delay_ms=", (i+1)*7_200_000)
		u.Must("POST", target, strings.Repeat("1\n", 10_000))
	}
	u.Must("POST", "/broker/topics/big/produce?partition=1", "due")
	workOff(u, 1, "ack")
	testkit.Must(t, s.PowerCut())
	s.Start()
	s.Pass(time.Hour)
	for left := jobs; left > 0; left -= 10_000 {
		mustFigure(u, 0, left, 0)
		s.Pass(2 * time.Hour)
		mustFigure(u, 10_000, left-10_000, time.Hour)
		workOff(u, 10_000, "ack")
	}
	if f := figuresOf(u); f.Totals.Acked != jobs+1 || f.Totals.Expired > 0 {
		t.Errorf("%+v", f)
	}
}

func TestDeferredJobsAreReadFromTheTierStore(t *testing.T) {
	eachStoreFault(t, func(r twinRig, fault func(), code string) {
		const jobs = 17_000
		r.c.MustDo(r.t, "PUT", "/broker/queues/cold/g", `{"dispatch":"priority","max_in_flight":100000}`)
		r.c.MustDo(r.t, "POST", "/broker/topics/cold/produce-ndjson?partition=0&delay_ms=600000",
			strings.Repeat("1\n", jobs))
		r.take("cold", "")
		r.evict()
		r.Pass(11 * time.Minute)
		r.takeAll("cold", jobs-200) // all that have a job, and some that were deferred
		testkit.Must(r.t, r.Stop())
		fault()
		r.Start()
		r.c = r.Connect(r.t)
		r.c.MustDo(r.t, "POST", "/broker/topics/cold/produce?partition=1", "bulk")
		if taken, got := r.take("cold", ""); got != code {
			r.t.Errorf("%d jobs and %q, although an urgent one cannot be read", len(taken), got)
		}
	})
}
