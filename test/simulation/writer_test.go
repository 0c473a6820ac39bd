//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"ayder/client"
)

const (
	bulkBytes = 600_000          // that the topic "bulk" keeps
	briefTTL  = 20 * time.Second // of the topic "brief"
	graveMs   = 100 * 24 * 60 * 60 * 1000

	// lossyGroup is in the name of every group that reads topics which delete messages.
	lossyGroup = "lossy"
)

// writer owns some topics and a namespace. It repeats each request until it knows the outcome, so what it owns must
// always be the model after some number of its writes.
type writer struct {
	*site
	name    string // of its workload
	program *program
	client  *client.Client

	writes []write
	now    *state // after those that were acknowledged
	forks  int    // of the site, that it has caught up with

	followed          []string // its topics that have readers
	createdTwice      map[string]bool
	keysUsed, scratch int
}

type write struct {
	receipt
	apply func(*state)
}

// change is an operation of an atomic request.
type change struct {
	op    client.Op
	apply func(*state)
}

// newWriter makes the topics that all have, and those of setUp. It then calls step again and again.
func (s *site) newWriter(name string, setUp, step func(*writer)) *writer {
	w := &writer{site: s, name: name, client: s.admin(), now: newState(), createdTwice: map[string]bool{}}
	w.create("keep", 2, keepsAll, "")
	w.atomic(w.commit())
	setUp(w)
	w.program = s.run(name, func(c *client.Client) error {
		w.client = c
		s.await(name+" finds its state after a fork", w.catchUp)
		for s.pause(300 * time.Millisecond) {
			step(w)
			s.did(name)
		}
		return nil
	})
	w.program.steady = true
	s.restartAtFork(w.program)
	s.writers = append(s.writers, w)
	s.atEnd("the writer "+name, w.checkNodes)
	return w
}

// catchUp finds out how many of the writes a fork has left.
func (w *writer) catchUp() error {
	if w.forks == len(w.site.forks) {
		return nil
	}
	got, err := w.read(w.view())
	if err != nil {
		return err
	}
	kept := slices.MinFunc(w.site.forks[w.forks:], func(a, b fork) int { return int(a.index) - int(b.index) }).index
	count, err := w.match(got, kept)
	w.must("after a fork", err)
	w.note("%s goes on after %d of its %d writes", w.name, count, len(w.writes))
	w.writes, w.forks = w.writes[:count], len(w.site.forks)
	w.now = newState()
	for i := range w.writes {
		if own := &w.writes[i]; own.index == 0 || own.index > kept {
			own.index = w.highestIndex()
		}
		w.writes[i].apply(w.now)
	}
	w.scratch++
	return nil
}

func (w *writer) checkNodes() error {
	for _, n := range w.members {
		got, err := w.read(n.view())
		if err == nil {
			err = w.compare(w.now, got)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", n.name, err)
		}
	}
	return nil
}

func (w *writer) named(what string) string { return w.name + "." + what }

// do repeats a request until it has its effect, or it is certain that it has none.
func (w *writer) do(method, target, body string, apply func(*state), result any) {
	stale := false
	w.writes = append(w.writes, write{w.begin(), apply})
	w.await(fmt.Sprintf("%s: %s %s", w.name, method, target), func() error {
		err := call(w.client, method, target, body, result)
		refusal, _ := errors.AsType[*client.Error](err)
		switch {
		case errors.Is(err, client.ErrStaleReceipt): // its lease has ended
			stale = true
		case errors.Is(err, client.ErrDiverged) && w.forks > 0:
			// After a restore, a group that has read nothing on a node may not commit beyond that.
			path := fmt.Sprintf("/broker/consume/%s/%s/1", w.named("keep"), w.named(lossyGroup))
			return errors.Join(err, w.view().get(path, "limit=1", nil))
		case refusal == nil || refusal.Status >= 500 || refusal.Status == http.StatusTooManyRequests ||
			refusal.Status == http.StatusTemporaryRedirect:
			return err
		case method != "DELETE" || refusal.Status != http.StatusNotFound: // an earlier attempt has deleted it
			w.found("%s is refused: %v", w.name, err)
		}
		return nil
	})
	if stale {
		w.writes = w.writes[:len(w.writes)-1]
		return
	}
	w.acknowledge(&w.writes[len(w.writes)-1].receipt)
	apply(w.now)
}

func (w *writer) create(name string, partitions int, p policy, settings string) {
	body, began := fmt.Sprintf(`{"name":%q,"partitions":%d%s}`, w.named(name), partitions, settings), time.Now()
	w.do("POST", "/broker/topics", body, func(s *state) {
		s.topics[name] = &topic{p, make([]partition, partitions)}
	}, nil)
	w.createdTwice[name] = began.Before(w.calmAt)
}

func (w *writer) produce(topic string, p int, m *message) {
	target := fmt.Sprintf("/broker/topics/%s/produce?partition=%d&idempotency_key=%d", w.named(topic), p, m.id)
	var at client.Position
	w.do("POST", target, string(m.value()), w.append(topic, p, m).apply, &at)
	if want := len(w.now.partition(topic, p).messages) - 1; at.Offset != uint64(want) {
		w.found("%s is answered with offset %d, want %d", target, at.Offset, want)
	}
}

func (w *writer) atomic(changes ...change) {
	var ops []string
	for _, c := range changes {
		ops = append(ops, string(c.op))
	}
	body := fmt.Sprintf(`{"idempotency_key":"%x","ops":[%s]}`, rand.Uint64(), strings.Join(ops, ","))
	w.do("POST", "/broker/atomic", body, func(s *state) {
		for _, c := range changes {
			c.apply(s)
		}
	}, nil)
}

func (w *writer) upTo(size int) *message { return w.newMessage(rand.N(size)) }

// large is a size that depends on the world.
func (w *writer) large(size int) int {
	if w.small {
		return size / 16
	}
	return size
}

func (w *writer) append(topic string, i int, m *message) change {
	return change{client.ProduceOp(w.named(topic), m.forClient(), client.ToPartition(i)), func(s *state) {
		p := s.partition(topic, i)
		for at := len(p.messages) - 1; at >= 0 && s.topics[topic].policy.compacts(); at-- {
			if p.messages[at].key == m.key {
				p.messages[at].superseded = true
				break
			}
		}
		p.messages = append(p.messages, m)
	}}
}

// someKey moves on, so that a tombstone or a deletion is often a key's last word.
func (w *writer) someKey() (key string, partition int) {
	w.keysUsed++
	n := w.keysUsed/50 + rand.N(12)
	return fmt.Sprint("k", n), n % 2
}

func (w *writer) changeValue() change {
	key, _ := w.someKey()
	if w.now.values[key] != nil && oneIn(2) {
		return change{client.DeleteOp(w.named("kv"), key), func(s *state) { s.deleteValue(key) }}
	}
	value := w.upTo(2000)
	return change{client.PutOp(w.named("kv"), key, value.value()), func(s *state) {
		s.deleteValue(key)
		s.values[key] = value
	}}
}

func (w *writer) commit() change {
	offset := len(w.now.partition("keep", 1).messages)
	op := fmt.Appendf(nil, `{"commit":{"topic":%q,"group":%q,"partition":1,"offset":%d}}`,
		w.named("keep"), w.named(lossyGroup), offset)
	return change{op, func(s *state) { s.committed = offset }}
}

// deleteBefore takes a third of a partition, or nearly all, which overtakes its readers.
func (w *writer) deleteBefore(topic string, i int) {
	p := w.now.partition(topic, i)
	w.raiseFloor(topic, i, pick(p.floor+(len(p.messages)-p.floor)/3, len(p.messages)-1))
}

func (w *writer) raiseFloor(topic string, i, floor int) {
	p := w.now.partition(topic, i)
	if floor <= p.floor {
		return
	}
	for _, m := range p.messages[p.floor:floor] {
		m.mayGoFrom(time.Now())
	}
	body := fmt.Sprintf(`{"topic":%q,"partition":%d,"before_offset":%d}`, w.named(topic), i, floor)
	w.do("POST", "/broker/delete-before", body, func(s *state) { s.partition(topic, i).floor = floor }, nil)
}
