package main

import (
	"fmt"
	"net/textproto"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit"
)

// wantFault wants an error that contains a text, or none if the text is empty.
func wantFault(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

// queueWith returns a client whose group has one job, and that job's message.
func queueWith(j job) (*queueClient, testkit.Message) {
	j.note = note{Topic: "q", Writer: "q", N: 1}
	q := &queueClient{client: &client{trial: &trial{work: map[string]int{}}, name: "q"}, jobs: map[int]*job{1: &j}}
	return q, testkit.Message{ValueB64: j.value()}
}

func TestWrongDeliveriesShow(t *testing.T) {
	for name, c := range map[string]struct {
		job
		copies int
		want   string
	}{
		"right":           {job{attempts: 1, dueMs: 100}, 1, ""},
		"twice":           {job{attempts: 1}, 2, "handed out"},
		"while leased":    {job{attempts: 1, state: leased}, 1, "handed out"},
		"after an ack":    {job{attempts: 1, state: acked}, 1, "handed out"},
		"dead":            {job{attempts: 1, state: dead}, 1, "handed out"},
		"too early":       {job{attempts: 1, dueMs: 110}, 1, "handed out"},
		"another attempt": {job{}, 1, "as attempt 2"},
		"withheld":        {job{}, 0, "is available"},
	} {
		q, m := queueWith(c.job)
		err := q.taken(slices.Repeat([]delivery{{Message: m, Attempt: 2}}, c.copies), 100, longLeaseMs)
		wantFault(t, name, err, c.want)
	}
}

func TestWrongDeadLettersShow(t *testing.T) {
	right := job{state: dead, attempts: 3, cause: "nacked"}
	for name, c := range map[string]struct {
		job
		copies int
		want   string
	}{
		"right":          {right, 1, ""},
		"twice":          {right, 2, "has a dead letter"},
		"lost":           {right, 0, "missing"},
		"another cause":  {job{state: dead, attempts: 3, cause: "rejected"}, 1, "has a dead letter"},
		"other attempts": {job{state: dead, attempts: 2, cause: "nacked"}, 1, "has a dead letter"},
	} {
		q, m := queueWith(c.job)
		q.totals.Dead, m.Headers = 1, map[string]string{"ayder-dead-attempts": "3", "ayder-dead-reason": "nacked"}
		wantFault(t, name, q.revive(slices.Repeat([]testkit.Message{m}, c.copies)), c.want)
	}
}

func TestWrongStreamPagesShow(t *testing.T) {
	s := &durableStream{notes: []note{{N: 1}, {N: 2}}, ends: []streamEnd{{"end", 2}}}
	a, b := s.notes[0].value(), s.notes[1].value()
	for name, c := range map[string]struct{ body, offset, closed, want string }{
		"right":          {fmt.Sprintf("[%s,%s]", a, b), "end", "", ""},
		"reordered":      {fmt.Sprintf("[%s,%s]", b, a), "end", "", "message 0 of 2"},
		"repeated":       {fmt.Sprintf("[%s,%s,%s]", a, b, b), "end", "", "message 2 of 2"},
		"lost":           {fmt.Sprintf("[%s]", a), "end", "", "a page from"},
		"another offset": {fmt.Sprintf("[%s,%s]", a, b), "other", "", "a page from"},
		"closed":         {fmt.Sprintf("[%s,%s]", a, b), "end", "true", "a page from"},
	} {
		_, err := s.page(streamEnd{}, &testkit.Response{Body: []byte(c.body), Header: textproto.MIMEHeader{
			"Stream-Up-To-Date": {"true"}, "Stream-Next-Offset": {c.offset}, "Stream-Closed": {c.closed},
		}})
		wantFault(t, name, err, c.want)
	}
}

func TestWrongFetchesShow(t *testing.T) {
	a, b := note{Topic: "t", N: 1, Key: true}, note{Topic: "t", N: 2, Header: true}
	o := owned{topic: "t", parts: []part{{sure: 2, notes: []note{a, b}}}}
	batch := func(notes ...note) []byte { return kafkaBatch{notes: notes}.encode(7) }
	corrupt := batch(a, b)
	corrupt[len(corrupt)-2]++
	type fetched = kmsg.FetchResponseTopicPartition
	for name, c := range map[string]struct {
		fetched
		want string
	}{
		"right":     {fetched{HighWatermark: 2, RecordBatches: batch(a, b)}, ""},
		"reordered": {fetched{HighWatermark: 2, RecordBatches: batch(b, a)}, "should not be there"},
		"repeated":  {fetched{HighWatermark: 2, RecordBatches: append(batch(a), batch(a)...)}, "in place of"},
		"corrupt":   {fetched{HighWatermark: 2, RecordBatches: corrupt}, "corrupt"},
		"withheld":  {fetched{HighWatermark: 2}, "0 records"},
		"lost":      {fetched{HighWatermark: 1, RecordBatches: batch(a)}, "the end is 1"},
		"refused":   {fetched{ErrorCode: offsetOutOfRange}, "error code 1"},
	} {
		wantFault(t, name, o.fetched(0, 0, &c.fetched), c.want)
	}
}
