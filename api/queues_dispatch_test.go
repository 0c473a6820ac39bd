package api

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// crowd is more delayed messages than a group keeps jobs for.
const crowd = 17_000

func (f *fixture) takePartitions(limit int) (partitions []int) {
	f.t.Helper()
	for _, m := range f.takeNow(fmt.Sprint("limit=", limit)).Messages {
		partitions = append(partitions, m.Partition)
	}
	return partitions
}

func TestUrgentJobsAndTheirRetriesGoFirst(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(3, `,"dispatch":"priority"`)
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=2", strings.Repeat("1\n", 1000))
		bulk := f.takeOne("")
		f.verdict(200, "nack", bulk, "delay_ms=0")
		f.enqueue("partition=1", "soon")
		f.enqueue("partition=0", "urgent")
		f.verdict(200, "nack", f.takeOne(""), "delay_ms=0")
		var got []string
		for range 3 {
			m := f.takeOne("")
			got = append(got, fmt.Sprint(m.Value, m.Attempt))
		}
		if want := []string{"urgent2", "soon1", "12"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestAnUrgentJobThatCannotBeReadIsNotOvertaken(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(2, `,"dispatch":"priority"`)
	f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=1", "1\n2\n")
	f.takeOne("") // the other is read ahead
	f.enqueue("partition=0", "urgent")
	f.log.Set(func(l *memLog) { l.Cold, l.Damage = true, errors.New("the disk has failed") })
	if status, body, _ := f.raw("POST", queuePath+"/take", ""); status != 500 {
		t.Errorf("%d %s", status, body)
	}
}

func TestRetriesOfOnePartitionDoNotCrowdOutTheOthers(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(3, `,"dispatch":"fair"`)
	f.enqueueMany("", 10)
	for _, m := range f.takeNow("limit=10").Messages {
		f.verdict(200, "nack", m, "delay_ms=0")
	}
	f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=2", "1\n2\n")
	if got, want := f.takePartitions(6), []int{2, 0, 2, 0, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestDeferredJobsAreCountedListedAndCancelled(t *testing.T) {
	testkit.Slow(t)
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(1, "")
		f.enqueueMany("delay_ms=3600000", crowd)
		f.enqueue("", "leased")
		f.enqueueMany("delay_ms=3600000", 2)
		f.takeOne("")
		if len(f.takeNow("").Messages) > 0 {
			t.Fatal("a job has come early")
		}
		cancel := fmt.Sprintf(`{"partition":0,"offset":%d}`, crowd-2)
		f.expect(200, "POST", queuePath+"/cancel", cancel)
		f.expect(404, "POST", queuePath+"/cancel", cancel)
		f.awaitQueue(fmt.Sprintf(`"waiting":0,"in_flight":1,"delayed":%d,`, crowd+1))

		var offsets []int
		for after := ""; ; {
			var page struct {
				Jobs []struct{ Offset int }
				Next string
			}
			f.decode(&page, "GET", queuePath+"/jobs?limit=1000"+after, "")
			for _, j := range page.Jobs {
				offsets = append(offsets, j.Offset)
			}
			after = "&after=" + page.Next
			if page.Next == "" {
				break
			}
		}
		if len(offsets) != crowd+2 || !slices.IsSorted(offsets) || slices.Contains(offsets, crowd-2) {
			t.Errorf("%d jobs are listed, which end in %v", len(offsets), offsets[len(offsets)-5:])
		}

		f.purge(crowd - 10)
		f.awaitQueue(fmt.Sprintf(`"expired":%d`, crowd-10))
		f.expect(200, "POST", queuePath+"/purge", "")
		f.awaitQueue(`"expired":16990,"cancelled":13`)
	})
}

// Only the messages say which of a key's are delayed.
func TestBlockedJobsAreCountedByTheirTime(t *testing.T) {
	testkit.Slow(t)
	f := newFixture(t, "auto")
	f.queueFixture(1, `,"ordered":true`)
	f.enqueueMany("key=k", crowd)
	f.enqueueMany("key=k&delay_ms=3600000", 100)
	f.enqueueMany("key=k", 7)
	f.takeOne("")
	if len(f.takeNow("").Messages) > 0 {
		t.Fatal("a job has overtaken its key")
	}
	f.awaitQueue(fmt.Sprintf(`"waiting":%d,"in_flight":1,"delayed":100,`, crowd+6))
}
