package client

import (
	"context"
	"io"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// pausedLog answers nothing between two times after its first request.
func pausedLog(from, to time.Duration) *orderedLog {
	var began atomic.Pointer[time.Time]
	return &orderedLog{fault: func(r *http.Request) (*http.Response, error) {
		began.CompareAndSwap(nil, new(time.Now()))
		if now := time.Since(*began.Load()); now >= from && !sleep(r.Context(), to-now) {
			return nil, r.Context().Err()
		}
		return nil, nil
	}}
}

func TestATrickleAccumulatesWhileTheServerPauses(t *testing.T) {
	for from, want := range map[time.Duration]int{0: 3, time.Second: 2} {
		l := pausedLog(from, 5*time.Second)
		l.run(t, Options{}, func(t *testing.T, c *Client) {
			p := c.NewProducer(t.Context(), "t", ProducerOptions{})
			for _, v := range numbered(40) {
				submitAll(t, p, []string{v})
				time.Sleep(200 * time.Millisecond)
			}
			mustSucceed(t, p.Close(t.Context()))
			l.want(t, numbered(40))
			if l.underWayMax != want {
				t.Errorf("a pause after %v: %d requests at once", from, l.underWayMax)
			}
		})
	}
}

func TestABurstAndItsRestTakeOneRoundTrip(t *testing.T) {
	var l orderedLog
	l.run(t, Options{}, func(t *testing.T, c *Client) {
		p, began := c.NewProducer(t.Context(), "t", ProducerOptions{BatchBytes: 100}), time.Now()
		for range 8 {
			mustSucceed(t, p.Send(t.Context(), Message{Value: make([]byte, 50)}))
		}
		mustSucceed(t, p.Close(t.Context()))
		if took := time.Since(began); took > producerTrip*3/2 {
			t.Errorf("it has taken %v", took)
		}
	})
}

func TestAFullPipelineIsCalledBackInAStallAndRecovers(t *testing.T) {
	l := pausedLog(0, 5*time.Second)
	l.run(t, Options{}, func(t *testing.T, c *Client) {
		p := c.NewProducer(t.Context(), "t", ProducerOptions{BatchBytes: 100})
		time.AfterFunc(3*time.Second, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.underWayMax != inFlightDefault || l.underWay != 1 {
				t.Errorf("%d of %d requests are left", l.underWay, l.underWayMax)
			}
			l.underWayMax = 0
		})
		submitAll(t, p, numbered(600))
		mustSucceed(t, p.Close(t.Context()))
		l.want(t, numbered(600))
		if l.underWayMax != inFlightDefault {
			t.Errorf("%d requests at once after the stall", l.underWayMax)
		}
	})
}

func TestAFullProducerOfTinyMessagesWastesLittleMemory(t *testing.T) {
	liveBytes := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	l := orderedLog{fault: refuseDial}
	l.run(t, Options{}, func(t *testing.T, c *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		p := c.NewProducer(t.Context(), "t", ProducerOptions{})
		before, count := liveBytes(), 0
		for m := (Message{Value: make([]byte, 8)}); p.Send(ctx, m) == nil; count++ {
			if count%1000 == 0 {
				time.Sleep(time.Millisecond)
			}
		}
		if grown := liveBytes() - before; count < 250_000 || grown > 14<<20 {
			t.Errorf("%d messages take %d KiB", count, grown>>10)
		}
		_ = p.Close(ctx)
	})
}

func TestSpareConnectionsCloseWhileOneIsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pool connPool
		defer pool.close()
		var closed atomic.Int32
		for range 4 {
			near, far := net.Pipe()
			pool.put(&directConn{Conn: near})
			go func() {
				_, _ = io.ReadAll(far)
				closed.Add(1)
			}()
		}
		for range 8 {
			pool.put(pool.pop())
			time.Sleep(spareConnTime / 6)
		}
		if closed.Load() != 3 {
			t.Errorf("%d of 4 are closed", closed.Load())
		}
	})
}
