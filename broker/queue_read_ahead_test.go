package broker

import (
	"slices"
	"strings"
	"testing"

	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// busyQueue is the group g of a topic t, each of whose partitions has the same messages.
func (f *fixture) busyQueue(dispatch engine.Dispatch, partitions uint32, values []string) {
	topic := f.create("t", partitions)
	var appended []<-chan error
	for p := range partitions {
		appended = append(appended, f.append(topic.Partition(p), values...))
	}
	for _, result := range appended {
		testkit.Must(f.t, <-result)
	}
	_, _, err := f.call().ConfigureQueue("t", "g", false, func(s *engine.QueueSettings) {
		s.Dispatch = dispatch
		s.MaxInFlight, s.LeaseMs = 1_000_000, engine.QueueLeaseMsMax
	})
	testkit.Must(f.t, err)
}

// takeWatched takes so many jobs, and calls watch after each take with the bytes that it has copied.
func (f *fixture) takeWatched(jobs, limit int, watch func(l *Loop, copied int)) (partitions []uint32) {
	host := f.Engine().Topic([]byte("t")).Partition(0).Stream()
	for len(partitions) < jobs {
		testkit.Must(f.t, <-f.write(host, func(l *Loop) (*record.Batch, error) {
			q, err := l.OpenQueue(&Request{Access: LeaderOnly}, []byte("t"), []byte("g"), false)
			if err != nil {
				return nil, err
			}
			before := l.queues.copiedBytes
			got, err := q.Take(Take{Limit: limit, Bytes: 1 << 20}, func(d *Delivery) {
				partitions = append(partitions, d.Partition)
			})
			watch(l, l.queues.copiedBytes-before)
			return got.Batch, err
		}))
	}
	return partitions
}

func TestEveryDispatchCopiesEachMessageOnce(t *testing.T) {
	const partitions, each = 32, 300
	const size = 100
	for dispatch := range engine.DispatchFair + 1 {
		f := newFixture(t, 1)
		f.busyQueue(dispatch, partitions, slices.Repeat([]string{strings.Repeat("x", size)}, each))
		total := 0
		f.takeWatched(partitions*each, 50, func(_ *Loop, copied int) { total += copied })
		readAndHandedOut := partitions * each * (2*size + record.RecordHeaderBytes)
		if total != readAndHandedOut {
			t.Errorf("dispatch %d has copied %d bytes, want %d", dispatch, total, readAndHandedOut)
		}
	}
}

// With the tag invariants, the loop also panics at a turn that takes too many steps.
func TestFairReadsOfAThousandPartitionsFitASmallBudget(t *testing.T) {
	testkit.Slow(t)
	const partitions, each = engine.TopicPartitionsMax, 40
	const size = 1000
	for _, cold := range []bool{false, true} {
		f := newFixture(t, 1, func(o *Options) { o.Memory = 128 << 20 })
		f.busyQueue(engine.DispatchFair, partitions, slices.Repeat([]string{strings.Repeat("x", size)}, each))
		f.log.Set(func(l *brokertest.Log) { l.Cold = cold })
		most, total := 0, 0
		order := f.takeWatched(8*partitions, 1000, func(l *Loop, copied int) {
			most, total = max(most, l.queues.readAheadBytes), total+copied
		})
		for i, p := range order {
			if p != uint32(i%partitions) {
				t.Fatalf("job %d is from partition %d", i, p)
			}
		}
		reads := 0
		f.log.Set(func(l *brokertest.Log) { reads = l.Reads })
		share := f.options.Memory.Share(queueKeptBytesMax)
		if most > share || total > 3*len(order)*size || reads > len(order)/2 {
			t.Errorf("%d bytes were kept, of %d; %d were copied, in %d reads from the disk", most, share, total, reads)
		}
	}
}
