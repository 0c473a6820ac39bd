// Package ops reads the body of an atomic request. It checks everything that depends neither on the token nor on what
// is stored.
package ops

import (
	"encoding/json"
	"errors"
	"unicode/utf8"

	"ayder/api/ndjson"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// Read decodes a request. The result shares no memory with body.
func Read(body []byte, last wire.CommitIsLast) (*broker.Atomic, error) {
	var q struct {
		Ops list    `json:"ops"`
		Key *string `json:"idempotency_key"`
	}
	switch err := wire.DecodeJSON(body, &q); {
	case err != nil:
		return nil, err
	case len(q.Ops) == 0:
		return nil, problem.BadJSON.With("ops must be a list of 1 to %d operations", broker.AtomicOpsMax)
	case len(q.Ops) > broker.AtomicOpsMax:
		return nil, problem.TooManyOps
	case q.Key != nil && (*q.Key == "" || len(*q.Key) > wire.IdemBytesMax):
		return nil, problem.BadJSON.With("idempotency_key must be 1 to %d bytes long", wire.IdemBytesMax)
	}
	a := &broker.Atomic{Ops: make([]broker.Op, len(q.Ops))}
	if q.Key != nil {
		a.Key = []byte(*q.Key)
	}
	for i, text := range q.Ops {
		if err := readOp(text, &a.Ops[i], last); err != nil {
			return nil, &problem.InOp{Err: err, Index: i}
		}
	}
	if jsonscan.HasHalfPair(body) { // decoding has put U+FFFD in its place
		return nil, problem.BadJSON.With("not valid Unicode text; send binary data as value_b64 and key_b64")
	}
	return a, nil
}

// list is the elements of an array, in place. It stops at the first that is too many.
type list [][]byte

// UnmarshalJSON implements json.Unmarshaler.
func (l *list) UnmarshalJSON(text []byte) error {
	if text[0] != '[' {
		return errors.New("must be an array")
	}
	var scanner jsonscan.Scanner
	for item, next := scanner.Element(text, 0); item != nil; item, next = scanner.Element(text, next) {
		if *l = append(*l, item); len(*l) > broker.AtomicOpsMax {
			break
		}
	}
	return nil
}

func readOp(text []byte, op *broker.Op, last wire.CommitIsLast) error {
	var q struct {
		Produce *produce `json:"produce"`
		Put     *put     `json:"put"`
		Delete  *key     `json:"delete"`
		Check   *key     `json:"check"`
		Commit  *Commit  `json:"commit"`
		Ack     *ack     `json:"ack"`
	}
	if err := wire.DecodeJSON(text, &q); err != nil {
		return err
	}
	given := 0
	for _, is := range [...]bool{
		q.Produce != nil, q.Put != nil, q.Delete != nil, q.Check != nil, q.Commit != nil, q.Ack != nil,
	} {
		if is {
			given++
		}
	}
	switch {
	case given != 1:
		return problem.BadJSON.With("an operation has exactly one of produce, put, delete, check, commit and ack")
	case q.Produce != nil:
		return q.Produce.read(op)
	case q.Put != nil:
		return q.Put.read(op)
	case q.Delete != nil:
		return q.Delete.read(op, broker.OpDelete)
	case q.Check != nil && q.Check.CAS == nil:
		return problem.BadJSON.With("check needs cas: the key's version, or 0 if it must not exist")
	case q.Check != nil:
		return q.Check.read(op, broker.OpCheck)
	case q.Commit != nil:
		return q.Commit.read(op, last)
	}
	return q.Ack.read(op)
}

type produce struct {
	Topic     string  `json:"topic"`
	Partition *uint32 `json:"partition"`
	Expected  *uint64 `json:"expected_offset"`
	Writer    *string `json:"writer"`
	From      string  `json:"from"`
	To        string  `json:"to"`

	// As in an envelope.
	Value       json.RawMessage `json:"value"`
	ValueB64    *string         `json:"value_b64"`
	Null        bool            `json:"null"`
	Key         *string         `json:"key"`
	KeyB64      *string         `json:"key_b64"`
	Headers     ndjson.Headers  `json:"headers"`
	Pairs       ndjson.Pairs    `json:"header_pairs"`
	TimeMs      *uint64         `json:"ts_ms"`
	DeliverAtMs *uint64         `json:"deliver_at_ms"`
	DelayMs     *int64          `json:"delay_ms"`
}

func (q *produce) read(op *broker.Op) (err error) {
	op.Kind = broker.OpProduce
	op.Topic = []byte(q.Topic)
	op.Partition = q.Partition
	op.Expected = q.Expected
	e := ndjson.Envelope{
		Value: q.Value, ValueB64: q.ValueB64, Null: q.Null, Key: q.Key, KeyB64: q.KeyB64, Headers: q.Headers,
		Pairs: q.Pairs, TimeMs: q.TimeMs, DeliverAtMs: q.DeliverAtMs, DelayMs: q.DelayMs,
	}
	if string(q.Value) == "null" && !q.Null {
		return problem.BadJSON.With(`"value":null is ambiguous: add "null":true, or send the text as "value":"null"`)
	}
	if op.Message, err = e.Record(); err != nil {
		return err
	}
	op.Stamp = stamp
	if q.Writer == nil && q.From == "" && q.To == "" {
		return nil
	}
	isPosition := func(s string) bool { return len(s) <= broker.PositionBytesMax && utf8.ValidString(s) }
	switch {
	case q.Writer == nil || q.To == "":
		return problem.BadJSON.With("give writer and to together, and from unless the writer is new")
	case !engine.ValidName(*q.Writer):
		return problem.BadJSON.With("writer must be 1 to 249 characters of A-Z a-z 0-9 . _ -")
	case !isPosition(q.From) || !isPosition(q.To):
		return problem.BadJSON.With("from and to are limited to %d bytes", broker.PositionBytesMax)
	case q.Partition == nil:
		return problem.BadJSON.With("a position belongs to one partition, so writer needs partition")
	case q.From == q.To:
		return problem.BadJSON.With("to must differ from from, or a retry would append the message again")
	}
	op.Move = &broker.Move{Writer: *q.Writer, From: q.From, To: q.To}
	return nil
}

func stamp(m *record.Record, to broker.Appender) {
	defaults := record.Record{Everywhere: m.Everywhere}
	to.Stamp(&defaults)
	ndjson.Complete(m, &defaults, to.NowMs(), true)
}

type key struct {
	Namespace string         `json:"namespace"`
	Key       *string        `json:"key"`
	KeyB64    *string        `json:"key_b64"`
	CAS       *uint64        `json:"cas"`
	History   broker.History `json:"history"`
}

func (q *key) read(op *broker.Op, kind broker.OpKind) error {
	var text []byte
	if q.Key != nil {
		text = []byte(*q.Key)
	}
	name, err := ndjson.TextOrBase64("key", text, q.KeyB64)
	switch {
	case err != nil:
		return err
	case !engine.ValidName(q.Namespace):
		return wire.ErrBadNamespace
	case len(name) == 0 || len(name) > engine.KVKeyBytesMax:
		return wire.ErrBadKey.With("a key must be 1 to %d bytes long", engine.KVKeyBytesMax)
	case q.CAS != nil:
		op.Options.CAS, op.Options.HasCAS = *q.CAS, true
		op.History = q.History
	case !q.History.IsZero():
		return problem.BadJSON.With("history belongs to a cas, so give that too")
	}
	op.Key = broker.KeyOf(make([]byte, len(q.Namespace)+1+len(name)), []byte(q.Namespace), name)
	op.Kind, op.Namespace = kind, op.Key.Full[:len(q.Namespace)]
	return nil
}

type put struct {
	Namespace string          `json:"namespace"`
	Key       *string         `json:"key"`
	KeyB64    *string         `json:"key_b64"`
	CAS       *uint64         `json:"cas"`
	History   broker.History  `json:"history"`
	Value     json.RawMessage `json:"value"`
	ValueB64  *string         `json:"value_b64"`
	TTLMs     uint64          `json:"ttl_ms"`
}

func (q *put) read(op *broker.Op) error {
	if err := (&key{q.Namespace, q.Key, q.KeyB64, q.CAS, q.History}).read(op, broker.OpPut); err != nil {
		return err
	}
	m, err := (&ndjson.Envelope{Value: q.Value, ValueB64: q.ValueB64}).Record()
	op.Value, op.Options.TTLMs = m.Value, q.TTLMs
	switch {
	case err != nil:
		return err
	case len(m.Value) > engine.KVValueBytesMax:
		return problem.TooLarge.With("a value is limited to %d bytes", engine.KVValueBytesMax)
	case q.TTLMs > wire.TTLMsMax:
		return problem.BadJSON.With("ttl_ms exceeds %d", uint64(wire.TTLMsMax))
	}
	return nil
}

// Commit is an operation, and also the body of POST /broker/commit.
type Commit struct {
	Topic      string         `json:"topic"`
	Group      string         `json:"group"`
	Partition  *uint32        `json:"partition"`
	Offset     *uint64        `json:"offset"`
	Member     *string        `json:"member"` // of a coordinated group, with
	Generation *uint64        `json:"generation"`
	History    broker.History `json:"history"`
}

func (q *Commit) read(op *broker.Op, last wire.CommitIsLast) error {
	if err := q.Check(); err != nil {
		return err
	}
	op.Kind = broker.OpCommit
	op.Topic = []byte(q.Topic)
	op.Group = []byte(q.Group)
	op.Partition = q.Partition
	op.Offset, op.OrEnd = last.In(*q.Offset), bool(last)
	op.History = q.History
	if q.Member != nil {
		op.Member, op.Generation = []byte(*q.Member), *q.Generation
	}
	return nil
}

// Check refuses a commit that is incomplete or malformed.
func (q *Commit) Check() error {
	switch {
	case q.Topic == "":
		return problem.MissingTopic
	case !engine.ValidGroup(q.Group):
		return problem.BadGroup
	case q.Partition == nil:
		return problem.BadJSON.With("partition is required")
	case q.Offset == nil || *q.Offset >= 1<<63:
		return problem.BadJSON.With("offset is required and must be an integer from 0 to 2^63-1")
	case (q.Member == nil) != (q.Generation == nil):
		return problem.BadJSON.With("member and generation must be given together")
	case q.Member != nil && !engine.ValidName(*q.Member):
		return wire.ErrBadMemberID
	}
	return nil
}

type ack struct {
	Topic   string `json:"topic"`
	Group   string `json:"group"`
	Receipt string `json:"receipt"`
}

func (q *ack) read(op *broker.Op) error {
	receipt, ok := broker.ParseReceipt([]byte(q.Receipt))
	switch {
	case !engine.ValidName(q.Group):
		return problem.BadGroup.With("a queue group's name must be 1 to 249 characters of A-Z a-z 0-9 . _ -")
	case !ok:
		return wire.ErrBadReceipt.With("%.100q is not a receipt", q.Receipt)
	}
	op.Kind = broker.OpAck
	op.Topic = []byte(q.Topic)
	op.Group = []byte(q.Group)
	op.Receipt, op.History = receipt.Receipt, receipt.History
	return nil
}
