package main

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"ayder/test/testkit"
)

// logClient produces to its own topic in every supported way, with pipelined requests, and reads it back in every way.
// Occasionally it deletes old messages, adds partitions, or recreates the topic, possibly as a rocket topic.
type logClient struct {
	*client
	owned
	n         int // messages so far, of all topics
	noRockets bool
}

var (
	errStatus    = errors.New("this should not be the answer")
	errDuplicate = errors.New("this should not be a duplicate, or has not the first one's offset")
	errCount     = errors.New("messages are missing")
)

func newLogClient(c *client) workload { return &logClient{client: c, owned: owned{topic: c.name}} }

func (l *logClient) step() error {
	switch n := l.random.IntN(100); {
	case len(l.parts) == 0 || l.messages() > logMessagesMax:
		return l.recreate()
	case n < 50:
		return l.produce()
	case n < 90:
		return l.consume(l.random.IntN(len(l.parts)))
	case n < 94:
		return l.commit(l.random.IntN(len(l.parts)))
	case n < 97:
		return l.cut(l.random.IntN(len(l.parts)))
	case n < 99:
		return l.grow()
	}
	return l.describe()
}

func (l *logClient) audit() error { return l.compareAll(l.client) }

func (l *logClient) recreate() error {
	if l.parts != nil {
		if err := l.compareAll(l.client); err != nil {
			return err
		}
		if _, err := l.do(remove("/broker/topics/"+l.topic), 200); err != nil {
			return err
		}
	}
	mode := "sealed"
	if l.rocket = !l.noRockets && l.oneIn(4); l.rocket {
		mode = "rocket"
	}
	l.parts = make([]part, 1+l.random.IntN(12))
	_, err := l.do(post("/broker/topics", `{"name":%q,"partitions":%d,"mode":%q}`, l.topic, len(l.parts), mode), 201)
	return err
}

// appending is a request to store notes, and what its answer has to be.
type appending struct {
	request
	notes     []note
	repeated  bool // sent for the second time
	misplaced bool // with an expected_offset that is not the next
}

func (l *logClient) produce() error {
	if !l.rocket && l.oneIn(8) {
		return l.route()
	}
	var all []appending
	var requests []request
	for range 1 + l.random.IntN(5) {
		a := l.compose(l.random.IntN(len(l.parts)))
		all = append(all, a)
		if strings.Contains(a.target, "idempotency_key") && l.oneIn(2) {
			a.repeated = true
			all = append(all, a)
		}
	}
	for _, a := range all {
		requests = append(requests, a.request)
	}
	answers, err := l.send(requests...)
	if err != nil {
		return err
	}
	for i := range all {
		if err := l.judge(&all[i], &answers[i]); err != nil {
			return fmt.Errorf("%v: %s: %w", requests[i], answers[i].String(), err)
		}
	}
	return nil
}

// route sends a batch with route=key. A refusal may leave a part of it stored, so it is repeated until it succeeds.
func (l *logClient) route() error {
	notes := make([]note, 1+l.random.IntN(20))
	for i := range notes {
		l.n++
		notes[i] = note{Topic: l.topic, Writer: l.name, N: l.n, Key: !l.oneIn(4), Pad: l.random.IntN(padMax)}
	}
	q := post("/broker/topics/"+l.topic+"/produce-ndjson?envelope=1&route=key&idempotency_key="+notes[0].id(), "")
	q.body = envelopes(notes)
	var got struct {
		testkit.Append
		Offsets    []uint64
		Partitions []int
	}
	err := l.json(q, &got)
	if err == nil && got.Partitions == nil {
		return l.stored(notes, got.Partition, got.First, got.Durable)
	}
	for i := 0; i < len(notes) && err == nil; i++ {
		err = l.stored(notes[i:i+1], got.Partitions[i], got.Offsets[i], got.Durable)
	}
	return err
}

func (l *logClient) compose(partition int) (a appending) {
	n := note{Topic: l.topic, Writer: l.name, Key: l.oneIn(2), Header: l.oneIn(2), Pad: l.random.IntN(padMax)}
	call, lines := "produce", 1
	if l.oneIn(20) {
		n.Pad = l.random.IntN(largePad)
	} else if l.oneIn(4) {
		call, lines = "produce-ndjson", 1+l.random.IntN(20)
	}
	for range lines {
		l.n++
		n.N = l.n
		a.notes = append(a.notes, n)
	}
	a.request = post("/broker/topics/"+l.topic+"/"+call, "")
	query := []string{fmt.Sprintf("ts_ms=%d", l.n)}
	if call == "produce" {
		a.body = n.value()
		if n.Key {
			query = append(query, "key="+n.id())
		}
		if n.Header {
			a.header = "X-Ayder-H-Id: " + n.id() + "\r\n"
		}
	} else {
		a.body = envelopes(a.notes)
		query = append(query, "envelope=1", "format="+[]string{"ndjson", "json"}[l.random.IntN(2)])
	}
	if l.oneIn(3) {
		return l.finish(a, query)
	}
	query = append(query, fmt.Sprintf("partition=%d", partition))
	switch {
	case !l.rocket && l.oneIn(4):
		query = append(query, "idempotency_key="+n.id())
	case l.oneIn(8):
		a.misplaced = true
		query = append(query, fmt.Sprintf("expected_offset=%d", len(l.parts[partition].notes)+logMessagesMax*10))
	}
	return l.finish(a, query)
}

func (l *logClient) finish(a appending, query []string) appending {
	if l.oneIn(8) {
		query = append(query, fmt.Sprintf("timeout_ms=%d", l.random.IntN(3)))
	}
	a.target += "?" + strings.Join(query, "&")
	if l.oneIn(4) {
		a.request = a.zipped()
	}
	return a
}

func envelopes(notes []note) []byte {
	var b bytes.Buffer
	for _, n := range notes {
		fmt.Fprintf(&b, `{"value":%s,"ts_ms":%d`, n.value(), n.N)
		if n.Key {
			fmt.Fprintf(&b, `,"key":%q`, n.id())
		}
		if n.Header {
			fmt.Fprintf(&b, `,"headers":{"Id":%q}`, n.id())
		}
		b.WriteString("}\n")
	}
	return b.Bytes()
}

func (l *logClient) judge(a *appending, r *testkit.Response) error {
	if r.Status == 503 || (a.misplaced && r.Status == 412) {
		return nil
	}
	var got testkit.Append
	if r.Status != 200 || a.misplaced {
		return errStatus
	}
	if err := r.JSON(&got); err != nil {
		return err
	}
	if got.Count > 0 {
		got.Offset = got.First
	}
	if got.Duplicate {
		p := &l.parts[got.Partition]
		if !a.repeated || int(got.Offset) >= len(p.notes) || p.notes[got.Offset] != a.notes[0] {
			return errDuplicate
		}
		return nil
	}
	if max(1, got.Count) != len(a.notes) {
		return errCount
	}
	return l.stored(a.notes, got.Partition, got.Offset, got.Durable)
}

// consume reads from a place that the client chooses, as one of the many ways of saying so has it.
func (l *logClient) consume(partition int) error {
	p := &l.parts[partition]
	if p.sure == p.floor {
		return l.await(partition)
	}
	at, limit := p.floor+l.random.IntN(p.sure-p.floor), 1+l.random.IntN(50)
	q := get("/broker/consume/%s/%s/%d?encoding=b64&limit=", l.topic, l.name, partition)
	stream := func(accept string) { // one that ends
		q.header = "Accept: " + accept + "\r\n"
		limit = min(limit, p.sure-at)
	}
	from := fmt.Sprintf("&offset=%d", at)
	switch l.random.IntN(7) {
	case 0:
		from, at = "", max(p.floor, p.committed)
	case 1:
		from = fmt.Sprintf("&from_ts_ms=%d", p.notes[at].N)
	case 2:
		stream("text/event-stream")
	case 3:
		stream("application/x-ndjson")
	case 4:
		return l.await(partition)
	}
	q.target += fmt.Sprint(limit, from)
	page, err := l.page(q)
	if err == nil {
		err = l.compare(partition, at, page.Messages)
	}
	if err == nil && page.Count == 0 && at < p.sure {
		err = errCount
	}
	if err != nil {
		return fmt.Errorf("%v: %w", q, err)
	}
	return nil
}

// await waits at the end of a partition, where nothing comes, unless an answer came before its message was stored.
func (l *logClient) await(partition int) error {
	p := &l.parts[partition]
	page, err := l.page(get("/broker/consume/%s/%s/%d?encoding=b64&offset=latest&wait_ms=%d",
		l.topic, l.name, partition, l.random.IntN(50)))
	if err == nil && (int(page.Next) < p.sure || int(page.Next) > len(p.notes)) {
		err = fmt.Errorf("%s, partition %d: the end is %d, not %d to %d",
			l.topic, partition, page.Next, p.sure, len(p.notes))
	}
	if err != nil {
		return err
	}
	return l.compare(partition, int(page.Next)-page.Count, page.Messages)
}

// commit reads first. In a topic that was made anew, or after a restore, the server refuses a commit without a history
// until the group has read the partition.
func (l *logClient) commit(partition int) error {
	if err := l.consume(partition); err != nil {
		return err
	}
	p := &l.parts[partition]
	offset := l.random.IntN(p.sure + 1)
	_, err := l.do(post("/broker/commit", `{"topic":%q,"group":%q,"partition":%d,"offset":%d}`,
		l.topic, l.name, partition, offset), 200)
	p.committed = max(p.committed, offset)
	return err
}

func (l *logClient) cut(partition int) error {
	p := &l.parts[partition]
	offset := l.random.IntN(p.sure + 1)
	var cut struct {
		Deleted int `json:"deleted_count"`
	}
	err := l.json(post("/broker/delete-before", `{"topic":%q,"partition":%d,"before_offset":%d}`,
		l.topic, partition, offset), &cut)
	if err == nil && cut.Deleted != max(0, offset-p.floor) {
		err = fmt.Errorf("%s, partition %d: %d messages were deleted between %d and %d",
			l.topic, partition, cut.Deleted, p.floor, offset)
	}
	p.floor = max(p.floor, offset)
	return err
}

func (l *logClient) grow() error {
	l.parts = append(l.parts, part{})
	_, err := l.do(post("/broker/topics/"+l.topic+"/partitions", `{"partitions":%d}`, len(l.parts)), 200)
	return err
}

func (l *logClient) describe() error {
	var d struct {
		List []struct {
			Floor int `json:"earliest_offset"`
			End   int `json:"next_offset"`
		} `json:"partition_list"`
	}
	if err := l.json(get("/broker/topics/%s", l.topic), &d); err != nil {
		return err
	}
	if len(d.List) != len(l.parts) {
		return fmt.Errorf("%s has %d partitions, not %d", l.topic, len(d.List), len(l.parts))
	}
	for i := range l.parts {
		if p := &l.parts[i]; d.List[i].Floor != p.floor || d.List[i].End < p.sure || d.List[i].End > len(p.notes) {
			return fmt.Errorf("%s, partition %d: described as %+v, not from %d to %d",
				l.topic, i, d.List[i], p.floor, p.sure)
		}
	}
	return nil
}
