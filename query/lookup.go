package query

import (
	"bytes"
	"encoding/binary"
	"slices"

	"ayder/internal/codec"
)

// TableSource is the topic of a lookup.
type TableSource interface {
	// Keys returns its index, which has at least what the topic had at the last call of Read that found nothing.
	Keys() (*KeyIndex, error)
	// Read returns a message, which is valid until the next call of either method, or nil if it has been removed.
	Read(Place) (*Message, error)
}

// LookupTable finds the rows of one lookup, by its topic's KeyIndex. It remembers its latest answers, so a popular row
// is decoded once, and a step of a pipeline gets one answer for each key. It belongs to one goroutine.
type LookupTable struct {
	reader *tableReader
	source TableSource // nil: it has only the rows that it remembers
	facts  indexFacts
	err    error

	arena      arena
	answers    keyTable[lookupAnswer]
	recent     recentRows
	bytesMax   int  // of those; 0: it forgets none until the next Begin
	ofQuery    bool // so no journal gets their rows
	formerKeys bool // they are by the rules of 0.8.0

	stats      LookupStats
	matched    bool
	example    []byte // the spelling of some row's key, until it has matched; may be nil
	exampleFor indexVersion

	entries []indexEntry
	encoded []byte

	recording uint32 // the number of the current recording; 0: there is none
	found     []byte
}

// LookupStats describes a table.
type LookupStats struct {
	Rows         int
	Keyless      uint64 // messages that were ignored, because they have no key
	Skipped      uint64 // times that a key's newest message did not decode, so that it had no row
	FirstSkipped Skip
}

type lookupAnswer struct {
	data       arenaSpan // its key, then its row
	keyBytes   uint32
	recordedIn uint32 // see LookupTable.recording
	found      bool
}

func newLookupTable(r *tableReader) *LookupTable {
	return &LookupTable{reader: r, answers: newKeyTable[lookupAnswer]()}
}

// Open is for a query. The table remembers about so many bytes of answers.
func (t *LookupTable) Open(source TableSource, bytesMax int) {
	t.Begin(source, 0)
	t.bytesMax, t.ofQuery = bytesMax, true
}

// Begin is for a step of a pipeline. It keeps earlier answers if they still hold, and have no more than bytesMax.
func (t *LookupTable) Begin(source TableSource, bytesMax int) {
	keys, err := source.Keys()
	t.source, t.err = source, err
	t.ofQuery, t.recent = false, nil
	if err != nil {
		return
	}
	facts, former := keys.facts(), t.reader.rules.former()
	if facts.version != t.facts.version || former != t.formerKeys || t.MemoryBytes() > bytesMax {
		t.forget()
	}
	t.facts, t.formerKeys = facts, former
	t.stats.Rows, t.stats.Keyless = facts.rows, facts.keyless
	t.findExample()
}

func (t *LookupTable) forget() {
	if t.answers.count > 0 {
		t.arena, t.answers = arena{}, newKeyTable[lookupAnswer]()
		t.recent = nil
	}
}

// Err is why a row could not be read since Begin. All that was computed since is then void.
func (t *LookupTable) Err() error { return t.err }

// Stats takes constant time.
func (t *LookupTable) Stats() LookupStats { return t.stats }

// MemoryBytes is about what the table holds on the heap, without the index. It takes constant time.
func (t *LookupTable) MemoryBytes() int {
	return t.arena.footprint().held + t.answers.footprint().held + len(t.recent)*recentRowBytes + cap(t.encoded)
}

// find returns the row of a key. It is valid until the next call.
func (t *LookupTable) find(key []byte) (row []byte, ok bool) {
	hash := t.answers.hash(key)
	id := t.answers.find(hash, func(a *lookupAnswer) bool {
		return bytes.Equal(t.arena.get(a.data)[:a.keyBytes], key)
	})
	if id == none {
		if t.source == nil || t.err != nil {
			return nil, false
		}
		if t.bytesMax > 0 && t.MemoryBytes() > t.bytesMax {
			t.forget()
		}
		row, ok = t.fetch(key)
		id = t.remember(hash, key, row, ok)
	}
	a := t.answers.at(id)
	if !a.found {
		return nil, false
	}
	row = t.arena.get(a.data)[a.keyBytes:]
	if a.recordedIn != t.recording {
		a.recordedIn = t.recording
		t.found = append(binary.AppendUvarint(t.found, uint64(len(key))), key...)
		t.found = append(binary.AppendUvarint(t.found, uint64(len(row))), row...)
	}
	return row, true
}

func (t *LookupTable) remember(hash uint32, key, row []byte, found bool) int32 {
	return t.answers.add(hash, lookupAnswer{data: t.arena.keep(key, row), keyBytes: uint32(len(key)), found: found})
}

// fetch reads and decodes the newest message of a key.
func (t *LookupTable) fetch(key []byte) (row []byte, ok bool) {
	m := t.newest(key)
	if m == nil {
		return nil, false
	}
	row, err := t.reader.appendRow(t.encoded[:0], m)
	if err != nil { // an older row would be a wrong answer
		t.stats.Skipped++
		t.stats.FirstSkipped.Note(m, err)
		return nil, false
	}
	t.matched = true
	from := 0
	if t.ofQuery {
		from, row = len(row), t.appendParsed(row)
	}
	if cap(row) <= arenaChunkBytes {
		t.encoded = row
	}
	return row[from:], true
}

// appendParsed appends to a row a form of it that loads as the same values, but without parsing its decimals.
func (t *LookupTable) appendParsed(row []byte) []byte {
	r := t.reader
	loadKept(r.values, r.stored, row)
	for _, slot := range r.stored {
		row = appendSubqueryColumn(row, &r.values[slot])
	}
	return row
}

// newest returns nil if the key has no row. The index has only hashes, and spells some keys alike that a lookup tells
// apart, so the message's own key decides.
func (t *LookupTable) newest(key []byte) *Message {
	var removed []Place
search:
	for t.err == nil {
		var keys *KeyIndex
		if keys, t.err = t.source.Keys(); t.err != nil {
			break
		}
		t.entries = t.candidates(keys, key)
		for _, e := range t.entries {
			if slices.Contains(removed, e.place()) {
				continue
			}
			var m *Message
			if m, t.err = t.source.Read(e.place()); m == nil { // the index will have what has replaced it
				removed = append(removed, e.place())
				continue search
			}
			if bytes.Equal(t.spell(m.Key), key) {
				return m
			}
		}
		break
	}
	return nil
}

// Record begins a new recording of the rows that lookups find.
func (t *LookupTable) Record() {
	t.found = nil
	t.recording++
	if t.recording == 0 {
		t.forget()
		t.recording = 1
	}
}

// Found encodes the rows that were found since Record, each once.
func (t *LookupTable) Found() []byte { return t.found }

// Replay leaves the table just the rows of Found until the next Begin, so that the same lookups get the same answers.
// It reports false if they are damaged.
func (t *LookupTable) Replay(found []byte) bool {
	t.forget()
	t.source, t.facts.version = nil, indexVersion{}
	t.recording = 0
	r := codec.NewReader(found)
	for r.Len() > 0 {
		key := r.Prefixed()
		t.remember(t.answers.hash(key), key, r.Prefixed(), true)
	}
	return r.Done()
}
