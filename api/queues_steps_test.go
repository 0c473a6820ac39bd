package api

import (
	"fmt"
	"strings"
	"testing"

	"ayder/internal/invariant"
	"ayder/test/testkit"
)

// With the tag invariants, a loop panics at a turn that takes too many steps. Each test here has more work than that.
const manyJobs = invariant.TurnStepsMax * 5 / 4

func (f *fixture) enqueueMany(query string, n int) {
	f.t.Helper()
	f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=0&"+query, strings.Repeat("1\n", n))
}

func (f *fixture) purge(n int) {
	f.t.Helper()
	f.expect(200, "POST", "/broker/delete-before", fmt.Sprintf(`{"topic":"t","partition":0,"before_offset":%d}`, n))
}

func TestNewLeaderPreparesItsJobsInSteps(t *testing.T) {
	testkit.Slow(t)
	f := newLeader(t, "auto", 1)
	f.expect(201, "PUT", queuePath, `{"lease_ms":3600000,"ordered":true}`)
	f.enqueueMany("key=k", manyJobs)
	first := f.takeOne("")
	f.takeNow("")
	newTerm := func() {
		waitFor(t, "the last commit", func() bool { return !f.busy() })
		f.depose("n2")
		f.lead()
	}
	newTerm()
	f.expect(200, "POST", queuePath+"/redrive", "")
	newTerm()
	f.verdict(200, "ack", first, "")
	newTerm()
	if m := f.takeNow("limit=10").Messages; len(m) != 1 || m[0].Offset != 1 {
		t.Errorf("took %+v", m)
	}
}

func TestBlockedJobsArePurgedInSteps(t *testing.T) {
	testkit.Slow(t)
	f := newFixture(t, "auto")
	f.queueFixture(1, `,"ordered":true`)
	f.enqueueMany("key=k", manyJobs)
	f.enqueue("key=k", "kept")
	held := f.takeOne("")
	f.takeNow("")
	f.purge(manyJobs)
	f.awaitQueue(fmt.Sprintf(`"expired":%d`, manyJobs-1))
	f.verdict(200, "ack", held, "")
	if m := f.takeOne(""); m.Value != "kept" {
		t.Errorf("took %+v", m)
	}
}

func TestManyGroupsShareTheStepsOfATurn(t *testing.T) {
	testkit.Slow(t)
	const groups, jobs = 256, 200
	f := newFixture(t, "auto")
	f.create(1)
	f.enqueueMany("delay_ms=3600000", jobs)
	for i := range groups {
		f.expect(200, "POST", fmt.Sprintf("/broker/queues/t/g%d/take", i), "")
	}
	f.purge(jobs)
	waitFor(t, "the purge", func() bool {
		_, got, _ := f.raw("GET", "/broker/queues?limit=1000", "")
		return strings.Count(string(got), fmt.Sprintf(`"expired":%d`, jobs)) == groups
	})
}
