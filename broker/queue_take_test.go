package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/broker/brokertest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

func TestManyGroupsOfLargeJobsShareATurnAndMemory(t *testing.T) {
	const groups, size = 40, 200_000
	f := newFixture(t, 1, func(o *Options) { o.Memory = 64 << 20 })
	p := f.create("t", 1).Partition(0)
	testkit.Must(t, <-f.append(p, strings.Repeat("x", size)))
	open := func(l *Loop, i int) (*Queue, error) {
		return l.OpenQueue(&Request{Access: LeaderOnly}, []byte("t"), fmt.Append(nil, "g", i), true)
	}
	for i := range groups {
		testkit.Must(t, <-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
			_, err := open(l, i)
			return nil, err
		}))
	}
	total := 0
	testkit.Eventually(t, "each group's job", func() bool {
		f.on(p.Stream(), func(l *Loop) {
			taken := 0
			for i := range groups {
				if q, _ := open(l, i); q != nil {
					_, _ = q.Take(Take{Limit: 1, LeaseMs: 600_000}, func(*Delivery) { taken++ })
				}
			}
			total += taken
			if taken*size > queueTurnBytes+size {
				t.Errorf("%d jobs in one turn", taken)
			}
			if most := f.options.Memory.Share(queueKeptBytesMax); l.queues.readAheadBytes > most {
				t.Errorf("%d bytes are kept, the limit is %d", l.queues.readAheadBytes, most)
			}
		})
		return total == groups
	})
}

func TestAGroupCountsAllThatItKeepsAfterAReadFromDisk(t *testing.T) {
	f := newFixture(t, 1)
	p := f.create("t", 1).Partition(0)
	for _, cold := range []bool{false, true} {
		f.log.Set(func(l *brokertest.Log) { l.Cold = cold })
		// For a single message, the group would give up its large buffer.
		testkit.Must(t, <-f.append(p, strings.Repeat("x", 50_000), strings.Repeat("y", 50_000)))
		taken := false
		testkit.Eventually(t, "the job", func() bool {
			testkit.Must(t, <-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
				q, err := l.OpenQueue(&Request{Access: LeaderOnly}, []byte("t"), []byte("g"), true)
				if err != nil {
					return nil, err
				}
				_, _ = q.Take(Take{Limit: 2, Bytes: 1 << 20, LeaseMs: 600_000}, func(*Delivery) { taken = true })
				c := &q.messages
				if kept := cap(c.unused.buffer); cold && taken && (kept < 100_000 || l.queues.readAheadBytes != kept) {
					t.Errorf("%d bytes are counted, and the unused buffer has %d", l.queues.readAheadBytes, kept)
				}
				return nil, nil
			}))
			return taken
		})
	}
}

// taking is a Task that takes one job.
type taking struct {
	request Request
	taken   func()
}

func (k *taking) Begin(*Loop) (*Request, error)              { return &k.request, nil }
func (k *taking) Refuse(_ *Loop, err error, _ *record.Batch) { panic(err) }
func (k *taking) Keep(*Loop) ParkedTask                      { return ParkedTask{Task: k} }
func (k *taking) Abandon(*Loop, bool) bool                   { return false }

func (k *taking) Try(l *Loop) error {
	q, err := l.OpenQueue(&k.request, []byte("t"), []byte("g"), true)
	if err == nil {
		_, err = q.Take(Take{Limit: 1, LeaseMs: 600_000}, func(*Delivery) { k.taken() })
	}
	return err
}

func TestTakesThatWaitForATurnKeepTheirOrder(t *testing.T) {
	const takes = 16
	f := newFixture(t, 1)
	p := f.create("t", 1).Partition(0)
	for range takes + 1 {
		testkit.Must(t, <-f.append(p, strings.Repeat("x", 200_000)))
	}
	order := make(chan int, takes)
	run := func(from, to int) (got []int) {
		f.on(p.Stream(), func(l *Loop) {
			for i := from; i < to; i++ {
				l.Run(&taking{Request{Access: LeaderOnly}, func() { order <- i }})
			}
		})
		for range to - from {
			got = append(got, <-order)
		}
		return got
	}
	run(0, 1) // creates the group
	if got := run(1, takes+1); !slices.IsSorted(got) {
		t.Error(got)
	}
}
