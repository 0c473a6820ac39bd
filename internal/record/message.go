package record

import "encoding/binary"

// Flags of a record.
const (
	FlagKey   uint8 = 1 << 0 // has a key, perhaps an empty one
	FlagIdem  uint8 = 1 << 1 // has an idempotency key
	FlagNull  uint8 = 1 << 2 // its value is null, not just empty
	FlagDelay uint8 = 1 << 3 // has a time of delivery, in front of the value
	FlagSpan  uint8 = 1 << 4 // that time was given as a delay from the record's own

	// FlagLetter says that a queue group wrote the record as a dead letter. No producer can set it.
	FlagLetter uint8 = 1 << 5

	// FlagCall says that the idempotency key is a call of a session. Releases before 0.5.0 see an ordinary key.
	FlagCall uint8 = 1 << 6

	// FlagEverywhere says that a tombstone deletes its key in all partitions, because its writer has named none.
	FlagEverywhere uint8 = 1 << 7
)

// Record is one message. After decoding, its slices alias the frame; for encoding, they may alias anything.
type Record struct {
	TimeMs  uint64 // event time, Unix milliseconds
	HasKey  bool
	HasIdem bool
	Null    bool   // there is no value; Value is empty
	IsDelay bool   // DeliverAtMs was given as a delay, which counts from TimeMs
	Letter  bool   // see FlagLetter
	IsCall  bool   // see FlagCall; only with HasIdem
	Stamps  Stamps // for its section's flags; decoding clears it

	Everywhere bool // see FlagEverywhere; only with Null

	Key     []byte
	Idem    []byte
	Headers []byte // encoded by AppendHeader
	Value   []byte

	DeliverAtMs uint64 // queue groups hand it out from then on, Unix milliseconds; 0: at once
}

// Size is what the record occupies in a section, in bytes.
func (r *Record) Size() int {
	size := RecordHeaderBytes + len(r.Key) + len(r.Idem) + len(r.Headers) + len(r.Value)
	if r.DeliverAtMs != 0 {
		size += DelayBytes
	}
	return size
}

// AppendTo encodes r at the end of b, as a batch has it.
func (r *Record) AppendTo(b []byte) []byte { return r.appendTo(b) }

// appendTo encodes r at the end of b.
func (r *Record) appendTo(b []byte) []byte {
	var h [RecordHeaderBytes]byte
	le := binary.LittleEndian
	le.PutUint32(h[0:], uint32(r.Size()))
	if r.HasKey {
		h[4] |= FlagKey
	}
	if r.HasIdem {
		h[4] |= FlagIdem
		if r.IsCall {
			h[4] |= FlagCall
		}
	}
	if r.Null {
		h[4] |= FlagNull
		if r.Everywhere {
			h[4] |= FlagEverywhere
		}
	}
	if r.Letter {
		h[4] |= FlagLetter
	}
	if r.DeliverAtMs != 0 {
		h[4] |= FlagDelay
		if r.IsDelay {
			h[4] |= FlagSpan
		}
	}
	le.PutUint16(h[6:], uint16(len(r.Idem)))
	le.PutUint64(h[8:], r.TimeMs)
	le.PutUint32(h[16:], uint32(len(r.Key)))
	le.PutUint32(h[20:], uint32(len(r.Headers)))
	b = append(b, h[:]...)
	b = append(b, r.Key...)
	b = append(b, r.Idem...)
	b = append(b, r.Headers...)
	if r.DeliverAtMs != 0 {
		b = le.AppendUint64(b, r.DeliverAtMs)
	}
	return append(b, r.Value...)
}

// RecordIter walks a section's records. The zero value is empty.
//
// Records lie back to back, so reaching the n-th one skips by sizes and touches one cache line per record. An index
// inside the section would cost four bytes per message.
type RecordIter struct {
	body []byte
	err  error
}

// Records starts at the section's first record; a command has none. A compressed section must be expanded first.
func (s *Section) Records() RecordIter {
	if s.Type != SectionRecords {
		return RecordIter{}
	}
	return RecordIter{body: s.Body}
}

// Err tells, after Next returned false, whether the section ended where it should: nil or ErrMalformed.
func (it *RecordIter) Err() error { return it.err }

// Next returns the next record, or false at the end or at something that does not decode.
func (it *RecordIter) Next() (r Record, ok bool) {
	ok = it.Read(&r)
	return r, ok
}

// Read is Next into a record of the caller's: a Record is 120 bytes, and a page reads hundreds.
func (it *RecordIter) Read(r *Record) bool {
	if it.err != nil || len(it.body) == 0 {
		return false
	}
	size, ok := r.decode(it.body)
	if !ok {
		it.err = ErrMalformed
		return false
	}
	it.body = it.body[size:]
	return true
}

// Left is how many bytes of the section follow the last record.
func (it *RecordIter) Left() int { return len(it.body) }

// SkipToLeft goes on from where an earlier iterator of the same section had so many bytes left.
func (it *RecordIter) SkipToLeft(bytes int) { it.body = it.body[len(it.body)-bytes:] }

// Skip passes over n records by their sizes alone.
func (it *RecordIter) Skip(n int) {
	for ; n > 0 && len(it.body) >= RecordHeaderBytes; n-- {
		size := int(binary.LittleEndian.Uint32(it.body))
		if size < RecordHeaderBytes || size > len(it.body) {
			it.err = ErrMalformed
			return
		}
		it.body = it.body[size:]
	}
}

// decode fills r from the start of b.
func (r *Record) decode(b []byte) (size int, ok bool) {
	if len(b) < RecordHeaderBytes {
		return 0, false
	}
	le := binary.LittleEndian
	size = int(le.Uint32(b))
	idem := int(le.Uint16(b[6:]))
	key := int(le.Uint32(b[16:]))
	headers := int(le.Uint32(b[20:]))
	if size > len(b) || key > size || headers > size || RecordHeaderBytes+idem+key+headers > size {
		return 0, false
	}
	r.TimeMs, r.Stamps = le.Uint64(b[8:]), 0
	r.HasKey = b[4]&FlagKey != 0
	r.HasIdem = b[4]&FlagIdem != 0
	r.IsCall = b[4]&(FlagIdem|FlagCall) == FlagIdem|FlagCall
	r.Null = b[4]&FlagNull != 0
	r.Everywhere = b[4]&(FlagNull|FlagEverywhere) == FlagNull|FlagEverywhere
	delayed := b[4]&FlagDelay != 0
	r.IsDelay, r.Letter = b[4]&FlagSpan != 0, b[4]&FlagLetter != 0
	b = b[RecordHeaderBytes:size]
	r.Key, b = b[:key:key], b[key:]
	r.Idem, b = b[:idem:idem], b[idem:]
	r.Headers, r.Value = b[:headers:headers], b[headers:]
	r.DeliverAtMs = 0
	if delayed {
		if len(r.Value) < DelayBytes {
			return 0, false
		}
		r.DeliverAtMs, r.Value = le.Uint64(r.Value), r.Value[DelayBytes:]
	}
	return size, true
}

// AppendHeader encodes one header of a record at the end of b.
func AppendHeader(b, name, value []byte) []byte {
	b = binary.LittleEndian.AppendUint16(b, uint16(len(name)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(value)))
	b = append(b, name...)
	return append(b, value...)
}

// NextHeader splits the first header off an encoded list; ok is false at its end or where it is malformed.
func NextHeader(b []byte) (name, value, rest []byte, ok bool) {
	if len(b) < HeaderPrefixBytes {
		return nil, nil, nil, false
	}
	n, v := int(binary.LittleEndian.Uint16(b)), int(binary.LittleEndian.Uint32(b[2:]))
	b = b[HeaderPrefixBytes:]
	if n > len(b) || v > len(b)-n {
		return nil, nil, nil, false
	}
	return b[:n:n], b[n : n+v : n+v], b[n+v:], true
}
