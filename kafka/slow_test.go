package kafka_test

import (
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/slow"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

// wantArrivals checks that the slow log dates no request of a route before a time.
func (s server) wantArrivals(t *testing.T, route string, from time.Time) {
	t.Helper()
	var report slow.Report
	testkit.Must(t, s.Connect(t).Call("GET", "/admin/slow", nil, &report))
	for _, e := range report.Slow {
		if e.Route == route && e.AtMs < from.Add(-20*time.Millisecond).UnixMilli() {
			t.Errorf("it was sent at %d or later: %+v", from.UnixMilli(), e)
		}
	}
}

func TestAnswerMadeAheadIsTimedByItsRequest(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	req, from := p.withBacklog(), time.Now()
	for range 8 {
		p.fetchOn(req)
	}
	s.wantArrivals(t, "Kafka Fetch", from)
	var h slow.History
	testkit.Must(t, s.Connect(t).Call("GET", "/admin/history", nil, &h))
	if h.Total.Reads.Count < 8 || h.Total.Writes.Count == 0 || h.Total.Disk.Count == 0 {
		t.Errorf("the history has %+v", h.Total)
	}
}

func TestRequestAfterABareTokenHasItsOwnArrival(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Env: []string{"RF_BEARER_TOKENS=dev"}})
	p := dial(t, s.kafka)
	_, err := kafkawire.Ask[kmsg.Response](p, &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
	testkit.Must(t, err)
	_, err = p.Write(framed([]byte("\x00\x00dev")))
	testkit.Must(t, err)
	_, err = io.ReadFull(p, make([]byte, 4))
	testkit.Must(t, err)
	time.Sleep(100 * time.Millisecond)
	from := time.Now()
	p.metadata(false)
	s.wantArrivals(t, "Kafka Metadata", from)
}
