package main

import (
	"encoding/json"
	"fmt"
	"strings"

	"ayder/test/testkit"
)

// eventClient sends CloudEvents to topics that its first event creates. It resends some, alone or with others, and they
// must be stored once. At the end it reads each event at the position that the response gave, and checks its attributes
// and data, both of which identify it.
type eventClient struct {
	*client
	topics int
	n      int // events so far
	places map[place]int
}

// place is where an event is.
type place struct{ partition, offset int }

func newEventClient(c *client) workload { return &eventClient{client: c, places: map[place]int{}} }

func (e *eventClient) topic() string   { return fmt.Sprintf("%s.%d", e.name, e.topics) }
func (e *eventClient) id(n int) string { return fmt.Sprintf("%s-%d", e.name, n) }

func (e *eventClient) step() error {
	switch n := len(e.places); {
	case n > eventsMax:
		return e.next()
	case n > 0 && e.oneIn(20):
		return e.batch()
	}
	return e.binary()
}

// next turns to a new topic.
func (e *eventClient) next() error {
	if err := e.audit(); err != nil {
		return err
	}
	_, err := e.do(remove("/broker/topics/"+e.topic()), 200)
	e.topics++
	clear(e.places)
	return err
}

// binary sends an event whose attributes are headers. One that is large when inflated waits for that before it is
// stored.
func (e *eventClient) binary() error {
	e.n++
	id, pad := e.id(e.n), eventLargePad
	if e.oneIn(8) {
		pad = 0
	}
	q := post("/cloudevents/"+e.topic(), `{"id":%q,"pad":%q}`, id, strings.Repeat("x", pad))
	q.header = fmt.Sprintf("Content-Type: application/json\r\nce-specversion: 1.0\r\nce-type: t\r\nce-source: /%s\r\n"+
		"ce-id: %s\r\nce-subject: %s\r\n", e.name, id, id)
	if pad > 0 {
		q = q.zipped()
	}
	requests := []request{q}
	if e.oneIn(8) {
		requests = append(requests, q)
	}
	for i, q := range requests {
		var a testkit.Append
		if err := e.json(q, &a); err != nil {
			return err
		}
		at := place{a.Partition, int(a.Offset)}
		if was, known := e.places[at]; a.Duplicate != (i > 0) || known != (i > 0) || (known && was != e.n) {
			return fmt.Errorf("event %d of %s, sent %d times: %+v", e.n, e.name, i+1, a)
		}
		e.places[at] = e.n
	}
	return nil
}

// batch sends some events again, with one that is new.
func (e *eventClient) batch() error {
	partition := -1
	var places []place
	var events []string
	add := func(n int) {
		events = append(events,
			fmt.Sprintf(`{"specversion":"1.0","type":"t","source":"/%s","id":%q,"subject":%q,"data":{"id":%q}}`,
				e.name, e.id(n), e.id(n), e.id(n)))
	}
	for at, n := range e.places {
		if partition < 0 {
			partition = at.partition
		}
		if at.partition == partition && len(places) < 5 {
			places = append(places, at)
			add(n)
		}
	}
	e.n++
	add(e.n)
	q := post(fmt.Sprintf("/cloudevents/%s?partition=%d", e.topic(), partition), "[%s]", strings.Join(events, ","))
	q.header = "Content-Type: application/cloudevents-batch+json\r\n"
	var a struct {
		Duplicates, Partition int
		Offsets               []int
	}
	if err := e.json(q, &a); err != nil {
		return err
	}
	if a.Duplicates != len(places) || len(a.Offsets) != len(events) || a.Partition != partition {
		return fmt.Errorf("%v: %d events were there before, not %+v", q, len(places), a)
	}
	for i, at := range places {
		if at.offset != a.Offsets[i] {
			return fmt.Errorf("%v: event %d is at %v, not %d", q, i, at, a.Offsets[i])
		}
	}
	e.places[place{partition, a.Offsets[len(places)]}] = e.n
	return nil
}

// audit reads all events of the topic.
func (e *eventClient) audit() error {
	if len(e.places) == 0 {
		return nil
	}
	found := 0
	for partition := range defaultPartitions {
		r, err := e.do(get("/cloudevents/%s?limit=1000&partition=%d&max_bytes=16000000", e.topic(), partition), 200)
		if err != nil {
			return err
		}
		var got []struct {
			ID, Source, Subject string
			Data                struct{ ID string }
		}
		if err := json.Unmarshal(r.Body, &got); err != nil {
			return err
		}
		for offset, g := range got {
			at := place{partition, offset}
			if id := e.id(e.places[at]); g.ID != id || g.Source != "/"+e.name || g.Subject != id || g.Data.ID != id {
				return fmt.Errorf("%s has at %v not event %s, but one with the id %q, source %q, "+
					"subject %q and the data of %q",
					e.topic(), at, id, g.ID, g.Source, g.Subject, g.Data.ID)
			}
		}
		found += len(got)
	}
	if found != len(e.places) {
		return fmt.Errorf("%s has %d events, not %d", e.topic(), found, len(e.places))
	}
	return nil
}
