//go:build sim

package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"ayder/api/wire"
	"ayder/client"
)

// ledger is the model of a topic that keeps everything, and whose producers may give up. It knows what they were told,
// and learns the rest from the topic, once that has passed the check.
type ledger struct {
	*site
	topic      string
	partitions int
	attempts   map[*message]*attempt
	stored     []partition // as of the last check at the end
}

// attempt is what a producer knows of a message. Unless it is acknowledged or refused, it may or may not be stored.
type attempt struct {
	*message
	receipt
	at      *client.Position // nil if the producer was not told
	refusal error
	with    *message // another of its batch, which is stored whole or not at all
	sender  *sender  // that keeps its messages in order, or nil
}

// sender is one life of a producer that promises order.
type sender struct{ name string }

func (s *site) newLedger(topic string) *ledger { return s.newWideLedger(topic, 4) }

func (s *site) newWideLedger(topic string, partitions int) *ledger {
	l := &ledger{site: s, topic: topic, partitions: partitions, attempts: map[*message]*attempt{}}
	s.createTopic(topic, l.partitions)
	s.atEnd("the topic "+topic, l.checkNodes)
	return l
}

// next returns a message that is about to be sent.
func (l *ledger) next() *attempt { return l.nextOfSize(rand.N(pick(10, 10, 2000))) }

func (l *ledger) nextOfSize(size int) *attempt {
	a := &attempt{message: l.newMessage(size), receipt: l.begin()}
	if !oneIn(3) {
		a.key = fmt.Sprint("k", rand.N(20))
	}
	l.attempts[a.message] = a
	return a
}

// record notes the result of a call.
func (l *ledger) record(a *attempt, at *client.Position, err error) {
	switch {
	case err == nil:
		l.acknowledge(&a.receipt)
		a.at, a.acknowledged = at, time.Now()
	case errors.Is(err, client.ErrUncertain):
		l.note("%v may or may not be stored: %.300v", a, err)
	default:
		l.note("%v is refused: %.300v", a, err)
		a.refusal = err
	}
}

// produce is a program that waits for each message or batch. Some calls have a deadline.
func (l *ledger) produce(workload string) func(*client.Client) error {
	return func(c *client.Client) error {
		for l.pause(time.Second) {
			batch, at := []*attempt{l.next()}, make([]client.Position, 1)
			limited, cancel := context.WithTimeout(ctx, pick(time.Hour, time.Hour, between(ms, 5*time.Second)))
			var err error
			if oneIn(3) {
				batch = append(batch, l.next(), l.next())
				batch[1].with, batch[2].with = batch[0].message, batch[0].message
				at, err = c.ProduceBatch(limited, l.topic,
					[]client.Message{batch[0].forClient(), batch[1].forClient(), batch[2].forClient()})
			} else {
				at[0], err = c.Produce(limited, l.topic, batch[0].forClient())
			}
			if err != nil && limited.Err() == nil && l.healthySince(batch[0].sent) {
				l.found("a produce fails without a fault: %v", err)
			}
			cancel()
			for i, a := range batch {
				if err != nil {
					l.record(a, nil, err)
				} else {
					l.record(a, &at[i], nil)
					l.did(workload)
				}
			}
		}
		return nil
	}
}

// produceInBursts has many calls under way, a little apart, so that their commits overlap.
func (l *ledger) produceInBursts(c *client.Client) error {
	for l.pause(4 * time.Second) {
		var calls sync.WaitGroup
		for range 4 + rand.N(20) {
			time.Sleep(rand.N(1 + (l.roundTrip+l.disk.Latency)/3))
			calls.Go(func() {
				a := l.next()
				at, err := c.Produce(ctx, l.topic, a.forClient())
				l.record(a, &at, err)
				if err == nil {
					l.did("bursts")
				}
			})
		}
		calls.Wait()
	}
	return nil
}

// produceInBackground is a program with the library's Producer, with or without a handler. It keeps no message whose
// outcome it was not told. A producer without a handler stops at its first failure, so the program starts again.
func (l *ledger) produceInBackground(c *client.Client) error {
	begin := func() *background {
		return l.newBackground(c, oneIn(3), pick(0, 0, 1, 4), pick(0, 0, 3000, 100, 100))
	}
	for b := begin(); l.pause(time.Second); {
		longest := pick(time.Millisecond, time.Second/4)
		for range 1 + rand.N(pick(12, 12, 60)) {
			l.pause(pick(0, l.roundTrip/8, time.Millisecond, longest))
			if b.submit(oneIn(100)) != nil {
				break
			}
		}
		if err := b.flush(); errors.As(err, new(*client.StoppedError)) {
			return err
		} else if err == nil {
			l.did("background")
			if oneIn(8) { // so that a run meets several settings
				b = begin()
			}
		}
	}
	return nil
}

// background is one life of a program with a Producer.
type background struct {
	*ledger
	producer    *client.Producer
	sender      *sender
	stops       bool
	pending     []submitted // oldest first
	handedBack  []*message  // that pending has not been compared with yet
	hasFailed   bool
	sentInvalid bool
}

type submitted struct {
	*attempt
	*client.Submission
	invalid bool
}

func (l *ledger) newBackground(c *client.Client, stops bool, inFlight, batchBytes int) *background {
	b := &background{ledger: l, sender: &sender{"a background producer"}, stops: stops}
	o := client.ProducerOptions{InFlight: inFlight, BatchBytes: batchBytes}
	if !stops {
		o.OnFailure = func(_ context.Context, f *client.Failure) { b.takeBack(f) }
	}
	b.producer = c.NewProducer(ctx, l.topic, o)
	return b
}

func (b *background) takeBack(f *client.Failure) {
	b.handedBack = append(b.handedBack, b.identify(f.Message.Value))
}

// submit sends a message. An invalid one has a key that is too large.
func (b *background) submit(invalid bool) error { return b.submitAttempt(b.next(), invalid) }

func (b *background) submitAttempt(a *attempt, invalid bool) error {
	a.sender = b.sender
	m := a.forClient()
	if invalid {
		m.Key = make([]byte, wire.KeyBytesMax+1)
	}
	s, err := b.producer.Submit(ctx, m)
	if err != nil {
		a.refusal = err
		return err
	}
	b.pending = append(b.pending, submitted{a, s, invalid})
	b.busy()
	return nil
}

// flush records the outcomes, unless the producer still has the messages. Exactly those that have failed must have been
// handed back, in their order.
func (b *background) flush() error {
	err := b.producer.Flush(ctx)
	if stopped, is := errors.AsType[*client.StoppedError](err); is {
		for f := range stopped.Failures() {
			b.takeBack(f)
		}
	} else if err != nil {
		return err
	}
	var failed []*message
	for _, s := range b.pending {
		select {
		case <-s.Done():
		default:
			b.found("%v has no outcome after a flush: %v", s.attempt, err)
		}
		at, failure := s.Wait(ctx)
		b.record(s.attempt, &at, failure)
		b.judge(s, failure)
		if failure != nil {
			failed = append(failed, s.message)
		}
	}
	if !slices.Equal(failed, b.handedBack) {
		b.found("%v have failed, and %v were handed back", failed, b.handedBack)
	}
	b.pending, b.handedBack = nil, nil
	return err
}

const retryFor = 30 * time.Second // the library's default

// refusalFaults may make a background producer give up a valid message. It must ride out all others.
var refusalFaults = slices.Concat([]string{"full-disk", "eio", "year-ahead", "evicted-sessions"}, forkFaults)

func (b *background) judge(s submitted, failure error) {
	b.sentInvalid = b.sentInvalid || s.invalid
	// A batch that may be stored cannot be split, so it fails as a whole with its invalid message.
	excused := errors.Is(failure, client.Code("bad_ndjson")) || (b.stops && b.sentInvalid) || b.had(refusalFaults...)
	// Without a handler, a send or a flush that has waited for the retry time in an outage stops the producer.
	oldest := b.pending[0].sent
	excused = excused || (b.stops && time.Since(oldest) >= retryFor && b.troubleEnd().After(oldest))
	if failure != nil && !s.invalid && !excused && time.Since(s.sent) < 30*time.Minute {
		b.found("a background producer has given up %v: %v", s.attempt, failure)
	}
	switch {
	case errors.Is(failure, client.ErrUncertain):
		if !b.stops {
			s.sender = nil // An attempt that is long on its way may be stored after later messages.
		}
	case failure == nil && b.stops && b.hasFailed:
		b.found("%v is stored after a message that has stopped its producer", s.attempt)
	case errors.Is(failure, client.Code("bad_ndjson")) && !s.invalid:
		b.found("%v has failed for another message: %v", s.attempt, failure)
	case failure != nil:
		b.hasFailed = true
	}
}

// checkNodes compares every node's copy with what the producers were told, and with each other.
func (l *ledger) checkNodes() error {
	for i, n := range l.members {
		stored, err := n.view().topic(l.topic)
		if err == nil {
			err = l.compare(stored, l.index)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", n.name, err)
		}
		same := func(a, b partition) bool { return slices.Equal(a.messages, b.messages) }
		if i > 0 && !slices.EqualFunc(stored, l.stored, same) {
			return fmt.Errorf("%s differs from %s", n.name, l.members[0].name)
		}
		l.stored = stored
	}
	return nil
}

// compare judges a copy of the topic that has the log up to an index.
func (l *ledger) compare(stored []partition, index uint64) error {
	places := map[*message]client.Position{}
	for i, p := range stored {
		last := map[*sender]*message{}
		for offset, m := range p.messages {
			a, at := l.attempts[m], client.Position{Partition: i, Offset: uint64(offset)}
			if a == nil || p.present[offset] != m.key {
				return fmt.Errorf("%v holds %v with the key %q, which nobody has sent there", at, m, p.present[offset])
			}
			if first, twice := places[m]; twice {
				return fmt.Errorf("%v is stored twice: at %v and %v", m, first, at)
			}
			before := last[a.sender]
			if a.sender != nil && before != nil && before.id > m.id && !l.forkedSince(m.sent) {
				return fmt.Errorf("%v of %s has overtaken %v, at %v", before, a.sender.name, m, at)
			}
			places[m], last[a.sender] = at, m
		}
	}
	for m, a := range byID(l.attempts) {
		at, is := places[m]
		_, otherIs := places[a.with]
		switch owed := l.keeps(a.receipt) && a.index <= index; {
		case owed && (!is || (a.at != nil && at != *a.at)):
			return fmt.Errorf("%v was acknowledged at %v, by index %d, and is not there", m, a.at, a.index)
		case is && a.refusal != nil:
			return fmt.Errorf("%v is stored at %v, but was refused: %w", m, at, a.refusal)
		case a.with != nil && is != otherIs:
			return fmt.Errorf("of one batch, only %v or %v is stored", m, a.with)
		}
	}
	return nil
}

// delivered checks that somebody has had each stored message, and no other that the site cannot have lost.
func (l *ledger) delivered(counts map[*message]int, once func(*message) bool) error {
	stored := map[*message]bool{}
	for i, p := range l.stored {
		for offset, m := range p.messages {
			stored[m] = true
			if n := counts[m]; n == 0 || (n > 1 && once(m)) {
				return fmt.Errorf("%v, at offset %d of %s/%d, has come %d times", m, offset, l.topic, i, n)
			}
		}
	}
	for m := range byID(counts) {
		if !stored[m] && !l.forkedSince(m.sent) {
			return fmt.Errorf("%v has come, and %s does not have it", m, l.topic)
		}
	}
	return nil
}

func always(*message) bool { return true }
func never(*message) bool  { return false }

// inOrder checks that the messages of each key in a partition have a relation, one to the next.
func (l *ledger) inOrder(follows func(earlier, later *message) bool) error {
	for _, p := range l.stored {
		last := map[string]*message{}
		for _, m := range p.messages {
			if earlier := last[m.key]; earlier != nil && m.key != "" && !follows(earlier, m) {
				return fmt.Errorf("%v has overtaken %v, of the key %s", m, earlier, m.key)
			}
			last[m.key] = m
		}
	}
	return nil
}
