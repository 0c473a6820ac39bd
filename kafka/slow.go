package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/slow"
	"ayder/netpoll"
)

// arrivalTimes are when the first byte of a request reached the machine, and when the loop read it.
type arrivalTimes struct{ arrived, read int64 }

// routes name the requests in the slow log.
var routes = map[kmsg.Key]string{}

func init() {
	for _, a := range apis {
		routes[a.key] = "Kafka " + a.key.Name()
	}
}

// timings has only the times that are known when a request begins.
func (h *header) timings() slow.Request {
	return slow.Request{Arrived: h.arrived, Read: h.read, Complete: h.began, Started: h.began}
}

// finalTimings is for a request that is answered. The time for which a write was parked does not count as its commit.
func (p *produce) finalTimings() *slow.Request {
	for i := range p.writes {
		if w := &p.writes[i]; w.parked && w.placedAt > p.timings.Started {
			p.timings.Queued = slow.ForLog
			p.timings.Started = w.placedAt
			p.timings.Appended = w.placedAt
		}
	}
	return &p.timings
}

// recordTimings is called when a request is answered. A commit that r has begun and not ended ends now.
func (c *conn) recordTimings(key kmsg.Key, r *slow.Request) {
	now, slowLog := netpoll.Now(), c.loop.broker.Slow()
	switch {
	case key == kmsg.Produce || r.Appended != 0:
		r.Kind = slow.Write
	case key == kmsg.Fetch:
		r.Kind = slow.Read
	default:
		r.Kind = slow.Other
	}
	slowLog.Count(r.Kind, now, now-r.Arrived)
	if !slowLog.IsSlow(now - r.Arrived) {
		return
	}
	r.Route, r.Done = routes[key], now
	if r.Appended != 0 && r.Committed == 0 {
		r.Committed = now
	}
	slowLog.Record(r)
}
