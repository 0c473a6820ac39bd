package query

import (
	"encoding/binary"

	"ayder/internal/codec"
)

// The bits of a field's first byte, above those of the types that the present hundred has.
const (
	watchMissing = 1 << (iota + fieldTypes)
	watchBegun
	watchChanged
)

// watchUnsettled is the bit of a field's second byte between its usual type and its steady hundreds.
const watchUnsettled = 8

// watchParts is the bit of a watch's count of messages that says that it ends with parts.
const watchParts = 0x80

// AppendState encodes w. docs/FORMAT.md has the format.
func (w *InputWatch) AppendState(b []byte) []byte {
	w.catchUp()
	b = append(binary.AppendUvarint(b, w.Tombstones), w.read[:]...)
	if w.parts != nil {
		b[len(b)-len(w.read)] |= watchParts
	}
	b = binary.AppendUvarint(b, uint64(len(w.fields)))
	for i := range w.fields {
		b = w.fields[i].appendState(b)
	}
	b = binary.AppendUvarint(b, uint64(len(w.lookups)))
	for i := range w.lookups {
		b = append(w.lookups[i].appendState(b), byte(w.lookups[i].luck))
	}
	b = binary.AppendUvarint(b, uint64(len(w.unusable)))
	for _, u := range w.unusable {
		b = append(binary.AppendUvarint(append(b, u.source), uint64(len(u.text))), u.text...)
		b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, u.count), u.present), u.was)
	}
	if w.parts != nil {
		b = binary.AppendUvarint(b, uint64(len(w.parts)))
	}
	for _, part := range w.parts {
		b = part.AppendState(b)
	}
	return b
}

// appendState is short for a field that is as expected, since a pipeline without a state saves in every step.
func (f *fieldWatch) appendState(b []byte) []byte {
	flags := len(b)
	b = append(b, 0, f.steady<<4|uint8(f.usual))
	for t, n := range f.types {
		if n > 0 {
			b[flags] |= 1 << t
			b = append(b, n)
		}
	}
	if f.missing > 0 {
		b[flags] |= watchMissing
		b = binary.AppendUvarint(b, f.missing)
	}
	if f.begun {
		b[flags] |= watchBegun
	}
	if f.changed {
		b[flags] |= watchChanged
		b = append(b, byte(f.became))
	}
	if !f.settled {
		b[flags+1] |= watchUnsettled
		b = append(b, f.since)
	}
	return b
}

// ReadState replaces the counts by those of AppendState. What is damaged makes r fail.
func (w *InputWatch) ReadState(r *codec.Reader) {
	read, hasParts := readWatch(r)
	if hasParts {
		for range min(r.Uvarint(), uint64(r.Len())) {
			part, _ := readWatch(r)
			read.parts = append(read.parts, &part)
		}
	}
	if r.Failed() {
		return
	}
	w.flush()
	op := w.op
	*w = read
	if op != nil {
		w.Follow(op)
	}
}

func readWatch(r *codec.Reader) (read InputWatch, hasParts bool) {
	read = InputWatch{Tombstones: r.Uvarint(), read: [2]uint8{r.Uint8(), r.Uint8()}}
	hasParts = read.read[0]&watchParts != 0
	read.read[0] &^= watchParts
	r.Require(max(read.read[0], read.read[1]) < hundred)
	for range min(r.Uvarint(), uint64(r.Len())) {
		read.fields = append(read.fields, readFieldWatch(r))
	}
	for range min(r.Uvarint(), uint64(r.Len())) {
		l := lookupWatch{readFieldWatch(r), lookupLuck(r.Uint8())}
		r.Require(l.luck <= cannotMatch)
		read.lookups = append(read.lookups, l)
	}
	for range min(r.Uvarint(), unusableWatchesMax) {
		u := unusableWatch{r.Uint8(), string(r.Prefixed()), r.Uvarint(), r.Uvarint(), r.Uvarint()}
		r.Require(u.source < 2)
		read.unusable = append(read.unusable, u)
	}
	return read, hasParts
}

func readFieldWatch(r *codec.Reader) (f fieldWatch) {
	flags, usual := r.Uint8(), r.Uint8()
	f.steady, f.usual = usual>>4, fieldType(usual&7)
	seen := 0
	for t := range f.types {
		if flags&(1<<t) != 0 {
			f.types[t] = r.Uint8()
			seen += int(f.types[t])
		}
	}
	if flags&watchMissing != 0 {
		f.missing = r.Uvarint()
	}
	f.seen = uint8(seen)
	f.begun, f.changed = flags&watchBegun != 0, flags&watchChanged != 0
	if f.changed {
		f.became = fieldType(r.Uint8())
	}
	if f.settled = usual&watchUnsettled == 0; !f.settled {
		f.since = r.Uint8()
	}
	r.Require(f.since <= changedLeast)
	r.Require(seen < hundred && f.steady <= steadyHundreds && max(f.usual, f.became) < fieldTypes)
	return f
}
