package client

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"

	"ayder/internal/binarypage"
)

// page is the response to a poll or to the read of one partition. Its messages are in Messages if the server has sent
// JSON, and otherwise in binary.
type page struct {
	Messages  []envelope
	taken     int // of those
	binary    binarypage.Messages
	isBinary  bool
	Resets    []OffsetReset
	Truncated bool
	body      []byte
	sent      time.Duration // after the first page of its response
	arrivedAt time.Time

	// A read has these.
	Next    uint64 `json:"next_offset"`
	History string

	// A poll has these.
	Partitions []partitionEnd
	Generation uint64
	Revoked    []topicPartition
	Token      string `json:"page"` // for going on after it; empty if the server keeps no series
	continues  bool   // a series, so Partitions has only those that have moved
	runs       []messageRun
}

// partitionEnd is where a poll's page ends in one partition.
type partitionEnd struct {
	topicPartition
	Next      uint64 `json:"next_offset"`
	Committed uint64 `json:"committed_offset"` // only a lower bound, because --commit-is last takes 1 off
	History   string
	Count     uint32 // only in a binary page
}

// messageRun is the consecutive messages of one partition in a poll's page.
type messageRun struct {
	topicPartition
	history string
	first   uint64
	count   int
}

// isStream reports whether a response may have several pages. Each follows its size and when it was sent.
func isStream(resp *http.Response) bool {
	return strings.HasPrefix(resp.Header.Get("Content-Type"), binarypage.Type+"s")
}

// pagesIn yields the pages of a response as they arrive. It yields at least one, or ends with an error.
func pagesIn(resp *http.Response) iter.Seq2[*page, error] {
	return func(yield func(*page, error) bool) {
		if !isStream(resp) {
			isBinary := strings.HasPrefix(resp.Header.Get("Content-Type"), binarypage.Type)
			yield(readPage(resp.Body, resp.ContentLength, &page{isBinary: isBinary}))
			return
		}
		for first := true; ; first = false {
			var head [8]byte
			var p *page
			_, err := io.ReadFull(resp.Body, head[:])
			switch {
			case err == nil:
				sent := time.Duration(binary.LittleEndian.Uint32(head[4:])) * time.Millisecond
				size := int64(binary.LittleEndian.Uint32(head[:]))
				p, err = readPage(io.LimitReader(resp.Body, size), size, &page{isBinary: true, sent: sent})
			case err == io.EOF && !first:
				return
			}
			if !yield(p, unexpected(err)) || err != nil {
				return
			}
		}
	}
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// readPage fills in p. It spares the copies of io.ReadAll if the size is known.
func readPage(body io.Reader, size int64, p *page) (_ *page, err error) {
	if size <= 0 || size > trustedLengthMax {
		p.body, err = io.ReadAll(body)
	} else {
		p.body = make([]byte, size)
		_, err = io.ReadFull(body, p.body)
	}
	p.arrivedAt = time.Now()
	switch {
	case err != nil:
		return nil, unexpected(err)
	case int64(len(p.body)) < size:
		return nil, io.ErrUnexpectedEOF
	case p.isBinary:
		return p, p.decodeBinary(p.body)
	}
	return p, json.Unmarshal(p.body, p)
}

func (p *page) decodeBinary(body []byte) (err error) {
	p.isBinary = true
	if p.binary, body, err = binarypage.Split(body); err != nil {
		return err
	}
	if p.decodeSeriesEnd(body) {
		return nil
	}
	err = json.Unmarshal(body, p)
	if len(p.Messages) > 0 {
		return binarypage.ErrSizes
	}
	return err
}

// findRuns is for a poll's page.
func (p *page) findRuns() error {
	if len(p.Messages) > 0 {
		p.findJSONRuns()
	} else if !p.findBinaryRuns() {
		return binarypage.ErrSizes
	}
	return nil
}

// findBinaryRuns reports whether the partitions' counts add up.
func (p *page) findBinaryRuns() bool {
	at := 0
	for _, end := range p.Partitions {
		if uint64(end.Count) > uint64(p.binary.Len()-at) {
			return false
		}
		if count := int(end.Count); count > 0 {
			p.runs = append(p.runs, messageRun{end.topicPartition, end.History, p.binary.Offset(at), count})
			at += count
		}
	}
	return at == p.binary.Len()
}

func (p *page) findJSONRuns() {
	histories := make(map[topicPartition]string, len(p.Partitions))
	for _, end := range p.Partitions {
		histories[end.topicPartition] = end.History
	}
	for i := range p.Messages {
		e := &p.Messages[i]
		if of := (topicPartition{e.Topic, e.Partition}); i == 0 || p.runs[len(p.runs)-1].topicPartition != of {
			p.runs = append(p.runs, messageRun{of, histories[of], e.Offset, 0})
		}
		p.runs[len(p.runs)-1].count++
	}
}

// left is the number of messages that have not been taken.
func (p *page) left() int { return len(p.Messages) - p.taken + p.binary.Len() }

// take puts the next message and its offset into r. It copies the key and the value, or a record that the program
// keeps would keep its whole page in memory.
func (p *page) take(r *Record) error {
	if !p.isBinary {
		e := &p.Messages[p.taken]
		p.taken++
		r.Offset, r.Message = e.Offset, e.message()
		return nil
	}
	var m binarypage.Message
	p.binary.Take(&m)
	r.Offset, r.Time = m.Offset, time.UnixMilli(int64(m.TimeMs))
	r.Key, r.Value = cloneBoth(m.Key, m.Value)
	r.Null, r.Headers = m.Value == nil, nil
	if len(m.Extra) > 0 {
		return r.decodeExtra(m.Extra)
	}
	return nil
}

// cloneBoth clones two slices with one allocation. Nil stays nil, and appending to one does not overwrite the other.
func cloneBoth(key, value []byte) ([]byte, []byte) {
	both := make([]byte, len(key)+len(value))
	n := copy(both, key)
	copy(both[n:], value)
	if key != nil {
		key = both[:n:n]
	}
	if value != nil {
		value = both[n:]
	}
	return key, value
}

// decodeExtra reads the members that a row has no place for.
func (r *Record) decodeExtra(extra []byte) error {
	if headers := plainHeaders(extra); headers != nil {
		r.Headers = (&envelope{Headers: headers}).headers()
		return nil
	}
	var e envelope
	if err := json.Unmarshal(extra, &e); err != nil {
		return fmt.Errorf("decode the headers of %s/%d@%d: %w", r.Topic, r.Partition, r.Offset, err)
	}
	r.Headers = e.headers()
	return nil
}

// plainHeaders decodes an object that has only headers, none of them with an escape, and returns nil for any other.
// That is the usual case, in which encoding/json would be most of a consumer's work.
func plainHeaders(extra []byte) map[string]string {
	list, ok := bytes.CutPrefix(extra, []byte(`{"headers":{"`))
	if !ok || bytes.IndexByte(list, '\\') >= 0 {
		return nil
	}
	headers := map[string]string{}
	for rest := string(list); ; {
		var name, value string
		name, rest, _ = strings.Cut(rest, `"`)
		if rest, ok = strings.CutPrefix(rest, `:"`); !ok {
			return nil
		}
		value, rest, _ = strings.Cut(rest, `"`)
		headers[name] = value
		if rest == "}}" {
			return headers
		}
		if rest, ok = strings.CutPrefix(rest, `,"`); !ok {
			return nil
		}
	}
}
