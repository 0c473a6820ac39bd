package api

import (
	"bytes"
	"strconv"

	"ayder/api/internal/cloudevent"
	"ayder/api/wire"
	"ayder/internal/jsonscan"
)

// cloudCall is the state of a request that produces CloudEvents.
type cloudCall struct {
	batch  bool
	events []cloudevent.Event
}

const (
	cloudType      = "application/cloudevents+json"
	cloudBatchType = "application/cloudevents-batch+json"
	cloudPrefix    = "application/cloudevents"
)

// produceCloudEvents appends the request's events. Content-Type says which of the HTTP binding's three modes it uses.
func produceCloudEvents(l *loop, x *exchange) (reply, error) {
	call := x.cloud
	if call == nil {
		if len(x.body) > inlineLinesBytes && cloudMode(x.req.ContentType) > 0 {
			mode := cloudMode(x.req.ContentType)
			return l.prepare(x, func(k detachedRequest) (err error) {
				k.cloud, err = readBody(new(cloudevent.Reader), mode, k.body)
				return err
			})
		}
		if l.events.reader == nil {
			l.events.reader = new(cloudevent.Reader)
		}
		l.events.reader.Reset()
		var err error
		// this reads into the loop's memory, which x must not keep, because x may move to another loop
		if call, err = readEvents(l.events.reader, x); err != nil {
			return reply{}, err
		}
	}
	if x.behindForwardedWrites(l) {
		return reply{}, x.conn.forwardQueue.sendBehind()
	}
	if len(call.events) == 0 {
		l.body = append(l.body[:0], `{"ok":true,"count":0}`...)
		return reply{status: 200, body: l.body}, nil
	}
	return l.events.store(x, call)
}

// cloudMode says how to read a body of this media type: 0 as data, 1 as an event, 2 as a batch, -1 not at all.
func cloudMode(media []byte) int {
	media, _, _ = bytes.Cut(media, []byte(";"))
	media = bytes.ToLower(bytes.TrimSpace(media))
	switch {
	case !bytes.HasPrefix(media, []byte(cloudPrefix)):
		return 0
	case string(media) == cloudType:
		return 1
	case string(media) == cloudBatchType:
		return 2
	}
	return -1
}

// readEvents reads what the request has.
func readEvents(r *cloudevent.Reader, x *exchange) (*cloudCall, error) {
	switch mode := cloudMode(x.req.ContentType); {
	case mode < 0:
		return nil, wire.ErrMedia.With("send events as %s, %s, or with ce- headers and any other type, not as %q",
			cloudType, cloudBatchType, x.req.ContentType)
	case mode > 0:
		return readBody(r, mode, x.body)
	}
	e, bad := readBinary(r, x)
	return called(false, bad, e)
}

// readBody reads the events that a body is.
func readBody(r *cloudevent.Reader, mode int, body []byte) (*cloudCall, error) {
	if mode == 1 {
		e, bad := r.Structured(body)
		return called(false, bad, e)
	}
	events, bad := r.Batch(body, splitMessagesMax)
	return called(true, bad, events...)
}

// called is what was read, if there is nothing wrong with it.
func called(batch bool, bad *cloudevent.Error, events ...cloudevent.Event) (*cloudCall, error) {
	if bad != nil {
		return nil, badEvent(bad)
	}
	for i := range events {
		if len(events[i].Key) > wire.KeyBytesMax {
			return nil, wire.ErrBadKey.With("the partitionkey of event %d has more than %d bytes", i, wire.KeyBytesMax)
		}
	}
	return &cloudCall{batch: batch, events: events}, nil
}

// readBinary reads an event whose attributes are headers.
func readBinary(r *cloudevent.Reader, x *exchange) (cloudevent.Event, *cloudevent.Error) {
	r.Begin()
	for i := range x.req.Fields {
		f := &x.req.Fields[i]
		if err := r.Header(f.Name, f.Value); err != nil {
			return cloudevent.Event{}, err
		}
	}
	return r.Body(x.req.ContentType, x.body)
}

// badEvent is the answer to an event that is none.
func badEvent(bad *cloudevent.Error) *wire.Error {
	e := wire.ErrBadEvent.With("%v; nothing was appended", bad)
	if bad.Attribute != "" {
		e.Fields = `,"attribute":` + string(jsonscan.AppendString(nil, bytes.ToValidUTF8([]byte(bad.Attribute), nil)))
	}
	if bad.Index >= 0 {
		e.Fields += `,"index":` + strconv.Itoa(bad.Index)
	}
	return e
}
