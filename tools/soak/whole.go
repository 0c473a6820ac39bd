package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"ayder/test/testkit"
)

// wholeReader reads all partitions of its own topic at once, mostly through a filter. It takes turns between pages and
// server-sent events, each from the cursor that the last one left. Exactly the messages that match must come, in the
// order of their partitions.
type wholeReader struct {
	*client
	owned
}

var wholeWork = []string{"page", "events"}

// reading is one pass over the topic.
type reading struct {
	*owned
	due    map[int][]int // by partition, the offsets that are still to come; no list is empty
	cursor string
}

func newWholeReader(c *client) workload { return &wholeReader{c, owned{topic: c.name}} }

func (w *wholeReader) audit() error { return w.compareAll(w.client) }

func (w *wholeReader) step() (err error) {
	switch n := w.messages(); {
	case w.parts == nil:
		w.parts = make([]part, 1+w.random.IntN(6))
		_, err = w.do(post("/broker/topics", `{"name":%q,"partitions":%d}`, w.topic, len(w.parts)), 201)
	case n > eventsMax:
		w.parts = nil
		_, err = w.do(remove("/broker/topics/"+w.topic), 200)
	case n > 0 && w.oneIn(3):
		err = w.readAll(w.filter())
	default:
		err = w.produce(note{w.topic, w.name, n + 1, !w.oneIn(4), !w.oneIn(4), w.random.IntN(padMax)})
	}
	return err
}

func (w *wholeReader) produce(n note) error {
	q := post(fmt.Sprintf("/broker/topics/%s/produce?partition=%d&keep_headers=id", w.topic, n.Pad%len(w.parts)),
		"%s", n.value())
	if n.Key {
		q.target += "&key=" + n.id()
	}
	if n.Header {
		q.header = "Id: " + n.id() + "\r\n"
	}
	var a testkit.Append
	if err := w.json(q, &a); err != nil {
		return err
	}
	return w.stored([]note{n}, a.Partition, a.Offset, a.Durable)
}

// filter chooses one, as the server takes it and as the oracle does.
func (w *wholeReader) filter() (query string, matches func(note) bool) {
	id := fmt.Sprint(w.name, "-", 1+w.random.IntN(w.messages()))
	prefix := id[:len(id)-1]
	switch w.random.IntN(4) {
	case 0:
		return "&key=" + id, func(n note) bool { return n.Key && n.id() == id }
	case 1:
		return "&key_prefix=" + prefix, func(n note) bool { return n.Key && strings.HasPrefix(n.id(), prefix) }
	case 2:
		return "&header=Id:" + id, func(n note) bool { return n.Header && n.id() == id }
	}
	return "", func(note) bool { return true }
}

func (w *wholeReader) readAll(filter string, matches func(note) bool) (err error) {
	r := reading{owned: &w.owned, due: map[int][]int{}}
	for p := range w.parts {
		for offset, n := range w.parts[p].notes {
			if matches(n) {
				r.due[p] = append(r.due[p], offset)
			}
		}
	}
	q := get("/broker/consume/%s/whole?encoding=b64%s", w.topic, filter)
	for more := true; more && err == nil; {
		if len(r.due) > 0 && w.oneIn(2) {
			err = w.events(q, &r)
		} else {
			more, err = w.nextPage(q, &r)
		}
	}
	if err == nil && len(r.due) > 0 {
		err = fmt.Errorf("%v: these offsets never came: %v", q, r.due)
	}
	return err
}

func (w *wholeReader) nextPage(q request, r *reading) (more bool, err error) {
	q.target += fmt.Sprint("&limit=", 1+w.random.IntN(50))
	if r.cursor != "" {
		q.target += "&cursor=" + r.cursor
	}
	var page struct {
		testkit.Page
		Cursor string
	}
	if err := w.json(q, &page); err != nil {
		return false, err
	}
	for _, m := range page.Messages {
		if err := r.receive(m); err != nil {
			return false, fmt.Errorf("%v: %w", q, err)
		}
	}
	w.countWork("page")
	r.cursor = page.Cursor
	return page.Truncated, nil
}

// events hangs up only between two events, where the cursor belongs to what has come.
func (w *wholeReader) events(q request, r *reading) error {
	q.header = "Accept: text/event-stream\r\n"
	if r.cursor != "" {
		q.header += "Last-Event-ID: " + r.cursor + "\r\n"
	}
	return w.stream(q, func(line string) (bool, error) {
		switch name, value, _ := strings.Cut(line, ":"); name {
		case "id":
			r.cursor = strings.TrimSpace(value)
		case "data":
			var m testkit.Message
			if err := json.Unmarshal([]byte(value), &m); err != nil {
				return false, err
			}
			w.countWork("events")
			return false, r.receive(m)
		}
		return line == "" && (len(r.due) == 0 || w.oneIn(20)), nil
	})
}

func (r *reading) receive(m testkit.Message) error {
	due := r.due[m.Partition]
	if slices.Index(due, int(m.Offset)) != 0 {
		return fmt.Errorf("partition %d: offset %d came, but these are due: %v", m.Partition, m.Offset, due)
	}
	r.due[m.Partition] = due[1:]
	if len(due) == 1 {
		delete(r.due, m.Partition)
	}
	return r.compare(m.Partition, due[0], []testkit.Message{m})
}
