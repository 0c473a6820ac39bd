package query

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"strings"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

const joinStateVersion = 2

const (
	stateRight    = 1
	stateMatched  = 2
	stateSettled  = 4
	stateReported = 8
)

var errJoinState = errors.New("the join's state is damaged or belongs to another join")

func (o *joinOperator) appendSides(b []byte) []byte {
	for side := range o.tallies {
		t := &o.tallies[side]
		b = binary.LittleEndian.AppendUint64(appendBool(b, t.seen), uint64(t.latestMs))
		for _, n := range []int{t.scanned, t.skipped, t.late} {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	return b
}

func (o *joinOperator) appendWaiting(b []byte, d joinDue) []byte {
	e := o.buf.entries.at(d.slot)
	flags := e.side
	if e.matched {
		flags |= stateMatched
	}
	if e.settled {
		flags |= stateSettled
	}
	if e.reported {
		flags |= stateReported
	}
	b = binary.AppendVarint(append(b, flags), e.timeMs)
	b = binary.AppendUvarint(b, uint64(e.topic))
	b = binary.AppendUvarint(b, uint64(e.partition))
	b = binary.AppendUvarint(b, e.offset)
	b = binary.AppendUvarint(b, uint64(max(d.dueMs-e.timeMs-o.sizeMs, 0)))
	for _, text := range [][]byte{o.buf.key(d.slot), o.buf.shown(d.slot)} {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	return b
}

// savedBytes is what appendWaiting writes, at most: how long the message is put off may still change.
func (e *joinEntry) savedBytes() int {
	const flagsBytes, putOffBytesMax = 1, 8
	return flagsBytes + varintBytes(e.timeMs) + uvarintBytes(uint64(e.topic)) + uvarintBytes(uint64(e.partition)) +
		uvarintBytes(e.offset) + putOffBytesMax + uvarintBytes(uint64(e.keyBytes)) +
		uvarintBytes(uint64(e.data.n-e.keyBytes)) + int(e.data.n)
}

// Restore implements Operator. The state is little endian, with the waiting messages in the order in which they
// will be finalized:
//
//	version u8 | fingerprint of the join u64 |
//	  twice, left and right: a message was seen u8 | its latest time u64 |
//	    messages scanned, skipped, late uvarint (not in version 1)
//	messages uvarint |
//	  flags u8 (1: right, 2: is in a row) | time varint | partition, offset uvarint | put off for ms uvarint |
//	    key, fields: uvarint length, bytes
func (o *joinOperator) Restore(state []byte) error {
	r := codec.NewReader(state)
	version := r.Uint8()
	if version == 0 || version > joinStateVersion || r.Uint64() != o.fingerprint() {
		return errJoinState
	}
	o.readSides(&r, version > 1)
	if watermark, ok := o.watermark(); ok {
		o.horizon = watermark - o.sizeMs
	}
	var last joinDue
	for count := r.Uvarint(); count > 0; count-- {
		d, ok := o.restoreWaiting(&r, false)
		if !ok || !new(jsonscan.Scanner).Valid(o.buf.shown(d.slot)) || (o.buf.waiting > 1 && !o.buf.earlier(last, d)) {
			return errJoinState
		}
		last = d
	}
	if !r.Done() {
		return errJoinState
	}
	return nil
}

// readSides reads what appendSides wrote.
func (o *joinOperator) readSides(r *codec.Reader, hasCounts bool) {
	for side := range o.tallies {
		t := &o.tallies[side]
		seen, latestMs := r.Bool(), int64(r.Uint64())
		r.Require(inTime(latestMs) && (!hasCounts || t.restoreCounts(r)))
		if seen {
			t.seen, t.latestMs = true, latestMs
		}
	}
}

// restoreCounts reads how many messages there were; false: they contradict each other.
func (t *sideStats) restoreCounts(r *codec.Reader) bool {
	scanned := r.Uvarint()
	skipped := r.Uvarint()
	late := r.Uvarint()
	t.scanned = int(scanned)
	t.skipped = int(skipped)
	t.late = int(late)
	return scanned <= math.MaxInt64/2 && skipped <= scanned && late <= scanned-skipped
}

// restoreWaiting reads what appendWaiting wrote.
func (o *joinOperator) restoreWaiting(r *codec.Reader, hasTopic bool) (joinDue, bool) {
	flags, timeMs := r.Uint8(), r.Varint()
	var topic uint64
	if hasTopic {
		topic = r.Uvarint()
	}
	partition := r.Uvarint()
	offset := r.Uvarint()
	later := r.Uvarint()
	key, shown := r.Prefixed(), r.Prefixed()
	switch {
	case r.Failed(), flags >= 2*stateReported, flags >= stateSettled && !o.deadlines:
		return joinDue{}, false
	case o.once && flags&(stateMatched|stateReported) == stateMatched:
		return joinDue{}, false
	case !inTime(timeMs), max(topic, partition) > math.MaxUint32, later > timeMsMax:
		return joinDue{}, false
	case !o.isKey(flags&stateRight, key):
		return joinDue{}, false
	}
	e := joinEntry{
		timeMs: timeMs, offset: offset, topic: uint32(topic), partition: uint32(partition),
		side: flags & stateRight, matched: flags&stateMatched != 0,
		settled: flags&stateSettled != 0, reported: flags&stateReported != 0,
	}
	dueMs := o.dueMs(&e)
	if later > 0 {
		dueMs = timeMs + o.sizeMs + int64(later)
	}
	return joinDue{dueMs, o.buf.add(e, key, shown, dueMs)}, true
}

// isKey reports whether key is one that messages of the side can have, and notes whether it is rounded.
func (o *joinOperator) isKey(side uint8, key []byte) bool {
	values := codec.NewReader(key)
	o.key = o.key[:0]
	for range o.sides[side].keys {
		v := readValue(&values)
		if !joins(v) {
			return false
		}
		o.roundedKeys = o.roundedKeys || (v.kind == Float && v.isLarge())
		o.key = appendStoredKey(o.key, v)
	}
	return !values.Failed() && bytes.Equal(o.key, key)
}

// Save implements Operator. docs/FORMAT.md has the format.
//
// Messages are in the order of a dueCursor, so that nothing is sorted, and loading them moves few.
func (o *joinOperator) Save() func([]byte, int) ([]byte, bool) {
	begun := false
	unsaved := o.buf.waiting
	var place dueCursor
	return func(b []byte, bytes int) ([]byte, bool) {
		from := len(b)
		if !begun {
			b, begun = o.appendHead(appendSavedStart(b, o.meaning(), o.deadlines)), true
		}
		for unsaved > 0 && len(b)-from < max(bytes, 1) {
			if d := place.next(&o.buf); !o.buf.hasLeft(d) {
				b = o.appendWaiting(b, d)
				unsaved--
			}
		}
		return b, unsaved == 0
	}
}

// appendHead encodes what a saved state has between its fingerprint and its messages.
func (o *joinOperator) appendHead(b []byte) []byte {
	b = binary.AppendVarint(o.appendSides(b), o.horizon)
	return binary.AppendUvarint(appendBool(b, o.roundedKeys), uint64(o.buf.waiting))
}

// Load implements Operator. It does not check the fields of messages, which are only copied into rows: those that are
// too large for a row have been cut short.
func (o *joinOperator) Load(piece []byte) (last bool, err error) {
	r := codec.NewReader(piece)
	if o.unloaded == 0 {
		if readSavedStart(&r, o.meaning()) {
			o.Upgrade()
		}
		o.readSides(&r, true)
		o.horizon = r.Varint()
		o.roundedKeys = r.Bool()
		o.unloaded = r.Uvarint()
		r.Require(o.horizon <= timeMsMax)
	}
	for ; o.unloaded > 0 && r.Len() > 0; o.unloaded-- {
		_, ok := o.restoreWaiting(&r, true)
		r.Require(ok)
	}
	if !r.Done() {
		return false, errJoinState
	}
	return o.unloaded == 0, nil
}

// StateBytes implements Operator.
func (o *joinOperator) StateBytes() int {
	var head [savedHeadBytesMax]byte
	return savedStartBytes + len(o.appendHead(head[:0])) + o.buf.savedBytes
}

func inTime(ms int64) bool { return ms >= -timeMsMax && ms <= timeMsMax }

// fingerprint tells joins apart whose state has another shape or meaning.
func (j *Join) fingerprint() uint64 {
	var plan strings.Builder
	fmt.Fprintf(&plan, "%d %d %v %t %t", j.sizeMs, j.latenessMs, j.outer, j.once, j.missingEmpty)
	for side := range j.sides {
		s := &j.sides[side]
		plan.WriteString(" side")
		for _, place := range s.keys {
			fmt.Fprintf(&plan, " %s", pathKey(s.fields.paths[place]))
		}
		if s.ts >= 0 {
			fmt.Fprintf(&plan, " at %s", pathKey(s.fields.paths[s.ts]))
		}
		for _, p := range s.project {
			fmt.Fprintf(&plan, " show %q", p.name)
		}
	}
	h := fnv.New64a()
	h.Write([]byte(plan.String()))
	return h.Sum64()
}
