package recordcache

import (
	"encoding/binary"
	"hash/crc32"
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
	idleAfter     = 10 * time.Minute

	wasRead = 0x80 // in an entry's first byte
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Cache holds nothing until it has a limit. Any goroutine may use it.
//
// Entries lie back to back in chunks without pointers, so millions of them cost the collector nothing:
//
//	entry  wasRead + size of the name u8 | name: topic, partition, offset as varints | size varint | data
//
// It evicts like S3-FIFO. New entries are on trial. When their chunk is the oldest, those that were read move to the
// main queue, where they stay while they are read at least once in each round. So a scan pushes out no popular entry.
type Cache struct {
	limit, bytes atomic.Int64 // bytes is written under mu
	shrinking    atomic.Bool

	mu          sync.Mutex
	index       map[uint32]uint32 // the place of an entry, by the checksum of its name; a collision replaces it
	indexPeak   int               // entries; a map never shrinks
	chunks      [][]byte          // by id. They are never reused, so data stays valid after its eviction
	freeIDs     []uint32
	trial, main queue
	name        []byte // scratch
	used        bool   // since idle was set
	idle        *time.Timer
	stats       Stats
}

// Stats are a cache's figures.
type Stats struct {
	Bytes  int64
	Hits   uint64
	Misses uint64 // reads that had to wait for the log
}

type queue struct {
	ids     []uint32 // of its chunks, oldest first
	bytes   int
	open    uint32 // the chunk that takes small entries, if hasOpen
	hasOpen bool
}

// Stats returns the figures of this moment.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.Bytes = c.bytes.Load()
	return c.stats
}

// SetLimit does not block: what is beyond the limit is evicted in the background.
func (c *Cache) SetLimit(bytes int64) {
	c.limit.Store(min(bytes, BytesMax))
	if c.isOver() && !c.shrinking.Swap(true) {
		go c.shrink()
	}
}

func (c *Cache) shrink() {
	for c.isOver() {
		c.mu.Lock()
		c.evict()
		c.mu.Unlock()
	}
	c.shrinking.Store(false)
}

// Close frees the memory, and stops the timer.
func (c *Cache) Close() {
	c.limit.Store(0)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clear()
}

func (c *Cache) isOver() bool { return c.bytes.Load() > c.limit.Load() }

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
	c.used = true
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
	c.mu.Lock()
	defer c.mu.Unlock()
	flags := byte(0)
	if wanted {
		flags = wasRead
		c.stats.Misses++
	}
	if !c.admits(len(data)) || c.find(s, offset) != nil {
		return
	}
	if !c.isOver() {
		c.add(&c.trial, flags, c.name, data)
	}
	for steps := len(data)/ownChunkBytes + spareSteps; steps > 0 && c.isOver(); steps-- {
		c.evict()
	}
}

// admits reports whether so many bytes would stay on trial for a while.
func (c *Cache) admits(bytes int) bool { return int64(bytes) < c.limit.Load()/trialDivisor }

func (c *Cache) add(q *queue, flags byte, name, data []byte) {
	if c.index == nil {
		c.index, c.idle = map[uint32]uint32{}, time.AfterFunc(idleAfter, c.clearIfIdle)
	}
	id := c.chunkFor(q, 1+len(name)+binary.MaxVarintLen32+len(data))
	chunk := c.chunks[id]
	c.index[crc32.Checksum(name, castagnoli)] = id<<chunkBits | uint32(len(chunk))
	chunk = append(append(chunk, flags|byte(len(name))), name...)
	c.chunks[id] = append(binary.AppendUvarint(chunk, uint64(len(data))), data...)
	c.indexPeak, c.used = max(c.indexPeak, len(c.index)), true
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
		size, q.open, q.hasOpen = chunkBytes, id, true
	}
	c.chunks[id] = slices.Grow([]byte(nil), size) // whose capacity is all that was allocated
	q.ids, q.bytes = append(q.ids, id), q.bytes+cap(c.chunks[id])
	return id
}

// evict takes the oldest chunk out of a queue, and moves the entries that were read to the end of the main one.
func (c *Cache) evict() {
	q := &c.main
	if len(q.ids) == 0 || int64(c.trial.bytes) > c.limit.Load()/trialDivisor {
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
		c.idle.Stop()
	}
	c.index, c.indexPeak = nil, 0
	c.chunks, c.freeIDs = nil, nil
	c.trial, c.main = queue{}, queue{}
	c.count()
}

// clearIfIdle gives the memory back once nobody reads old records any more.
func (c *Cache) clearIfIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.used || c.index == nil {
		c.clear()
		return
	}
	c.used = false
	c.idle.Reset(idleAfter)
}
