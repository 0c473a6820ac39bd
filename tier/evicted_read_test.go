package tier_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// withEvictedFiles makes a topic "t" that has evicted 30 messages, and has ten more.
func (n *node) withEvictedFiles() record.Stream {
	n.withFiles(3)
	testkit.Eventually(n.t, "the files are evicted", func() bool {
		old := n.manifest("t")
		next := *old
		next.Evicted, next.Local = old.Next, []engine.Mark{old.Ends[0].Mark}
		_, err := n.call().PutManifest(old.Topic, old, &next, nil)
		return err == nil
	})
	n.tier("t", day)
	n.produce("t", 0, 10, bytes.Repeat([]byte("z"), 2000)...)
	return record.Stream{Topic: n.manifest("t").Topic}
}

// readOnWorker returns the offsets of the right messages in [offset, 40).
func (n *node) readOnWorker(s record.Stream, offset uint64) (got []uint64, _ error) {
	err := n.call().OffloadRead(broker.LongRead, func(r broker.Reader) error {
		r = broker.KeepCompressed(r, func(record.Section) bool { return false })
		_, err := r.Read(s, offset, 40, true, func(sec record.Section) bool {
			var m record.Record
			for it, at := sec.Records(), sec.Base; it.Read(&m) && bytes.HasPrefix(m.Value, valueOf(0, at)); at++ {
				got = append(got, at)
			}
			return true
		})
		return err
	})
	return got, err
}

func TestOneReadCrossesFromTheStoreToTheLog(t *testing.T) {
	n := start(t, "--compress-batches=on")
	s := n.withEvictedFiles()
	for range 2 {
		before := n.bucket.count("get")
		if got, err := n.readOnWorker(s, 5); err != nil || !slices.Equal(got, span(5, 40)) {
			t.Fatalf("got %v, %v", got, err)
		}
		if n.bucket.count("get") < before+3 {
			t.Error("the log has served evicted messages")
		}
		n.restart()
	}
}

func TestAFrozenStoreHoldsUpNoLocalReadAndNoShutdown(t *testing.T) {
	n := start(t)
	s := n.withEvictedFiles()
	n.bucket.intercept(frozen)
	const readers = 40
	failed := make(chan error, readers)
	for range readers {
		go func() {
			_, err := n.readOnWorker(s, 0)
			failed <- err
		}()
	}
	testkit.Eventually(t, "all wait", func() bool { return n.TierReader().Stats().Waiting+len(failed) == readers })
	if got, err := n.readOnWorker(s, 30); err != nil || !slices.Equal(got, span(30, 40)) {
		t.Errorf("got %v, %v", got, err)
	}
	testkit.Must(t, n.Stop())
	for range readers {
		if err := <-failed; !errors.Is(err, problem.TierUnavailable) {
			t.Error(err)
		}
	}
}
