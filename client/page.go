package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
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

// fetchPage makes a request that has binarypage.Accept in its header.
func (c *Client) fetchPage(ctx context.Context, q Request) (*page, error) {
	var body []byte
	var isBinary bool
	err := c.Stream(ctx, q, func(resp *http.Response) (err error) {
		isBinary = strings.HasPrefix(resp.Header.Get("Content-Type"), binarypage.Type)
		body, err = readWhole(resp)
		return err
	})
	if err != nil {
		return nil, err
	}
	p := new(page)
	if isBinary {
		err = p.decodeBinary(body)
	} else {
		err = json.Unmarshal(body, p)
	}
	if err != nil {
		return nil, fmt.Errorf("decode the response of %s: %w", q.Path, err)
	}
	return p, nil
}

// readWhole is io.ReadAll without its copies, if the length is known.
func readWhole(resp *http.Response) ([]byte, error) {
	if resp.ContentLength <= 0 || resp.ContentLength > trustedLengthMax {
		return io.ReadAll(resp.Body)
	}
	body := make([]byte, resp.ContentLength)
	_, err := io.ReadFull(resp.Body, body)
	return body, err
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
