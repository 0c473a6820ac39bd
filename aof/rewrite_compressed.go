package aof

import (
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// expandBuffer expands sections for background work, which would only push what readers need out of the cache.
type expandBuffer struct {
	body     []byte
	unrested int // bytes since the last pause
}

// expand returns the plain form of any section. It is valid until the next compressed one is expanded.
func (b *expandBuffer) expand(sec record.Section, pause func() error) (record.Section, error) {
	if !sec.IsCompressed() {
		return sec, nil
	}
	sec, err := recordbatch.Expand(sec, b.body)
	b.body = sec.Body
	b.unrested += len(sec.Body)
	if err == nil && b.unrested >= zeroChunkBytes {
		b.unrested, err = 0, pause()
	}
	return sec, err
}

// recompress compresses what is left of an expanded section, if that pays.
func recompress(part *record.Section) {
	var m record.Record
	it := part.Records()
	c, ok := recordbatch.Compress(recordbatch.Zstd, int(part.Count), func(int) *record.Record {
		it.Read(&m) // Expand has encoded it
		return &m
	})
	if ok {
		part.Flags |= record.FlagSectionCompressed
		part.Body = c.AppendTo(nil)
	}
}
