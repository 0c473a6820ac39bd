package eval

import (
	"bytes"
	"strconv"
	"strings"

	"ayder/internal/record"
	"ayder/query"
)

// DeadLetters are the late and skipped messages of one step.
type DeadLetters struct {
	Serial  uint64 // grows from step to step, and is the same in a replay
	Records []record.Record
	Size    int // in a batch
}

func (r *Executor) wantsLetters() bool {
	return r.pipe.Spec().DeadLetters.Topic != 0 && r.rebuild == nil && (r.recovery == nil || r.recovery.letters)
}

// addLetter makes a dead letter of the message at hand. Its headers are those of a queue's.
func (r *Executor) addLetter(c *pipeCursor, reason string) {
	if !r.wantsLetters() {
		return
	}
	m := &r.message
	var headers []byte
	for _, h := range m.Headers {
		if !bytes.HasPrefix(h.Name, []byte(record.LetterHeaderPrefix)) {
			headers = record.AppendHeader(headers, h.Name, h.Value)
		}
	}
	for _, h := range [...][2]string{
		{"topic", c.name},
		{"partition", strconv.FormatUint(uint64(m.Partition), 10)},
		{"offset", strconv.FormatUint(m.Offset, 10)},
	} {
		headers = record.AppendHeader(headers, []byte(record.LetterHeaderPrefix+h[0]), []byte(h[1]))
	}
	r.appendLetter(record.Record{
		TimeMs: m.TimeMs, HasKey: m.HasKey, Key: bytes.Clone(m.Key), Headers: headers,
		Null: c.head().null, Value: bytes.Clone(m.Value),
	}, reason)
}

// addRowLetter makes a dead letter of a row that has no message of its own.
func (r *Executor) addRowLetter(row *query.Row, reason string) {
	if r.wantsLetters() {
		r.appendLetter(record.Record{TimeMs: row.TimeMs, Value: bytes.Clone(row.JSON)}, reason)
	}
}

func (r *Executor) appendLetter(m record.Record, reason string) {
	for _, h := range [...][2]string{
		{"pipeline", r.pipe.Spec().Name},
		{"reason", strings.ToValidUTF8(reason[:min(len(reason), searchReasonBytes)], "\uFFFD")},
	} {
		m.Headers = record.AppendHeader(m.Headers, []byte(record.LetterHeaderPrefix+h[0]), []byte(h[1]))
	}
	r.letters = append(r.letters, m)
	r.lettersBytes += m.Size() + 8
}

// takeLetters returns those of the last step in the journal, or nil.
func (r *Executor) takeLetters() *DeadLetters {
	if r.letters == nil {
		return nil
	}
	return &DeadLetters{r.journalNext, r.letters, r.lettersBytes}
}
