// Package expand keeps the compressed sections that were read lately in their plain form, so that a batch is
// decompressed once for all its pages and readers.
package expand

import (
	"container/list"
	"errors"
	"sync"
	"time"

	"ayder/internal/budget"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

const (
	entryBytes   = 320              // of an entry, besides its records
	pieceBytes   = 64               // and of each of its pieces, with its position
	spareDivisor = 4                // 1/n of the memory is buffers that wait for their next use
	sweepEvery   = 10 * time.Second // an entry goes if nobody has used it between two sweeps
)

// ErrAbsent says that a section is not in the cache, and that the caller's Effort does not allow getting it.
var ErrAbsent = errors.New("the section is not expanded")

// Effort is what a caller will do for a section that is not in the cache.
type Effort uint8

// The efforts.
const (
	LookOnly Effort = iota
	NoWait          // it expands the section, unless another goroutine is doing so
	Wait            // it waits for that one, or for its turn to expand
)

// Want is what a read wants of a section.
type Want struct {
	From   uint64 // the offset at which the read began
	Next   uint64 // the one that it has come to
	Effort Effort
}

// Visited is the result of a visit.
type Visited struct {
	More     bool   // what the visitor has returned
	Next     uint64 // the offset after the records that it was shown
	Expanded int    // bytes that were decompressed for it
}

// Cache exceeds its limit only by the sections that are being visited, of which each reader has one, or by a single
// section that is larger. Any goroutine may use it.
type Cache struct {
	limit   int
	buffers *budget.Buffers
	turns   chan struct{} // limit the decoders' memory

	mu       sync.Mutex
	entries  map[key]*entry
	recent   list.List         // the last used comes first
	removed  map[key]positions // of entries that had several readers, some of whom will come back
	sweeping bool              // the timer is set
	stats    Stats
}

// Stats are a cache's figures.
type Stats struct {
	Bytes         int    // that it holds
	ExpandedBytes uint64 // of records that were decompressed
}

// key names a section by its end, so that the next one can find it.
type key struct {
	stream record.Stream
	end    uint64
}

type entry struct {
	key   key
	base  uint64        // of the stored section, which a rewrite may change
	ready chan struct{} // closed once pieces and err are set
	err   error

	pieces []piece // at first one, with all records; they are cropped only while the entry has no users

	// Under the cache's lock.
	size      int
	users     int
	positions positions
	passed    bool          // its last reader has gone on to the next section
	used      bool          // since the last sweep
	place     *list.Element // nil once it is removed
}

// piece is the records of a section from first to before next.
type piece struct {
	first, next uint64
	body        []byte
}

func (p piece) has(offset uint64) bool { return p.first <= offset && offset < p.next }

func (p piece) from(offset uint64) piece {
	at, _ := record.SkipRecords(p.body, offset-p.first) // Expand has encoded them
	return piece{offset, p.next, p.body[at:]}
}

// NewCache returns a cache for about so many bytes.
func NewCache(bytes int) *Cache {
	return &Cache{
		limit: bytes - bytes/spareDivisor, buffers: budget.NewBuffers(bytes / spareDivisor),
		turns: make(chan struct{}, max(1, bytes/record.ExpandedBytesMax)), entries: map[key]*entry{},
		removed: map[key]positions{},
	}
}

// Visit calls fn with plain records of a compressed section, which are valid during the call. They include the first
// that is wanted, but may end before the section does.
func (c *Cache) Visit(sec record.Section, w Want, fn func(record.Section) bool) (v Visited, err error) {
	w.From, w.Next = max(w.From, sec.Base), max(w.Next, sec.Base)
	e, isNew := c.acquire(&sec, w)
	if e == nil {
		return v, ErrAbsent
	}
	defer c.release(e)
	if isNew {
		v.Expanded = c.fill(e, sec, w.Effort)
	}
	<-e.ready
	if e.err != nil {
		return v, e.err
	}
	p, _ := e.pieceWith(w.Next)
	if w.Next > w.From { // The sections of one read must not overlap.
		p = p.from(w.Next)
	}
	sec.Flags &^= record.FlagSectionCompressed
	sec.Base, sec.Body = p.first, p.body
	sec.Count = uint32(p.next - p.first)
	v.More, v.Next = fn(sec), p.next
	return v, nil
}

func (e *entry) pieceWith(offset uint64) (piece, bool) {
	for _, p := range e.pieces {
		if p.has(offset) {
			return p, true
		}
	}
	return piece{}, false
}

func (c *Cache) acquire(sec *record.Section, w Want) (e *entry, isNew bool) {
	k := key{sec.Stream, sec.Base + uint64(sec.Count)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if before := c.entries[key{sec.Stream, w.Next}]; before != nil {
		before.passed = true
	}
	e = c.entries[k]
	isNew = e == nil || e.base != sec.Base || !e.willHave(w.Next)
	switch {
	case isNew && w.Effort == LookOnly, !isNew && w.Effort != Wait && !e.isReady():
		return nil, false
	case isNew:
		readers := c.removed[k]
		if e != nil {
			readers = e.positions
			c.remove(e)
		}
		e = &entry{key: k, base: sec.Base, positions: readers, ready: make(chan struct{})}
		delete(c.removed, k)
		c.entries[k], e.place = e, c.recent.PushFront(e)
		c.resize(e, sec.PlainBytes())
		c.sweepLater()
	default:
		c.recent.MoveToFront(e.place)
	}
	e.users++
	e.used, e.passed = true, false
	e.positions = e.positions.note(w.From)
	c.makeRoom()
	return e, isNew
}

// willHave reports whether the entry has a record of its section, or is being filled.
func (e *entry) willHave(offset uint64) bool {
	if !e.isReady() {
		return true
	}
	_, ok := e.pieceWith(offset)
	return ok
}

func (e *entry) isReady() bool {
	select {
	case <-e.ready:
		return true
	default:
		return false
	}
}

// fill returns how many bytes it has decompressed.
func (c *Cache) fill(e *entry, sec record.Section, effort Effort) int {
	defer close(e.ready)
	if effort == Wait {
		c.turns <- struct{}{}
		defer func() { <-c.turns }()
	}
	plain, err := recordbatch.Expand(sec, c.buffers.Get(sec.PlainBytes()))
	e.pieces, e.err = []piece{{sec.Base, e.key.end, plain.Body}}, err
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.ExpandedBytes += uint64(len(plain.Body))
	switch {
	case e.place == nil:
	case err != nil:
		c.remove(e)
	default:
		c.resize(e, e.bytes())
		c.makeRoom()
	}
	return len(plain.Body)
}

// bytes is the memory of the entry's pieces.
func (e *entry) bytes() (n int) {
	for _, p := range e.pieces {
		n += pieceBytes + cap(p.body)
	}
	return n
}

// resize counts the memory of an entry. Under mu.
func (c *Cache) resize(e *entry, bytes int) {
	c.stats.Bytes += entryBytes + bytes - e.size
	e.size = entryBytes + bytes
}

func (c *Cache) oldest() *entry { return c.recent.Back().Value.(*entry) }

// remove leaves the entry's memory to those who still use it. Under mu.
func (c *Cache) remove(e *entry) {
	delete(c.entries, e.key)
	c.recent.Remove(e.place)
	e.place = nil
	c.freeIfUnused(e)
	c.stats.Bytes -= e.size
	if len(e.positions) > 1 {
		if len(c.removed) == removedMax {
			clear(c.removed)
		}
		c.removed[e.key] = e.positions
	}
}

func (c *Cache) release(e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.users--
	c.freeIfUnused(e)
}

func (c *Cache) freeIfUnused(e *entry) {
	if e.users == 0 && e.place == nil {
		c.free(e)
	}
}

func (c *Cache) free(e *entry) {
	for _, p := range e.pieces {
		c.buffers.Put(p.body)
	}
}

// sweepLater sets no timer while the cache is empty, so that an idle server sleeps. Under mu.
func (c *Cache) sweepLater() {
	if !c.sweeping && c.recent.Len() > 0 {
		c.sweeping = true
		time.AfterFunc(sweepEvery, c.sweep)
	}
}

func (c *Cache) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.recent.Len() > 0 && !c.oldest().used {
		c.remove(c.oldest())
	}
	for _, e := range c.entries {
		e.used = false
	}
	clear(c.removed)
	c.sweeping = false
	c.sweepLater()
}

// Clear removes all entries.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.recent.Len() > 0 {
		c.remove(c.oldest())
	}
	clear(c.removed)
}

// Stats returns the figures of this moment.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stats
}
