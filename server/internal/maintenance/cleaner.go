package maintenance

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/server/internal/compact"
)

// The cleaner compacts topics by key (docs/decisions/0024-compaction.md). It scans a partition once enough of it is
// new, and gives the reclaimer a list of its live offsets. The reclaimer rewrites a segment when that pays. Where that
// is not soon enough, the cleaner has it done as erasing does. When tombstones may go is in tombstones.go.

const (
	cleanPollInterval = time.Second
	cleanBackoff      = 15 * time.Second // between rounds while nothing is written, and between forced rewrites
	quietAfter        = 10 * time.Second // without a message, after which a partition is cleaned sooner:
	quietRatioDivisor = 8                // at the dirty ratio ÷ this
	cleanRetryDelay   = time.Minute      // after a failure, and between scans for the sake of a full disk
	checksPerMinLag   = 8
	cleanKeysBytes    = 128 << 20 // for the keys of a scan
	cleanListBytes    = 32 << 20  // for the lists that are kept, and as much for a new one
)

// cleaner works in rounds, on a goroutine of its own or for Erase. Times in milliseconds are stamps of clock.Ages, and
// the others those of Clock.Every.
type cleaner struct {
	m *Maintainer

	lists    atomic.Pointer[liveLists] // replaced, never changed
	thorough atomic.Bool               // the next round scans whatever is new
	stats    cleanerStats
	clear    clearOffsets

	mu         sync.Mutex // held for a round; guards the rest
	partitions map[record.Stream]*partitionState
	listBytes  int
	erased     int    // segments that forced rewrites have removed or rewritten
	changed    bool   // a list, since they were published
	applied    uint64 // at the last round
	now        time.Time
	lastRound  time.Time
	lastForced time.Time
	lastAsked  time.Time                   // the other members
	answer     chan []raftlog.StreamOffset // theirs; nil: no question is open
	lastSaved  time.Time
	savedText  string
	lastError  string // that was logged
}

type cleanerStats struct {
	scans, bytes, forced, failures atomic.Uint64
	dirtyBytes, listBytes, waiting atomic.Uint64 // at the last round
}

// liveLists has the partitions in which a scan has found something dead.
type liveLists struct {
	version uint64
	of      map[record.Stream]*liveList
}

type liveList struct {
	*compact.List
	index uint64 // of the last frame that the scan may have seen
	made  time.Time
	used  atomic.Bool // the reclaimer has made a pass with it
	waits atomic.Bool // its last pass has put off the rewrite of a segment that the scan has read
}

// partitionState is a partition's compaction progress.
type partitionState struct {
	savedProgress
	policy       engine.Compaction
	list         *liveList // nil: nothing is known to be dead
	next         uint64    // the partition's end
	written      time.Time // when that last moved
	seen         uint64    // the partition's end at the last scan of this process
	notBefore    time.Time // for the next round
	blockedBytes uint64    // see compact.Result
	due, force   bool      // in this round
}

func newCleaner(m *Maintainer) *cleaner {
	c := &cleaner{m: m, partitions: map[record.Stream]*partitionState{}}
	c.lists.Store(&liveLists{})
	c.clear.of = map[record.Stream]clearOffset{}
	c.loadProgress()
	return c
}

func (c *cleaner) stampMs() uint64 { return c.m.broker.StampMs() }

// since is the age of a stamp. One that lies in the future starts anew, but only if the wall agrees: until its first
// frame, a cluster's node goes on from the time of its last one.
func (c *cleaner) since(ms *uint64) uint64 {
	*ms = min(*ms, max(c.stampMs(), uint64(max(c.m.Clock.Now().UnixMilli(), 0))))
	return c.m.broker.AgeMs(*ms)
}

func (c *cleaner) tick(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = now
	thorough, applied := c.thorough.Swap(false) || c.m.Log.Full(), c.m.Node.Applied()
	if !thorough && applied == c.applied && now.Sub(c.lastRound) < cleanBackoff {
		return
	}
	c.applied, c.lastRound = applied, now
	c.refreshPartitions()
	c.plan(thorough || c.m.Log.ShortOfSpace())
	err := c.cleanDue()
	c.advanceCleared()
	if now.Sub(c.lastSaved) >= progressSaveInterval {
		err = errors.Join(err, c.saveProgress())
	}
	if c.m.lifetime.Err() == nil {
		c.m.warnOnce(&c.lastError, "compaction is delayed; it will be retried", err)
	}
}

func (c *cleaner) rest() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.partitions) == 0 {
		return restMax
	}
	return c.lastRound.Add(cleanBackoff).Sub(c.now)
}

// erase removes from the files all that compaction would, and names the topics that may still hold replaced messages.
func (c *cleaner) erase(e *eraser) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refreshPartitions()
	for _, p := range c.partitions {
		p.due, p.force = true, true
	}
	before := c.erased
	reason := "it has messages within its minimum lag, or newer than a running query: wait, or lower min_lag_ms"
	switch err := c.cleanDue(); {
	case errors.Is(err, aof.ErrDamaged) || aof.NoSpace(err):
		reason = unerasedReason(err)
	case err != nil:
		return err
	}
	e.Segments += c.erased - before
	names := map[string]bool{}
	for s, p := range c.partitions {
		if t := c.m.Engine.TopicByID(s.Topic); t != nil && p.Forced < p.next {
			names[t.Name()] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		e.reportKept("topic", name, reason)
	}
	return nil
}

// refreshPartitions brings the partitions in line with the topics.
func (c *cleaner) refreshPartitions() {
	e := c.m.Engine
	for s, p := range c.partitions {
		if t := e.TopicByID(s.Topic); t == nil || !t.Compacted() {
			delete(c.partitions, s)
			c.setList(p, nil)
			c.clear.forget(s)
		}
	}
	for t := range e.AllTopics() {
		for i := uint32(0); t.Compacted() && i < t.Partitions(); i++ {
			s, next := t.Partition(i).Stream(), t.Partition(i).Next()
			p := c.partitions[s]
			if p == nil {
				p = new(partitionState)
				p.savedProgress = savedProgress{Stream: s, Tombstone: compact.None, ForcedMs: c.stampMs()}
				c.partitions[s] = p
			}
			if p.policy != t.Compaction() {
				p.policy, p.notBefore = t.Compaction(), time.Time{}
			}
			if p.next != next {
				p.next, p.written = next, c.now
			}
		}
	}
}

// plan decides which partitions are scanned, and whose dead messages must go at once.
func (c *cleaner) plan(thorough bool) {
	log, dirtyBytes := c.m.Log, uint64(0)
	mayForce := c.now.Sub(c.lastForced) >= cleanBackoff && !c.followerLags()
	unblock, full := c.worthUnblocking(), log.Full()
	for s, p := range c.partitions {
		u, _ := log.Stream(s)
		dirty := log.BytesFrom(s, p.Scanned)
		dirtyBytes += dirty
		p.due = false
		p.force = false
		if c.now.Before(p.notBefore) {
			continue
		}
		p.due = c.tombstonesWantScan(p, u)
		if p.due {
			p.Forced = min(p.Forced, p.Tombstone)
		}
		// On a full disk, no write comes that would reach the dirty ratio, and a restart has forgotten what is dead.
		p.due = p.due || (full && p.seen != p.next && c.since(&p.ScannedMs) >= uint64(cleanRetryDelay.Milliseconds()))
		period := p.policy.MaxLagMs
		if period == 0 && unblock && p.blockedBytes > 0 {
			period = max(p.policy.TombstoneMs, 1)
		}
		// The periods are the same for all partitions, so that a segment is copied once for all of them.
		overdue := period > 0 && mayForce && p.Forced < p.next && c.stampMs()/period != p.ForcedMs/period
		ratio := p.policy.DirtyRatio
		if thorough || c.now.Sub(p.written) >= quietAfter {
			ratio /= quietRatioDivisor
		}
		enough := func(dirty uint64) bool { return dirty > 0 && float64(dirty) >= ratio*float64(u.Bytes) }
		if !overdue && ((p.list != nil && !p.list.used.Load()) || !enough(dirty)) {
			continue
		}
		end, err := c.endOfCleanable(p)
		p.notBefore = c.now.Add(time.Duration(min(p.policy.MinLagMs/checksPerMinLag, 1<<32)) * time.Millisecond)
		p.force = overdue && end > p.Forced
		p.due = p.due || p.force || err != nil || enough(dirty-min(dirty, log.BytesFrom(s, end)))
	}
	c.stats.dirtyBytes.Store(dirtyBytes)
}

// followerLags reports whether a follower is catching up on sealed segments, which a forced rewrite would take from it.
func (c *cleaner) followerLags() bool {
	if c.m.Cluster == nil || len(c.partitions) == 0 {
		return false
	}
	sealed := c.m.Log.Verifiable()
	return len(sealed) > 0 && c.m.Cluster.Needed() < sealed[len(sealed)-1]
}

// endOfCleanable is the first offset that is younger than the minimum lag or than a running query, or else the
// partition's end.
func (c *cleaner) endOfCleanable(p *partitionState) (end uint64, err error) {
	end = p.next
	if !c.m.Log.Full() { // writes may resume only after compaction
		end = min(end, c.m.Engine.PinnedEnd(p.Stream, c.stampMs()))
	}
	if p.policy.MinLagMs == 0 {
		return end, nil
	}
	r := c.m.Log.NewReader()
	defer r.Close()
	youngMs := uint64(sort.Search(int(c.stampMs()), func(ms int) bool {
		return c.m.broker.AgeMs(uint64(ms)) <= p.policy.MinLagMs
	}))
	_, err = r.ReadSince(p.Stream, 0, end, youngMs, func(sec record.Section) bool {
		if sec.FrameMs >= youngMs {
			end = min(end, sec.Base)
		}
		return sec.FrameMs < youngMs
	})
	return end, err
}

// cleanDue carries out the plan.
func (c *cleaner) cleanDue() (err error) {
	m, published := c.m, time.Now()
	due := slices.DeleteFunc(slices.Collect(maps.Values(c.partitions)), func(p *partitionState) bool { return !p.due })
	// The state may be ahead of this node's disk. Nothing is dead because of a message that a crash could take back.
	index := m.Node.Applied()
	durable := func() bool { return m.Log.Durable() >= index }
	if len(due) > 0 && (!m.await(durable) || (m.Cluster != nil && m.Log.CheckpointAhead())) {
		return aof.ErrBusy
	}
	slices.SortFunc(due, func(a, b *partitionState) int { return cmp.Compare(a.Stream.Topic, b.Stream.Topic) })
	for rest, together := due, len(due); len(rest) > 0; {
		scans := c.scan(rest[:min(together, len(rest))], index)
		for i, p := range rest[:len(scans)] {
			if failure := c.applyScan(p, scans[i], index); failure != nil {
				c.stats.failures.Add(1)
				err = failure
				p.force = false
				p.notBefore = c.now.Add(cleanRetryDelay)
			}
		}
		rest, together = rest[len(scans):], 2*len(scans) // many more would not fit in memory either
		// Partitions share segments, so each list that is published by itself has them copied once more.
		if time.Since(published) >= reclaimInterval && c.lowOnDisk() {
			c.publish()
			published = time.Now()
		}
	}
	failure := c.rewrite(func(p *partitionState) bool { return p.force })
	for _, p := range due {
		if p.force && failure != nil {
			p.notBefore = c.now.Add(cleanRetryDelay)
		} else if p.force {
			p.Forced = p.Scanned
			p.ForcedMs = c.stampMs()
			p.blockedBytes = 0
		}
	}
	return cmp.Or(failure, err)
}

// scanResult is what a scan has found in a partition, and how things stood before it.
type scanResult struct {
	compact.Result
	compact.Range
	missing, atMs uint64 // for the savedProgress
	refills       uint64
}

// scan reads the partitions together. On a disk that is short of space, that is as many of the first as fit in memory.
func (c *cleaner) scan(partitions []*partitionState, index uint64) []scanResult {
	log := c.m.Log
	scans, ranges := make([]scanResult, len(partitions)), make([]compact.Range, len(partitions))
	for i, p := range partitions {
		end, err := c.endOfCleanable(p)
		floor, _ := c.m.Engine.FloorOf(p.Stream)
		if err != nil { // or the scan might apply a list with messages that are too young
			end = floor
		}
		u, _ := log.Stream(p.Stream)
		ranges[i] = compact.Range{Stream: p.Stream, From: floor, To: end, Horizon: p.Horizon}
		scans[i] = scanResult{
			Result: compact.Result{Err: err}, Range: ranges[i],
			missing: u.Next - u.Messages, atMs: c.stampMs(), refills: log.Stats().Refilled.Load(),
		}
	}
	results := c.read(index, ranges...)
	for i, found := range results {
		if scans[i].Err == nil {
			scans[i].Result = found
		}
	}
	return scans[:len(results)]
}

func (c *cleaner) read(index uint64, ranges ...compact.Range) []compact.Result {
	log, memory := c.m.Log, c.m.Memory
	o := compact.Options{
		Read:  func(cursors map[record.Stream]*aof.Cursor) { log.Sweep(cursors, c.lowOnDisk()) },
		Bytes: &c.stats.bytes,
		Apply: func(lists map[record.Stream]*compact.List) error {
			for s, l := range lists {
				c.setList(c.partitions[s], &liveList{List: l, index: index, made: c.now})
			}
			return c.dropLists()
		},
		KeysMax: memory.Share(cleanKeysBytes) / compact.KeyBytes, ListBytesMax: memory.Share(cleanListBytes),
	}
	if !log.ShortOfSpace() {
		o.Scratch = log.NewScratch()
	}
	return compact.Scan(o, ranges)
}

// applyScan takes what a scan has found. When the lists fill their memory, it applies them to the files and goes on
// without them.
func (c *cleaner) applyScan(p *partitionState, found scanResult, index uint64) error {
	progress, clear := p.savedProgress, uint64(compact.None)
	progress.Missing = found.missing
	progress.ScannedMs = found.atMs
	progress.Tombstone = compact.None
	for ; found.Err == nil; found.Result = c.read(index, found.Range)[0] {
		clear, progress.Tombstone = min(clear, found.Clear), min(progress.Tombstone, found.Tombstone)
		progress.Scanned, p.blockedBytes = max(found.End, found.To), found.BlockedBytes
		c.setList(p, nil)
		if found.Dead {
			c.setList(p, &liveList{List: found.List, index: index, made: c.now})
		}
		more := found.Dead && found.List.To < found.End
		if more || c.listBytes > c.m.Memory.Share(cleanListBytes) {
			if err := c.dropLists(); err != nil {
				return err
			}
		}
		if !more {
			c.stats.scans.Add(1)
			p.savedProgress, p.seen = progress, p.next
			c.clear.set(p.Stream, clear, found.refills)
			break
		}
		found.From = found.List.To
	}
	return found.Err
}

func (c *cleaner) lowOnDisk() bool {
	free, size := c.m.FS.Space(c.m.Dir)
	return (size > 0 && free < 2*c.stats.dirtyBytes.Load()) || c.m.Log.Full()
}

// setList replaces a partition's list, or removes it.
func (c *cleaner) setList(p *partitionState, l *liveList) {
	if p.list != nil {
		c.listBytes -= p.list.Bytes()
	}
	if l != nil {
		c.listBytes += l.Bytes()
	}
	p.list, c.changed = l, c.changed || l != p.list
}

// publish shows the lists to the reclaimer.
func (c *cleaner) publish() map[record.Stream]*liveList {
	if c.changed {
		now := &liveLists{c.lists.Load().version + 1, map[record.Stream]*liveList{}}
		for s, p := range c.partitions {
			if p.list != nil {
				now.of[s] = p.list
			}
		}
		c.lists.Store(now)
		c.m.reclaimAlarm.Ring()
		c.stats.listBytes.Store(uint64(c.listBytes))
	}
	c.changed = false
	return c.lists.Load().of
}

// dropLists applies all lists and frees their memory. After an error, their partitions count as new again.
func (c *cleaner) dropLists() error {
	err := c.rewrite(func(*partitionState) bool { return true })
	for _, p := range c.partitions {
		if err != nil && p.list != nil {
			p.Scanned, p.force = 0, false
		}
		c.setList(p, nil)
	}
	c.publish()
	return err
}

// rewrite removes the dead messages of some partitions from the files, however few they are.
func (c *cleaner) rewrite(wanted func(*partitionState) bool) error {
	live := liveness{Floors: floorsOf(c.m.Engine.LocalFrom), lists: c.publish()}
	lists := maps.Clone(live.lists)
	maps.DeleteFunc(lists, func(s record.Stream, _ *liveList) bool { return !wanted(c.partitions[s]) })
	if len(lists) == 0 {
		return nil
	}
	c.lastForced = c.now
	c.stats.forced.Add(1)
	e := &eraser{m: c.m}
	left, err := e.eraseLog(c.m.Node.Applied(), aof.Erasure{
		Live: live,
		Only: func(s record.Stream, u aof.Usage) bool { return lists[s] != nil && lists[s].MayBeDead(u) },
	})
	c.erased += e.Segments
	if err == nil && len(left) > 0 {
		err = left[0].Err
	}
	return err
}
