package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// CloudEvents that are sent again and again, in batches that are cut differently each time, to a server that is killed
// in between, and to a cluster whose leader is: each is stored once, under the offset that its sender was told.

// eventSender sends numbered events.
type eventSender struct {
	*testing.T
	ask     func(method, target string, body []byte) testkit.Response // retries until it is answered
	offsets map[int]float64                                           // where an event is, as it was told
}

// batch sends events from first on as one batch of partition 0.
func (s *eventSender) batch(first, count int) {
	s.Helper()
	var b bytes.Buffer
	for n := first; n < first+count; n++ {
		fmt.Fprintf(&b, `,{"specversion":"1.0","id":"%d","source":"/numbers","type":"number","data":{"n":%d}}`, n, n)
	}
	body := append([]byte("["), append(b.Bytes()[1:], ']')...)
	r := s.ask("POST", "/cloudevents/events?partition=0", body)
	var a struct {
		First   float64 `json:"first_offset"`
		Count   int
		Offsets []float64
		Durable bool
	}
	if err := r.JSON(&a); err != nil || r.Status != 200 || a.Count != count || !a.Durable {
		s.Fatal(r.String(), err)
	}
	for i := range count {
		at := a.First + float64(i)
		if a.Offsets != nil {
			at = a.Offsets[i]
		}
		if was, ok := s.offsets[first+i]; ok && was != at {
			s.Fatalf("event %d was at offset %v and is at %v", first+i, was, at)
		}
		s.offsets[first+i] = at
	}
}

// through sends events, most of them several times.
func (s *eventSender) through(events int, happens func()) {
	s.Helper()
	sent, random := 0, testkit.Random(s.T)
	for round := 0; sent < events; round++ {
		from, count := max(0, sent-random.IntN(60)), 1+random.IntN(80)
		s.batch(from, count)
		sent = max(sent, from+count)
		if round%30 == 29 {
			happens()
		}
	}
	seen := 0
	for offset := 0; seen < sent; {
		r := s.ask("GET",
			fmt.Sprintf("/cloudevents/events?partition=0&offset=%d&limit=1000&consistency=leader", offset), nil)
		var page []struct {
			ID   string
			Data struct{ N int }
		}
		if err := json.Unmarshal(r.Body, &page); err != nil || r.Status != 200 || len(page) == 0 {
			s.Fatalf("%d of %d events: %s %v", seen, sent, r.String(), err)
		}
		for _, e := range page {
			if e.ID != strconv.Itoa(e.Data.N) || s.offsets[e.Data.N] != float64(offset) {
				s.Fatalf("event %+v is at offset %d, not %v", e, offset, s.offsets[e.Data.N])
			}
			offset++
			seen++
		}
	}
	end := fmt.Sprintf("/cloudevents/events?partition=0&offset=%d", seen)
	if r := s.ask("GET", end, nil); string(r.Body) != "[]\n" {
		s.Fatalf("more than the %d events: %s", sent, r.String())
	}
}

const eventBatchHeader = "Content-Type: application/cloudevents-batch+json\r\n"

func TestCloudEventsSurvivePowerCuts(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	s.c.Header += eventBatchHeader
	e := &eventSender{T: t, offsets: map[int]float64{}, ask: s.do}
	e.through(testkit.BriefOrLong(2000, 10_000), func() {
		s.crash()
		s.c.Header += eventBatchHeader
	})
}

func TestCloudEventsSurviveFailOver(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{})
	c := g.NewClient(0)
	c.Header = eventBatchHeader
	e := &eventSender{T: t, offsets: map[int]float64{}}
	e.ask = func(method, target string, body []byte) (r testkit.Response) {
		testkit.Eventually(t, "a node responds", func() bool {
			var err error
			r, err = c.Try(method, target, body)
			return err == nil
		})
		return r
	}
	e.through(testkit.BriefOrLong(1200, 4000), func() {
		leader := g.Leader()
		g.Crash(leader)
		e.batch(0, 10) // known to the next one
		g.Start(leader)
	})
}
