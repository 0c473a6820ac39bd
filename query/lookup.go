package query

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"ayder/internal/codec"
)

// LookupTable holds the newest row of each key of a topic. It belongs to one goroutine.
//
// Within a partition, the newest message is the last one. A key is in several partitions if its topic has grown, or
// its producers partition differently; then the message that was stored last wins. So partitions may be read in any
// order, as long as all have been read to their ends before Settle.
type LookupTable struct {
	encode  func(b []byte, m *Message) ([]byte, error)
	meaning string
	reader  *tableReader // whose method encode is

	arena      arena
	entries    keyTable[lookupEntry]
	partitions []lookupList // the rows of each, by offset
	deleted    lookupList   // keys without a row, which hide older rows of other partitions until Settle
	stats      LookupStats
	encoded    []byte
	formerKeys bool // its rows were put by the rules of 0.8.0

	keyFields [2]string // the first names that keys with a single field have had
	merged    bool      // since there are two, a row has replaced that of another key

	recording uint32 // the number of the current recording; 0: there is none
	found     []byte
}

// LookupStats describes a table, and the messages that it has read.
type LookupStats struct {
	Rows         int
	Keyless      uint64 // messages that were ignored, because they have no key
	Skipped      uint64 // messages that do not decode; each has removed the row of its key
	FirstSkipped Skip
}

type lookupEntry struct {
	offset, storedMs uint64
	data             arenaSpan // its key, then its row
	keyBytes         uint32
	partition        uint32
	previous, next   int32  // in its list
	recordedIn       uint32 // see LookupTable.recording
	deleted          bool
	tombstone        bool   // else a deleted one does not decode
	form             uint16 // a hash of the message's key, since several keys may have one spelling
}

type lookupList struct{ first, last int32 }

var emptyLookupList = lookupList{none, none}

// newLookupTable takes what encodes a message's row. Tables of equal meaning make the same rows of the same messages.
func newLookupTable(encode func(b []byte, m *Message) ([]byte, error), meaning string) *LookupTable {
	t := &LookupTable{encode: encode, meaning: meaning}
	t.Clear()
	return t
}

// Clear empties the table, and gives its memory back.
func (t *LookupTable) Clear() {
	*t = LookupTable{
		encode: t.encode, meaning: t.meaning, reader: t.reader,
		entries: newKeyTable[lookupEntry](), deleted: emptyLookupList,
	}
}

// Adopt takes over the rows of old and reports true, if they mean the same here. old is empty afterwards.
func (t *LookupTable) Adopt(old *LookupTable) bool {
	if t.meaning != old.meaning {
		return false
	}
	encode, reader := t.encode, t.reader
	*t = *old
	t.encode, t.reader = encode, reader
	old.Clear()
	return true
}

// Stats takes constant time.
func (t *LookupTable) Stats() LookupStats { return t.stats }

// MemoryBytes is about what the table holds on the heap. It takes constant time.
func (t *LookupTable) MemoryBytes() int { return t.footprint().held + cap(t.encoded) }

func (t *LookupTable) footprint() footprint { return t.arena.footprint().plus(t.entries.footprint()) }

// Put takes the next message of a partition.
func (t *LookupTable) Put(m *Message) {
	if !m.HasKey {
		t.stats.Keyless++
		return
	}
	e := lookupEntry{offset: m.Offset, storedMs: m.StoredMs, partition: m.Partition, deleted: m.Tombstone}
	e.tombstone, e.form = m.Tombstone, uint16(crc32.ChecksumIEEE(m.Key))
	var row []byte
	if !m.Tombstone {
		var err error
		if row, err = t.encode(t.encoded[:0], m); err != nil { // an older row would be a wrong answer
			t.stats.Skipped++
			t.stats.FirstSkipped.Note(m, err)
			row, e.deleted = nil, true
		} else if cap(row) <= arenaChunkBytes {
			t.encoded = row
		}
	}
	t.put(e, t.indexKey(m.Key), row)
}

func (t *LookupTable) put(e lookupEntry, key, row []byte) {
	hash := t.entries.hash(key)
	if id := t.locate(hash, key); id != none {
		old := t.entries.at(id)
		t.merged = t.merged || (t.keyFields[1] != "" && e.form != old.form && !e.deleted && !old.deleted)
		if !e.replaces(old) {
			return
		}
		t.remove(id)
	}
	if t.arena.isFragmented() {
		t.each(func(e *lookupEntry) { t.arena.move(&e.data) })
	}
	e.data, e.keyBytes = t.arena.keep(key, row), uint32(len(key))
	list := t.listOf(&e)
	e.previous, e.next = list.last, none
	id := t.entries.add(hash, e)
	if list.last == none {
		list.first = id
	} else {
		t.entries.at(list.last).next = id
	}
	list.last = id
	if !e.deleted {
		t.stats.Rows++
	}
}

func (e *lookupEntry) replaces(old *lookupEntry) bool {
	if e.form != old.form && e.tombstone != old.tombstone { // it deletes only its own key, as in compaction
		return old.tombstone
	}
	if e.partition == old.partition || e.storedMs == old.storedMs {
		return e.partition >= old.partition
	}
	return e.storedMs > old.storedMs
}

func (t *LookupTable) listOf(e *lookupEntry) *lookupList {
	if e.deleted {
		return &t.deleted
	}
	for len(t.partitions) <= int(e.partition) {
		t.partitions = append(t.partitions, emptyLookupList)
	}
	return &t.partitions[e.partition]
}

func (t *LookupTable) remove(id int32) {
	e := t.entries.at(id)
	list := t.listOf(e)
	if e.previous == none {
		list.first = e.next
	} else {
		t.entries.at(e.previous).next = e.next
	}
	if e.next == none {
		list.last = e.previous
	} else {
		t.entries.at(e.next).previous = e.previous
	}
	if !e.deleted {
		t.stats.Rows--
	}
	t.arena.release(e.data)
	t.entries.remove(id)
}

// each visits all entries, those of a partition by offset.
func (t *LookupTable) each(visit func(*lookupEntry)) {
	walk := func(list lookupList) {
		for id := list.first; id != none; id = t.entries.at(id).next {
			visit(t.entries.at(id))
		}
	}
	walk(t.deleted)
	for _, list := range t.partitions {
		walk(list)
	}
}

// DropBefore removes the rows that came from a partition's messages before an offset.
func (t *LookupTable) DropBefore(partition uint32, offset uint64) {
	if int(partition) >= len(t.partitions) {
		return
	}
	for list := &t.partitions[partition]; list.first != none && t.entries.at(list.first).offset < offset; {
		t.remove(list.first)
	}
}

// Settle forgets the deleted keys, and gives memory back if most of it is unused. No message that is put later may be
// older than one of another partition that was put before.
func (t *LookupTable) Settle() {
	for t.deleted.first != none {
		t.remove(t.deleted.first)
	}
	if !t.footprint().isSparse() {
		return
	}
	dense := newLookupTable(t.encode, t.meaning)
	t.each(func(e *lookupEntry) { dense.put(*e, t.key(e), t.row(e)) })
	t.arena, t.entries = dense.arena, dense.entries
	t.partitions = dense.partitions
}

func (t *LookupTable) key(e *lookupEntry) []byte { return t.arena.get(e.data)[:e.keyBytes] }
func (t *LookupTable) row(e *lookupEntry) []byte { return t.arena.get(e.data)[e.keyBytes:] }

func (t *LookupTable) locate(hash uint32, key []byte) int32 {
	return t.entries.find(hash, func(e *lookupEntry) bool { return bytes.Equal(t.key(e), key) })
}

// find returns the row of a key. It is valid until the table changes.
func (t *LookupTable) find(key []byte) (row []byte, ok bool) {
	id := t.locate(t.entries.hash(key), key)
	if id == none {
		return nil, false
	}
	e := t.entries.at(id)
	if e.deleted {
		return nil, false
	}
	row = t.row(e)
	if e.recordedIn != t.recording {
		e.recordedIn = t.recording
		t.found = append(binary.AppendUvarint(t.found, uint64(len(key))), key...)
		t.found = append(binary.AppendUvarint(t.found, uint64(len(row))), row...)
	}
	return row, true
}

// Record begins a new recording of the rows that lookups find. The table must not change until Found has been taken.
func (t *LookupTable) Record() {
	t.found = nil
	t.recording++
	if t.recording == 0 {
		t.each(func(e *lookupEntry) { e.recordedIn = 0 })
		t.recording = 1
	}
}

// Found encodes the rows that were found since Record, each once.
func (t *LookupTable) Found() []byte { return t.found }

// Replay replaces the rows by those of Found, so that the same lookups get the same answers. It reports false if they
// are damaged.
func (t *LookupTable) Replay(found []byte) bool {
	t.Clear()
	r := codec.NewReader(found)
	for r.Len() > 0 {
		t.put(lookupEntry{}, r.Prefixed(), r.Prefixed())
	}
	return r.Done()
}
