package parquetfile

import (
	"errors"

	"github.com/parquet-go/parquet-go/encoding/delta"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/format"
)

var (
	levelEncoding  = rle.Encoding{BitWidth: 1}
	numberEncoding delta.BinaryPackedEncoding
)

// page holds the values of one column for some rows.
type page struct {
	repeats []byte // repetition levels: 1 for a header that is not its row's first
	defined []byte // definition levels: 0 for a null, or for a row without headers
	numbers []int64
	strings []byte // each behind its length
}

func (p *page) reset() {
	*p = page{p.repeats[:0], p.defined[:0], p.numbers[:0], p.strings[:0]}
}

// count is the number of values, nulls included.
func (p *page) count(c *column) int {
	if c.hasDefinitionLevels() {
		return len(p.defined)
	}
	return len(p.numbers)
}

func (p *page) addNull()          { p.defined = append(p.defined, 0) }
func (p *page) addNumber(n int64) { p.numbers = append(p.numbers, n) }

func (p *page) addBytes(b []byte, present bool) {
	if !present {
		p.addNull()
		return
	}
	p.defined = append(p.defined, 1)
	p.strings = append(le.AppendUint32(p.strings, uint32(len(b))), b...)
}

// appendTo encodes the page, without a header and uncompressed. It may grow and overwrite scratch.
func (p *page) appendTo(b []byte, c *column, encoding format.Encoding, scratch *[]byte) (_ []byte, wide bool) {
	if c.inHeader {
		b = appendLevels(b, p.repeats, scratch)
	}
	if c.hasDefinitionLevels() {
		b = appendLevels(b, p.defined, scratch)
	}
	if encoding == format.DeltaBinaryPacked {
		return appendDeltas(b, p.numbers) // for numbers from 0 to 2³¹-1, this is also the encoding of an INT32
	}
	for _, n := range p.numbers { // only times jump, and they have 64 bits
		b = le.AppendUint64(b, uint64(n))
	}
	return append(b, p.strings...), false
}

func appendLevels(b, levels []byte, scratch *[]byte) []byte {
	*scratch, _ = levelEncoding.EncodeLevels(*scratch, levels) // it fails only for a wrong bit width
	return append(le.AppendUint32(b, uint32(len(*scratch))), *scratch...)
}

var errShortPage = errors.New("a page has fewer values than it says")

// decode is the inverse of appendTo, for a page of count values. The strings alias b.
func (p *page) decode(b []byte, c *column, count int) (err error) {
	if c.inHeader {
		if p.repeats, b, err = decodeLevels(p.repeats, b, count); err != nil {
			return err
		}
	}
	if c.hasDefinitionLevels() {
		if p.defined, b, err = decodeLevels(p.defined, b, count); err != nil {
			return err
		}
	}
	if c.isNumber() {
		p.numbers, err = numberEncoding.DecodeInt64(p.numbers, b)
	} else {
		p.strings = b
	}
	return err
}

func decodeLevels(dst, b []byte, count int) (levels, rest []byte, err error) {
	encoded, rest, ok := cutBytes(b)
	if !ok {
		return dst, nil, errShortPage
	}
	if dst, err = levelEncoding.DecodeLevels(dst, encoded); err != nil {
		return dst, nil, err
	} else if len(dst) < count {
		return dst, nil, errShortPage
	}
	return dst[:count], rest, nil // the encoding pads to eight
}

// cutBytes splits off a string that follows its length.
func cutBytes(b []byte) (s, rest []byte, ok bool) {
	if len(b) < 4 || int(le.Uint32(b)) > len(b)-4 {
		return nil, nil, false
	}
	end := 4 + int(le.Uint32(b))
	return b[4:end], b[end:], true
}

// cursor takes the values off the front of a decoded page.
type cursor struct {
	page
	short bool // more was taken than it has
}

// present takes a definition level.
func (c *cursor) present() bool {
	if len(c.defined) == 0 {
		c.short = true
		return false
	}
	level := c.defined[0]
	c.defined = c.defined[1:]
	return level == 1
}

// repeated takes a repetition level, and tells whether the next value belongs to the same row.
func (c *cursor) repeated() bool {
	c.repeats = c.repeats[min(1, len(c.repeats)):]
	return len(c.repeats) > 0 && c.repeats[0] == 1
}

func (c *cursor) number() uint64 {
	if len(c.numbers) == 0 {
		c.short = true
		return 0
	}
	n := c.numbers[0]
	c.numbers = c.numbers[1:]
	return uint64(n)
}

func (c *cursor) bytes() (b []byte, present bool) {
	if !c.present() {
		return nil, false
	}
	if b, c.strings, present = cutBytes(c.strings); !present {
		c.short = true
	}
	return b, present
}
