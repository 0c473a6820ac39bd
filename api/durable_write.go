package api

import (
	"ayder/api/durable"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/record"
)

// durableProgress is the state that a Durable Streams request keeps across reruns.
type durableProgress struct {
	validJSON bool   // its body was checked off the loop
	cutOf     uint64 // ID of the source in which the sub-offset of its fork was found
}

// createStream serves PUT.
func createStream(l *loop, x *exchange) (reply, error) {
	spec, at, err := durable.ParseCreate(x.req)
	if err != nil {
		return reply{}, err
	}
	streams, err := l.broker.Streams(&x.Request)
	if err != nil {
		return reply{}, err
	}
	source, err := x.forkSource(streams, spec.Source)
	if err != nil {
		return reply{}, err
	}
	if err := streams.CheckHistory(spec.Source, source, at); err != nil {
		return reply{}, problem.BadStreamOffset.With("%s", problem.From(err).Message) // as for any offset of a fork
	}
	if spec.Cut > 0 && x.durable.cutOf != source.ID {
		return l.checkCut(x, streams, source, &spec)
	}
	durable.Inherit(&spec, source)
	w := engine.StreamWrite{Path: x.args.stream, Data: x.body, Close: durable.Closes(x.req)}
	if r, err := l.takeMessages(x, spec.ContentType, &w); r.later || err != nil {
		return r, err
	}
	got, err := streams.Create(&spec, &w)
	if err != nil {
		return reply{}, err
	}
	got.History = x.given(got.History)
	r := reply{contentType: got.ContentType}
	r.status, r.header = durable.Created(&got, x.req, x.conn.net.Secure())
	return l.streamChanged(x, &got, r)
}

// forkSource finds the stream that x wants to fork, if it wants to.
func (x *exchange) forkSource(streams *broker.Streams, path []byte) (*engine.DurableStream, error) {
	if len(path) == 0 {
		return nil, nil
	}
	if err := x.As(auth.Any).CheckStream(path); err != nil {
		return nil, err
	}
	if x.As(auth.Read).CheckStream(path) != nil {
		return nil, problem.Forbidden.With("a fork reads its source, so the token needs the read role")
	}
	if err := x.conn.loop.server.broker.CheckHome("the source", string(path)); err != nil {
		return nil, err
	}
	return streams.Source(path)
}

// checkCut reads the append that a fork cuts into, and reruns x if it is long enough.
func (l *loop) checkCut(
	x *exchange, streams *broker.Streams, source *engine.DurableStream, spec *engine.StreamSpec,
) (reply, error) {
	tooFar := problem.BadStreamOffset.With("the sub-offset is past the end of the source's append at that offset")
	if spec.At == nil {
		return reply{}, tooFar
	}
	p, err := streams.Page(spec.Source, source, *spec.At)
	if err != nil {
		return reply{}, tooFar
	}
	k := l.detach(x)
	path := spec.Source
	wanted := spec.Cut
	fits := false
	read := func(r broker.Reader) error {
		return p.Read(r, true, func(m *record.Record, cut uint64) bool {
			_, fits = durable.Cut(m.Value, durable.IsJSON(p.Stream.ContentType()), wanted)
			fits = fits && p.End.Position == p.First && (cut == 0 || wanted <= cut)
			return false
		})
	}
	return reply{later: true}, l.broker.OffloadRead(broker.ShortRead, read, func(err error) {
		switch {
		case err == nil && fits:
			k.durable.cutOf = p.Stream.ID
		case err == nil:
			err = tooFar
		case streams.Outdated(path, p):
			err = problem.UnknownStream.With("the source of the fork was deleted")
		}
		l.rerunUnless(k, err)
	})
}

// takeMessages turns the data of a write to a JSON stream into what is stored. A large body is checked off the loop.
func (l *loop) takeMessages(x *exchange, contentType string, w *engine.StreamWrite) (reply, error) {
	switch {
	case len(w.Data) == 0 || !durable.IsJSON(contentType):
		return reply{}, nil
	case x.durable.validJSON:
	case len(w.Data) > inlineLinesBytes:
		return l.prepare(x, func(k detachedRequest) error {
			k.durable.validJSON = true // or it is not run again
			return durable.CheckJSON(k.body)
		})
	default:
		if err := durable.CheckJSON(w.Data); err != nil {
			return reply{}, err
		}
	}
	w.Data = durable.Messages(w.Data)
	return reply{}, nil
}

// appendStream serves POST.
func appendStream(l *loop, x *exchange) (reply, error) {
	w := engine.StreamWrite{Path: x.args.stream, Data: x.body}
	if err := durable.ParseAppend(x.req, &w); err != nil {
		return reply{}, err
	}
	streams, err := l.broker.Streams(&x.Request)
	if err != nil {
		return reply{}, err
	}
	if r, err := l.takeMessages(x, w.ContentType, &w); r.later || err != nil {
		return r, err
	}
	if len(w.Data) == 0 && len(x.body) > 0 {
		return reply{}, wire.ErrStreamBody.With("an empty array appends nothing")
	}
	got, err := streams.Append(&w)
	if err != nil {
		return reply{}, err
	}
	got.History = x.given(got.History)
	got.Refusal = durable.Refused(&got, &w)
	r := reply{contentType: got.ContentType}
	r.status, r.header = durable.Appended(&got, &w)
	return l.streamChanged(x, &got, r)
}

// deleteStream serves DELETE.
func deleteStream(l *loop, x *exchange) (reply, error) {
	streams, err := l.broker.Streams(&x.Request)
	if err != nil {
		return reply{}, err
	}
	got, err := streams.Delete(x.args.stream)
	if err != nil {
		return reply{}, err
	}
	return l.streamChanged(x, &got, reply{status: 204, header: durable.Safety})
}

// streamChanged responds with r, or with the refusal, once the changes that it depends on are committed. The protocol
// cannot say "not durable yet", so every write is treated as conditional.
func (l *loop) streamChanged(x *exchange, got *broker.StreamChange, r reply) (reply, error) {
	a := ack{
		kind: ackDurable, status: r.status, contentType: r.contentType, header: r.header,
		duplicate: !got.Changed, refusal: got.Refusal,
	}
	return l.acks.acknowledge(x, got.Batch, &a, broker.Waiter{Concern: l.broker.WriteConcern(0, false, true)})
}
