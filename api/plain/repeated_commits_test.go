package plain

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ayder/broker"
)

// commitObserver is a RepeatedCommits with its log.
type commitObserver struct {
	RepeatedCommits
	log strings.Builder
}

func (o *commitObserver) observe(times int, ops ...broker.Op) {
	log := slog.New(slog.NewTextHandler(&o.log, nil))
	for range times {
		o.Observe(ops, log)
	}
}

func (o *commitObserver) expect(t *testing.T, when string, listed, logged int) {
	t.Helper()
	found := o.problems(func(_, _ string) bool { return true })
	if lines := strings.Count(o.log.String(), "\n"); len(found) != listed || lines != logged {
		t.Errorf("%s: %d problems and %d lines, want %d and %d", when, len(found), lines, listed, logged)
	}
}

func commitOp(group string, result broker.OpResult) broker.Op {
	return broker.Op{
		Kind: broker.OpCommit, Topic: []byte("t"), Group: []byte(group), Partition: new(uint32), Result: result,
	}
}

var (
	produceOp  = broker.Op{Kind: broker.OpProduce}
	sameOffset = broker.OpResult{Offset: 7, SameOffset: true}
)

func TestARepeatedCommitIsReportedWhileItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o commitObserver
		o.observe(repeatsMin-1, produceOp, commitOp("g", sameOffset))
		o.expect(t, "after a few retries", 0, 0)
		o.observe(100, produceOp, commitOp("g", sameOffset))
		o.expect(t, "after many", 1, 1)
		if found := o.problems(func(_, _ string) bool { return false }); found != nil {
			t.Errorf("another tenant sees %v", found)
		}
		time.Sleep(repeatListedFor)
		o.expect(t, "after the program has stopped", 0, 1)
		o.observe(1, produceOp, commitOp("g", sameOffset))
		o.expect(t, "after it has started again", 1, 1)
		o.observe(1, produceOp, commitOp("g", broker.OpResult{Offset: 8}))
		o.expect(t, "after the offset has moved", 0, 1)
	})
}

func TestCommitsThatAreRepeatedOnPurposeAreNotReported(t *testing.T) {
	var o commitObserver
	end := broker.OpResult{Offset: 5, SameOffset: true, AtEnd: true}
	o.observe(repeatsMin, commitOp("stores nothing", sameOffset))
	o.observe(repeatsMin, produceOp, commitOp("idle", end))
	o.observe(repeatsMin, produceOp, commitOp("waits", sameOffset), commitOp("moves", broker.OpResult{Offset: 1}))
	for _, result := range []broker.OpResult{{Offset: 4, SameOffset: true}, end} {
		o.observe(1, produceOp, commitOp("has reached the end", result))
	}
	o.observe(repeatsMin, produceOp, commitOp("has reached the end", sameOffset))
	o.expect(t, "at the end", 0, 0)
}

func TestManyRepeatedCommitsFillNeitherMemoryNorTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o commitObserver
		for i := range repeatPartitionsMax + 10 {
			o.observe(repeatsMin, produceOp, commitOp(strconv.Itoa(i), sameOffset))
		}
		o.expect(t, "within a minute", repeatPartitionsMax, 1)
		time.Sleep(repeatLogEvery)
		o.observe(repeatsMin, produceOp, commitOp("late", sameOffset))
		o.expect(t, "a minute later", repeatPartitionsMax, 2)
	})
}
