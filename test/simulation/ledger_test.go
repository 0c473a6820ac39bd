//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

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

func (s *site) newLedger(topic string) *ledger {
	l := &ledger{site: s, topic: topic, partitions: 4, attempts: map[*message]*attempt{}}
	s.createTopic(topic, l.partitions)
	s.atEnd("the topic "+topic, l.checkNodes)
	return l
}

// next returns a message that is about to be sent.
func (l *ledger) next() *attempt {
	a := &attempt{message: l.newMessage(rand.N(pick(10, 10, 2000))), receipt: l.begin()}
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
		a.at = at
	case errors.Is(err, client.ErrUncertain):
		l.note("%v may or may not be stored: %.300v", a, err)
	default:
		l.note("%v is refused: %.300v", a, err)
		a.refusal = err
	}
}

// produce is a program that waits for each message or batch.
func (l *ledger) produce(workload string) func(*client.Client) error {
	return func(c *client.Client) error {
		for l.pause(time.Second) {
			batch, at := []*attempt{l.next()}, make([]client.Position, 1)
			var err error
			if oneIn(3) {
				batch = append(batch, l.next(), l.next())
				batch[1].with, batch[2].with = batch[0].message, batch[0].message
				at, err = c.ProduceBatch(ctx, l.topic,
					[]client.Message{batch[0].forClient(), batch[1].forClient(), batch[2].forClient()})
			} else {
				at[0], err = c.Produce(ctx, l.topic, batch[0].forClient())
			}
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

// produceInBackground is a program with the library's Producer. That stops at its first failure, after which only what
// was flushed is certain, so the program starts again.
func (l *ledger) produceInBackground(c *client.Client) error {
	p, from := c.NewProducer(ctx, l.topic, client.ProducerOptions{}), &sender{"a background producer"}
	for l.writing {
		var unflushed []*attempt
		for range 1 + rand.N(12) {
			l.pause(pick(0, time.Millisecond, time.Second))
			a := l.next()
			a.sender, unflushed = from, append(unflushed, a)
			if err := p.Send(ctx, a.forClient()); err != nil {
				a.refusal = err
				return err
			}
		}
		if err := p.Flush(ctx); err != nil {
			return err
		}
		for _, a := range unflushed {
			l.record(a, nil, nil)
		}
		l.did("background")
	}
	return nil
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
	for m, a := range l.attempts {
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
	for m := range counts {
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
