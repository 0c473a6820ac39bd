package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ayder/bench/procfs"
	"ayder/bench/result"
)

const (
	probeInterval = 20 * time.Millisecond
	probesAtOnce  = 16
)

type producer struct {
	turn
	system system
	fail   context.CancelCauseFunc
	start  time.Duration // of the warm-up

	// These are indexed by number. Each element has one writer, and is read after that has ended.
	planned, sent, acked []time.Duration
}

// watched are the nodes' processes, and a directory on each of their disks.
type watched struct {
	pids  []int
	disks []string
}

func (w watched) begin() (*procfs.Watch, error) {
	watch, err := procfs.Begin(w.pids...)
	if err != nil {
		return nil, err
	}
	return watch, watch.AddDisks(w.disks...)
}

// measure runs a turn beside its consumer. The result has what the watched nodes have used.
func (t turn) measure(s system, consume consumer, w watched) (*result.Result, error) {
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	p := &producer{
		turn: t, system: s, fail: fail, planned: t.schedule(),
		sent: make([]time.Duration, t.count()), acked: make([]time.Duration, t.count()),
	}
	joined := make(chan struct{})
	var delivered []time.Duration
	var consuming sync.WaitGroup
	consuming.Go(func() {
		var err error
		if delivered, err = consume(ctx, func() { close(joined) }); err != nil {
			fail(fmt.Errorf("consume: %w", err))
		}
	})
	producing, cancel := t.withDeadline(ctx)
	defer cancel()
	p.probeUntil(producing, joined)
	p.fillPool(producing)
	watch, err := p.produceAll(producing, w)
	if err != nil {
		fail(err)
	}
	consuming.Wait()
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	r := p.result(delivered)
	return r, watch.End(r)
}

func (p *producer) probeUntil(ctx context.Context, joined <-chan struct{}) {
	for ctx.Err() == nil {
		p.produce(ctx, p.message(probe))
		select {
		case <-joined:
			return
		case <-time.After(probeInterval):
		}
	}
}

// fillPool has a library open the connections that a service would have after a while. In so short a turn, the round
// trips for opening them would decide the p99.
func (p *producer) fillPool(ctx context.Context) {
	var underWay sync.WaitGroup
	for range probesAtOnce {
		underWay.Go(func() { p.produce(ctx, p.message(probe)) })
	}
	underWay.Wait()
}

func (p *producer) produce(ctx context.Context, value []byte) {
	if err := p.system.produce(ctx, value); err != nil {
		p.fail(fmt.Errorf("produce: %w", err))
	}
}

func (p *producer) due(number int) time.Duration { return p.start + p.planned[number] }

// produceAll gives each message a goroutine, so that none waits for the one before. Its watch begins after the warm-up.
func (p *producer) produceAll(ctx context.Context, w watched) (watch *procfs.Watch, err error) {
	timer, err := newTimer()
	if err != nil {
		return nil, err
	}
	defer timer.close()
	var underWay sync.WaitGroup
	defer underWay.Wait()
	p.start = now()
	for number := 0; number < p.count() && ctx.Err() == nil; number++ {
		if number == p.firstMeasured() {
			if watch, err = w.begin(); err != nil {
				return nil, err
			}
			// Reading about a JVM's threads takes milliseconds, which must not make messages late.
			p.start = now() - p.warmup
		}
		value := p.message(number)
		if err := timer.sleep(p.due(number) - now()); err != nil {
			return nil, err
		}
		underWay.Go(func() {
			p.sent[number] = now()
			p.produce(ctx, value)
			p.acked[number] = now()
		})
	}
	return watch, ctx.Err()
}

// sinceDue has an element for each measured message.
func (p *producer) sinceDue(times []time.Duration) (waits []time.Duration) {
	for number := p.firstMeasured(); number < len(times); number++ {
		waits = append(waits, times[number]-p.due(number))
	}
	return waits
}

func (p *producer) result(delivered []time.Duration) *result.Result {
	count := int64(p.messagesIn(p.duration))
	end := max(slices.Max(p.acked), slices.Max(delivered))
	elapsed := max(end-p.start-p.warmup, p.duration).Seconds()
	return &result.Result{
		Workload: "delivery", RatePerS: float64(p.rate), MessageBytes: messageBytes, ElapsedS: elapsed,
		Requests: count, RequestsPerS: float64(count) / elapsed,
		Messages: count, MessagesPerS: float64(count) / elapsed,
		SendLag:  new(result.OfWaits(p.sinceDue(p.sent))),
		Latency:  result.OfWaits(p.sinceDue(p.acked)),
		Delivery: new(result.OfWaits(p.sinceDue(delivered))),
	}
}
