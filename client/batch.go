package client

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// batchState is where a producer's batch is in the table of docs/decisions/0043.
type batchState uint8

const (
	batchWaiting batchState = iota
	batchUnderWay
	batchStored // it ends once it is the oldest
	batchFailed // likewise
)

// batch is the messages of one request. In a producer it also has what became of them.
type batch struct {
	encodedBatch

	first    uint64        // how many messages the producer had accepted before these
	outcomes []*Submission // of those that were submitted, in order
	sealed   bool          // it takes no more messages

	state    batchState
	leftAt   time.Time
	callBack context.CancelFunc // ends its attempts, while it is under way
	ack      ack                // if it is stored
	err      error              // if it has failed

	session     keySession // zero until it leaves, and in a rocket topic
	uncertainAt time.Time  // if an attempt may have been stored, it was not before this
	newSession  bool       // it has left one that somebody else uses
}

// addWithin adds m unless that would make b larger than bytesMax.
func (b *batch) addWithin(m *Message, bytesMax int) bool {
	if b.sealed || b.count == batchMessagesMax {
		return false
	}
	before := b.encodedBatch
	b.add(m)
	if b.lineBytes > bytesMax {
		b.encodedBatch = before
		b.sealed = true
	}
	return !b.sealed
}

// halves returns two new batches with the messages of b.
func (b *batch) halves() (front, back *batch) {
	count := b.count / 2
	front, back = &batch{first: b.first, sealed: true}, &batch{first: b.first + uint64(count), sealed: true}
	front.keyed, back.keyed = b.keyed, b.keyed
	for i, m := range b.messages {
		if i < count {
			front.add(&m)
		} else {
			back.add(&m)
		}
	}
	for _, o := range b.outcomes {
		if o.number < back.first {
			front.outcomes = append(front.outcomes, o)
		} else {
			back.outcomes = append(back.outcomes, o)
		}
	}
	return front, back
}

// setOutcomes is called when b has ended.
func (b *batch) setOutcomes() {
	var failures []*Failure
	if b.state == batchFailed && len(b.outcomes) > 0 {
		failures = slices.Collect(b.failures)
	}
	for _, o := range b.outcomes {
		i := int(o.number - b.first)
		if b.state == batchFailed {
			o.err = failures[i]
		} else {
			o.position = b.ack.position(i)
		}
		close(o.done)
	}
}

// failures yields the messages of a batch that has failed.
func (b *batch) failures(yield func(*Failure) bool) {
	for _, m := range b.messages {
		m.Key, m.Value = cloneBoth(m.Key, m.Value)
		if !yield(&Failure{m, b.err}) {
			return
		}
	}
}

// Submission is a message that [Producer.Submit] has accepted, and later its outcome.
type Submission struct {
	number   uint64 // among the producer's messages
	done     chan struct{}
	position Position
	err      error
}

// Done is closed once the outcome is known. That happens in the order of the messages.
func (o *Submission) Done() <-chan struct{} { return o.done }

// Wait returns the message's position once it is durable, or a [*Failure]. It waits through an outage, so give ctx a
// deadline. If ctx ends first, the message stays with the producer, and the error matches [ErrUncertain].
func (o *Submission) Wait(ctx context.Context) (Position, error) {
	select {
	case <-o.done:
	case <-ctx.Done():
	}
	select {
	case <-o.done:
		return o.position, o.err
	default:
		return Position{}, fmt.Errorf("%w; %w", ctx.Err(), ErrUncertain)
	}
}

// Failure is a message that a [Producer] has accepted and given up. It is certainly not stored unless Err matches
// [ErrUncertain].
type Failure struct {
	Message Message // its times are in whole milliseconds
	Err     error   // such as the server's refusal, or [ErrNotSent]
}

// Error returns that of Err.
func (f *Failure) Error() string { return f.Err.Error() }

// Unwrap returns Err.
func (f *Failure) Unwrap() error { return f.Err }
