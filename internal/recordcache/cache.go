package recordcache

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/internal/record"
)

const (
	// BytesMax is the largest limit. The places of so many chunks fit 32 bits.
	BytesMax = 1 << 30

	chunkBits     = 15
	chunkBytes    = 1 << chunkBits
	ownChunkBytes = chunkBytes / 4 // from which an entry shares no chunk
	indexBytes    = 20             // of the map, for an entry
	trialDivisor  = 8              // 1/n of a full cache is for entries on trial
	spareSteps    = 2              // chunks that an addition may evict beyond its own size

	neighbourDivisor = 16 // a full cache keeps 1/n of a large section

	checkEvery = 250 * time.Millisecond // for a limit that has fallen
	idleAfter  = 10 * time.Minute       // the memory is given back

	wasRead = 0x80 // in an entry's first byte
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Cache holds nothing without a Limit. Any goroutine may use it.
//
// Entries lie back to back in chunks without pointers, so millions of them cost the collector nothing:
//
//	entry  wasRead + size of the name u8 | name: topic, partition, offset as varints | size varint | data
//
// It evicts like S3-FIFO. New entries are on trial. When their chunk is the oldest, those that were read move to the
// main queue, where they stay while they are read at least once in each round. So a scan pushes out no popular entry.
type Cache struct {
	// Limit returns the bytes that it may have now, and must not block. Set it before the first read.
	Limit func() int64

	bytes atomic.Int64 // written under mu

	mu          sync.Mutex
	limit       int64             // as of the last addition or check
	index       map[uint32]uint32 // the place of an entry, by the checksum of its name; a collision replaces it
	indexPeak   int               // entries; a map never shrinks
	chunks      [][]byte          // by id. They are never reused, so data stays valid after its eviction
	freeIDs     []uint32
	trial, main queue
	name        []byte      // scratch
	idleChecks  int         // since the last use
	timer       *time.Timer // is set while there is an index
	stats       Stats
}

// Stats are a cache's figures.
type Stats struct {
	Bytes int64
	Hits  uint64
}

type queue struct {
	ids     []uint32 // of its chunks, oldest first
	bytes   int
	open    uint32 // the chunk that takes small entries, if hasOpen
	hasOpen bool
}

func (q *queue) push(id uint32, chunk []byte) { q.ids, q.bytes = append(q.ids, id), q.bytes+cap(chunk) }

// Stats returns the figures of this moment.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.Bytes = c.bytes.Load()
	return c.stats
}

// Close frees the memory, and stops the timer.
func (c *Cache) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clear()
}

func (c *Cache) isOver() bool { return c.bytes.Load() > c.limit }

// get returns data that must not be changed.
func (c *Cache) get(s record.Stream, offset uint64) (data []byte, ok bool) {
	if c.bytes.Load() == 0 {
		return nil, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.find(s, offset)
	if entry == nil {
		return nil, false
	}
	entry[0] |= wasRead
	c.idleChecks = 0
	c.stats.Hits++
	_, data, _ = split(entry)
	return data, true
}

// find returns a chunk from the entry on, or nil. It leaves the entry's name in c.name.
func (c *Cache) find(s record.Stream, offset uint64) []byte {
	c.name = binary.AppendUvarint(c.name[:0], uint64(s.Topic))
	c.name = binary.AppendUvarint(binary.AppendUvarint(c.name, uint64(s.Partition)), offset)
	place, ok := c.index[crc32.Checksum(c.name, castagnoli)]
	if !ok {
		return nil
	}
	entry := c.chunks[place>>chunkBits][place%chunkBytes:]
	if name, _, _ := split(entry); string(name) != string(c.name) {
		return nil
	}
	return entry
}

func split(entry []byte) (name, data []byte, size int) {
	at := 1 + int(entry[0]&^wasRead)
	dataBytes, n := binary.Uvarint(entry[at:])
	size = at + n + int(dataBytes)
	return entry[1:at], entry[at+n : size : size], size
}

// put adds a copy of data, unless making room would take long, because all entries are popular.
func (c *Cache) put(s record.Stream, offset uint64, data []byte, wanted bool) {
	flags := byte(0)
	if wanted {
		flags = wasRead
	}
	c.mu.Lock()
	if !c.isOver() && c.find(s, offset) == nil {
		c.add(&c.trial, flags, c.name, data)
	}
	over := c.isOver()
	c.mu.Unlock()
	if over {
		c.shrink(len(data)/ownChunkBytes + spareSteps)
	}
}

// shrink evicts up to so many chunks. The loops need the lock for every read, so they get it in between.
func (c *Cache) shrink(steps int) {
	for ; steps > 0 && c.evictIfOver(); steps-- {
		runtime.Gosched()
	}
}

// trialBytes takes the limit anew, and returns how much can be on trial in any case.
func (c *Cache) trialBytes() int {
	if c.Limit == nil {
		return 0
	}
	limit := min(max(c.Limit(), 0), BytesMax)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = limit
	return int(limit / trialDivisor)
}

func (c *Cache) add(q *queue, flags byte, name, data []byte) {
	if c.index == nil {
		c.index, c.timer = map[uint32]uint32{}, time.AfterFunc(checkEvery, c.check)
	}
	id := c.chunkFor(q, 1+len(name)+binary.MaxVarintLen32+len(data))
	chunk := c.chunks[id]
	c.index[crc32.Checksum(name, castagnoli)] = id<<chunkBits | uint32(len(chunk))
	chunk = append(append(chunk, flags|byte(len(name))), name...)
	c.chunks[id] = append(binary.AppendUvarint(chunk, uint64(len(data))), data...)
	c.indexPeak, c.idleChecks = max(c.indexPeak, len(c.index)), 0
	c.count()
}

// chunkFor returns the id of a chunk of q with room for so many bytes.
func (c *Cache) chunkFor(q *queue, size int) (id uint32) {
	shared := size < ownChunkBytes
	if shared && q.hasOpen && len(c.chunks[q.open])+size <= chunkBytes {
		return q.open
	}
	if n := len(c.freeIDs) - 1; n >= 0 {
		id, c.freeIDs = c.freeIDs[n], c.freeIDs[:n]
	} else {
		id, c.chunks = uint32(len(c.chunks)), append(c.chunks, nil)
	}
	if shared {
		size = chunkBytes
		q.open, q.hasOpen = id, true
	}
	c.chunks[id] = slices.Grow([]byte(nil), size) // whose capacity is all that was allocated
	q.push(id, c.chunks[id])
	return id
}

// evict takes the oldest chunk out of a queue, and moves the entries that were read to the end of the main one.
func (c *Cache) evict() {
	q := &c.main
	if len(q.ids) == 0 || int64(c.trial.bytes) > c.limit/trialDivisor {
		q = &c.trial
	}
	if len(q.ids) == 0 {
		c.clear()
		return
	}
	id := q.ids[0]
	chunk := c.chunks[id]
	q.ids, q.bytes = q.ids[1:], q.bytes-cap(chunk)
	q.hasOpen = q.hasOpen && q.open != id
	for at := 0; at < len(chunk); {
		name, data, size := split(chunk[at:])
		sum := crc32.Checksum(name, castagnoli)
		switch place, ok := c.index[sum]; {
		case !ok || place != id<<chunkBits|uint32(at): // another name has taken its checksum
		case chunk[at]&wasRead != 0 && size == len(chunk) && size >= ownChunkBytes: // too large to copy under the lock
			chunk[at] &^= wasRead
			c.main.push(id, chunk)
			return
		case chunk[at]&wasRead != 0:
			c.add(&c.main, 0, name, data)
		default:
			delete(c.index, sum)
		}
		at += size
	}
	c.chunks[id], c.freeIDs = nil, append(c.freeIDs, id)
	c.count()
}

func (c *Cache) count() { c.bytes.Store(int64(c.trial.bytes + c.main.bytes + c.indexPeak*indexBytes)) }

func (c *Cache) clear() {
	if c.index != nil {
		c.timer.Stop()
	}
	c.index, c.indexPeak = nil, 0
	c.chunks, c.freeIDs = nil, nil
	c.trial, c.main = queue{}, queue{}
	c.count()
}

// check follows a limit that has fallen, and empties a cache that nobody reads.
func (c *Cache) check() {
	c.trialBytes()
	c.shrink(math.MaxInt)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idleChecks++
	if c.index == nil || time.Duration(c.idleChecks)*checkEvery > idleAfter {
		c.clear()
	} else {
		c.timer.Reset(checkEvery)
	}
}

func (c *Cache) evictIfOver() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isOver() {
		c.evict()
	}
	return c.isOver()
}
