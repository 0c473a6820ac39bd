//go:build sim

package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"

	"ayder/client"
)

// keyedEvents are pages that each follow a few keys, and so sleep through most messages.
func keyedEvents(w *world) {
	w.main.newWriter("keyed", func(w *writer) { w.followed = []string{"keep"} }, (*writer).changeKeyed)
	w.main.appliedOnAll()
	for _, t := range append(w.lossyTopics(), w.orders.followed()) {
		w.followKeys(t, "")
		first := func() []partition { return t.partitions()[:1] }
		w.followKeys(followed{t.name, first}, "/0")
	}
}

// followKeys follows a topic, or with a suffix for the path its first partition.
func (w *world) followKeys(t followed, suffix string) {
	keys := someKeys()
	s := &eventSource{account: w.main.newAccount("keyed-events", t.withKeys(keys)), topic: t.name}
	s.next, s.filter = map[place]uint64{}, "&"+url.Values{"any_key": keys}.Encode()
	w.main.run("keyed-events-"+t.name+suffix, func(*client.Client) error {
		return s.follow(pick(w.main.founders...), "/broker/consume/"+t.name+"/stream"+suffix)
	})
}

// changeKeyed appends messages with keys to a topic, and now and then deletes the oldest.
func (w *writer) changeKeyed() {
	if oneIn(15) {
		w.deleteBefore("keep", rand.N(2))
		return
	}
	var changes []change
	for range 1 + rand.N(3) {
		m := w.upTo(2000)
		key, p := w.someKey()
		m.key = key
		changes = append(changes, w.append("keep", p, m))
	}
	w.atomic(changes...)
}

// someKeys are of those that producers and writers use.
func someKeys() (keys []string) {
	for n := rand.N(3); n < 100; n += 1 + rand.N(5) {
		keys = append(keys, fmt.Sprint("k", n))
	}
	return keys
}

// withKeys is the topic as a reader with these keys must see it. Other messages become tombstones, which no reader has
// to get. One that gets them all the same is found to have got what is not stored.
func (t followed) withKeys(keys []string) followed {
	return followed{t.name, func() (filtered []partition) {
		for _, p := range t.partitions() {
			p.messages = slices.Clone(p.messages)
			for offset, m := range p.messages {
				if !slices.Contains(keys, m.key) {
					other := *m
					other.null = true
					p.messages[offset] = &other
				}
			}
			filtered = append(filtered, p)
		}
		return filtered
	}}
}
