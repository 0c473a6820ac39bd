package broker

import (
	"fmt"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/internal/testkit"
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
			if total += taken; taken*size > queueTurnBytes+size {
				t.Errorf("%d jobs in one turn", taken)
			}
			if most := f.options.Memory.Share(queueKeptBytesMax); l.queues.kept > most {
				t.Errorf("%d bytes are kept, the limit is %d", l.queues.kept, most)
			}
		})
		return total == groups
	})
}
