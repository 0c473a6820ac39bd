package expand

import (
	"bytes"

	"ayder/internal/record"
)

// A consumer takes a few records from each of its partitions in turn. If their batches do not all fit, dropping the
// least recently used would drop each just before it is needed, and every page would decompress all of them. So a
// section that is still being read is cropped to its share of the cache, and keeps the records that come next.

const (
	croppedBytesMin = 2 << 10
	croppedBytesMax = 256 << 10 // they are copied under the lock
)

// makeRoom brings the cache back within its limit. Under mu.
func (c *Cache) makeRoom() {
	for c.stats.Bytes > c.limit && c.recent.Len() > 1 {
		share := min(c.limit/(2*c.recent.Len()), croppedBytesMax) // the other half is for whole sections
		if e := c.victim(share); e == nil {
			c.remove(c.oldest())
		} else if e.passed || !c.crop(e, share) {
			c.remove(e)
		}
	}
}

// victim returns the oldest entry that its reader has passed, or that is well over its share; or else nil.
func (c *Cache) victim(share int) *entry {
	for at := c.recent.Back(); at != nil && share >= croppedBytesMin; at = at.Prev() {
		if e := at.Value.(*entry); e.users == 0 && (e.passed || e.size > share+share/2) {
			return e
		}
	}
	return nil
}

// crop keeps up to so many bytes of records, from where the last read began. It returns false if not even one fits.
func (c *Cache) crop(e *entry, most int) bool {
	rest := e.recordsFrom(e.readFrom)
	size, next := 0, e.readFrom
	for {
		n, ok := record.SkipRecords(rest[size:], 1)
		if !ok || size+n > most {
			break
		}
		size, next = size+n, next+1
	}
	if size == 0 {
		return false
	}
	defer c.buffers.Put(e.body)
	e.first, e.next = e.readFrom, next
	e.body = bytes.Clone(rest[:size])
	c.resize(e, size)
	return true
}
