package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"ayder/test/testkit/cluster"
)

const (
	writersTopic = "failover"
	messageBytes = 64
)

// writer appends to one partition. Its fields are its goroutine's until the load has ended.
type writer struct {
	client    *cluster.Client
	partition int
	acked     []int64 // offsets by number
	err       error   // what ended it, if nobody asked it to end
}

// writers are the load under which leaders are killed: clients, each with a partition of its own, that append numbered
// messages of 64 bytes, one after the other, and never give one up. Every message carries an idempotency key, so trying
// again is safe, and what was acknowledged must be in the log exactly once.
type writers struct {
	list    []*writer
	ackGaps ackGaps
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// startWriters makes the topic and begins.
func startWriters(ctx context.Context, g *group, count int) (*writers, error) {
	settings := fmt.Appendf(nil, `{"name":%q,"partitions":%d}`, writersTopic, count)
	if r, err := g.NewClient(0).Do(ctx, "POST", "/broker/topics", settings); err != nil || r.Status >= 300 {
		return nil, cmp.Or(err, fmt.Errorf("create topic: %s", &r))
	}
	ws := &writers{ackGaps: ackGaps{last: time.Now()}}
	ctx, ws.cancel = context.WithCancel(ctx)
	for i := range count {
		w := &writer{client: g.client(), partition: i}
		ws.list = append(ws.list, w)
		ws.running.Go(func() { w.write(ctx, &ws.ackGaps) })
	}
	return ws, nil
}

// stop ends the load. The message that a writer was at then may be in the log or not.
func (ws *writers) stop() error {
	ws.cancel()
	ws.running.Wait()
	var faults []error
	for _, w := range ws.list {
		faults = append(faults, w.err)
		w.client.Close()
	}
	return errors.Join(faults...)
}

// acked is how many messages were acknowledged; after stop.
func (ws *writers) acked() (n int64) {
	for _, w := range ws.list {
		n += int64(len(w.acked))
	}
	return n
}

// more waits until count more messages are acknowledged.
func (ws *writers) more(ctx context.Context, count int64) error {
	want := ws.ackGaps.count() + count
	return await(ctx, "writes are acknowledged", func() bool { return ws.ackGaps.count() >= want })
}

// write appends until ctx is over.
func (w *writer) write(ctx context.Context, p *ackGaps) {
	for number := 0; ; number++ {
		begin := time.Now()
		a, err := w.client.Produce(ctx, writersTopic, w.partition, []byte(numbered(w.partition, number)))
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			w.err = fmt.Errorf("partition %d, message %d: %w", w.partition, number, err)
			return
		}
		w.acked = append(w.acked, int64(a.Offset))
		p.record(begin, time.Now())
	}
}

// numbered is a message that tells which one it is.
func numbered(partition, number int) string {
	text := fmt.Sprintf("%d %d ", partition, number)
	return text + strings.Repeat("x", max(messageBytes-len(text), 0))
}

// numberOf reads it again.
func numberOf(partition int, message string) (int, error) {
	words := strings.Fields(message)
	if len(words) < 2 || words[0] != strconv.Itoa(partition) {
		return 0, fmt.Errorf("partition %d holds %.80q", partition, message)
	}
	return strconv.Atoi(words[1])
}

// ackGaps is how acknowledgements follow each other, whoever they are for.
type ackGaps struct {
	mu      sync.Mutex
	beats   int64
	last    time.Time     // of the latest one
	longest time.Duration // between two, since reset
	slowest time.Duration // from a first try to its acknowledgement, since reset
}

// record notes an acknowledgement now of what was first tried at begin.
func (p *ackGaps) record(begin, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.beats++
	p.longest, p.slowest = max(p.longest, now.Sub(p.last)), max(p.slowest, now.Sub(begin))
	if now.After(p.last) {
		p.last = now
	}
}

func (p *ackGaps) count() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.beats
}

// reset begins a new observation with the latest acknowledgement.
func (p *ackGaps) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.longest, p.slowest = 0, 0
}

// observed is what was seen since reset.
func (p *ackGaps) observed() (longest, slowest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.longest, p.slowest
}
