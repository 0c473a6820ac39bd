package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"
)

// ProducerOptions configure a [Producer].
type ProducerOptions struct {
	// InFlight is how many batches may be under way at once. They keep their order. The default is 16. A rocket topic
	// gets one at a time, and a slow server gets fewer.
	InFlight int
	// BatchBytes limits the size of a request before compression, unless a single message is larger. The producer
	// holds InFlight times as much, and one batch more; with tiny messages, up to twice that. The default is 512 KiB,
	// but up to 3 MiB for keys in many partitions, if that compresses to 512 KiB.
	BatchBytes int
	// Partition, if set, gets all messages.
	Partition *int

	// OnFailure gets each message that is refused or uncertain, and the producer goes on with the others. Without it,
	// the first failure stops the producer. It is called for one message at a time, in their order, and before a Flush
	// that covers the message returns. If it calls the producer it must pass on ctx, or it may wait for itself.
	OnFailure func(ctx context.Context, f *Failure)
}

// Producer sends messages to one topic in the background, in batches that grow with the load. Each partition gets its
// messages once, and in the order of Send. It is safe for concurrent use, and does nothing while it is idle.
//
// In an outage it keeps its messages, tells [Options.OnWarning], and goes on when the server is back. A call that has
// to wait fails once the attempts have failed for [Options.RetryFor]. A batch that has had no response for half an
// hour fails with [ErrUncertain].
//
// Without [ProducerOptions.OnFailure], the producer stops when a message or such a call fails, so that no later message
// is stored. Its calls then return a [*StoppedError].
type Producer struct {
	window window
	closed bool // under the window's lock
}

// ErrNotSent is the failure of a message that is certainly not stored, because its producer has stopped first.
var ErrNotSent = errors.New("the message is not stored, because the producer has stopped")

// ErrStopped is matched by a [StoppedError], and by the warning that a producer without OnFailure has stopped.
var ErrStopped = errors.New("the producer has stopped")

var errProducerClosed = errors.New("it is closed")

// NewProducer returns a Producer that works until ctx ends. Call Flush or Close before you exit.
func (c *Client) NewProducer(ctx context.Context, topic string, o ProducerOptions) *Producer {
	grows := o.BatchBytes <= 0
	o.InFlight, o.BatchBytes = positiveOr(o.InFlight, inFlightDefault), positiveOr(o.BatchBytes, batchBytesDefault)
	if o.Partition != nil {
		o.Partition = new(*o.Partition)
	}
	return &Producer{window: window{
		client: c, ctx: ctx, topic: topic, options: o, changed: make(chan struct{}),
		size:   batchSize{bytes: o.BatchBytes, grows: grows},
		policy: newPipelining(o.InFlight, o.BatchBytes, c.options.Timeout),
	}}
}

// Send copies m into a batch. It waits only while the producer is full. If it returns an error, m is not sent.
func (p *Producer) Send(ctx context.Context, m Message) error { return p.accept(ctx, &m, nil) }

// Submit is like Send, and lets the caller wait for the message's outcome.
func (p *Producer) Submit(ctx context.Context, m Message) (*Submission, error) {
	o := &Submission{done: make(chan struct{})}
	if err := p.accept(ctx, &m, o); err != nil {
		return nil, err
	}
	return o, nil
}

func (p *Producer) accept(ctx context.Context, m *Message, o *Submission) error {
	w := &p.window
	w.mu.Lock()
	defer w.mu.Unlock()
	var began time.Time
	for w.stopCause == nil && !p.closed {
		if w.add(ctx, m, o) {
			return nil
		}
		if began.IsZero() {
			began = time.Now()
		}
		if err := p.wait(ctx, began); err != nil {
			return err
		}
	}
	if w.stopCause == nil {
		return &StoppedError{Cause: errProducerClosed, Stored: w.stored}
	}
	return p.stopped(ctx)
}

// Flush waits until each message so far is durable, or has been given to OnFailure. If it gives up while the producer
// goes on, the error matches [ErrUncertain].
func (p *Producer) Flush(ctx context.Context) error {
	w := &p.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := p.flush(ctx); err != nil {
		return fmt.Errorf("%w; %w", err, ErrUncertain)
	}
	return p.stopped(ctx)
}

// Close takes no more messages, and flushes. If that fails, it stops the producer and hands back what is left.
func (p *Producer) Close(ctx context.Context) error {
	w := &p.window
	w.mu.Lock()
	defer w.mu.Unlock()
	p.closed = true
	if err := p.flush(ctx); err != nil {
		w.stop(err)
		w.advance()
	}
	return p.stopped(ctx)
}

func (p *Producer) flush(ctx context.Context) error {
	w := &p.window
	for count, began := w.accepted, time.Now(); w.pendingBefore(ctx, count); {
		if err := p.wait(ctx, began); err == context.DeadlineExceeded {
			return fmt.Errorf("%w: %w", err, cmp.Or(w.outage.err, ErrTimeout))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// wait returns at the next change. It fails if ctx has ended, or if an outage has used up the time of a call that began
// then. Without a handler, such an outage stops the producer instead.
func (p *Producer) wait(ctx context.Context, began time.Time) error {
	w := &p.window
	if err := w.wait(ctx); err != nil {
		return err
	}
	o := w.outage
	if o.err == nil || min(o.lastAt.Sub(o.firstAt), o.lastAt.Sub(began)) < w.client.options.RetryFor {
		return nil
	}
	if w.options.OnFailure != nil {
		return o.err
	}
	w.stop(o.err)
	w.advance()
	return nil
}

// stopped returns nil unless the producer has stopped. Then it first waits until all messages are handed back, which
// needs no server.
func (p *Producer) stopped(ctx context.Context) error {
	w := &p.window
	if w.stopCause == nil {
		return nil
	}
	for w.pendingBefore(ctx, w.accepted) {
		_ = w.wait(context.Background())
	}
	e := &StoppedError{Cause: w.stopCause, Stored: w.stored, uncertain: w.uncertain}
	if w.options.OnFailure == nil {
		e.failed = w.failed
	}
	return e
}

// StoppedError is the error of a [Producer] that takes no more messages. It matches its cause, and also [ErrUncertain]
// if a message that has failed may be stored.
type StoppedError struct {
	Cause error
	// Stored is how many messages, from the producer's first on, are all known to be stored.
	Stored uint64

	failed    []*batch
	uncertain bool
}

// Failures yields the accepted messages that were refused, not sent or are uncertain, in their order. There are none
// if OnFailure has had them.
func (e *StoppedError) Failures() iter.Seq[*Failure] {
	return func(yield func(*Failure) bool) {
		for _, b := range e.failed {
			for f := range b.failures {
				if !yield(f) {
					return
				}
			}
		}
	}
}

// Error says why the producer has stopped, and how many messages it hands back.
func (e *StoppedError) Error() string {
	text, count := ErrStopped.Error()+": "+e.Cause.Error(), 0
	if e.uncertain && !errors.Is(e.Cause, ErrUncertain) {
		text += "; " + ErrUncertain.Error()
	}
	for _, b := range e.failed {
		count += b.count
	}
	if count > 0 {
		text += fmt.Sprintf("; it hands back %d of its messages", count)
	}
	return text
}

// Unwrap returns what the error matches.
func (e *StoppedError) Unwrap() []error {
	if e.uncertain {
		return []error{e.Cause, ErrStopped, ErrUncertain}
	}
	return []error{e.Cause, ErrStopped}
}
