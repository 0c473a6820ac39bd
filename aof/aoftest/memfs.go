package aoftest

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
)

// MemFS implements aof.FS. It guarantees what docs/FORMAT.md assumes of disks, and no more:
//
//   - a sector of 512 bytes is written whole or not at all;
//   - a write-through write that completed, and data before a Sync that returned nil, survive a crash;
//   - but not such a write to blocks whose first write has yet to be synced;
//   - names survive as of some moment at or after the last SyncDir: changes of names happen in order;
//   - but a file that has lost its last name since then may be gone even if that change is undone;
//   - everything else may or may not have reached the disk, sector by sector;
//   - blocks that are merely allocated read as zeros, and a write to them that is interrupted may leave stale data.
//
// All files share one set of names. Directories are simpler than real ones: a file makes those above it, and a crash
// undoes the making of none.
type MemFS struct {
	mu      sync.Mutex
	rng     *rand.Rand
	names   map[string]*inode // as programs see them
	durable map[string]*inode // as the disk has them
	changes []nameChange      // between the two, in order
	dirs    map[string]bool
	touches int64           // see touch
	counts  int64           // of the space in use, so far
	opened  map[*inode]int  // how many descriptors each file has
	held    map[*inode]bool // see Hold
	life    int             // grows at every crash; files opened in an earlier life are dead

	locks    map[lockKey]int // how many share each, or exclusive
	unlocked sync.Cond

	capacity   int64 // bytes that all files together may have
	volume     int64 // the capacity without a limit from SetSpace
	failWrite  int   // fail the n-th durable write from now, 0: none
	failZeros  bool  // writes of zeros count for failWrite
	failSync   int
	failOpen   error
	busy       string // the path that cannot be removed
	shortOneIn int    // one durable write of n is short, 0: none
	traffic    Traffic

	speed                  Speed
	queue                  queue
	inFlight, peakInFlight int // operations

	pace atomic.Pointer[func(bytes int)] // see Pace
}

// nameChange is one change of a name: to from nil is a removal, from "" a creation.
type nameChange struct {
	from, to string
	node     *inode
	deletes  *inode // the file whose last name this takes, if any
}

// unlimited is the space of a file system that is never full.
const unlimited = 1 << 50

// NewMemFS returns an empty file system whose choices follow from the seed.
func NewMemFS(seed uint64) *MemFS {
	m := &MemFS{
		rng: rand.New(rand.NewPCG(seed, 0x6d656d6673)), names: map[string]*inode{}, durable: map[string]*inode{},
		dirs: map[string]bool{".": true, "/": true}, locks: map[lockKey]int{}, opened: map[*inode]int{},
		held: map[*inode]bool{}, capacity: unlimited, volume: unlimited,
	}
	m.unlocked.L = &m.mu
	return m
}

// SetSpace sets how many bytes files may still grow by; removing a file gives its bytes back. A negative n means no
// limit but that of SetVolume.
func (m *MemFS) SetSpace(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.capacity = m.used() + n
	if n < 0 {
		m.capacity = m.volume
	}
}

// SetVolume sets the size of the disk, and ends a limit from SetSpace.
func (m *MemFS) SetVolume(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.capacity, m.volume = bytes, bytes
}

// UsedBytes is the size of all files together.
func (m *MemFS) UsedBytes() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used()
}

// HeapBytes is about what the files take of the Go heap, for a test that measures the rest of it.
func (m *MemFS) HeapBytes() (bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.names {
		bytes += n.data.heapBytes() + n.disk.heapBytes()
	}
	return bytes
}

func (m *MemFS) used() (bytes int64) {
	m.counts++
	count := func(n *inode) {
		if n.counted != m.counts {
			n.counted = m.counts
			bytes += n.data.size
		}
	}
	for _, n := range m.names {
		count(n)
	}
	for n := range m.held {
		count(n)
	}
	return bytes
}

func (m *MemFS) named(n *inode) bool {
	for _, other := range m.names {
		if other == n {
			return true
		}
	}
	return false
}

// FailWrite makes the n-th durable write from now fail with EIO, after some of its sectors were written. Writes of
// zeros do not count: the log makes them in the background, so they would take the failure at random.
func (m *MemFS) FailWrite(n int) { m.armFailure(n, false) }

// FailAnyWrite is FailWrite, but writes of zeros count.
func (m *MemFS) FailAnyWrite(n int) { m.armFailure(n, true) }

func (m *MemFS) armFailure(n int, zeros bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failWrite, m.failZeros = n, zeros
}

// FailSync makes the n-th Sync from now fail with EIO; what it should have written may then never be.
func (m *MemFS) FailSync(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failSync = n
}

// FailOpens makes every Open fail with err, until it is nil: as when the process has no descriptor left.
func (m *MemFS) FailOpens(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failOpen = err
}

// FailRemove makes every Remove of a path fail, until another is given: as when a program holds the file.
func (m *MemFS) FailRemove(path string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.busy = path
}

// ShortWrites makes about one durable write in n stop at a block before its end, without an error.
func (m *MemFS) ShortWrites(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.shortOneIn = n
}

// Traffic counts what programs have asked of a file system.
type Traffic struct {
	ReadBytes     int64
	WrittenBytes  int64 // zeros too
	DurableWrites int   // that completed well
	Syncs         int   // of files and directories
	Operations    int   // of all kinds that the disk was given; see Speed
	ColdReads     int   // operations for reads that have missed the cache
	ColdReadBytes int64 // of those, in whole pages

	// BackgroundBytes are what the disk has had to do besides durable writes: direct writes, what has left the
	// system's cache, and what was freed.
	BackgroundBytes int64
}

// Sub returns the traffic since an earlier count.
func (t Traffic) Sub(earlier Traffic) Traffic {
	return Traffic{
		ReadBytes:       t.ReadBytes - earlier.ReadBytes,
		WrittenBytes:    t.WrittenBytes - earlier.WrittenBytes,
		DurableWrites:   t.DurableWrites - earlier.DurableWrites,
		Syncs:           t.Syncs - earlier.Syncs,
		Operations:      t.Operations - earlier.Operations,
		ColdReads:       t.ColdReads - earlier.ColdReads,
		ColdReadBytes:   t.ColdReadBytes - earlier.ColdReadBytes,
		BackgroundBytes: t.BackgroundBytes - earlier.BackgroundBytes,
	}
}

// Traffic returns the counts since the file system was made.
func (m *MemFS) Traffic() Traffic {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.traffic
}

// Clone returns a copy as of this moment, with its unsynced data, its writes in flight, its capacity, speed and
// counts, but without planned failures. Crashing the copy shows what a crash would leave, while programs that use the
// original notice nothing.
func (m *MemFS) Clone() *MemFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, files := NewMemFS(m.rng.Uint64()), clones{}
	c.names, c.durable = files.ofAll(m.names), files.ofAll(m.durable)
	for _, change := range m.changes {
		c.changes = append(c.changes, nameChange{
			from: change.from, to: change.to, node: files.of(change.node), deletes: files.of(change.deletes),
		})
	}
	c.dirs, c.touches = maps.Clone(m.dirs), m.touches
	c.life = m.life + 1 // Nobody would finish its writes in flight, so they land as after Kill.
	c.capacity, c.volume = m.capacity, m.volume
	c.speed = m.speed
	c.traffic = m.traffic
	c.peakInFlight = m.peakInFlight
	return c
}

// Crash cuts the power: files in use are dead, locks are gone, and of everything that was not durable each sector
// survives or not by the toss of a coin that itself is loaded anew for every file.
func (m *MemFS) Crash() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endLife()
	m.queue = queue{}
	kept := m.rng.IntN(len(m.changes) + 1)
	for _, c := range m.changes[:kept] {
		c.apply(m.durable)
	}
	for _, c := range m.changes[kept:] {
		// Without a journal, ext4 writes the deleted inode along with any neighbour, and fsck then clears its entry.
		if c.deletes != nil && m.rng.IntN(2) == 0 {
			maps.DeleteFunc(m.durable, func(_ string, n *inode) bool { return n == c.deletes })
		}
	}
	m.changes = nil
	seen := map[*inode]bool{}
	for _, path := range slices.Sorted(maps.Keys(m.durable)) {
		m.makeDir(filepath.Dir(path)) // its removal may have been undone
		if n := m.durable[path]; !seen[n] {
			seen[n] = true
			n.crash(m.rng)
		}
	}
	m.names = maps.Clone(m.durable)
}

// Kill ends the process, not the machine: files in use are dead and locks gone, but whatever was written stays, and
// durable writes in flight land later: when somebody waits for them (AwaitWrites), at the latest when the file is next
// opened for durable writes. They land without their sync.
func (m *MemFS) Kill() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endLife()
}

func (m *MemFS) endLife() {
	m.life++
	m.inFlight = 0
	clear(m.locks)
	m.unlocked.Broadcast()
	clear(m.opened)
	clear(m.held)
}

// DropPending makes durable writes in flight never reach the disk.
func (m *MemFS) DropPending() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.names {
		n.pending = nil
	}
}

// land completes the writes that dead processes left in flight.
func (m *MemFS) land(n *inode) {
	n.pending = slices.DeleteFunc(n.pending, func(p *Pending) bool {
		if p.f.life == m.life {
			return false
		}
		n.buffer(p.shot, p.off)
		return true
	})
}

func (c *nameChange) apply(names map[string]*inode) {
	if c.from != "" {
		delete(names, c.from)
	}
	if c.to != "" {
		names[c.to] = c.node
	}
}

// syncFails counts a sync, and reports whether it is the one that must fail.
func (m *MemFS) syncFails() bool {
	m.traffic.Syncs++
	if m.failSync == 0 {
		return false
	}
	m.failSync--
	return m.failSync == 0
}

func (m *MemFS) change(c nameChange) {
	gone := m.names[cmp.Or(c.to, c.from)]
	if c.to != "" {
		m.makeDir(filepath.Dir(c.to))
	}
	c.apply(m.names)
	if gone != nil && !m.named(gone) {
		c.deletes = gone
		if !m.held[gone] {
			m.traffic.BackgroundBytes += gone.data.size
		}
	}
	m.changes = append(m.changes, c)
}

// Paths returns every file's path, sorted.
func (m *MemFS) Paths() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.names))
}

// Get returns a file's content as programs see it.
func (m *MemFS) Get(path string) ([]byte, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.names[path]
	if n == nil {
		return nil, false
	}
	data := make([]byte, n.data.size)
	n.data.read(data, 0)
	return data, true
}

// Put replaces a file's content, durably: damage done by the test.
func (m *MemFS) Put(path string, data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := &inode{}
	n.data.write(data, 0)
	n.disk.write(data, 0)
	m.touch(n)
	m.makeDir(filepath.Dir(path))
	m.names[path], m.durable[path] = n, n
}

// Delete removes a file, durably.
func (m *MemFS) Delete(path string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.names, path)
	delete(m.durable, path)
}
