package main

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"ayder/bench/events"
	"ayder/bench/procfs"
	"ayder/bench/result"
)

const (
	// lagMax is how many messages producers may be ahead, so that a rate is also one that consumers can keep.
	lagMax = 50_000
	// timerSlack is how late Go's timer may be. Any further delay in sending counts as latency.
	timerSlack = 2 * time.Millisecond
	// probe is the time of the messages that are sent until all consumers have joined.
	probe = 0
)

type traffic struct {
	began     time.Time
	events    [][]byte
	producers []producer

	joined, sent, received atomic.Int64

	mu        sync.Mutex
	latencies result.Waits
}

func (t *traffic) newConsumer() func(value []byte) {
	join := sync.OnceFunc(func() { t.joined.Add(1) })
	return func(value []byte) {
		at := must(events.TimeOf(value))
		if at == probe {
			join()
			return
		}
		t.mu.Lock()
		t.latencies.Add(time.Since(t.began) - at)
		t.mu.Unlock()
		t.received.Add(1)
	}
}

func (t *traffic) send(event []byte, at time.Duration) {
	var key []byte
	if *keyed {
		key = strconv.AppendInt(nil, rand.Int64N(1e7), 10)
	}
	t.producers[rand.N(*clients)](rand.N(*topicCount), key, events.WithTime(event, at))
}

func (t *traffic) awaitLag(most int64) {
	for t.sent.Load()-t.received.Load()/int64(*groups) > most {
		time.Sleep(time.Millisecond)
	}
}

// produce returns the bytes that it has sent, once all have arrived. So a measurement has the whole cost of each of
// its messages, and of no others.
func (t *traffic) produce(length time.Duration) (bytes int64) {
	end := time.Now().Add(length)
	for i, due := 0, time.Since(t.began); i == 0 || time.Now().Before(end); i++ {
		t.awaitLag(lagMax)
		at := time.Since(t.began)
		if *rate > 0 {
			due += time.Duration(rand.ExpFloat64() / *rate * 1e9)
			time.Sleep(due - at)
			at = min(time.Since(t.began), due+timerSlack)
		}
		event := t.events[i%len(t.events)]
		t.send(event, at)
		t.sent.Add(1)
		bytes += int64(len(event))
	}
	t.awaitLag(0)
	return bytes
}

func (t *traffic) measure() *result.Result {
	for t.joined.Load() < int64(*clients**groups) {
		t.send(t.events[0], probe)
		time.Sleep(time.Duration(*groups) * time.Millisecond)
	}
	t.produce(*warmup)
	t.takeLatencies()

	compiling, watch := must(procfs.RunTimeOf(*pid, "Compiler")), must(procfs.Begin(*pid))
	readBefore, writtenBefore := procfs.OwnIO()
	begin, sentBefore := time.Now(), t.sent.Load()
	bytes := t.produce(*duration)
	seconds, sent := time.Since(begin).Seconds(), t.sent.Load()-sentBefore
	read, written := procfs.OwnIO()
	r := &result.Result{
		Workload: "shapes", RatePerS: *rate, MessageBytes: int(bytes / sent), ElapsedS: seconds,
		Requests: sent, RequestsPerS: float64(sent) / seconds, Messages: sent, MessagesPerS: float64(sent) / seconds,
		BytesSent: written - writtenBefore, BytesRecv: read - readBefore, Latency: t.takeLatencies(),
		CompilerS: (must(procfs.RunTimeOf(*pid, "Compiler")) - compiling).Seconds(),
	}
	check(watch.End(r))
	return r
}

func (t *traffic) takeLatencies() result.Percentiles {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.latencies.Reset()
	return result.Of(t.latencies.Histogram)
}
