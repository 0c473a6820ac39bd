package pipetest

import (
	"bytes"
	"fmt"
	"strconv"
)

// Kind is what a pipeline makes of a Stream.
type Kind string

// The kinds of pipelines that have a state.
const (
	Tumbling Kind = "tumbling"
	Hopping  Kind = "hopping"
	Session  Kind = "session"
	Join     Kind = "join" // a left join, in which every third message has a partner
)

// Kinds are all of them.
var Kinds = []Kind{Tumbling, Hopping, Session, Join}

// Times of a Stream, in milliseconds.
const (
	roundMs    = 10_000
	beginMs    = 7e6 * 24 * roundMs // in the past, and the start of a window of each size
	tumblingMs = 8 * roundMs
	hoppingMs  = 6 * roundMs
	advanceMs  = 2 * roundMs
	gapMs      = 3 * roundMs / 2
	lateMs     = roundMs / 2 // allowed_lateness_ms
	pairMs     = roundMs / 2
)

const (
	batchBytes   = 512 << 10
	messageBytes = 64 // without padding, at most
	partnerEvery = 3
	pauseEvery   = 4 // rounds, of which the filter of a session drops one for each key
)

// Stream is an endless series of messages that gives a pipeline a state of a chosen size. It goes in rounds, in which
// each key has one message. After the first round a window has a group for each key, and from then on a join buffers a
// round of messages with their padding. The first tumbling window lasts for eight rounds.
//
// It only makes requests, so that benchmarks can send them too.
type Stream struct {
	Topic      string
	Kind       Kind
	Keys       int
	Partitions int
	PadBytes   int // of each message; a join keeps them for its rows

	Sent  int // messages
	Bytes int // of their values and their partners'

	batches int
}

// Request is a POST that may be sent more than once.
type Request struct{ Target, Body string }

// Topics returns the requests that create the input.
func (s *Stream) Topics() (all []Request) {
	for _, topic := range s.topics() {
		all = append(all, Request{"/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d}`, topic, s.Partitions)})
	}
	return all
}

func (s *Stream) topics() []string {
	if s.Kind == Join {
		return []string{s.Topic, s.Topic + ".partners"}
	}
	return []string{s.Topic}
}

// Pipeline returns the request that creates a pipeline, which writes to "rows.NAME". Every release takes it.
func (s *Stream) Pipeline(name string) Request {
	return Request{"/broker/pipelines", fmt.Sprintf(`{"name":%q,"into":"rows.%s",%s}`, name, name, s.definition())}
}

func (s *Stream) definition() string {
	window := fmt.Sprintf(`"window":{"ts_field":"ts","allowed_lateness_ms":%d,`, lateMs)
	switch s.Kind {
	case Join:
		return fmt.Sprintf(`"join":{"left":{"topic":%q},"right":{"topic":%q},"join":{"type":"left"},%s"size_ms":%d},`+
			`"on":{"left_key":"n","right_key":"n"},"emit":{"left_fields":["n","pad"],"right_fields":["n"]}}`,
			s.Topic, s.topics()[1], window, pairMs)
	case Tumbling:
		window += fmt.Sprintf(`"size_ms":%d}`, tumblingMs)
	case Hopping:
		window += fmt.Sprintf(`"type":"hopping","size_ms":%d,"advance_ms":%d}`, hoppingMs, advanceMs)
	case Session:
		window += fmt.Sprintf(`"type":"session","gap_ms":%d},"filter":[{"field":"s","op":"ne","value":0}]`, gapMs)
	}
	return fmt.Sprintf(`"query":{"source":{"topic":%q},%s,`+
		`"aggregate":{"group_by":["k"],"measures":[{"op":"count"},{"op":"sum","field":"n"}]}}`, s.Topic, window)
}

// Next returns the requests for the next batch, which has at most that many messages. Batches take turns among the
// partitions, and then span no more than the allowed lateness.
func (s *Stream) Next(most int) []Request {
	if s.Partitions > 1 {
		most = min(most, max(s.Keys*lateMs/roundMs, 1))
	}
	var messages, partners []byte
	for range min(most, batchBytes/(messageBytes+s.PadBytes)) {
		messages = s.appendMessage(messages, s.Sent)
		if s.Kind == Join && s.Sent%partnerEvery == 0 {
			partners = fmt.Appendf(partners, `{"n":%d,"ts":%d}`+"\n", s.Sent, s.timeMs(s.Sent)+1)
		}
		s.Sent++
	}
	return s.produce(messages, partners)
}

// End returns the requests that close all windows. No message may follow.
func (s *Stream) End() []Request {
	const last = `{"k":-1,"n":%d,"s":1,"ts":%d}` + "\n"
	ms := s.timeMs(s.Sent) + 2*tumblingMs
	return s.produce(fmt.Appendf(nil, last, -1, ms), fmt.Appendf(nil, last, -2, ms))
}

func (s *Stream) produce(lines ...[]byte) (all []Request) {
	s.batches++
	for i, topic := range s.topics() {
		if len(lines[i]) == 0 {
			continue
		}
		target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?partition=%d&idempotency_key=%d",
			topic, s.batches%s.Partitions, s.batches)
		all = append(all, Request{target, string(lines[i])})
		s.Bytes += len(lines[i]) - bytes.Count(lines[i], []byte("\n"))
	}
	return all
}

func (s *Stream) timeMs(n int) int { return beginMs + n*roundMs/s.Keys }

// phase is 0 for a message that a session leaves out.
func (s *Stream) phase(n int) int { return (n%s.Keys + n/s.Keys + 1) % pauseEvery }

func (s *Stream) appendMessage(b []byte, n int) []byte {
	b = strconv.AppendInt(append(b, `{"k":`...), int64(n%s.Keys), 10)
	b = strconv.AppendInt(append(b, `,"n":`...), int64(n), 10)
	b = strconv.AppendInt(append(b, `,"ts":`...), int64(s.timeMs(n)), 10)
	if s.Kind == Session {
		b = strconv.AppendInt(append(b, `,"s":`...), int64(s.phase(n)), 10)
	}
	if s.PadBytes > 0 {
		b = append(s.appendPad(append(b, `,"pad":"`...), n), '"')
	}
	return append(b, "}\n"...)
}

// appendPad appends letters that follow from n, and that compression cannot shrink much.
func (s *Stream) appendPad(b []byte, n int) []byte {
	x := uint64(n)
	for range s.PadBytes {
		x = x*6364136223846793005 + 1442695040888963407
		b = append(b, 'a'+byte((x>>33)%26))
	}
	return b
}
