package recordbatch

import (
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/snappy"

	"ayder/internal/record"
)

// CheckRow verifies the records that a producer has compressed for a row of a binary batch, and calls each for them.
// A record is valid only during its call. c needs Count, BaseMs, EncodedBytes and Data, and gets the rest.
//
// Unlike Batch.Check it corrects nothing, so whatever passes can be stored as it is, and read by Kafka clients.
func CheckRow(c *record.Compressed, each func(i int, m *record.Record)) error {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	if !s.decodeStrictly(c.Data, c.EncodedBytes) {
		return fmt.Errorf("the value is not one block of Snappy for %d bytes", c.EncodedBytes)
	}
	c.Codec, c.NewestMs = uint8(Snappy), 0
	c.RecordBytes, c.PayloadBytes = 0, 0
	r := Reader{rest: s.encoded, baseMs: int64(c.BaseMs)}
	for i := range c.Count {
		m := r.Next()
		switch {
		case r.badHeaders:
			return fmt.Errorf("record %d may have at most %d headers, each with a UTF-8 name of up to %d bytes",
				i, record.HeadersMax, record.HeaderNameMax)
		case r.failed || r.irregular:
			return fmt.Errorf("record %d is malformed", i)
		case len(m.Key) > record.KeyBytesMax:
			return fmt.Errorf("the key of record %d has more than %d bytes", i, record.KeyBytesMax)
		}
		c.RecordBytes += m.Size()
		c.PayloadBytes += len(m.Key) + len(m.Value)
		c.NewestMs = max(c.NewestMs, m.TimeMs)
		each(i, m)
	}
	if len(r.rest) > 0 {
		return errors.New("bytes follow the last record")
	}
	return nil
}

// decodeStrictly fills s.encoded from a block that has none of the extensions of S2.
func (s *scratch) decodeStrictly(block []byte, size int) bool {
	if n, err := snappy.DecodedLen(block); err != nil || n != size || n > SnappyRatioMax*len(block) {
		return false
	}
	s.encoded = slices.Grow(s.encoded[:0], size)[:size]
	if decodeFast(s.encoded, block) {
		return true
	}
	_, err := snappy.Decode(s.encoded, block)
	return err == nil && isSnappy(block)
}

// WorthKeeping reports whether a row that has passed CheckRow should be stored compressed.
func WorthKeeping(c *record.Compressed) bool {
	return c.Count > 1 && c.RecordBytes <= record.ExpandedBytesMax && c.EncodedBytes >= compressedBytesMin &&
		shrinks(c.RecordBytes, len(c.Data))
}
