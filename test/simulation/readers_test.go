//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ayder/client"
)

// deliveryMax is shorter than a long poll, whose end would hide that a reader was not woken.
const deliveryMax = 2 * time.Second

// account is what a reader has had. It must get every message of the surviving history, or a true notice of its loss.
type account struct {
	*site
	name   string // of its workload
	topics []followed
	told   bool // of what is deleted; otherwise it may skip that
	prompt bool // it is never busy, so it gets each message within deliveryMax

	got     map[*message]int
	first   map[place]time.Time // when its first message came, which gave it a position
	next    map[place]uint64    // the least offset that may come; nil if it may go back by itself
	notices []notice
}

// followed is a topic that has readers.
type followed struct {
	name       string
	partitions func() []partition // all that the surviving history has written
}

type place struct {
	topic     string
	partition int
}

type notice struct {
	client.OffsetReset
	at time.Time
}

func (l *ledger) followed() followed {
	return followed{l.topic, func() []partition { return l.stored }}
}

// lossyTopics are those of the writers that have readers.
func (w *world) lossyTopics() (all []followed) {
	for _, owner := range w.writers {
		for _, name := range owner.followed {
			partitions := func() []partition { return owner.now.topics[name].partitions }
			all = append(all, followed{owner.named(name), partitions})
		}
	}
	return all
}

func (s *site) newAccount(name string, topics ...followed) *account {
	a := &account{
		site: s, name: name, topics: topics, told: true, got: map[*message]int{}, first: map[place]time.Time{},
	}
	s.atEnd(fmt.Sprint(name, " of ", a.topicNames()), a.check)
	return a
}

func (a *account) topicNames() (names []string) {
	for _, t := range a.topics {
		names = append(names, t.name)
	}
	return names
}

// handle notes a message, and is busy with it for a while.
func (a *account) handle(topic string, at client.Position, value []byte) {
	p := place{topic, at.Partition}
	if a.next != nil {
		if at.Offset < a.next[p] {
			a.found("%s goes back from offset %d to %d of %v without a notice", a.name, a.next[p], at.Offset, p)
		}
		a.next[p] = at.Offset + 1
	}
	if len(value) > 0 { // a tombstone has nothing by which to tell it from another
		m := a.identify(value)
		a.got[m]++
		a.checkDelay(p, m)
	}
	if a.first[p].IsZero() {
		a.first[p] = time.Now()
	}
	a.did(a.name)
}

func (a *account) checkDelay(p place, m *message) {
	late := !m.acknowledged.IsZero() && time.Since(m.acknowledged) > deliveryMax
	if late && a.prompt && a.hadPosition(p, m) && a.healthySince(m.sent) {
		a.found("%s gets %v %v after it was acknowledged, without a fault", a.name, m, time.Since(m.acknowledged))
	}
}

// hadPosition reports whether the reader was in the partition before m was sent.
func (a *account) hadPosition(p place, m *message) bool {
	return !a.first[p].IsZero() && a.first[p].Before(m.sent)
}

func (a *account) notice(r client.OffsetReset) {
	a.note("%s is told: %v", a.name, r)
	deleted := r.Reason == client.ResetDeleted
	if (deleted && r.From >= r.To) || (!deleted && len(a.forks) == 0) {
		a.found("%s is told of what has not happened: %+v", a.name, r)
	}
	a.notices = append(a.notices, notice{r, time.Now()})
	if a.next != nil {
		a.next[place{r.Topic, r.Partition}] = r.To
	}
}

func (a *account) check() error {
	written := map[*message]bool{}
	for _, t := range a.topics {
		for i, p := range t.partitions() {
			for offset, m := range p.messages {
				written[m] = true
				if err := a.checkMessage(place{t.name, i}, uint64(offset), m); err != nil {
					return fmt.Errorf("%v, at offset %d of %s/%d: %w", m, offset, t.name, i, err)
				}
			}
		}
	}
	for m := range byID(a.got) {
		if !written[m] && !a.forkedSince(m.sent) {
			return fmt.Errorf("it has got %v, which is not stored", m)
		}
	}
	return nil
}

func (a *account) checkMessage(p place, offset uint64, m *message) error {
	// A reader that is sent back to the earliest offset is not told what was deleted below that.
	covers := func(n notice) bool {
		return place{n.Topic, n.Partition} == p &&
			offset < n.To && (offset >= n.From || n.Reason != client.ResetDeleted)
	}
	for _, n := range a.notices {
		if len(a.forks) == 0 && covers(n) && !m.mayBeGone(n.at) {
			return fmt.Errorf("it was told %+v, but that could not be deleted yet", n.OffsetReset)
		}
	}
	switch {
	case a.got[m] > 0, m.null, m.superseded:
	case m.mayBeGone(time.Now()) && (!a.told || !a.hadPosition(p, m)):
	case slices.ContainsFunc(a.notices, func(n notice) bool { return covers(n) && m.mayBeGone(n.at) }):
	default:
		return errors.New("it has got neither that, nor a notice of its loss")
	}
	return nil
}

// dawdle makes a reader of lossy topics fall behind now and then.
func (w *world) dawdle() {
	if w.writing && oneIn(150) {
		time.Sleep(between(time.Second, 2*briefTTL))
	}
}

// newGroup makes a group with an offset in every partition.
func (a *account) newGroup(group string) {
	for _, t := range a.topics {
		for i := range max(len(t.partitions()), 1) {
			a.do("POST", "/broker/commit",
				fmt.Sprintf(`{"topic":%q,"group":%q,"partition":%d,"offset":0}`, t.name, group, i))
		}
	}
}

// join runs two members of a new group.
func (a *account) join(group string) []*program { return a.runMany(group, 2, a.member(group)) }

// member makes a group, and returns the program of a member.
func (a *account) member(group string) func(*client.Client) error {
	a.newGroup(group)
	return func(c *client.Client) error {
		g := client.Group{Name: group, Topics: a.topicNames(), OnReset: a.notice}
		loop := pick(a.inRecords, a.inRecords, a.inBatches, a.inPool, a.inPool)
		for {
			if err := loop(c, g); err != nil {
				return err
			}
		}
	}
}

func members(w *world) {
	w.main.newAccount("members", w.orders.followed()).join("members")
	if lossy := w.lossyTopics(); lossy != nil {
		w.main.newAccount("members", lossy...).join(lossyGroup)
	}
}

// readers are the manual's exact mirror. Each stores its position with its rows, and drops the rows that a notice takes
// back. So no message may come twice without a notice, and the rows must end as the partition is.
func readers(w *world) {
	partitions := w.orders.partitions
	a := w.main.newAccount("readers", followed{"orders", func() []partition { return w.orders.stored[:partitions] }})
	a.next, a.prompt = map[place]uint64{}, true
	for p := range partitions {
		var rows []*message
		from := client.Reader{Topic: "orders", From: client.Position{Partition: p}}
		from.OnReset = func(r client.OffsetReset) {
			a.notice(r)
			rows = rows[:min(r.To, uint64(len(rows)))]
			from.From.Offset = r.To
		}
		w.main.run(fmt.Sprint("reader", p), func(c *client.Client) error {
			for r, err := range c.ReadFrom(ctx, from) {
				if err != nil {
					return err
				}
				from.From.Offset, from.History = r.Offset+1, r.History
				rows = append(rows, w.identify(r.Value))
				a.handle(r.Topic, r.Position, r.Value)
			}
			return nil
		})
		w.atEnd(fmt.Sprint("the mirror of partition ", p), func() error {
			if stored := w.orders.stored[p].messages; !slices.Equal(rows, stored) {
				return fmt.Errorf("it has %v, and the partition has %v", rows, stored)
			}
			return nil
		})
	}
}
