package cli

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net/http"
	"strings"

	ayder "ayder/client"
)

// A binary page is laid out as docs/openapi.yaml says. The library's records lack some of what consume prints, so it
// decodes pages by itself.
const (
	binaryPageType = "application/vnd.ayder.page"
	pageHeadBytes  = 8
	pageRowBytes   = 32

	rowHasKey = 1
	rowIsNull = 2
)

var errPageSizes = errors.New("the sizes in the server's page do not add up")

// page is one answer.
type page struct {
	Messages  []message           `json:"messages"`
	Next      uint64              `json:"next_offset"`
	Truncated bool                `json:"truncated"` // under a filter, even an empty page may be
	History   string              `json:"history"`
	Resets    []ayder.OffsetReset `json:"resets"`
	body      []byte
}

// fetchPage asks for a binary page, unless the server's JSON is to be printed.
func (c *consumer) fetchPage(ctx context.Context, q call, partition uint32) (pg page, err error) {
	if c.format != nil {
		q.header = map[string]string{"Accept": binaryPageType + ", application/json;q=0.9"}
	}
	var isBinary bool
	err = c.s.client.exchange(ctx, q, func(resp *http.Response) error {
		isBinary = strings.HasPrefix(resp.Header.Get("Content-Type"), binaryPageType)
		body := bytes.NewBuffer(make([]byte, 0, min(max(resp.ContentLength, 0), pageBytes)+bytes.MinRead))
		_, err := body.ReadFrom(resp.Body)
		pg.body = body.Bytes()
		return err
	})
	switch {
	case err != nil:
	case isBinary:
		err = pg.decodeBinary(partition)
	default:
		err = decode(pg.body, &pg)
	}
	return pg, err
}

func (pg *page) decodeBinary(partition uint32) error {
	uint32In := func(b []byte) uint64 { return uint64(binary.LittleEndian.Uint32(b)) }
	if len(pg.body) < pageHeadBytes {
		return errPageSizes
	}
	count, rowsAt := uint32In(pg.body), pageHeadBytes+uint32In(pg.body[4:])
	restAt := rowsAt + count*pageRowBytes
	if restAt > uint64(len(pg.body)) {
		return errPageSizes
	}
	if err := decode(pg.body[restAt:], pg); err != nil {
		return err
	}
	data, rows := pg.body[pageHeadBytes:rowsAt], pg.body[rowsAt:restAt]
	pg.Messages = make([]message, count)
	for i := range pg.Messages {
		m, row := &pg.Messages[i], rows[i*pageRowBytes:]
		valueAt, flags := uint32In(row[16:]), uint32In(row[28:])
		extraAt := valueAt + uint32In(row[20:])
		end := extraAt + uint32In(row[24:])
		if end > uint64(len(data)) {
			return errPageSizes
		}
		if end > extraAt {
			if err := decode(data[extraAt:end], m); err != nil {
				return err
			}
		}
		m.Offset, m.TimeMs = binary.LittleEndian.Uint64(row), binary.LittleEndian.Uint64(row[8:])
		m.Partition = partition
		if flags&rowHasKey != 0 {
			m.Key = data[:valueAt]
		}
		if flags&rowIsNull == 0 {
			m.Value = data[valueAt:extraAt]
		}
		data = data[end:]
	}
	return nil
}
