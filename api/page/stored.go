package page

import (
	"bytes"
	"encoding/binary"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/internal/binarypage"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// A Binary page has a compressed batch as it is stored, if the client knows the codec and gets all of its messages.

// Decodes is what the client of a Binary page can decode besides plain rows.
type Decodes struct {
	binaryExtra bool
	codecs      uint8 // a bit for each recordbatch.Codec
}

var codecBits = map[string]uint8{
	"gzip": 1 << recordbatch.Gzip, "snappy": 1 << recordbatch.Snappy,
	"lz4": 1 << recordbatch.LZ4, "zstd": 1 << recordbatch.Zstd,
}

// DecodesOf reads the parameters of a page's media type in Accept. It ignores what it does not know.
func DecodesOf(accept []byte) Decodes {
	d := Decodes{binaryExtra: string(wire.Parameter(accept, wire.PageType, "extra")) == "binary"}
	for name := range bytes.SplitSeq(wire.Parameter(accept, wire.PageType, "codecs"), []byte("+")) {
		d.codecs |= codecBits[string(name)]
	}
	return d
}

// Saved is how many bytes more the page would have without compressed batches.
func (pg *Page) Saved() int { return pg.saved }

// keepingCompressed returns a reader that does not expand the batches which are for appendStored.
func (pg *Page) keepingCompressed(r broker.Reader) broker.Reader {
	if pg.Decodes.codecs == 0 || pg.Filter != nil || pg.End <= pg.Next+1 {
		return r
	}
	pg.countBefore = pg.Count
	return broker.KeepCompressed(r, func(s record.Section) bool {
		c, _ := s.Compressed()
		limit, size := pg.wholeLimits()
		return pg.Decodes.codecs&(1<<c.Codec) != 0 && !recordbatch.IsXerial(c.Data) &&
			s.Base >= pg.Next && s.Base+uint64(s.Count) <= pg.End &&
			c.Count <= limit && binarypage.HeadBytes+plainSize(&c)+pageEndBytes <= size
	})
}

func (pg *Page) wholeLimits() (limit, size int) {
	return max(pg.Limit, pg.WholeLimit), max(pg.Bytes, pg.WholeBytes)
}

// plainSize is what the messages of c take as rows of their own.
func plainSize(c *record.Compressed) int {
	return c.RecordBytes + c.Count*(binarypage.RowBytes-record.RecordHeaderBytes)
}

// appendStored is section for a compressed one that fits an empty page. If it does not fit this one, it is left for the
// next, because both parts of a divided batch would be sent plain.
func (pg *Page) appendStored(s *record.Section) bool {
	c, _ := s.Compressed()
	limit, most := pg.Limit, pg.Bytes
	if pg.Count == pg.countBefore { // A partition's share of a poll may be smaller than any of its batches.
		limit, most = pg.wholeLimits()
	}
	size := len(c.Data) + binarypage.StoredExtraBytes + binarypage.RowBytes
	if pg.Count+c.Count > limit || pg.Size()+plainSize(&c)+pageEndBytes > most || !pg.fitsMore(size) {
		return false
	}
	b := append(Grow(pg.Out, size), c.Data...)
	extraAt := len(b)
	for _, n := range [...]int{c.Count, c.EncodedBytes, int(c.Codec)} {
		b = binary.LittleEndian.AppendUint32(b, uint32(n))
	}
	*pg.table = binarypage.AppendRow(*pg.table, &binarypage.Message{
		Offset: s.Base, TimeMs: c.BaseMs, Value: c.Data, Extra: b[extraAt:], Flags: binarypage.IsStored,
	})
	pg.Out = b
	pg.Count += c.Count
	pg.Payload += c.PayloadBytes
	pg.saved += max(0, plainSize(&c)-size)
	pg.Next, pg.LastFrameMs = s.Base+uint64(s.Count), s.FrameMs
	return true
}
