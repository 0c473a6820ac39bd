package plain

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"

	"ayder/api/durable"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
)

const streamsPageDefault = 100

type streamSummary struct {
	Path        string  `json:"path"`
	ContentType string  `json:"content_type"`
	Appends     uint64  `json:"appends"`
	Closed      bool    `json:"closed"`
	ExpiresMs   *uint64 `json:"expires_ms"`
	TTLMs       *uint64 `json:"ttl_ms,omitempty"`
	ForkedFrom  string  `json:"forked_from,omitempty"`
}

// summarize names the source of a fork only if the token may access it.
func (r *Request) summarize(path string, s *engine.DurableStream) streamSummary {
	summary := streamSummary{Path: path, ContentType: s.ContentType(), Appends: s.Length, Closed: s.Closed}
	if s.ExpiryMs != 0 {
		summary.ExpiresMs = &s.ExpiryMs
	}
	if s.Sliding {
		summary.TTLMs, summary.ExpiresMs = &s.TTLMs, new(r.Server.Broker.DateMs(s.ExpiryMs))
	}
	if r.CheckName("stream", []byte(s.Source())) == nil {
		summary.ForkedFrom = s.Source()
	}
	return summary
}

// ListStreams answers with a page of the durable streams, by path.
func ListStreams(r *Request) (any, error) {
	found, next, err := r.ListStreams(r.Query["prefix"], r.Query["after"], r.number("limit", streamsPageDefault))
	answer := struct {
		OK      ok              `json:"ok"`
		Streams []streamSummary `json:"streams"`
		Next    *string         `json:"next_after"`
	}{Streams: []streamSummary{}, Next: orNull(next)}
	for i := range found {
		answer.Streams = append(answer.Streams, r.summarize(found[i].Path, &found[i].DurableStream))
	}
	return answer, err
}

type streamAppend struct {
	Offset   uint64          `json:"offset"`
	TimeMs   uint64          `json:"ts_ms"`
	Messages json.RawMessage `json:"messages,omitempty"`
	Value    string          `json:"value,omitempty"`
	Base64   []byte          `json:"value_b64,omitempty"`
}

// DescribeStream answers with a durable stream and a page of its appends. It does not extend the stream's expiry.
func DescribeStream(r *Request) (any, error) {
	if r.Query["offset"] == "latest" {
		return nil, wire.ErrBadParameter.With("offset must be the number of an append, counted from 0")
	}
	page := []streamAppend{}
	size := 0
	limit := r.number("limit", streamsPageDefault)
	take := func(p *broker.StreamPage, m *record.Record, cut uint64) bool {
		a, isJSON := streamAppend{Offset: p.End.Position, TimeMs: m.TimeMs}, durable.IsJSON(p.Stream.ContentType())
		switch data, _ := durable.Cut(m.Value, isJSON, cut); {
		case isJSON:
			a.Messages = append(append([]byte("["), data...), ']')
		case utf8.Valid(data):
			a.Value = string(data)
		default:
			a.Base64 = bytes.Clone(data)
		}
		page, size = append(page, a), size+len(m.Value)
		return len(page) < limit && size < wire.PageBytes
	}
	p, err := r.ReadStream(r.Path["stream"], uint64(max(r.number("offset", 0), 0)), take)
	if err != nil {
		return nil, err
	}
	return struct {
		OK         ok             `json:"ok"`
		Stream     streamSummary  `json:"stream"`
		Page       []streamAppend `json:"page"`
		NextOffset uint64         `json:"next_offset"`
	}{Stream: r.summarize(r.Path["stream"], &p.Stream), Page: page, NextOffset: p.End.Position}, nil
}
