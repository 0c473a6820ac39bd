package api

import (
	"cmp"
	"fmt"
	"path"
	"testing"

	"ayder/internal/record"
)

// A producer's time is never taken for the server's, even if both clocks show the same.
func TestTheLogSaysWhoStampedAMessage(t *testing.T) {
	f := newFixture(t, "auto", stopClock)
	f.topicsOf(2, "t")
	now, _ := f.clock().Read()
	own := fmt.Sprintf(`"ts_ms":%d,`, now.UnixMilli())
	const event = `[{%s,"specversion":"1.0","source":"s","type":"t"}]`
	const other = `{"value":"b"}`
	const events = "application/cloudevents-batch+json"
	const server, producer = record.ServerStamps, record.OwnStamps
	for _, c := range []struct {
		path, body, contentType string
		want                    record.Stamps
	}{
		{"topics/t/produce", "x", "", server},
		{fmt.Sprint("topics/t/produce?ts_ms=", now.UnixMilli()), "x", "", producer},
		{"topics/t/produce-ndjson", "1\n2\n", "", server},
		{"topics/t/produce-ndjson?ts_ms=5", "1\n2\n", "", producer},
		{"topics/t/produce-ndjson?envelope=1", `{"value":"a"}`, "", server},
		{"topics/t/produce-ndjson?envelope=1", `{` + own + `"value":"a"}` + "\n" + other, "", server | producer},
		{"topics/t/produce-ndjson?envelope=1&route=key", `{"key":"a","value":"a"}`, "", server},
		{"topics/t/produce-ndjson?envelope=1&route=key", `{` + own + `"key":"a","value":"a"}`, "", producer},
		{"../cloudevents/t", fmt.Sprintf(event, `"id":"1"`), events, server},
		{"../cloudevents/t", fmt.Sprintf(event, `"id":"2","time":"2020-01-01T00:00:00Z"`), events, producer},
		{"atomic", `{"ops":[{"produce":{"topic":"t","value":"a"}}]}`, "", server},
		{"atomic", `{"ops":[{"produce":{` + own + `"topic":"t","value":"a"}}]}`, "", producer},
	} {
		before := f.frameCount()
		contentType := cmp.Or(c.contentType, "application/json")
		f.expect(200, "POST", path.Join("/broker", c.path), c.body, "Content-Type", contentType)
		var got record.Stamps
		f.log.Set(func(l *memLog) {
			for _, b := range l.Frames[before:] {
				h, _ := record.ReadHeader(b)
				it := (&record.Frame{Header: h, Payload: b[record.FrameHeaderBytes:]}).Iter()
				for sec, ok := it.Next(); ok; sec, ok = it.Next() {
					got |= sec.Stamps()
				}
			}
		})
		if got != c.want {
			t.Errorf("%s %s: %d, want %d", c.path, c.body, got, c.want)
		}
	}
}
