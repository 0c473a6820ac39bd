package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"ayder/test/testkit"
)

// Load is a set of producers that never give up, each with a partition and a connection of its own.
type Load struct {
	f         *Fixture
	topic     string
	stopping  atomic.Bool
	running   sync.WaitGroup
	producers []*producer
}

type producer struct {
	client *Client
	acked  [][]byte     // by offset
	count  atomic.Int64 // of acked, for other goroutines to see
	err    error
}

// Load starts producers.
func (f *Fixture) Load(topic string, producers int) *Load {
	l := &Load{f: f, topic: topic}
	for i := range producers {
		p := &producer{client: f.NewClient(i)}
		p.client.KeepAlive = true
		l.producers = append(l.producers, p)
		l.running.Go(func() { p.err = l.run(p, i) })
	}
	return l
}

func (l *Load) run(p *producer, partition int) error {
	defer p.client.Close()
	for ; !l.stopping.Load() && l.f.TB.Context().Err() == nil; p.count.Add(1) {
		body := testkit.Counted(len(p.acked), 60)
		ctx, cancel := context.WithTimeout(l.f.TB.Context(), testkit.HangGuard)
		a, err := p.client.Produce(ctx, l.topic, partition, body)
		cancel()
		if err != nil {
			return err
		}
		if a.Offset != uint64(len(p.acked)) {
			return fmt.Errorf("message %d of partition %d is at offset %d", len(p.acked), partition, a.Offset)
		}
		p.acked = append(p.acked, body)
		time.Sleep(time.Duration(partition) * time.Millisecond) // some are busy, and some are not
	}
	return nil
}

// More waits until every producer has had count more responses.
func (l *Load) More(count int64) {
	l.f.TB.Helper()
	want := make([]int64, len(l.producers))
	for i, p := range l.producers {
		want[i] = p.count.Load() + count
	}
	for i, p := range l.producers {
		testkit.Eventually(l.f.TB, "the load continues", func() bool { return p.count.Load() >= want[i] })
	}
}

// Stop ends the load and checks that every node that runs has all of it.
func (l *Load) Stop() {
	l.f.TB.Helper()
	l.stopping.Store(true)
	l.running.Wait()
	for i, p := range l.producers {
		testkit.Must(l.f.TB, p.err)
		l.f.MustAllHold(l.topic, i, p.acked)
	}
}

// MustBeUnbroken checks that no connection in use was closed under a request, as a stop promises. Call it after Stop.
func (l *Load) MustBeUnbroken() {
	l.f.TB.Helper()
	for i, p := range l.producers {
		if n := p.client.broken; n > 0 {
			l.f.TB.Errorf("producer %d: %d requests on a connection in use had no response", i, n)
		}
	}
}
