//go:build sim

package simulation

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"ayder/client"
	"ayder/test/testkit"
)

// filler is what values are cut from. One half compresses well, and the other hardly.
var filler = sync.OnceValue(func() []byte {
	random, b := rand.New(rand.NewPCG(1, 2)), make([]byte, 0, 2<<20)
	for len(b) < 1<<20 {
		b = fmt.Appendf(b, "sensor=%d temperature=%d state=ok ", random.IntN(50), random.IntN(40))
	}
	for len(b) < 2<<20 {
		b = append(b, byte('a'+random.IntN(26)))
	}
	return b
})

// message stands for a message or a key's value. No two have the same bytes, so readers are judged by what they have
// got, and not by offsets, which a restore gives out again.
type message struct {
	id, size int
	key      string
	null     bool
	sent     time.Time

	labelled bool      // it has headers, of which one is its id
	time     time.Time // its own timestamp, or zero
	delay    time.Duration

	acknowledged time.Time // when a ledger has learned that, or zero

	// These hold in whichever history they were set.
	mayGoAt    time.Time // from when retention or a deletion may take it; zero: never
	superseded bool      // compaction may remove it
	deleted    bool      // by a tombstone, in whichever partition
}

const valueHead, labelHeader = `{"n":`, "id"

func (w *world) newMessage(size int) *message {
	m := &message{id: len(w.messages), size: size, sent: time.Now()}
	w.messages = append(w.messages, m)
	return m
}

func (m *message) String() string { return fmt.Sprint("message ", m.id) }

// byID ranges over a map in the same order in every run. That of a large map depends on its keys' addresses.
func byID[V any](values map[*message]V) iter.Seq2[*message, V] {
	return func(yield func(*message, V) bool) {
		for _, m := range slices.SortedFunc(maps.Keys(values), func(a, b *message) int { return a.id - b.id }) {
			if !yield(m, values[m]) {
				return
			}
		}
	}
}

// value is JSON, for pipelines.
func (m *message) value() []byte {
	if m.null {
		return nil
	}
	at := m.id * 7919 % (len(filler()) - m.size)
	return fmt.Appendf(nil, `%s%d,"text":"%s"}`, valueHead, m.id, filler()[at:at+m.size])
}

func (m *message) forClient() client.Message {
	c := client.Message{Value: m.value(), Null: m.null, Time: m.time, Delay: m.delay}
	if m.labelled {
		c.Headers = map[string]string{labelHeader: fmt.Sprint(m.id), "empty": ""}
	}
	if m.key != "" {
		c.Key = []byte(m.key)
	}
	return c
}

// identify finds the message of a value. Any other bytes are a finding.
func (w *world) identify(value []byte) *message {
	number, _, _ := bytes.Cut(bytes.TrimPrefix(value, []byte(valueHead)), []byte(","))
	id, err := strconv.Atoi(string(number))
	if err != nil || id < 0 || id >= len(w.messages) || !bytes.Equal(value, w.messages[id].value()) {
		w.found("nobody has written %.80q", value)
	}
	return w.messages[id]
}

// mayGoFrom lets a message be deleted from that time on, unless it may be earlier.
func (m *message) mayGoFrom(t time.Time) {
	if m.mayGoAt.IsZero() || t.Before(m.mayGoAt) {
		m.mayGoAt = t
	}
}

func (m *message) mayBeGone(at time.Time) bool { return !m.mayGoAt.IsZero() && !m.mayGoAt.After(at) }

// partition is a list of messages by offset. In what a server holds, those that are gone, and tombstones, are nil.
type partition struct {
	messages []*message
	floor    int
	present  map[int]string // only of a server: the keys of the messages and tombstones that it has, by offset
}

// view reads from one node, or from whichever leads.
type view struct {
	*world
	client *client.Client
	query  string // that every request gets
}

func (n *node) view() view { return view{n.w, n.direct(), ""} }
func (s *site) view() view { return view{s.world, s.admin(), "&consistency=leader"} }

func (v view) get(path, query string, result any) error {
	return call(v.client, "GET", path+"?"+query+v.query, "", result)
}

// topic reads all that a topic holds.
func (v view) topic(name string) ([]partition, error) {
	var described struct {
		Ranges []client.Range `json:"partition_list"`
	}
	if err := v.get("/broker/topics/"+name, "", &described); err != nil {
		return nil, err
	}
	all := make([]partition, len(described.Ranges))
	for i, r := range described.Ranges {
		p := &all[i]
		*p = partition{make([]*message, r.Next), int(r.Earliest), map[int]string{}}
		err := v.each(name, i, r, func(got *testkit.Message) {
			p.present[int(got.Offset)] = string(got.KeyB64)
			if len(got.ValueB64) > 0 {
				p.messages[got.Offset] = v.identify(got.ValueB64)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// resetPage is a page with its notices.
type resetPage struct {
	testkit.Page
	Resets []client.OffsetReset
}

func (v view) page(topic string, at client.Position, limit int) (page resetPage, _ error) {
	path := fmt.Sprintf("/broker/consume/%s/check/%d", topic, at.Partition)
	err := v.get(path, fmt.Sprintf("encoding=b64&limit=%d&offset=%d", limit, at.Offset), &page)
	return page, err
}

// each visits the messages of a partition within a range. It fails if retention has taken some meanwhile.
func (v view) each(topic string, partition int, r client.Range, visit func(*testkit.Message)) error {
	for from := r.Earliest; from < r.Next; {
		page, err := v.page(topic, client.Position{Partition: partition, Offset: from}, int(min(r.Next-from, 1000)))
		if err != nil {
			return err
		}
		hasAll := uint64(len(page.Messages)) == r.Next-from // and may tell of a gap that follows the range
		if page.Next <= from || (page.Resets != nil && !hasAll) {
			return fmt.Errorf("%s/%d: the page at offset %d of %d ends at %d: %v",
				topic, partition, from, r.Next, page.Next, page.Resets)
		}
		for i := range page.Messages {
			if page.Messages[i].Offset < r.Next {
				visit(&page.Messages[i])
			}
		}
		from = page.Next
	}
	return nil
}

// count returns how often a topic holds each message.
func (v view) count(topic string) (map[*message]int, error) {
	all, err := v.topic(topic)
	counts := map[*message]int{}
	for _, p := range all {
		for _, m := range p.messages {
			if m != nil {
				counts[m]++
			}
		}
	}
	return counts, err
}
