package ndjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
	"ayder/internal/strictjson"
)

// Envelope is one line of an NDJSON body with ?envelope=1. Consumed messages and the lines of kcat -J have this form.
type Envelope struct {
	Value    json.RawMessage `json:"value"` // not a pointer: null is a value, too
	ValueB64 *string         `json:"value_b64"`
	Null     bool            `json:"null"` // there is no value
	Key      *string         `json:"key"`
	KeyB64   *string         `json:"key_b64"`
	Headers  Headers         `json:"headers"`
	Pairs    Pairs           `json:"header_pairs"` // if given, Headers is ignored
	TimeMs   *uint64         `json:"ts_ms"`

	DeliverAtMs *uint64 `json:"deliver_at_ms"`
	DelayMs     *int64  `json:"delay_ms"` // a negative one is none

	// kcat's names for value and ts_ms.
	Payload   json.RawMessage `json:"payload"`
	Timestamp *int64          `json:"ts"`

	// Where the message was read. Ignored: the request says where it goes.
	Topic         string `json:"topic"`
	Partition     int64  `json:"partition"`
	Offset        int64  `json:"offset"`
	Broker        int64  `json:"broker"`
	TimestampType string `json:"tstype"`
	KeySchema     int64  `json:"key_schema_id"`
	ValueSchema   int64  `json:"value_schema_id"`
}

// timeUnset marks a record without a time of its own. No client can send it.
const timeUnset = 1<<64 - 1

// isDelay marks a record's DeliverAtMs as counted from when it is appended.
const isDelay = 1 << 63

var errLateTime = problem.BadJSON.With("ts_ms exceeds 2^63-1")

func deliverAt(atMs *uint64, delayMs *int64) (uint64, error) {
	switch {
	case delayMs != nil && atMs != nil:
		return 0, problem.BadJSON.With("give delay_ms or deliver_at_ms, not both")
	case delayMs != nil && *delayMs > wire.DelayMsMax:
		return 0, problem.BadJSON.With("delay_ms exceeds %d", uint64(wire.DelayMsMax))
	case atMs != nil && *atMs > wire.DeliverAtMsMax:
		return 0, problem.BadJSON.With("deliver_at_ms exceeds %d", uint64(wire.DeliverAtMsMax))
	case delayMs != nil:
		return uint64(max(0, *delayMs)) | isDelay, nil
	case atMs != nil:
		return *atMs, nil
	}
	return 0, nil
}

func (e *Envelope) read(line []byte) (r record.Record, err error) {
	if err = wire.DecodeJSON(line, e); err == nil {
		err = e.fromKcat()
	}
	switch {
	case err != nil:
		return r, err
	case jsonscan.HasHalfPair(line): // decoding has put U+FFFD in its place
		return r, problem.BadJSON.With("not valid Unicode text; send binary data as value_b64 and key_b64")
	}
	return e.Record()
}

// Record checks a decoded envelope, and returns its message. That must pass Complete before it is appended.
func (e *Envelope) Record() (r record.Record, err error) {
	switch {
	case e.Null && (e.ValueB64 != nil || (e.Value != nil && string(e.Value) != "null")):
		return r, problem.BadJSON.With(`a message with "null":true cannot have a value`)
	case e.Value == nil && e.ValueB64 == nil && !e.Null:
		return r, problem.BadJSON.With("value or value_b64 is required")
	case e.TimeMs != nil && *e.TimeMs >= 1<<63:
		return r, errLateTime
	}
	r.TimeMs = timeUnset
	if e.TimeMs != nil {
		r.TimeMs = *e.TimeMs
	}
	if r.DeliverAtMs, err = deliverAt(e.DeliverAtMs, e.DelayMs); err != nil {
		return r, err
	}
	if r.Value, err = TextOrBase64("value", valueText(e.Value), e.ValueB64); err != nil {
		return r, err
	}
	if r.Null = e.Null; r.Null {
		r.Value = nil
	}
	r.HasKey = e.Key != nil || e.KeyB64 != nil
	if e.Key != nil {
		r.Key = []byte(*e.Key)
	}
	if r.Key, err = TextOrBase64("key", r.Key, e.KeyB64); err != nil {
		return r, err
	}
	if len(r.Key) > wire.KeyBytesMax {
		return r, wire.ErrBadKey
	}
	if e.Pairs != nil {
		r.Headers, err = e.Pairs.encode()
	} else {
		r.Headers, err = e.Headers.encode()
	}
	return r, err
}

// fromKcat translates kcat's fields. In a line from elsewhere the unit of ts would be a guess.
func (e *Envelope) fromKcat() error {
	switch {
	case e.Payload == nil && e.Timestamp == nil:
		return nil
	case e.Payload == nil || e.Value != nil || e.ValueB64 != nil || e.TimeMs != nil:
		return problem.BadJSON.With("kcat's payload and ts cannot be mixed with value, value_b64 and ts_ms")
	}
	e.Value, e.Null = e.Payload, e.Null || string(e.Payload) == "null"
	if e.Timestamp != nil && *e.Timestamp > 0 { // 0 and -1 stand for none
		e.TimeMs = new(uint64(*e.Timestamp))
	}
	return nil
}

// valueText is the text of a JSON string, and the JSON itself of any other value.
func valueText(v json.RawMessage) []byte {
	if v == nil || v[0] != '"' {
		return v
	}
	return jsonscan.AppendText(make([]byte, 0, len(v)), v[1:len(v)-1])
}

// TextOrBase64 returns the bytes of a field that may be given in either form, or in both. Nil means not given.
func TextOrBase64(name string, text []byte, b64 *string) ([]byte, error) {
	if b64 == nil {
		return text, nil
	}
	b, err := base64.StdEncoding.DecodeString(*b64)
	switch {
	case err != nil:
		return nil, problem.BadJSON.With("%s_b64 is not base64", name)
	case text != nil && !bytes.Equal(text, b):
		return nil, problem.BadJSON.With("%s and %[1]s_b64 differ: give only one", name)
	}
	return b, nil
}

// Headers are an envelope's own.
type Headers struct {
	values map[string]string // nil if it takes those of the request
	names  []string          // in their order
}

var errHeaders = errors.New("must be an object of strings, or an array of alternating names and values")

// UnmarshalJSON reads an object, or kcat's array. It stops at the first name too many, which encode refuses.
func (h *Headers) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		return nil
	}
	if text[0] != '{' && text[0] != '[' {
		return errHeaders
	}
	*h = Headers{values: map[string]string{}}
	var scanner jsonscan.Scanner
	for item, next := scanner.Element(text, 0); item != nil; item, next = scanner.Element(text, next) {
		name, isName := stringOf(item)
		item, next = scanner.Element(text, next)
		value, isValue := stringOf(item)
		if !isName || !isValue {
			return errHeaders
		}
		if before, has := h.values[name]; !has {
			h.names = append(h.names, name)
		} else if before != value && text[0] == '[' {
			return fmt.Errorf("has two values for %.100q; a message can have only one", name)
		}
		h.values[name] = value
		if len(h.names) > wire.HeadersMax+wire.LetterHeaders {
			break
		}
	}
	return nil
}

// stringOf returns the text of a JSON string. A null counts as an empty one.
func stringOf(item []byte) (text string, ok bool) {
	if item != nil && item[0] == '"' {
		return string(valueText(item)), true
	}
	return "", string(item) == "null"
}

func (h Headers) encode() (b []byte, err error) {
	var count wire.HeaderCount
	for _, name := range h.names {
		if !count.Add([]byte(name)) {
			return nil, wire.ErrBadHeader
		}
	}
	if h.values != nil {
		b = []byte{}
	}
	for _, name := range h.names {
		name, value := h.stored(name)
		if len(name) == 0 || len(name) > record.HeaderNameMax {
			return nil, wire.ErrBadHeader
		}
		b = record.AppendHeader(b, []byte(name), value)
	}
	return b, nil
}

// stored reverses the way consumers are shown a non-UTF-8 header: in base64, with _b64 after its name. A header that
// merely has such a name is left alone, so either way consumers see what was sent.
func (h Headers) stored(name string) (string, []byte) {
	short, marked := strings.CutSuffix(name, "_b64")
	if _, taken := h.values[short]; marked && short != "" && !taken {
		b, err := base64.StdEncoding.DecodeString(h.values[name])
		if err == nil && !utf8.Valid(b) && base64.StdEncoding.EncodeToString(b) == h.values[name] {
			return short, b
		}
	}
	return name, []byte(h.values[name])
}

// Pairs are headers as names and values in base64: any that a Kafka client can write, and those of their dead letter.
type Pairs [][]string

const pairsMax = record.HeadersMax + wire.LetterHeaders

// UnmarshalJSON stops at the first pair too many, and at a pair's third string. encode refuses both.
func (p *Pairs) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		return nil
	}
	if text[0] != '[' {
		return strictjson.WrongType("an array", text)
	}
	*p = Pairs{}
	var scanner jsonscan.Scanner
	for item, next := scanner.Element(text, 0); item != nil; item, next = scanner.Element(text, next) {
		pair, err := readPair(&scanner, item)
		if err != nil {
			return strictjson.AtIndex(len(*p), err)
		}
		if *p = append(*p, pair); len(*p) > pairsMax {
			break
		}
	}
	return nil
}

func readPair(scanner *jsonscan.Scanner, text []byte) (pair []string, err error) {
	if string(text) == "null" {
		return nil, nil
	}
	if text[0] != '[' {
		return nil, strictjson.WrongType("an array", text)
	}
	for item, next := scanner.Element(text, 0); item != nil; item, next = scanner.Element(text, next) {
		s, ok := stringOf(item)
		if !ok {
			return nil, strictjson.AtIndex(len(pair), strictjson.WrongType("a string", item))
		}
		if pair = append(pair, s); len(pair) > 2 {
			break
		}
	}
	return pair, nil
}

func (p Pairs) encode() ([]byte, error) {
	if len(p) > pairsMax {
		return nil, problem.BadJSON.With("header_pairs has more than %d headers", pairsMax)
	}
	b := []byte{}
	for i, pair := range p {
		if len(pair) != 2 || len(pair[0]) > record.HeaderNameMax {
			return nil, problem.BadJSON.With(
				"header_pairs[%d] must be a name of at most %d bytes and a value", i, record.HeaderNameMax)
		}
		value, err := base64.StdEncoding.DecodeString(pair[1])
		if err != nil {
			return nil, problem.BadJSON.With("the value of header_pairs[%d] is not base64", i)
		}
		b = record.AppendHeader(b, []byte(pair[0]), value)
	}
	return b, nil
}
