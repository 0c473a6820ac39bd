package main

import (
	"fmt"
	"hash/maphash"
	"maps"

	"ayder/test/testkit"
)

// sum is the hash of a value.
type sum uint64

var sumSeed = maphash.MakeSeed()

func sumOf(value []byte) sum { return sum(maphash.Bytes(sumSeed, value)) }

// place is where a value is stored. Without a topic, offset is the number of a key.
type place struct {
	topic     string
	partition int
	offset    uint64
}

func (p place) isKey() bool { return p.topic == "" }

// String is for findings; for a key it is also the path of its calls.
func (p place) String() string {
	if p.isKey() {
		return fmt.Sprintf("/kv/test/k%d", p.offset)
	}
	return fmt.Sprintf("topic %s partition %d offset %d", p.topic, p.partition, p.offset)
}

// write is an acknowledged value.
type write struct {
	place
	sum   sum
	index uint64 // of its frame
}

// ledger is what the server has acknowledged. Every value is random, so its hash identifies it wherever it turns up: in
// a response, a segment or a backup. A key of the key-value store counts as a place like an offset, except that it is
// written more than once.
type ledger struct {
	live    map[place]write   // what a reader must get
	past    map[sum]write     // also what was deleted or replaced: it returns if the frame that did so is lost
	created map[string]uint64 // by topic, the index of its first message
}

func newLedger() *ledger { return &ledger{map[place]write{}, map[sum]write{}, map[string]uint64{}} }

func (l *ledger) clone() *ledger {
	return &ledger{maps.Clone(l.live), maps.Clone(l.past), maps.Clone(l.created)}
}

func (l *ledger) add(w write) {
	if !w.isKey() { // an offset that is given out again: its first message is of another history
		maps.DeleteFunc(l.past, func(_ sum, old write) bool { return old.place == w.place })
	}
	l.live[w.place], l.past[w.sum] = w, w
	if l.created[w.topic] == 0 {
		l.created[w.topic] = w.index
	}
}

func (l *ledger) drop(gone func(place) bool) {
	maps.DeleteFunc(l.live, func(p place, _ write) bool { return gone(p) })
}

// adopt goes on from what a repair has left.
func (l *ledger) adopt(c contents) {
	clear(l.live)
	for p, s := range c.values {
		l.live[p] = write{p, s, l.past[s].index}
		l.past[s] = l.live[p] // its topic may have a new name
	}
	maps.DeleteFunc(l.created, func(topic string, _ uint64) bool { return !c.topics[topic] })
}

// contents are all that a server gives to its readers.
type contents struct {
	topics map[string]bool
	values map[place]sum
}

func (n *node) contents() (contents, error) {
	c := contents{map[string]bool{}, map[place]sum{}}
	var list struct{ Topics []struct{ Topic string } }
	if err := n.Call("GET", "/broker/topics", nil, &list); err != nil {
		return c, err
	}
	for _, t := range list.Topics {
		c.topics[t.Topic] = true
		if err := n.readTopic(t.Topic, c.values); err != nil {
			return c, err
		}
	}
	for key := range uint64(keys) {
		p := place{offset: key}
		switch a, err := n.Get(p.String() + "?raw=1"); {
		case err != nil:
			return c, err
		case a.Status == 200:
			c.values[p] = sumOf(a.Body)
		case a.Status != 404:
			return c, fmt.Errorf("GET %v: %s", p, a.String())
		}
	}
	return c, nil
}

// span is the offsets that a partition has.
type span struct {
	First uint64 `json:"earliest_offset"`
	Next  uint64 `json:"next_offset"`
}

func (n *node) spans(topic string) ([]span, error) {
	var t struct {
		List []span `json:"partition_list"`
	}
	err := n.Call("GET", "/broker/topics/"+topic, nil, &t)
	return t.List, err
}

func (n *node) readTopic(topic string, into map[place]sum) error {
	spans, err := n.spans(topic)
	for i := 0; err == nil && i < len(spans); i++ {
		_, err = n.Each(topic, i, spans[i].First, func(m *testkit.Message) error {
			into[place{topic, i, m.Offset}] = sumOf(m.ValueB64)
			return nil
		})
	}
	return err
}
