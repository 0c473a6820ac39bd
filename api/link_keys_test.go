package api

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"

	"ayder/link"
	"ayder/test/testkit"
)

// pull sends a link's query for topic t, and returns a function that waits for the page.
func (f *fixture) pull(q link.Query, waitMs int) func() *link.Page {
	body, err := json.Marshal(q)
	testkit.Must(f.t, err)
	c, r := f.dial()
	fmt.Fprintf(c, "POST /broker/topics/t/link-read?wait_ms=%d HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\n"+
		"Content-Length: %d\r\n\r\n%s", waitMs, len(body), body)
	return func() *link.Page {
		f.t.Helper()
		_, text := answer(f.t, r, "POST")
		pg, err := link.DecodePage([]byte(text))
		if err != nil || pg.Ranges == nil {
			f.t.Fatal(text, err)
		}
		return pg
	}
}

// startPulling makes a topic with two partitions, and returns the query of a link that has all its messages.
func (f *fixture) startPulling() link.Query {
	f.create(2)
	f.put(0, "first")
	f.put(1, "first")
	q := link.Query{Source: f.pull(link.Query{}, 0)().Source, Positions: make([]link.Position, 2), Bytes: mib}
	for _, part := range f.pull(q, 0)().Parts {
		q.Positions[part.Partition] = part.To
	}
	return q
}

// sleep is pull with a prefix. It returns when the read waits.
func (f *fixture) sleep(q link.Query, prefix string) func() *link.Page {
	subscriptions := func() (n int) {
		f.onLoops(func(l *loop) {
			for _, feed := range l.peek("notifier", "feeds").Seq2() {
				n += feed.Elem().FieldByName("subscriptions").Len()
			}
		})
		return n
	}
	before := subscriptions()
	q.KeyPrefix = prefix
	page := f.pull(q, 30_000)
	waitFor(f.t, "the link waits", func() bool { return subscriptions() > before })
	return page
}

func TestALinkWithAPrefixReadsOnlyItsKeys(t *testing.T) {
	f, offsets := newCountingFixture(t)
	q := f.startPulling()
	ann := f.sleep(q, "ann/")
	var sleeping []func() *link.Page
	for i := range 5 {
		sleeping = append(sleeping, f.sleep(q, fmt.Sprint("edge", i)))
	}
	const others = 100
	offsets.Store(0)
	f.putOthers(0, others)
	f.putOthers(1, others)
	f.putKeyed(0, "ann/1", "a")
	pg := ann()
	// In each partition, it reads the message before its position, and the last one that it has slept through.
	if got := offsets.Load(); got > 2*others+1+2*2+1 {
		t.Errorf("%d messages were read: want each once by the loop, and five by the link", got)
	}
	q.KeyPrefix = "ann/"
	if want := f.pull(q, 0)(); !reflect.DeepEqual(pg.Parts, want.Parts) || pg.Parts[0].Count != 1 {
		t.Errorf("the page has %+v, but without sleeping %+v", pg.Parts, want.Parts)
	}

	q.KeyPrefix = "edge"
	want := f.pull(q, 0)()
	f.server.plain.Links.Drain()
	for _, page := range sleeping {
		if pg := page(); !reflect.DeepEqual(pg.Parts, want.Parts) {
			t.Errorf("a wait ends with %+v, but a read with %+v", pg.Parts, want.Parts)
		}
	}
	f.awaitNoSubscriptions()
}

func TestASleepingLinkLosesNothingWithOtherKeys(t *testing.T) {
	for name, end := range map[string]func(*fixture){
		"retention": func(f *fixture) {
			f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":4}`)
			f.putKeyed(0, "ann", "a")
		},
		"deletion": func(f *fixture) {
			f.expect(200, "DELETE", "/broker/topics/t", "")
			f.broker.AdvanceTimers(time.Second)
		},
	} {
		subtest(t, name, func(t *testing.T) {
			f, offsets := newCountingFixture(t)
			page := f.sleep(f.startPulling(), "ann")
			offsets.Store(0)
			f.putOthers(1, 3)
			waitFor(t, "the scan", func() bool { return offsets.Load() >= 3 })
			f.awaitLoops()
			end(f)
			parts := page().Parts
			if n := len(parts) - 1; n < 0 || parts[n].To.Next != 4 || parts[n].To.Lost != 0 {
				t.Errorf("%+v", parts)
			}
		})
	}
}

// The next request has a new watch, which cannot know that the link had no use for what retention takes meanwhile.
func TestAFullPageStillPassesWhatALinkHasSleptThrough(t *testing.T) {
	f, offsets := newCountingFixture(t)
	q := f.startPulling()
	q.Bytes = 1
	page := f.sleep(q, "ann")
	offsets.Store(0)
	f.putOthers(1, 3)
	waitFor(t, "the scan", func() bool { return offsets.Load() >= 3 })
	f.awaitLoops()
	f.expect(200, "POST", "/broker/topics/t/produce-ndjson?key=ann&partition=0", "1\n2\n")
	pg := page()

	q.KeyPrefix, q.Bytes = "ann", mib
	want := f.pull(q, 0)().Parts[1]
	if !pg.More || len(pg.Parts) != 2 || pg.Parts[0].Count != 1 || pg.Parts[1] != want {
		t.Errorf("the page has %+v, want one message and then %+v", pg.Parts, want)
	}
}

func TestASleepingLinkStillChecksItsPosition(t *testing.T) {
	f := newFixture(t, "auto")
	q := f.startPulling()
	q.Positions[0].Sum++
	page := f.sleep(q, "ann")
	f.putOthers(0, 3)
	f.putKeyed(0, "ann", "a")
	if pg := page(); fmt.Sprint(pg.Diverged) != "[0]" || pg.Parts != nil {
		t.Errorf("%+v", pg)
	}
}
