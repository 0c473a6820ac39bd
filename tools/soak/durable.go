package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"ayder/test/testkit"
)

// durableClient owns a few Durable Streams of JSON messages, some of which are forks of others.
type durableClient struct {
	*client
	n       int // messages and streams so far
	streams []*durableStream
}

type durableStream struct {
	path   string
	notes  []note
	ends   []streamEnd // of the creation and of every append
	depth  int         // how many forks lie between it and an original stream
	closed bool

	epoch, seq int     // of the producer's next append
	last       request // the producer's last append
}

// streamEnd is an offset, and how many messages come before it.
type streamEnd struct {
	offset string
	count  int
}

const jsonType = "Content-Type: application/json\r\n"

var durableWork = []string{"append", "repeat", "refusal", "read", "poll", "events", "close", "fork", "delete"}

func newDurableClient(c *client) workload { return &durableClient{client: c} }

func (s *durableStream) tail() streamEnd { return s.ends[len(s.ends)-1] }

func (d *durableClient) step() error {
	if len(d.streams) == 0 {
		return d.create(&durableStream{}, "")
	}
	s := d.streams[d.random.IntN(len(d.streams))]
	from := s.ends[d.random.IntN(len(s.ends))]
	switch n := d.random.IntN(100); {
	case len(d.streams) > streamsMax || len(s.notes) > streamMessagesMax || n < 4:
		return d.delete(s)
	case n < 7:
		return d.create(&durableStream{}, "")
	case n < 12 && s.depth < forkDepthMax:
		return d.fork(s, from)
	case n < 30:
		return d.read(s, from)
	case s.closed:
		_, err := d.do(d.compose(s, []note{{}}), 409)
		return err
	case n < 34:
		return d.close(s)
	case n < 42:
		return d.poll(s)
	case n < 50:
		return d.events(s, from)
	case n < 60:
		return d.repeat(s)
	}
	return d.append(s)
}

// audit also repeats each producer's last append, which must be recognized after a restart too.
func (d *durableClient) audit() error {
	for _, s := range d.streams {
		if err := cmp.Or(d.repeat(s), d.read(s, streamEnd{offset: "-1"})); err != nil {
			return err
		}
	}
	return d.steps(d)
}

func (d *durableClient) create(s *durableStream, header string) error {
	d.n++
	s.path = fmt.Sprintf("/v1/stream/%s/%d", d.name, d.n)
	r, err := d.do(request{method: "PUT", target: s.path, header: jsonType + header}, 201)
	s.ends = append(s.ends, streamEnd{r.Header.Get("Stream-Next-Offset"), len(s.notes)})
	d.streams = append(d.streams, s)
	return err
}

// fork keeps the source's offsets up to the fork point, because they are valid in the fork as well.
func (d *durableClient) fork(source *durableStream, at streamEnd) error {
	d.countWork("fork")
	s := &durableStream{
		notes: slices.Clone(source.notes[:at.count]), depth: source.depth + 1,
		ends: slices.Clone(source.ends[:slices.Index(source.ends, at)]),
	}
	return d.create(s, fmt.Sprintf("Stream-Forked-From: %s\r\nStream-Fork-Offset: %s\r\n", source.path, at.offset))
}

// delete expects 410 afterwards if the stream still has forks.
func (d *durableClient) delete(s *durableStream) error {
	d.countWork("delete")
	d.streams = slices.DeleteFunc(d.streams, func(other *durableStream) bool { return other == s })
	err := d.read(s, streamEnd{offset: "-1"})
	if err == nil {
		_, err = d.do(remove(s.path), 204)
	}
	if err == nil {
		_, err = d.do(get("%s", s.path), 404, 410)
	}
	return err
}

func (d *durableClient) close(s *durableStream) error {
	d.countWork("close")
	s.closed = true
	_, err := d.do(request{method: "POST", target: s.path, header: "Stream-Closed: true\r\n"}, 204)
	return err
}

func (d *durableClient) compose(s *durableStream, notes []note) request {
	values := make([][]byte, len(notes))
	for i := range notes {
		values[i] = notes[i].value()
	}
	q := post(s.path, "[%s]", bytes.Join(values, []byte(",")))
	q.header = jsonType
	return q
}

func (d *durableClient) asProducer(q request, epoch, seq int) request {
	q.header += fmt.Sprintf("Producer-Id: %s\r\nProducer-Epoch: %d\r\nProducer-Seq: %d\r\n", d.name, epoch, seq)
	return q
}

func (d *durableClient) append(s *durableStream) error {
	d.countWork("append")
	notes := make([]note, 1+d.random.IntN(4))
	for i := range notes {
		d.n++
		notes[i] = note{Writer: d.name, N: d.n, Pad: d.random.IntN(padMax)}
	}
	if d.oneIn(100) {
		notes[0].Pad = d.random.IntN(largePad)
	}
	q, status := d.compose(s, notes), 204
	if d.oneIn(2) {
		if d.oneIn(8) {
			s.epoch, s.seq = s.epoch+1, 0
		}
		q, status = d.asProducer(q, s.epoch, s.seq), 200
		s.last, s.seq = q, s.seq+1
	}
	r, err := d.do(q, status)
	before, offset := s.tail().offset, r.Header.Get("Stream-Next-Offset")
	if err == nil && offset <= before {
		err = fmt.Errorf("%s: offset %s follows %s", s.path, offset, before)
	}
	s.notes = append(s.notes, notes...)
	s.ends = append(s.ends, streamEnd{offset, len(s.notes)})
	return err
}

// repeat sends a producer's appends that must not be stored: its last one, one after a gap, and one of an old epoch.
func (d *durableClient) repeat(s *durableStream) error {
	if s.seq == 0 || s.closed {
		return nil
	}
	d.countWork("repeat")
	if _, err := d.do(s.last, 204); err != nil {
		return err
	}
	d.countWork("refusal")
	q, status := d.asProducer(d.compose(s, []note{{}}), s.epoch, s.seq+1), 409
	if s.epoch > 0 && d.oneIn(2) {
		q, status = d.asProducer(d.compose(s, []note{{}}), s.epoch-1, s.seq), 403
	}
	_, err := d.do(q, status)
	return err
}

// read reads page after page, to the tail.
func (d *durableClient) read(s *durableStream, from streamEnd) error {
	d.countWork("read")
	for {
		r, err := d.do(get("%s?offset=%s", s.path, from.offset), 200)
		if err == nil {
			from, err = s.page(from, &r)
		}
		if err != nil || from.count == len(s.notes) {
			return err
		}
	}
}

// poll waits at the tail on a second connection, and then appends.
func (d *durableClient) poll(s *durableStream) error {
	reader, err := testkit.Dial(d.addr())
	if err != nil {
		return err
	}
	defer reader.Close()
	from := s.tail()
	q := reader.AppendRequest(nil, "GET", s.path+"?live=long-poll&offset="+from.offset, nil)
	if err := cmp.Or(reader.Send(q), d.append(s)); err != nil {
		return err
	}
	r, err := reader.Receive("GET")
	if err == nil && r.Status != 503 {
		d.countWork("poll")
		_, err = s.page(from, &r)
	}
	return err
}

// events follows a stream to its tail, appends, and waits for that too.
func (d *durableClient) events(s *durableStream, from streamEnd) error {
	appended := false
	return d.stream(get("%s?live=sse&offset=%s", s.path, from.offset), func(line string) (done bool, err error) {
		data, _ := strings.CutPrefix(line, "data:")
		if strings.HasPrefix(data, "[") {
			from.count, err = s.compare(from.count, []byte(data))
		}
		if err != nil || !strings.Contains(data, `"upToDate":true`) {
			return false, err
		}
		if from.count != len(s.notes) || !strings.Contains(data, s.tail().offset) {
			return false, fmt.Errorf("%s comes after %d of %d messages", data, from.count, len(s.notes))
		}
		if appended {
			d.countWork("events")
			return true, nil
		}
		appended = true
		return false, d.append(s)
	})
}

// page checks the response to a read, and returns where the next one starts.
func (s *durableStream) page(from streamEnd, r *testkit.Response) (next streamEnd, err error) {
	if next.count, err = s.compare(from.count, r.Body); err != nil {
		return next, err
	}
	next.offset = r.Header.Get("Stream-Next-Offset")
	atTail, says := next.count == len(s.notes), func(name string) bool { return r.Header.Get(name) == "true" }
	if says("Stream-Up-To-Date") != atTail || says("Stream-Closed") != (atTail && s.closed) ||
		(atTail && next != s.tail()) || (!atTail && next.count == from.count) {
		return next, fmt.Errorf("%s: a page from %v to %v of %v has %v", s.path, from, next, s.tail(), r.Header)
	}
	return next, nil
}

// compare checks an array of the messages from an index on, and returns the index after them.
func (s *durableStream) compare(at int, array []byte) (int, error) {
	var values []json.RawMessage
	if err := json.Unmarshal(array, &values); err != nil {
		return at, fmt.Errorf("%s: %w: %.300q", s.path, err, array)
	}
	for _, value := range values {
		if at >= len(s.notes) || !bytes.Equal(value, s.notes[at].value()) {
			return at, fmt.Errorf("%s: message %d of %d should not be %.300s", s.path, at, len(s.notes), value)
		}
		at++
	}
	return at, nil
}
