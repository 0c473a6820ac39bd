//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/test/testkit"
)

func TestBatchesOverlap(t *testing.T)           { checkBatchesOverlap(t) }
func TestBatchesOverlapWithShards(t *testing.T) { checkBatchesOverlap(t, severalShards...) }

// A steady stream of messages waits hardly longer than a lone write. With one batch under way, or one commit after the
// other, it would wait at least half as long again.
func checkBatchesOverlap(t *testing.T, flags ...string) {
	const syncedWrite, lone = 8 * ms, 2*trip + 8*ms
	w := newWorld(t, setup{nodes: 3, roundTrip: trip, disk: aoftest.Speed{Latency: syncedWrite}, flags: flags})
	w.main.createTopic("t", 6)
	p := w.connect(client.Options{}, w.main.leader()).NewProducer(ctx, "t", client.ProducerOptions{})
	for _, keyed := range []bool{false, true} {
		var took []time.Duration
		var waiting sync.WaitGroup
		partitions := map[int]bool{}
		for i := range 1500 {
			m := client.Message{Value: []byte("x")}
			if keyed {
				m.Key = fmt.Append(nil, i)
			}
			began := time.Now()
			s, err := p.Submit(ctx, m)
			testkit.Must(t, err)
			waiting.Go(func() {
				at, err := s.Wait(ctx)
				w.must("the message", err)
				if i >= 1200 { // by when the server's window has grown
					took, partitions[at.Partition] = append(took, time.Since(began)), true
				}
			})
			time.Sleep(ms)
		}
		waiting.Wait()
		slices.Sort(took)
		median, p90 := took[len(took)/2], took[len(took)*9/10]
		w.note("with keys: %v; a lone write takes %v, the median %v, and p90 %v", keyed, lone, median, p90)
		if median > lone*11/10 || p90 > lone*12/10 || len(partitions) != 6 {
			t.Errorf("with keys: %v; median %v, p90 %v, in %d partitions", keyed, median, p90, len(partitions))
		}
	}
}

// Each batch takes a commit of its own here, so with many under way a message would wait for all of them.
func TestBatchesDoNotQueueAtADiskWithoutDepth(t *testing.T) {
	const syncedWrite = 8 * ms
	disk := aoftest.Speed{Latency: syncedWrite, Depth: 1}
	w := newWorld(t, setup{nodes: 1, roundTrip: ms, disk: disk, flags: severalShards})
	w.main.createTopic("t", 6)
	p := w.connect(client.Options{}, w.main.leader()).NewProducer(ctx, "t", client.ProducerOptions{})
	var took []time.Duration
	var waiting sync.WaitGroup
	for i := range 1500 {
		began := time.Now()
		s, err := p.Submit(ctx, client.Message{Key: fmt.Append(nil, i), Value: []byte("x")})
		testkit.Must(t, err)
		waiting.Go(func() {
			_, err := s.Wait(ctx)
			w.must("the message", err)
			took = append(took, time.Since(began))
		})
		time.Sleep(ms)
	}
	waiting.Wait()
	slices.Sort(took)
	if median := took[len(took)/2]; median > 5*syncedWrite {
		t.Errorf("the median is %v, and p90 %v", median, took[len(took)*9/10])
	}
}

// The producer with a handler has batches under way when the power fails, so their fate cannot be learned an hour
// later. The other is idle then, and so loses nothing.
func TestProducersOutliveAnOutageOfAnHour(t *testing.T) {
	w := newWorld(t, setup{nodes: 1, roundTrip: trip, disk: aoftest.Speed{Latency: ms}})
	l, n := w.main.newLedger("t"), w.main.members[0]
	handling := l.newBackground(w.connect(client.Options{}, n), false, 0, 0)
	stopping := l.newBackground(w.connect(client.Options{}, n), true, 0, 0)
	for range 20 {
		testkit.Must(t, handling.submit(false))
		time.Sleep(ms)
	}
	n.crash(true, time.Hour)
	for minute := range 59 {
		time.Sleep(time.Minute)
		testkit.Must(t, errors.Join(handling.submit(false), stopping.submit(false)))
		if minute == 1 && !errors.Is(handling.flush(), client.ErrUncertain) {
			t.Error("a flush does not fail")
		}
	}
	time.Sleep(2 * time.Minute)
	late := slices.Concat(handling.pending[20:], stopping.pending)
	testkit.Must(t, errors.Join(handling.flush(), stopping.flush(), l.checkNodes()))
	for _, s := range late {
		if s.at == nil {
			t.Errorf("%v, which was sent in the outage, is not stored", s.attempt)
		}
	}
}
