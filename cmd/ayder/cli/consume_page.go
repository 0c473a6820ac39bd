package cli

import (
	"bytes"
	"context"
	"net/http"
	"strings"

	ayder "ayder/client"
	"ayder/internal/binarypage"
)

// page is one answer. The library's records lack some of what consume prints.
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
		q.header = map[string]string{"Accept": binarypage.Accept}
	}
	var isBinary bool
	err = c.s.client.exchange(ctx, q, func(resp *http.Response) error {
		isBinary = strings.HasPrefix(resp.Header.Get("Content-Type"), binarypage.Type)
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
	rows, rest, err := binarypage.Split(pg.body)
	if err != nil {
		return err
	}
	if err := decode(rest, pg); err != nil {
		return err
	}
	pg.Messages = make([]message, rows.Len())
	var row binarypage.Message
	for i := range pg.Messages {
		m := &pg.Messages[i]
		rows.Take(&row)
		if len(row.Extra) > 0 {
			if err := decode(row.Extra, m); err != nil {
				return err
			}
		}
		m.Offset, m.TimeMs = row.Offset, row.TimeMs
		m.Key, m.Value = row.Key, row.Value
		m.Partition = partition
	}
	return nil
}
