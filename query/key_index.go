package query

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
)

// KeyIndex knows where the newest message of each key of a compacted topic is. It has neither keys nor values, only
// hashes and offsets. Any goroutine may use it.
//
// Within a partition, the newest message is the last one. A key is in several partitions if its topic has grown, or
// its producers partition differently; then the message that was stored last wins. So partitions may be read in any
// order, as long as all have been read to their ends before Settle.
type KeyIndex struct {
	mu         sync.Mutex
	seeds      [2]maphash.Seed
	entries    keyTable[indexEntry]
	partitions []indexedPartition
	changes    uint64
	keyless    uint64

	keys    keyReader
	speller keySpeller
	spelt   []byte

	shapes    []keyShape // of all keys that it has had; it gives up at shapesMax
	keyFields [2]string  // the first names that keys with a single field have had
	merged    bool       // since there are two, different keys have had one spelling
}

const shapesMax = 16

// indexEntry stands for a key. With its slot's hash, spelling has 64 bits of a hash of the key's spelling, by which
// lookups find it. The 32 more bits of form tell apart keys that are spelt alike.
type indexEntry struct {
	offset         uint64
	stored         uint64 // time in milliseconds, deleted, partition: a larger one is newer
	spelling, form uint32
}

const (
	entryPartitionBits = 16
	entryDeleted       = 1 << entryPartitionBits
)

func (e *indexEntry) deleted() bool { return e.stored&entryDeleted != 0 }
func (e *indexEntry) place() Place  { return Place{uint32(e.stored % entryDeleted), e.offset} }

func (e *indexEntry) compare(other *indexEntry) int {
	if e.place().Partition == other.place().Partition {
		return cmp.Compare(e.offset, other.offset)
	}
	return cmp.Compare(e.stored, other.stored)
}

// Place is where a message is in its topic.
type Place struct {
	Partition uint32
	Offset    uint64
}

type indexedPartition struct {
	current Offsets // also of the messages without a key, which nothing replaces
	floor   uint64
	next    uint64
	settled uint64 // next, at the last Settle
}

// NewKeyIndex takes what the keys are, as a Source declares it and as the Format that results.
func NewKeyIndex(declared *Decode, format Format) *KeyIndex {
	layout := &keyLayout{format: format}
	if declared != nil {
		layout.declared = declared.Type
	}
	return &KeyIndex{
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, entries: newKeyTable[indexEntry](),
		keys: keyReader{keyLayout: layout},
	}
}

// Put takes the next message of a partition. It does not look at the value.
func (x *KeyIndex) Put(m *Message) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.changes++
	p := x.partition(m.Partition)
	p.next = m.Offset + 1
	if !m.HasKey {
		x.keyless++
		p.current.add(m.Offset)
		return
	}
	spelt := x.spell(m.Key)
	hash := x.hash(spelt)
	e := indexEntry{
		offset: m.Offset, stored: m.StoredMs<<(entryPartitionBits+1) | uint64(m.Partition),
		spelling: uint32(hash >> 32), form: uint32(maphash.Bytes(x.seeds[1], m.Key)),
	}
	if m.Tombstone {
		e.stored |= entryDeleted
	} else {
		x.noteKeyField(x.speller.dropped)
		x.noteShapes(spelt)
	}
	id := x.entries.find(uint32(hash), func(old *indexEntry) bool {
		alike := old.spelling == e.spelling
		x.merged = x.merged || (alike && old.form != e.form && x.keyFields[1] != "" && !e.deleted() && !old.deleted())
		return alike && old.form == e.form
	})
	if id == none {
		x.entries.add(uint32(hash), e)
	} else if old := x.entries.at(id); e.compare(old) < 0 {
		return
	} else {
		x.partitions[old.place().Partition].current.remove(old.offset)
		*old = e
	}
	if !m.Tombstone {
		p.current.add(m.Offset)
	}
}

func (x *KeyIndex) partition(n uint32) *indexedPartition {
	for len(x.partitions) <= int(n) {
		x.partitions = append(x.partitions, indexedPartition{})
	}
	return &x.partitions[n]
}

func (x *KeyIndex) hash(spelt []byte) uint64 { return maphash.Bytes(x.seeds[0], spelt) }

// spell returns what is valid until its next call.
func (x *KeyIndex) spell(key []byte) []byte {
	x.spelt = x.speller.appendKey(x.spelt[:0], &x.keys, key)
	return x.spelt
}

// noteShapes takes the last spelling. A lookup that names a key's only field sees an object where that has none.
func (x *KeyIndex) noteShapes(spelt []byte) {
	shapes := [2]keyShape{shapeOf(spelt)}
	shapes[1] = shapes[0]
	if x.speller.dropped != nil {
		shapes[1] = shapeOfField(x.speller.dropped)
	}
	for _, shape := range shapes {
		if len(x.shapes) < shapesMax && !slices.Contains(x.shapes, shape) {
			x.shapes = append(x.shapes, shape)
		}
	}
}

// noteKeyField takes the name of a key's only field, or nil.
func (x *KeyIndex) noteKeyField(name []byte) {
	switch name = name[:min(len(name), exampleKeyBytes)]; {
	case name == nil || string(name) == x.keyFields[0]:
	case x.keyFields[0] == "":
		x.keyFields[0] = string(name)
	case x.keyFields[1] == "":
		x.keyFields[1] = string(name)
	}
}

// DropBefore removes the rows that came from a partition's messages before an offset.
func (x *KeyIndex) DropBefore(partition uint32, offset uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if p := x.partition(partition); offset > p.floor {
		p.floor = offset
		p.current.dropBefore(offset)
		x.changes++
	}
}

// Settle is called when all partitions have been read to ends that were taken after its last call. It forgets keys
// without a row once there are many. A tombstone stays for one more call, in case an older value of another partition
// became visible after it.
func (x *KeyIndex) Settle() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if rows := x.rows(); int(x.entries.count) > rows+rows/2+64 {
		x.sweep()
	}
	for i := range x.partitions {
		x.partitions[i].settled = x.partitions[i].next
	}
}

func (x *KeyIndex) sweep() {
	for id := range x.entries.all() {
		e := x.entries.at(id)
		if p := &x.partitions[e.place().Partition]; e.offset < p.floor || (e.deleted() && e.offset < p.settled) {
			x.entries.remove(id)
		}
	}
	if x.entries.footprint().isSparse() {
		dense := newKeyTable[indexEntry]()
		for id := range x.entries.all() {
			dense.add(x.entries.hashOf(id), *x.entries.at(id))
		}
		x.entries = dense
	}
}

func (x *KeyIndex) rows() (n int) {
	for i := range x.partitions {
		n += x.partitions[i].current.count
	}
	return n
}

// MemoryBytes is about what the index holds on the heap.
func (x *KeyIndex) MemoryBytes() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := keyIndexBytes + x.entries.footprint().held + x.keys.bufferBytes() + cap(x.spelt)
	for i := range x.partitions {
		n += indexedPartitionBytes + x.partitions[i].current.MemoryBytes()
	}
	return n
}

const (
	keyIndexBytes         = 1 << 10
	indexedPartitionBytes = 128 // with what its user keeps for it
)

// Current returns the offsets of the current rows at this moment, by partition. With keys, each of which FindsKeys, it
// may leave out the rows whose _key equals none of them.
func (x *KeyIndex) Current(keys []Value) []Offsets {
	x.mu.Lock()
	defer x.mu.Unlock()
	all := make([]Offsets, len(x.partitions))
	if keys == nil {
		for i := range all {
			all[i] = x.partitions[i].current.clone()
		}
		return all
	}
	var found []indexEntry
	for _, v := range keys {
		found = x.appendEntries(found, x.speller.appendSpelling(nil, v))
		if other := readQuoted(v); other.isNumber() || other.kind == Bool { // it is converted for a key of that type
			found = x.appendEntries(found, x.speller.appendSpelling(nil, other))
		}
		if v.kind == String && x.keys.declared == "" { // the query may decode less than the index does
			found = x.appendEntries(found, x.spell(v.text))
		}
	}
	slices.SortFunc(found, func(a, b indexEntry) int {
		return cmp.Or(cmp.Compare(a.offset, b.offset), cmp.Compare(a.stored, b.stored))
	})
	for _, e := range slices.Compact(found) {
		all[e.place().Partition].add(e.offset)
	}
	return all
}

// FindsKeys reports whether every _key that equals the constant v is spelt like it. Times have many spellings.
func FindsKeys(v Value) bool {
	return v.isNumber() || (v.kind == String && classOf(&v) == textClass && isPlainText(v.text))
}

// appendEntries appends those of the current rows whose keys probably have a spelling.
func (x *KeyIndex) appendEntries(found []indexEntry, spelt []byte) []indexEntry {
	hash := x.hash(spelt)
	x.entries.find(uint32(hash), func(e *indexEntry) bool {
		if e.spelling == uint32(hash>>32) && !e.deleted() && e.offset >= x.partitions[e.place().Partition].floor {
			found = append(found, *e)
		}
		return false
	})
	return found
}

// find is appendEntries, with the newest first. If isRaw, key has the bytes of a message's key, and is no spelling.
func (x *KeyIndex) find(found []indexEntry, key []byte, isRaw bool) []indexEntry {
	x.mu.Lock()
	defer x.mu.Unlock()
	if isRaw {
		key = x.spell(key)
	}
	found = x.appendEntries(found, key)
	slices.SortFunc(found, func(a, b indexEntry) int { return b.compare(&a) })
	return found
}

// indexFacts are what a KeyIndex is like at one moment.
type indexFacts struct {
	version   indexVersion
	rows      int
	keyless   uint64
	shapes    []keyShape
	keyFields [2]string
	merged    bool
	example   Place // of some row, if there is one
}

// indexVersion is equal only while an index gives the same answers.
type indexVersion struct {
	seed    maphash.Seed
	changes uint64
}

func (x *KeyIndex) facts() indexFacts {
	x.mu.Lock()
	defer x.mu.Unlock()
	f := indexFacts{
		version: indexVersion{x.seeds[0], x.changes}, rows: x.rows(), keyless: x.keyless, shapes: x.shapes,
		keyFields: x.keyFields, merged: x.merged,
	}
	for i := range x.partitions {
		if current := &x.partitions[i].current; current.count > 0 {
			f.example = Place{uint32(i), current.Next(0)}
			break
		}
	}
	return f
}

func (f *indexFacts) mayHave(shape keyShape) bool {
	return len(f.shapes) == shapesMax || slices.Contains(f.shapes, shape)
}
