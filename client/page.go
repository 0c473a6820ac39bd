package client

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"

	"ayder/internal/binarypage"
	"ayder/internal/snappy"
)

// page is the response to a poll or to the read of one partition. Its messages are in Messages if the server has sent
// JSON, and otherwise in binary.
type page struct {
	Messages   []envelope
	taken      int // of those
	binary     binarypage.Messages
	batches    []storedRow
	stored     storedBatch // the row of binary that is being taken
	count      int         // of the messages that are left in binary and stored
	saved      int         // bytes, by compression
	isBinary   bool
	compressed bool // as a whole, on its way
	Resets     []OffsetReset
	Truncated  bool
	body       []byte
	sent       time.Duration // after the first page of its response
	arrivedAt  time.Time

	// A read has these.
	Next    uint64 `json:"next_offset"`
	History string

	// A poll has these.
	Partitions []partitionEnd
	Generation uint64
	Revoked    []topicPartition
	Removed    []topicPartition // from the series, with their topics
	Token      string           `json:"page"` // for going on after it; empty if the server keeps no series
	continues  bool             // a series, so Partitions has only those that have moved
	runs       []messageRun
}

// storedRow is the place of a stored batch among the rows of its page, and how many messages it has.
type storedRow struct{ at, count int }

// partitionEnd is where a poll's page ends in one partition.
type partitionEnd struct {
	topicPartition
	Next      uint64 `json:"next_offset"`
	Committed uint64 `json:"committed_offset"` // only a lower bound, because --commit-is last takes 1 off
	History   string
	Count     uint32 // only in a binary page
	Added     bool   // to a series that is under way
}

// messageRun is the consecutive messages of one partition in a poll's page.
type messageRun struct {
	topicPartition
	history string
	first   uint64
	count   int
}

// isStream reports whether a response may have several pages. Each follows its size, time and codec.
func isStream(resp *http.Response) bool {
	return strings.HasPrefix(resp.Header.Get("Content-Type"), binarypage.Type+"s")
}

// pagesIn yields the pages of a response as they arrive. It yields at least one, or ends with an error.
func pagesIn(resp *http.Response) iter.Seq2[*page, error] {
	return func(yield func(*page, error) bool) {
		if !isStream(resp) {
			isBinary := strings.HasPrefix(resp.Header.Get("Content-Type"), binarypage.Type)
			compressed := resp.Header.Get("Content-Encoding") == "snappy"
			yield(readPage(resp.Body, resp.ContentLength, &page{isBinary: isBinary, compressed: compressed}))
			return
		}
		for first := true; ; first = false {
			var head [8]byte
			var p *page
			_, err := io.ReadFull(resp.Body, head[:])
			switch {
			case err == nil:
				sent := time.Duration(binary.LittleEndian.Uint32(head[4:])&(1<<24-1)) * time.Millisecond
				size := int64(binary.LittleEndian.Uint32(head[:]))
				p = &page{isBinary: true, sent: sent, compressed: head[7] == snappyCodec}
				p, err = readPage(io.LimitReader(resp.Body, size), size, p)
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
	case p.compressed:
		block := p.body
		if p.body, err = snappy.Decode(nil, block, trustedLengthMax); err != nil {
			return nil, err
		}
		p.saved = len(p.body) - len(block)
	}
	if p.isBinary {
		return p, p.decodeBinary(p.body)
	}
	return p, json.Unmarshal(p.body, p)
}

func (p *page) decodeBinary(body []byte) (err error) {
	p.isBinary = true
	if p.binary, body, err = binarypage.Split(body); err != nil {
		return err
	}
	p.count = p.binary.Len()
	for at, row := range p.binary.Stored {
		count, size := storedHead(&row)
		if count == 0 {
			return errStoredBatch
		}
		p.batches = append(p.batches, storedRow{at, count})
		p.count += count - 1
		p.saved += size - len(row.Value)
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
	at, batches := 0, p.batches
	for _, end := range p.Partitions {
		rows := int64(end.Count)
		for ; len(batches) > 0 && int64(batches[0].at-at) < rows; batches = batches[1:] {
			rows -= int64(batches[0].count - 1)
			if rows <= int64(batches[0].at-at) {
				return false
			}
		}
		if rows > int64(p.binary.Len()-at) {
			return false
		}
		if rows > 0 {
			p.runs = append(p.runs, messageRun{end.topicPartition, end.History, p.binary.Offset(at), int(end.Count)})
			at += int(rows)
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
func (p *page) left() int { return len(p.Messages) - p.taken + p.count }

// take puts the next message and its offset into r. It copies the key and the value, or a record that the program
// keeps would keep its whole page in memory.
func (p *page) take(r *Record) error {
	if !p.isBinary {
		e := &p.Messages[p.taken]
		p.taken++
		r.Offset, r.Message = e.Offset, e.message()
		return nil
	}
	p.count--
	if p.stored.left > 0 {
		return p.stored.take(r)
	}
	var m binarypage.Message
	p.binary.Take(&m)
	if m.Has(binarypage.IsStored) {
		p.stored.open(&m)
		return p.stored.take(r)
	}
	r.Offset, r.Time = m.Offset, time.UnixMilli(int64(m.TimeMs))
	r.Key, r.Value = cloneBoth(m.Key, m.Value)
	r.Null, r.Headers = m.Value == nil, nil
	if len(m.Extra) > 0 {
		return r.decodeExtra(&m)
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

// decodeExtra reads the headers. They come in JSON if a gateway has cut the parameters off Accept.
func (r *Record) decodeExtra(m *binarypage.Message) error {
	var ok bool
	if !m.Has(binarypage.BinaryExtra) {
		var e envelope
		ok = json.Unmarshal(m.Extra, &e) == nil
		r.Headers = e.headers()
	} else if _, headers, whole := m.SplitExtra(); whole {
		r.Headers, ok = decodeHeaders(headers)
	}
	if !ok {
		return fmt.Errorf("decode the headers of %s/%d@%d: they are malformed", r.Topic, r.Partition, r.Offset)
	}
	return nil
}
