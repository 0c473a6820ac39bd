package remote

import (
	"container/list"
	"context"
	"maps"
	"slices"
	"sort"
	"time"

	"ayder/internal/record"
	"ayder/tier/parquetfile"
)

const (
	// An open row group is kept from other readers for a while after its last use. With more readers than room, they
	// then take turns instead of throwing out each other's row groups. A read that waits is less patient than Prefetch,
	// whose caller may have other partitions to go on with.
	keptFromPrefetch = time.Second
	keptFromRead     = 100 * time.Millisecond

	// turnMax is how long the first in line waits before it takes the room of any row group that is not pinned. That is
	// real time, whereas all other times here are the cache's.
	turnMax  = time.Second
	roomPoll = 20 * time.Millisecond

	sweepPeriod = time.Second
	runIdleMax  = 5 * time.Second
	idleMax     = 30 * time.Second

	// sectionsShare is the part of the cache that is left for lists of sections, whose size only decoding shows.
	sectionsShare = 16

	overheadBytes = 512 // of a row group or a footer
	sectionBytes  = 80  // of a record.Section
)

// cache holds row groups and footers. A row group has its room before it is requested.
type cache struct {
	limit, used int                    // bytes of row groups; the limit is what footers leave
	groups      map[partition][]*group // by offset; they do not overlap

	// The row groups that are in memory, the least recently used first.
	spent list.List // were read to their end, or given up
	open  list.List // are being read, or were asked for
	ahead list.List // were fetched on a guess

	turns       [2]chan struct{} // for reads and for Prefetch; the one whose token is in it is next to get room
	roomWaiters int
	freed       chan struct{} // closed when there may be more room; nil if nobody waits

	files       map[string]*file // by path
	footers     list.List        // of those that are in memory, the least recently used first
	footerBytes int

	sweeper *time.Timer // nil while there is nothing to sweep
}

// group is a row group, or a piece of one (pieces.go).
type group struct {
	partition
	first, next uint64
	newestMs    uint64
	omits       record.Omit
	omitted     int    // the bytes that its messages lack for that
	file        uint64 // its number
	footer      uint64 // the serial of the one by which it is loaded
	bytes       int

	download *download        // while it is on its way
	loaded   chan struct{}    // closed when sections or err is set
	sections []record.Section // immutable
	err      error

	entered uint64 // the offset at which the last read began in it

	pins    int  // reads that visit it or wait for it
	wanted  bool // a read has asked for it
	dropped bool // it has left the cache, and counts until it is unpinned
	run     *run // for which it was fetched ahead
	usedAt  time.Time
	in      *list.List
	element *list.Element
}

// file is the end of one.
type file struct {
	path   string
	topic  uint32
	serial uint64 // counts the requests for footers

	download *download // while it is on its way
	wanted   bool      // a read waits for it

	loaded chan struct{} // closed when footer or err is set
	footer *parquetfile.Footer
	whole  []byte // if it is so small that the request for its footer has brought all of it
	err    error

	usedAt  time.Time
	element *list.Element
}

func (f *file) bytes() int { return overheadBytes + f.footer.MemoryBytes() + cap(f.whole) }

func (c *cache) init(bytes int) {
	c.limit = bytes - bytes/sectionsShare
	c.groups, c.files = map[partition][]*group{}, map[string]*file{}
	c.turns = [2]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)}
}

// from returns a partition's row groups that end behind an offset.
func (c *cache) from(at position) []*group {
	all := c.groups[at.partition]
	return all[sort.Search(len(all), func(i int) bool { return all[i].next > at.offset }):]
}

// find returns the row group that has an offset and the parts that are needed, or nil. It may still be loading.
func (c *cache) find(at position) *group {
	if later := c.from(at); len(later) > 0 && later[0].first <= at.offset && later[0].serves(at) {
		return later[0]
	}
	return nil
}

func (g *group) serves(at position) bool { return g.omits <= at.need.Omit }

func (g *group) start() position { return position{partition: g.partition, offset: g.first} }

// add enters a row group that has its room. It replaces those that it overlaps: a piece, the whole of a piece, one with
// fewer columns, or another encoding.
func (r *Reader) add(g *group) {
	at := g.start()
	for later := r.from(at); len(later) > 0 && later[0].first < g.next; later = r.from(at) {
		r.drop(later[0])
	}
	all := r.groups[g.partition]
	r.groups[g.partition] = slices.Insert(all, len(all)-len(r.from(at)), g)
	r.charge(g.bytes)
	r.sweepLater()
}

func (r *Reader) drop(g *group) {
	if g.dropped {
		return
	}
	g.dropped = true
	g.moveTo(nil)
	all := r.groups[g.partition]
	i := len(all) - len(r.from(g.start()))
	r.groups[g.partition] = slices.Delete(all, i, i+1)
	if len(all) == 1 {
		delete(r.groups, g.partition)
	}
	if g.pins == 0 {
		r.charge(-g.bytes)
	}
}

func (r *Reader) charge(bytes int) {
	r.used += bytes
	r.memoryBytes.Add(int64(bytes))
}

func (g *group) moveTo(to *list.List) {
	switch {
	case g.in == to && to != nil:
		to.MoveToBack(g.element)
		return
	case g.in != nil:
		g.in.Remove(g.element)
	}
	g.in, g.element = to, nil
	if to != nil {
		g.element = to.PushBack(g)
	}
}

// unpin ends a read's use of a row group.
func (r *Reader) unpin(g *group, spent bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if spent {
		r.release(g, &r.spent)
	} else {
		r.release(g, &r.open)
	}
}

func (r *Reader) release(g *group, to *list.List) {
	g.pins--
	g.usedAt = r.now()
	if g.dropped && g.pins == 0 {
		r.charge(-g.bytes)
	} else if !g.dropped && g.sections != nil {
		g.moveTo(to)
	}
	if r.freed != nil && (g.dropped || to == &r.spent) {
		close(r.freed)
		r.freed = nil
	}
}

// fits reports whether there is room. A row group that is larger than the cache fits an empty one.
func (c *cache) fits(bytes int) bool { return c.used == 0 || c.used+bytes <= c.limit }

// evict drops row groups of a list that have been unused for so long, until there is room.
func (r *Reader) evict(from *list.List, unused time.Duration, bytes int) (fits bool) {
	for e := from.Front(); ; {
		if r.fits(bytes) {
			return true
		}
		if e == nil {
			return false
		}
		g := e.Value.(*group)
		e = e.Next()
		if unused > 0 && r.now().Sub(g.usedAt) < unused {
			return false
		}
		if g.pins == 0 {
			r.drop(g)
		}
	}
}

// roomAhead makes room for a guess, at no reader's cost.
func (r *Reader) roomAhead(bytes int) bool {
	return r.roomWaiters == 0 && (r.evict(&r.spent, 0, bytes) || r.evict(&r.open, runIdleMax, bytes))
}

// room makes room for a miss that has been first in line for some time. It may unlock mu meanwhile.
func (r *Reader) room(m *miss, bytes int, waited time.Duration) bool {
	switch {
	case r.evict(&r.spent, 0, bytes) || r.shrink(keptFromPrefetch, bytes, 0):
		return true
	case waited >= turnMax:
		return r.evict(&r.ahead, 0, bytes) || r.shrink(0, bytes, 0) || r.evict(&r.open, 0, bytes)
	case m.prefetch:
		return r.evict(&r.open, keptFromPrefetch, bytes)
	}
	// The open row groups may be this reader's own. Then its next misses would each wait as long, so it makes room for
	// them too.
	return r.evict(&r.ahead, 0, bytes) || r.shrink(keptFromRead, bytes, r.limit/spareShare)
}

// turnOf returns the line in which a miss waits for room. A read does not wait behind a thousand prefetches.
func (c *cache) turnOf(m *miss) chan struct{} {
	if m.prefetch {
		return c.turns[1]
	}
	return c.turns[0]
}

// awaitRoom calls try with mu locked, until it reports that it needs no more room.
func (r *Reader) awaitRoom(ctx context.Context, try func(waited time.Duration) bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for began := time.Now(); !try(time.Since(began)); {
		if ctx.Err() != nil {
			return r.lapsed()
		}
		if r.freed == nil {
			r.freed = make(chan struct{})
		}
		freed := r.freed
		r.roomWaiters++
		r.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
		case <-time.After(roomPoll):
		}
		r.mu.Lock()
		r.roomWaiters--
	}
	return nil
}

// lapsed is the error of a wait for room whose context has ended.
func (r *Reader) lapsed() error {
	if r.lifetime.Err() != nil {
		return errStopping
	}
	return errLapsed
}

// keepFile enters a file whose footer has come. Footers take up to half of the cache from the row groups, because each
// partition of a file needs its footer, and downloading that takes ten times the bytes that it keeps.
func (r *Reader) keepFile(f *file) {
	f.element, f.usedAt = r.footers.PushBack(f), r.now()
	r.chargeFooter(f.bytes())
	for r.footerBytes > 0 && (r.footerBytes > r.limit || !r.evictAny()) {
		r.dropFile(r.footers.Front().Value.(*file))
	}
	r.sweepLater()
}

// evictAny drops the row groups that exceed the limit, as far as they are not pinned.
func (r *Reader) evictAny() (fits bool) {
	return r.evict(&r.spent, 0, 0) || r.evict(&r.ahead, 0, 0) || r.evict(&r.open, 0, 0)
}

func (r *Reader) chargeFooter(bytes int) {
	r.footerBytes += bytes
	r.limit -= bytes
	r.memoryBytes.Add(int64(bytes))
}

func (r *Reader) dropFile(f *file) {
	if r.files[f.path] == f {
		delete(r.files, f.path)
	}
	if f.element != nil {
		r.footers.Remove(f.element)
		f.element = nil
		r.chargeFooter(-f.bytes())
	}
}

func (r *Reader) sweepLater() {
	if r.sweeper != nil {
		return
	}
	r.sweeper = time.AfterFunc(sweepPeriod, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.sweeper = nil
		r.sweep(r.now())
		if r.lifetime.Err() == nil && len(r.groups)+len(r.files)+len(r.runs)+len(r.prefetches) > 0 {
			r.sweepLater()
		}
	})
}

// sweep drops what is idle, and what holds only deleted messages.
func (r *Reader) sweep(now time.Time) {
	for _, l := range []*list.List{&r.spent, &r.open, &r.ahead} {
		for e := l.Front(); e != nil; {
			g := e.Value.(*group)
			e = e.Next()
			switch idle := now.Sub(g.lastUse()); {
			case idle >= idleMax || r.isDeleted(g.stream, g.next-1):
				r.drop(g)
			case idle >= runIdleMax && l == &r.ahead:
				g.moveTo(&r.spent)
			}
		}
	}
	for e := r.footers.Front(); e != nil; {
		f := e.Value.(*file)
		e = e.Next()
		if now.Sub(f.usedAt) >= idleMax || r.isDead(f) {
			r.dropFile(f)
		}
	}
	maps.DeleteFunc(r.runs, func(_ position, u *run) bool { return now.Sub(u.usedAt) >= runIdleMax })
	maps.DeleteFunc(r.prefetches, func(_ position, p *prefetch) bool {
		return p.err != nil && time.Since(p.failedAt) >= failedFor
	})
	for _, done := range r.crowded { // the failed ones may have been all that were in their way
		go done()
	}
	r.crowded = nil
}

// lastUse is, for a guess, that of the run which may yet come to it.
func (g *group) lastUse() time.Time {
	if !g.wanted && g.run != nil && g.run.usedAt.After(g.usedAt) {
		return g.run.usedAt
	}
	return g.usedAt
}

func (r *Reader) isDead(f *file) bool {
	return !slices.ContainsFunc(f.footer.Groups, func(g parquetfile.Group) bool {
		return !r.isDeleted(record.Stream{Topic: f.topic, Partition: g.Partition}, g.Next-1)
	})
}
