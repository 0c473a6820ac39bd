package cli

import (
	"encoding/json"
	"io"
	"unicode/utf8"
)

// message is a message as the server returns it with encoding=b64.
type message struct {
	Offset    uint64          `json:"offset"`
	Partition uint32          `json:"partition"`
	Value     []byte          `json:"value_b64"`
	Key       []byte          `json:"key_b64"` // nil: none
	TimeMs    uint64          `json:"ts_ms"`
	Headers   json.RawMessage `json:"headers"` // a map would lose their order

	DeliverAtMs uint64      `json:"deliver_at_ms"`
	HeaderPairs [][2]string `json:"header_pairs"`
	Topic       string      `json:"topic"` // may be empty unless a pattern has matched it
}

// messageLine is a message as consume prints it. Scripts may rely on the order, so new members go last.
type messageLine struct {
	Offset    uint64          `json:"offset"`
	Partition uint32          `json:"partition"`
	ValueB64  *[]byte         `json:"value_b64,omitempty"`
	KeyB64    *[]byte         `json:"key_b64,omitempty"`
	TimeMs    uint64          `json:"ts_ms"`
	Headers   json.RawMessage `json:"headers,omitempty"`
	Topic     string          `json:"topic"`
	Key       any             `json:"key,omitempty"`
	Value     any             `json:"value,omitempty"`

	DeliverAtMs uint64      `json:"deliver_at_ms,omitempty"`
	Null        bool        `json:"null,omitempty"`
	HeaderPairs [][2]string `json:"header_pairs,omitempty"`
}

// writeJSON prints key and value as text where they are UTF-8, and as base64 where they are not or with alwaysB64.
func (m *message) writeJSON(w io.Writer, topic string, alwaysB64 bool) error {
	forms := func(b []byte) (text any, b64 *[]byte) {
		if b == nil {
			text = json.RawMessage("null")
		} else if utf8.Valid(b) {
			text = string(b)
		}
		if text == nil || alwaysB64 {
			b64 = &b
		}
		return text, b64
	}
	line := messageLine{Offset: m.Offset, Partition: m.Partition, TimeMs: m.TimeMs, Headers: m.Headers, Topic: topic}
	line.DeliverAtMs = m.DeliverAtMs
	line.Null = m.Value == nil
	line.HeaderPairs = m.HeaderPairs
	line.Key, line.KeyB64 = forms(m.Key)
	line.Value, line.ValueB64 = forms(m.Value)
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	return out.Encode(line)
}
