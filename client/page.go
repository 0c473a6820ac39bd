package client

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// A binary page has a head with the count and the size of its messages, their bytes, a row for each, and then the JSON
// page without its messages. Numbers are little-endian.
const (
	binaryPageType = "application/vnd.ayder.page"
	acceptPages    = binaryPageType + ", application/json;q=0.9"
	pageHeadBytes  = 8
	pageRowBytes   = 32

	rowHasKey = 1
	rowIsNull = 2
)

var errPageSizes = errors.New("its sizes do not add up")

// page is the response to a poll or to the read of one partition. Its messages are in Messages if the server has sent
// JSON, and otherwise in rows and data.
type page struct {
	Messages   []envelope
	rows, data []byte
	taken      int    // of the messages
	dataAt     uint64 // where the next begins
	Resets     []OffsetReset
	Truncated  bool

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

// fetchPage makes a request that has acceptPages in its header.
func (c *Client) fetchPage(ctx context.Context, q Request) (*page, error) {
	var body []byte
	var isBinary bool
	err := c.Stream(ctx, q, func(resp *http.Response) (err error) {
		isBinary = strings.HasPrefix(resp.Header.Get("Content-Type"), binaryPageType)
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

func uint32At(b []byte, at int) uint64 { return uint64(binary.LittleEndian.Uint32(b[at:])) }

// decodeBinary checks all sizes, so that take need not.
func (p *page) decodeBinary(body []byte) error {
	if len(body) < pageHeadBytes {
		return errPageSizes
	}
	rowsAt := pageHeadBytes + uint32At(body, 4)
	restAt := rowsAt + uint32At(body, 0)*pageRowBytes
	if restAt > uint64(len(body)) {
		return errPageSizes
	}
	p.data, p.rows = body[pageHeadBytes:rowsAt], body[rowsAt:restAt]
	var size uint64
	for row := p.rows; len(row) >= pageRowBytes; row = row[pageRowBytes:] {
		size += uint32At(row, 16) + uint32At(row, 20) + uint32At(row, 24)
	}
	err := json.Unmarshal(body[restAt:], p)
	if size != uint64(len(p.data)) || len(p.Messages) > 0 {
		return errPageSizes
	}
	return err
}

// left is the number of messages that have not been taken.
func (p *page) left() int { return len(p.Messages) + len(p.rows)/pageRowBytes - p.taken }

// take puts the next message and its offset into r. The key and the value are parts of the page, but appending to them
// overwrites nothing.
func (p *page) take(r *Record) error {
	i := p.taken
	p.taken++
	if len(p.Messages) > 0 {
		r.Offset, r.Message = p.Messages[i].Offset, p.Messages[i].message()
		return nil
	}
	row, data := p.rows[i*pageRowBytes:][:pageRowBytes], p.data[p.dataAt:]
	valueAt := uint32At(row, 16)
	extraAt := valueAt + uint32At(row, 20)
	end := extraAt + uint32At(row, 24)
	flags := uint32At(row, 28)
	p.dataAt += end
	r.Offset = binary.LittleEndian.Uint64(row)
	r.Time = time.UnixMilli(int64(binary.LittleEndian.Uint64(row[8:])))
	r.Key, r.Value = nil, nil
	r.Null, r.Headers = flags&rowIsNull != 0, nil
	if flags&rowHasKey != 0 {
		r.Key = data[:valueAt:valueAt]
	}
	if !r.Null {
		r.Value = data[valueAt:extraAt:extraAt]
	}
	if end > extraAt {
		return r.decodeExtra(data[extraAt:end])
	}
	return nil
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
