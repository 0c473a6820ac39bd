package recordbatch

import (
	"fmt"
	"slices"

	"ayder/internal/record"
)

// decoderSlack is room behind the output, which lets zstd take its fastest path.
const decoderSlack = 64

// Expand returns the plain section that a compressed one stands for, and any other as it is. It overwrites buf with the
// new body if that has the capacity for PlainBytes. The error wraps record.ErrMalformed.
func Expand(sec record.Section, buf []byte) (record.Section, error) {
	if !sec.IsCompressed() {
		return sec, nil
	}
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	var stored Stored
	var err error
	if s.encoded, err = stored.Open(&sec, s.encoded[:0]); err != nil {
		return record.Section{}, err
	}
	body := slices.Grow(buf[:0], sec.PlainBytes())
	for m := stored.Next(); m != nil; m = stored.Next() {
		body = m.AppendTo(body)
	}
	if err := stored.Err(); err != nil {
		return record.Section{}, err
	}
	sec.Flags &^= record.FlagSectionCompressed
	sec.Body = body
	return sec, nil
}

// Stored walks the records of a compressed section where they were decompressed, for a reader that needs no copy.
type Stored struct {
	reader Reader
	base   uint64
	stream record.Stream
	count  int
	left   int // bytes that the rest of the records take in a plain section
	err    error
}

// Open appends the records of sec to buf, in Kafka's encoding, and starts at the first. The error wraps
// record.ErrMalformed.
func (s *Stored) Open(sec *record.Section, buf []byte) ([]byte, error) {
	*s = Stored{base: sec.Base, stream: sec.Stream, left: sec.PlainBytes()}
	c, ok := sec.Compressed()
	if !ok {
		return buf, s.malformed("invalid head")
	}
	grown, err := decompress(slices.Grow(buf, c.EncodedBytes+decoderSlack), c.Data, Codec(c.Codec), c.EncodedBytes)
	if err != nil {
		return buf, s.malformed(err)
	}
	s.count, s.reader = c.Count, Reader{rest: grown[len(buf):], baseMs: int64(c.BaseMs), stored: true}
	s.reader.message = record.Record{HasIdem: len(c.Idem) > 0, Idem: c.Idem, IsCall: c.IsCall}
	return grown, nil
}

// Next returns the next record, which is valid until the next call, or nil at the end or at a malformed one.
func (s *Stored) Next() *record.Record {
	r := &s.reader
	if r.index == int64(s.count) {
		return nil
	}
	if r.index == 1 {
		r.message.HasIdem, r.message.Idem = false, nil
	}
	m := r.Next()
	s.left -= m.Size()
	if r.failed || r.irregular || s.left < 0 {
		s.err, s.count = s.malformed(fmt.Sprint("invalid record ", r.index-1)), int(r.index)
		return nil
	}
	return m
}

// AfterValue is how many bytes of the buffer follow the value of the last record.
func (s *Stored) AfterValue() int { return s.reader.afterValue }

// Err tells, after Next returned nil, whether the section was well formed. The error wraps record.ErrMalformed.
func (s *Stored) Err() error {
	if s.err == nil && (len(s.reader.rest) > 0 || s.left != 0) {
		return s.malformed("they have another size than their head says")
	}
	return s.err
}

func (s *Stored) malformed(why any) error {
	return fmt.Errorf("compressed records at offset %d of %v: %v: %w", s.base, s.stream, why, record.ErrMalformed)
}

// Validate is Frame.Validate that also expands the compressed sections.
func Validate(f *record.Frame) error {
	if err := f.Validate(); err != nil {
		return err
	}
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if _, err := Expand(sec, nil); err != nil {
			return fmt.Errorf("index %d: %w", f.Index, err)
		}
	}
	return nil
}
