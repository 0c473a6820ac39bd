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
	malformed := func(why any) (record.Section, error) {
		return record.Section{}, fmt.Errorf(
			"compressed records at offset %d of %v: %v: %w", sec.Base, sec.Stream, why, record.ErrMalformed)
	}
	c, ok := sec.Compressed()
	if !ok {
		return malformed("invalid head")
	}
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	s.encoded = slices.Grow(s.encoded[:0], c.EncodedBytes+decoderSlack)
	encoded, err := decompress(s.encoded, c.Data, Codec(c.Codec), c.EncodedBytes)
	if err != nil {
		return malformed(err)
	}
	size := sec.PlainBytes()
	body := slices.Grow(buf[:0], size)
	r := Reader{rest: encoded, baseMs: int64(c.BaseMs), stored: true}
	r.message = record.Record{HasIdem: len(c.Idem) > 0, Idem: c.Idem, IsCall: c.IsCall}
	for i := range c.Count {
		m := r.Next()
		if r.failed || r.irregular || len(body)+m.Size() > size {
			return malformed(fmt.Sprint("invalid record ", i))
		}
		body = m.AppendTo(body)
		m.HasIdem, m.Idem = false, nil
	}
	if len(r.rest) > 0 || len(body) != size {
		return malformed("they have another size than their head says")
	}
	sec.Flags &^= record.FlagSectionCompressed
	sec.Body = body
	return sec, nil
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
