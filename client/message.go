package client

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Message is what a producer sends.
type Message struct {
	Key     []byte // chooses the partition; nil is no key
	Value   []byte
	Null    bool              // there is no value, which deletes the key from a compacted topic
	Headers map[string]string // of a repeated header, which Kafka allows, consumers get the last
	Time    time.Time         // by default, when the server stores it
	Delay   time.Duration     // before queues hand it out; consumers do not see this
}

// Position is where a message is stored in its topic.
type Position struct {
	Partition int
	Offset    uint64
}

// Record is a stored message. A program may keep or change its key and value.
type Record struct {
	Topic string
	Position
	Message
	// History names the log that the offset belongs to. Store it with the offset, for [Reader.History] and
	// [Client.CheckOffset]. It is opaque, and may differ when a message is read again. Jobs have none.
	History string `json:",omitempty"`
}

// String shows where a record is and what it holds, with its key and value as quoted text.
func (r Record) String() string {
	s := fmt.Sprintf("%s/%d@%d", r.Topic, r.Partition, r.Offset)
	if r.Key != nil {
		s += fmt.Sprintf(" key=%q", r.Key)
	}
	if len(r.Headers) > 0 {
		s += " headers=" + strings.TrimPrefix(fmt.Sprintf("%q", r.Headers), "map")
	}
	if r.Null {
		return s + " value=null"
	}
	return s + fmt.Sprintf(" value=%q", r.Value)
}

// appendLine appends m as an envelope. It avoids encoding/json, which would be most of a Producer's work.
func (m *Message) appendLine(b []byte) []byte {
	if m.Null {
		b = append(b, `{"null":true`...)
	} else {
		b = appendBase64(append(b, `{"value_b64":`...), m.Value)
	}
	if m.Key != nil {
		b = appendBase64(append(b, `,"key_b64":`...), m.Key)
	}
	if len(m.Headers) > 0 {
		b = append(b, `,"header_pairs":[`...)
		for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
			pair, _ := json.Marshal([]any{name, []byte(m.Headers[name])}) // These types cannot fail.
			b = append(append(b, pair...), ',')
		}
		b[len(b)-1] = ']'
	}
	if !m.Time.IsZero() {
		b = strconv.AppendInt(append(b, `,"ts_ms":`...), m.Time.UnixMilli(), 10)
	}
	if m.Delay > 0 {
		b = append(append(b, `,"delay_ms":`...), millis(m.Delay)...)
	}
	return append(b, "}\n"...)
}

func appendBase64(b, data []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, '"'), data), '"')
}

// millis rounds up, because to the server 0 often means no limit.
func millis(d time.Duration) string {
	return strconv.FormatInt((d + time.Millisecond - 1).Milliseconds(), 10)
}

// envelope is a message as the server sends it with encoding=b64.
type envelope struct {
	Position
	Topic   string
	Key     []byte `json:"key_b64"`
	Value   []byte `json:"value_b64"`
	Null    bool
	TimeMs  int64 `json:"ts_ms"`
	Headers map[string]string
	Pairs   [][2]string `json:"header_pairs"`
	Attempt int
	Receipt string
	ID      string
}

func (e *envelope) message() Message {
	return Message{Key: e.Key, Value: e.Value, Null: e.Null, Headers: e.headers(), Time: time.UnixMilli(e.TimeMs)}
}

// headers decodes binary values, which come in base64: in pairs, or with _b64 after the name.
func (e *envelope) headers() map[string]string {
	if e.Pairs != nil {
		all := map[string]string{}
		for _, pair := range e.Pairs {
			value, _ := base64.StdEncoding.DecodeString(pair[1])
			all[pair[0]] = string(value)
		}
		return all
	}
	for name, text := range e.Headers {
		short, marked := strings.CutSuffix(name, "_b64")
		if _, taken := e.Headers[short]; !marked || taken {
			continue
		}
		if value, err := base64.StdEncoding.DecodeString(text); err == nil && !utf8.Valid(value) {
			delete(e.Headers, name)
			e.Headers[short] = string(value)
		}
	}
	return e.Headers
}
