package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
)

// ProducerOptions configure a [Producer].
type ProducerOptions struct {
	// InFlight is how many batches may be under way at once. With 1, the default, each partition gets its messages in
	// the order of Send. With more, only messages with the same key keep their order.
	InFlight int
	// BatchBytes limits the size of a request, unless a single message is larger. The default is 512 KiB.
	BatchBytes int
	// Partition, if set, gets all messages.
	Partition *int
}

// Producer sends messages to one topic in the background. While one batch is under way the next one fills, so batches
// grow with the load and no message waits for a timer. It is safe for concurrent use.
//
// If a batch fails in spite of retries, the Producer stops, so that no later message overtakes it. Send and Flush then
// return that error, and only the messages before the last successful Flush are certain to be stored.
type Producer struct {
	batchBytes int
	store      func(b batch, onFailure func(error)) error

	mu      sync.Mutex
	lanes   []lane
	turn    int           // the lane for messages without a key
	changed chan struct{} // closed and replaced whenever a batch leaves or is stored
	err     error
	doubt   bool // a batch that was under way at the first failure is stored, or may be
}

// lane has at most one batch under way, and a key always takes the same lane. Two in a row would not keep their order:
// a server can refuse the first for now, and store the second.
type lane struct {
	open             batch
	failure          error       // of the last attempt with the batch that is under way
	onFailure        func(error) // sets that
	sending          bool
	accepted, stored uint64 // counts of messages
}

// NewProducer returns a Producer that works until ctx ends. It needs no closing, but call Flush before you exit.
func (c *Client) NewProducer(ctx context.Context, topic string, o ProducerOptions) *Producer {
	var options []ProduceOption
	if o.Partition != nil {
		options = append(options, ToPartition(*o.Partition))
	}
	p := &Producer{
		batchBytes: positiveOr(o.BatchBytes, batchBytesDefault),
		lanes:      make([]lane, max(1, o.InFlight)),
		changed:    make(chan struct{}),
		store: func(b batch, onFailure func(error)) error {
			q := linesRequest(topic, b.lines, b.keyed, options)
			q.onFailure = onFailure
			_, err := c.produce(ctx, topic, q, nil)
			return err
		},
	}
	for i := range p.lanes {
		p.lanes[i].onFailure = func(err error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.lanes[i].failure = err
		}
	}
	return p
}

// Send copies m into a batch. It waits only if that batch is full. If it returns an error, m is not sent.
func (p *Producer) Send(ctx context.Context, m Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.err == nil {
		if p.enqueue(&m) {
			return nil
		}
		if err := p.wait(ctx); err != nil {
			return err
		}
	}
	return p.err
}

// Flush waits until all messages sent so far are durable. If it gives up while a batch is under way, the error matches
// [ErrUncertain].
func (p *Producer) Flush(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, before := range slices.Clone(p.lanes) {
		for p.lanes[i].stored < before.accepted && p.err == nil {
			if err := p.wait(ctx); err == context.DeadlineExceeded {
				return p.withUncertainty(fmt.Errorf("%w: %w", err, cmp.Or(p.lanes[i].failure, ErrTimeout)))
			} else if err != nil {
				return p.withUncertainty(err)
			}
		}
	}
	return p.withUncertainty(p.err)
}

// withUncertainty adds ErrUncertain to an error if a batch may be stored, although the error is not that batch's.
func (p *Producer) withUncertainty(err error) error {
	doubt := p.doubt || slices.ContainsFunc(p.lanes, func(l lane) bool { return l.sending })
	if err != nil && doubt && !errors.Is(err, ErrUncertain) {
		return fmt.Errorf("%w; %w", err, ErrUncertain)
	}
	return err
}

// enqueue reports whether m fitted into a lane's batch.
func (p *Producer) enqueue(m *Message) bool {
	if m.Key != nil {
		return p.add(&p.lanes[crc32.ChecksumIEEE(m.Key)%uint32(len(p.lanes))], m)
	}
	for range p.lanes {
		if p.add(&p.lanes[p.turn], m) {
			return true
		}
		p.turn = (p.turn + 1) % len(p.lanes)
	}
	return false
}

func (p *Producer) add(l *lane, m *Message) bool {
	grown := l.open
	grown.add(m)
	if (grown.count > 1 && len(grown.lines) > p.batchBytes) || grown.count > batchMessagesMax {
		return false
	}
	l.open = grown
	l.accepted++
	if !l.sending {
		l.sending = true
		go p.drain(l)
	}
	return true
}

// drain sends a lane's batches until it has none.
func (p *Producer) drain(l *lane) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l.open.count > 0 && p.err == nil {
		b := l.open // Its buffer is not reused, because a transport may still read it after an attempt has ended.
		l.open = batch{lines: make([]byte, 0, min(len(b.lines), p.batchBytes)*9/8)}
		p.notify()
		p.mu.Unlock()
		err := p.store(b, l.onFailure)
		p.mu.Lock()
		l.failure = nil
		if p.err == nil {
			l.stored, p.err = l.stored+uint64(b.count), err
		} else if err == nil || errors.Is(err, ErrUncertain) {
			p.doubt = true
		}
	}
	l.sending = false
	p.notify()
}

func (p *Producer) notify() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// wait is like sync.Cond's, but ends with ctx.
func (p *Producer) wait(ctx context.Context) error {
	changed := p.changed
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
