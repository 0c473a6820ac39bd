package aoftest

import (
	"bytes"
	"maps"
	"math/bits"
	"math/rand/v2"
	"slices"
	"time"
)

// SectorBytes is what is written whole or not at all.
const SectorBytes = 512

// pageBytes is the unit in which content takes memory. A page has eight sectors, one for each bit of a byte.
const pageBytes = 8 * SectorBytes

type page [pageBytes]byte

var zeroPage page

// stalePage is what an earlier file has left in a block.
var stalePage = bytes.Repeat([]byte("deleted."), pageBytes/8)

// content is the bytes of a file. It is sparse, because most of what a log writes is the zeros of new segments.
type content struct {
	pages []*page // nil stands for zeros
	size  int64
}

// write stores p at off, and grows the content with zeros as needed.
func (c *content) write(p []byte, off int64) {
	c.size = max(c.size, off+int64(len(p)))
	if more := int((c.size+pageBytes-1)/pageBytes) - len(c.pages); more > 0 {
		c.pages = append(c.pages, make([]*page, more)...)
	}
	for len(p) > 0 {
		i, at := off/pageBytes, off%pageBytes
		part := p[:min(int64(len(p)), pageBytes-at)]
		if c.pages[i] == nil && !bytes.Equal(part, zeroPage[:len(part)]) {
			c.pages[i] = new(page)
		}
		if c.pages[i] != nil {
			copy(c.pages[i][at:], part)
		}
		p, off = p[len(part):], off+int64(len(part))
	}
}

// truncate shortens the content, if it is longer.
func (c *content) truncate(size int64) {
	c.size = min(c.size, size)
	c.pages = slices.Delete(c.pages, int((c.size+pageBytes-1)/pageBytes), len(c.pages))
	if at := c.size % pageBytes; at > 0 && c.pages[len(c.pages)-1] != nil {
		clear(c.pages[len(c.pages)-1][at:])
	}
}

// view returns up to n bytes at off, as far as they lie in the content and in one page. They must not be changed.
func (c *content) view(off, n int64) []byte {
	if off >= c.size {
		return nil
	}
	from, at := c.pages[off/pageBytes], off%pageBytes
	if from == nil {
		from = &zeroPage
	}
	return from[at:min(at+n, at+c.size-off, pageBytes)]
}

// read fills p from off, as far as the content reaches.
func (c *content) read(p []byte, off int64) (n int) {
	for n < len(p) && off+int64(n) < c.size {
		n += copy(p[n:], c.view(off+int64(n), pageBytes))
	}
	return n
}

func (c *content) heapBytes() int64 {
	bytes := cap(c.pages) * bits.UintSize / 8
	for _, p := range c.pages {
		if p != nil {
			bytes += pageBytes
		}
	}
	return int64(bytes)
}

func (c *content) clone() content {
	clone := content{pages: slices.Clone(c.pages), size: c.size}
	for i, p := range c.pages {
		if p != nil {
			clone.pages[i] = new(*p)
		}
	}
	return clone
}

// inode is a file's content, twice.
type inode struct {
	data    content    // as programs see it
	disk    content    // as it would be after a crash now, were nothing more written back
	dirty   []uint8    // for each page of data, the sectors that disk may lack
	pending []*Pending // durable writes in flight
	cached  cachedPages
	changed time.Time // see MemFS.touch
	counted int64     // the last count of the space in use that has included it, under any name

	// unwritten has the pages that are merely allocated. They read as zeros, whatever the disk holds there, until a
	// change of the metadata converts them.
	unwritten map[int64]bool
}

// allocate grows the file to end without writing. The new size is durable after a sync.
func (n *inode) allocate(end int64) {
	if n.unwritten == nil {
		n.unwritten = map[int64]bool{}
	}
	for i := (n.data.size + pageBytes - 1) / pageBytes; i*pageBytes < end; i++ {
		n.unwritten[i] = true
	}
	n.data.write(nil, end)
}

// truncate reaches the disk at once if it shortens the file, which is the worst for what a crash may need of it.
func (n *inode) truncate(size int64) {
	n.data.truncate(size)
	n.data.write(nil, size)
	n.disk.truncate(size)
	n.dirty = n.dirty[:min(len(n.dirty), len(n.data.pages))]
	maps.DeleteFunc(n.unwritten, func(i int64, _ bool) bool { return i*pageBytes >= size })
}

// unmapped reports whether a page's first write has not been synced, so that the metadata on the disk does not lead to
// it. A durable write does not change that: on a disk with FUA or without a cache, Linux takes it for a plain overwrite
// unless the file system objects, and ext4 without a journal does not.
func (n *inode) unmapped(page int64) bool {
	return page < int64(len(n.dirty)) && n.dirty[page] != 0 && (n.unwritten[page] || page*pageBytes >= n.disk.size)
}

// persist puts p on the disk, and converts its pages.
func (n *inode) persist(p []byte, off int64) {
	n.disk.write(p, off)
	for i := off / pageBytes; i*pageBytes < off+int64(len(p)); i++ {
		delete(n.unwritten, i)
	}
}

// tear leaves any sectors of a write that the power cut has interrupted. If its conversion is lost, so is all that it
// wrote to unwritten pages. If that survives, the sectors that did not arrive show what the disk held before.
func (n *inode) tear(p *Pending, rng *rand.Rand) {
	odds, converted := rng.IntN(101), rng.IntN(2) == 0
	for at := p.off; at < p.off+int64(len(p.shot)); at += SectorBytes {
		switch {
		case n.unwritten[at/pageBytes] && !converted:
			continue
		case n.unwritten[at/pageBytes]:
			n.persist(stalePage, at)
		}
		if rng.IntN(100) < odds {
			n.persist(p.shot[at-p.off:][:SectorBytes], at)
		}
	}
}

// buffer is a write that goes no further than the system's cache.
func (n *inode) buffer(p []byte, off int64) {
	n.data.write(p, off)
	n.cached.add(off, off+int64(len(p)))
	n.dirty = append(n.dirty, make([]uint8, len(n.data.pages)-len(n.dirty))...)
	for s := off / SectorBytes; s*SectorBytes < off+int64(len(p)); s++ {
		n.dirty[s/8] |= 1 << (s % 8)
	}
}

// sync writes all dirty sectors back.
func (n *inode) sync() {
	n.disk.write(nil, n.data.size)
	for i, sectors := range n.dirty {
		if sectors == 0xff {
			n.writeBack(int64(i)*pageBytes, pageBytes)
			n.dirty[i] = 0
		}
	}
	n.writeBackSome(func() bool { return true })
}

// writeBackSome writes back the dirty sectors that it is told to, asking in order, and forgets the others.
func (n *inode) writeBackSome(survives func() bool) {
	for i, sectors := range n.dirty {
		for at := int64(i) * pageBytes; sectors != 0; at, sectors = at+SectorBytes, sectors>>1 {
			if sectors&1 != 0 && survives() {
				n.writeBack(at, SectorBytes)
			}
		}
	}
	n.dirty = nil
}

func (n *inode) writeBack(off, size int64) {
	if off < n.data.size { // or the file has been cut since
		n.persist(n.data.view(off, size), off)
	}
}

// crash leaves of a file what the disk has.
func (n *inode) crash(rng *rand.Rand) {
	odds := rng.IntN(101)
	n.writeBackSome(func() bool { return rng.IntN(100) < odds })
	for _, p := range n.pending {
		n.tear(p, rng)
	}
	n.data, n.pending = n.disk.clone(), nil
	n.cached = nil
}

// clones maps files to their copies, so that a file with two names stays one file.
type clones map[*inode]*inode

func (c clones) of(n *inode) *inode {
	if n != nil && c[n] == nil {
		c[n] = &inode{
			data: n.data.clone(), disk: n.disk.clone(), dirty: slices.Clone(n.dirty), pending: slices.Clone(n.pending),
			cached: slices.Clone(n.cached), changed: n.changed, unwritten: maps.Clone(n.unwritten),
		}
	}
	return c[n]
}

func (c clones) ofAll(names map[string]*inode) map[string]*inode {
	names = maps.Clone(names)
	for path, n := range names {
		names[path] = c.of(n)
	}
	return names
}
