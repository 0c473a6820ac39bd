package tier

import (
	"cmp"
	"errors"
	"fmt"

	"ayder/broker"
	"ayder/broker/eval"
	"ayder/internal/record"
)

// chunkBytes is about how much of the log one job reads. It bounds the time for which a consumer's worker is taken.
const chunkBytes = 256 << 10

// errUnreadable says that a record is damaged, or missing although no repair has taken it out. It may have been deleted
// meanwhile.
var errUnreadable = errors.New("cannot be read from the log")

// unreadable is an errUnreadable. Without a cause, the record is missing.
func unreadable(offset uint64, cause error) error {
	return fmt.Errorf("offset %d %w: %w", offset, errUnreadable, cmp.Or(cause, errors.New("it is missing")))
}

// chunk is a copy of some sections of a stream.
type chunk struct {
	sections []record.Section
	bodies   []byte
}

// fill reads sections from offset on, and returns the offset to go on with, which is higher and at most end.
func (ch *chunk) fill(r broker.Reader, s record.Stream, offset, end uint64) (next uint64, err error) {
	clear(ch.sections)
	ch.sections, ch.bodies = ch.sections[:0], ch.bodies[:0]
	next = offset
	_, err = r.Read(s, offset, end, true, func(sec record.Section) bool {
		if eval.IsGap(&sec) {
			next = sec.Base
			return true
		}
		if sec.Base > next {
			return false
		}
		ch.bodies = append(ch.bodies, sec.Body...)
		sec.Body = ch.bodies[len(ch.bodies)-len(sec.Body):]
		ch.sections, next = append(ch.sections, sec), sec.Base+uint64(sec.Count)
		return len(ch.bodies) < chunkBytes
	})
	if next <= offset {
		return offset, unreadable(offset, err)
	}
	return min(next, end), nil // an error comes again with the next chunk, if that is wanted
}

// visitor is given a record that is valid during the call. It returns false to leave that record, and to stop.
type visitor func(offset, frameMs uint64, m *record.Record) (bool, error)

// scan visits the records of [offset, end) on the caller's goroutine, and returns the offset at which it has stopped.
// A reading worker only copies them, so a visitor may take its time.
func (ch *chunk) scan(c *broker.Call, s record.Stream, offset, end uint64, visit visitor) (uint64, error) {
	var m record.Record
	for offset < end {
		var next uint64
		err := c.OffloadRead(c.Broker().ReadCost(s, offset, end, end-offset), func(r broker.Reader) (err error) {
			next, err = ch.fill(r, s, offset, end)
			return err
		})
		if err != nil {
			return offset, err
		}
		for _, sec := range ch.sections {
			offset = max(offset, sec.Base)
			records := sec.Records()
			records.Skip(int(offset - sec.Base))
			for last := min(sec.Base+uint64(sec.Count), end); offset < last; offset++ {
				if !records.Read(&m) {
					return offset, unreadable(offset, record.ErrMalformed)
				}
				if more, err := visit(offset, sec.FrameMs, &m); !more || err != nil {
					return offset, err
				}
			}
		}
		offset = next
	}
	return offset, nil
}
