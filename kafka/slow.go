package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/budget"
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
	return slow.Request{Arrived: h.arrived, Read: h.read, Complete: h.began, Started: h.began, Bytes: h.bytes}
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

// subject is a request that knows its topic. Only the slow log asks, so a quick request does not look for it.
type subject interface{ mainTopic() string }

// mainTopic is the one with the largest batch.
func (p *produce) mainTopic() (name string) {
	most := -1
	for i := range p.writes {
		if w := &p.writes[i]; w.partition != nil && w.sentBytes > most {
			name, most = w.topic, w.sentBytes
		}
	}
	return name
}

// mainTopic is that of the partition from which most was read.
func (f *fetch) mainTopic() (name string) {
	most := -1
	for i := range f.reads {
		if r := &f.reads[i]; r.partition != nil && r.to-r.from > most {
			name, most = r.name, r.to-r.from
		}
	}
	return name
}

func (c *call) mainTopic() string { return c.server.broker.TopicName(c.Stream.Topic) }

// recordTimings is called when a request is answered, or its client has left. A commit that r has begun and not ended
// ends now. If the answer is large, it returns r, which the slow log is to get when that is sent.
func (c *conn) recordTimings(key kmsg.Key, r *slow.Request, of subject, answerBytes int) *slow.Request {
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
	large := answerBytes >= budget.SmallBytes
	if !large && !slowLog.IsSlow(now-r.Arrived) {
		return nil
	}
	r.Route, r.Done = routes[key], now
	r.Topic, r.Token = of.mainTopic(), c.scope.Name()
	r.ResponseBytes = answerBytes
	if r.Appended != 0 && r.Committed == 0 {
		r.Committed = now
	}
	if large {
		return r
	}
	slowLog.Record(r)
	return nil
}
