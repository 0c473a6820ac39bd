package client

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"ayder/internal/binarypage"
)

// encodedBatch is messages in binary form. Its envelopes in JSON are made only for a server that needs them.
type encodedBatch struct {
	binary    binarypage.Batch
	count     int
	lineBytes int // that the envelopes take at most; limits count these, as a larger binary form is not sent
	keyed     bool
}

func encodeBatch(messages ...Message) *encodedBatch {
	size := binarypage.HeadBytes
	for i := range messages {
		size += len(messages[i].Key) + len(messages[i].Value) + binarypage.RowBytes
	}
	b := &encodedBatch{binary: binarypage.NewBatch(len(messages), size)}
	for i := range messages {
		b.add(&messages[i])
	}
	return b
}

func (b *encodedBatch) add(m *Message) {
	row := binarypage.Message{Key: m.Key, Value: m.Value, Flags: binarypage.BinaryExtra}
	if m.Key != nil {
		row.Flags |= binarypage.HasKey
	}
	if m.Null {
		row.Value, row.Flags = nil, row.Flags|binarypage.IsNull
	}
	if m.Time.IsZero() {
		row.Flags |= binarypage.NoTime
	} else {
		row.TimeMs = uint64(m.Time.UnixMilli())
	}
	if m.Delay > 0 || len(m.Headers) > 0 {
		extra := make([]byte, 0, 256)
		if m.Delay > 0 {
			row.Flags |= binarypage.HasDelay
			extra = binary.LittleEndian.AppendUint64(extra, uint64(m.delayMs()))
		}
		row.Extra = appendHeaders(extra, m.Headers)
	}
	b.binary.Add(&row)
	b.count++
	b.lineBytes += m.lineSize()
	b.keyed = b.keyed || m.Key != nil
}

func (m *Message) delayMs() int64 { return (m.Delay - 1).Milliseconds() + 1 }

const headerSizesBytes = 6

func appendHeaders(b []byte, headers map[string]string) []byte {
	names := make([]string, 0, 8)
	for name := range headers {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		value := headers[name]
		if !utf8.ValidString(name) {
			name = string([]rune(name)) // as encoding/json does
		}
		name = name[:min(len(name), math.MaxUint16)] // The server refuses far shorter ones.
		b = binary.LittleEndian.AppendUint16(b, uint16(len(name)))
		b = binary.LittleEndian.AppendUint32(b, uint32(len(value)))
		b = append(append(b, name...), value...)
	}
	return b
}

// decodeHeaders returns nil if there are none.
func decodeHeaders(b []byte) (headers map[string]string, ok bool) {
	if len(b) > 0 {
		headers = map[string]string{}
	}
	for len(b) >= headerSizesBytes {
		nameSize := uint64(binary.LittleEndian.Uint16(b))
		end := headerSizesBytes + nameSize + uint64(binary.LittleEndian.Uint32(b[2:]))
		if end > uint64(len(b)) {
			break
		}
		both := string(b[headerSizesBytes:end])
		headers[both[:nameSize]], b = both[nameSize:], b[end:]
	}
	return headers, len(b) == 0
}

// messages undoes add, so that a producer need not keep each message twice. Keys and values are parts of b.
func (b *encodedBatch) messages(yield func(int, Message) bool) {
	rows := b.binary.Messages()
	var row binarypage.Message
	for i := range b.count {
		rows.Take(&row)
		delayMs, headers, _ := row.SplitExtra()
		m := Message{Key: row.Key, Value: row.Value, Null: row.Value == nil}
		m.Delay = time.Duration(min(delayMs, math.MaxInt64/uint64(time.Millisecond))) * time.Millisecond
		m.Headers, _ = decodeHeaders(headers)
		if !row.Has(binarypage.NoTime) {
			m.Time = time.UnixMilli(int64(row.TimeMs))
		}
		if !yield(i, m) {
			return
		}
	}
}

func (b *encodedBatch) lines() []byte {
	lines := make([]byte, 0, b.lineBytes)
	for _, m := range b.messages {
		lines = m.appendLine(lines)
	}
	return lines
}

// lineSize is at least what appendLine appends. It is exact except for unusual header names.
func (m *Message) lineSize() int {
	digits := func(n int64) int { return len(strconv.AppendInt(make([]byte, 0, 20), n, 10)) }
	encoded := func(n int) int { return base64.StdEncoding.EncodedLen(n) }
	size := len(`{"null":true}` + "\n")
	if !m.Null {
		size = len(`{"value_b64":""}`+"\n") + encoded(len(m.Value))
	}
	if m.Key != nil {
		size += len(`,"key_b64":""`) + encoded(len(m.Key))
	}
	if len(m.Headers) > 0 {
		size += len(`,"header_pairs":[`)
		for name, value := range m.Headers {
			size += len(`["",""],`) + escapedSize(name) + encoded(len(value))
		}
	}
	if !m.Time.IsZero() {
		size += len(`,"ts_ms":`) + digits(m.Time.UnixMilli())
	}
	if m.Delay > 0 {
		size += len(`,"delay_ms":`) + digits(m.delayMs())
	}
	return size
}

func escapedSize(text string) int {
	size := len(text)
	for _, c := range text {
		if c < '-' || c > '~' || c == '<' || c == '>' || c == '\\' {
			size += len(`u0000`)
		}
	}
	return size
}
