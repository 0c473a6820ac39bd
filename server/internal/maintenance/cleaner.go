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

// The cleaner compacts topics by key (docs/decisions/0024-compaction.md). It scans a topic once enough of it is new,
// and gives the reclaimer a list of each partition's live offsets. The reclaimer rewrites a segment when that pays.
// Where that is not soon enough, the cleaner has it done as erasing does. When tombstones may go is in tombstones.go.

const (
	cleanPollInterval = time.Second
	cleanBackoff      = 15 * time.Second // between rounds while nothing is written, and between forced rewrites
	quietAfter        = 10 * time.Second // without a message, after which a topic is cleaned sooner:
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
	topics     []*topicState // of this round, by id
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
	endsDeleted  bool      // likewise
	force        bool      // in this round
}

// topicState has all partitions of a topic. They are scanned together, because a key may be in several.
type topicState struct {
	partitions []*partitionState
	due        bool
}

func (t *topicState) some(is func(*partitionState) bool) bool {
	return slices.ContainsFunc(t.partitions, is)
}

// schedule sets whether the topic is scanned in this round, and whether its dead messages must go at once.
func (t *topicState) schedule(due, force bool) {
	t.due = due
	for _, p := range t.partitions {
		p.force = force
	}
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
	for _, t := range c.topics {
		t.schedule(true, true)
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
	reasons := map[string]string{}
	for s, p := range c.partitions {
		switch t := c.m.Engine.TopicByID(s.Topic); {
		case t == nil:
		case p.Forced < p.next:
			reasons[t.Name()] = reason
		case p.endsDeleted && reasons[t.Name()] == "":
			reasons[t.Name()] = "the last message of a partition stays although its key is deleted: write another there"
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		e.reportKept("topic", name, reasons[name])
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
	c.topics = nil
	for t := range e.AllTopics() {
		if !t.Compacted() {
			continue
		}
		topic := new(topicState)
		for i := range t.Partitions() {
			topic.partitions = append(topic.partitions, c.refresh(t.Partition(i), t.Compaction()))
		}
		c.topics = append(c.topics, topic)
	}
}

func (c *cleaner) refresh(of *engine.Partition, policy engine.Compaction) *partitionState {
	s, next := of.Stream(), of.Next()
	p := c.partitions[s]
	if p == nil {
		p = new(partitionState)
		p.savedProgress = savedProgress{Stream: s, Tombstone: compact.None, ForcedMs: c.stampMs()}
		c.partitions[s] = p
	}
	if p.policy != policy {
		p.policy, p.notBefore = policy, time.Time{}
	}
	if p.next != next {
		p.next, p.written = next, c.now
	}
	return p
}

// round is what holds for all topics while they are planned.
type round struct {
	thorough, full    bool
	mayForce, unblock bool
}

// plan decides which topics are scanned, and whose dead messages must go at once.
func (c *cleaner) plan(thorough bool) {
	r := round{
		thorough: thorough, full: c.m.Log.Full(), unblock: c.worthUnblocking(),
		mayForce: c.now.Sub(c.lastForced) >= cleanBackoff && !c.followerLags(),
	}
	dirtyBytes := uint64(0)
	for _, t := range c.topics {
		var size, dirty uint64
		for _, p := range t.partitions {
			u, _ := c.m.Log.Stream(p.Stream)
			size, dirty = size+u.Bytes, dirty+c.m.Log.BytesFrom(p.Stream, p.Scanned)
		}
		dirtyBytes += dirty
		t.schedule(c.planTopic(t, r, size, dirty))
	}
	c.stats.dirtyBytes.Store(dirtyBytes)
}

// planTopic is given the topic's bytes, and how many of them no scan has read.
func (c *cleaner) planTopic(t *topicState, r round, size, dirty uint64) (due, force bool) {
	if t.some(func(p *partitionState) bool { return c.now.Before(p.notBefore) }) {
		return false, false
	}
	shrunk := t.some(func(p *partitionState) bool {
		u, _ := c.m.Log.Stream(p.Stream)
		return p.Missing != u.Next-u.Messages
	})
	for _, p := range t.partitions {
		if c.tombstonesWantScan(p, shrunk) {
			due, p.Forced = true, min(p.Forced, p.Tombstone)
		}
		// On a full disk, no write comes that would reach the dirty ratio, and a restart has forgotten what is dead.
		due = due || (r.full && p.seen != p.next && c.since(&p.ScannedMs) >= uint64(cleanRetryDelay.Milliseconds()))
	}
	policy := t.partitions[0].policy
	period := policy.MaxLagMs
	if period == 0 && r.unblock && t.some(func(p *partitionState) bool { return p.blockedBytes > 0 }) {
		period = max(policy.TombstoneMs, 1)
	}
	// The periods are the same for all topics, so that a segment is copied once for all of them.
	overdue := func(p *partitionState) bool {
		return period > 0 && r.mayForce && p.Forced < p.next && c.stampMs()/period != p.ForcedMs/period
	}
	ratio := policy.DirtyRatio
	if r.thorough || !t.some(func(p *partitionState) bool { return c.now.Sub(p.written) < quietAfter }) {
		ratio /= quietRatioDivisor
	}
	enough := func() bool { return dirty > 0 && float64(dirty) >= ratio*float64(size) }
	unused := t.some(func(p *partitionState) bool { return p.list != nil && !p.list.used.Load() })
	if !t.some(overdue) && (unused || !enough()) {
		return due, false
	}
	for _, p := range t.partitions {
		end, err := c.endOfCleanable(p)
		p.notBefore = c.now.Add(time.Duration(min(policy.MinLagMs/checksPerMinLag, 1<<32)) * time.Millisecond)
		force, due = force || (overdue(p) && end > p.Forced), due || err != nil
		dirty -= min(dirty, c.m.Log.BytesFrom(p.Stream, end))
	}
	return due || force || enough(), force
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
	due := slices.DeleteFunc(slices.Clone(c.topics), func(t *topicState) bool { return !t.due })
	// The state may be ahead of this node's disk. Nothing is dead because of a message that a crash could take back.
	index := m.Node.Applied()
	durable := func() bool { return m.Log.Durable() >= index }
	if len(due) > 0 && (!m.await(durable) || (m.Cluster != nil && m.Log.CheckpointAhead())) {
		return aof.ErrBusy
	}
	for rest, together := due, len(due); len(rest) > 0; {
		scans := c.scan(rest[:min(together, len(rest))], index)
		for i, t := range rest[:len(scans)] {
			err = cmp.Or(c.applyScan(t, scans[i], index), err)
		}
		rest, together = rest[len(scans):], 2*len(scans) // many more would not fit in memory either
		// Partitions share segments, so each list that is published by itself has them copied once more.
		if time.Since(published) >= reclaimInterval && c.lowOnDisk() {
			c.publish()
			published = time.Now()
		}
	}
	failure := c.rewrite(func(p *partitionState) bool { return p.force })
	for _, p := range c.partitions {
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

// topicScan is what a scan has found in a topic's partitions, and how things stood before it.
type topicScan struct {
	ranges  []compact.Range
	results []compact.Result
	errs    []error  // of finding the ranges
	missing []uint64 // for the savedProgress
	atMs    uint64   // likewise
	refills uint64
}

// scan reads the topics together. On a disk that is short of space, that is as many of the first as fit in memory.
func (c *cleaner) scan(topics []*topicState, index uint64) []topicScan {
	log := c.m.Log
	scans := make([]topicScan, len(topics))
	var ranges []compact.Range
	for i, t := range topics {
		s := topicScan{atMs: c.stampMs(), refills: log.Stats().Refilled.Load()}
		for _, p := range t.partitions {
			x, err := c.rangeOf(p)
			u, _ := log.Stream(p.Stream)
			s.ranges, s.errs = append(s.ranges, x), append(s.errs, err)
			s.missing = append(s.missing, u.Next-u.Messages)
		}
		scans[i], ranges = s, append(ranges, s.ranges...)
	}
	results, n := c.read(index, ranges...), 0
	for ; len(results) > 0; n++ {
		scans[n].results, results = results[:len(scans[n].ranges)], results[len(scans[n].ranges):]
	}
	return scans[:n]
}

// rangeOf is what a scan may read of p. After an error that is nothing, or it might remove messages that are too young.
func (c *cleaner) rangeOf(p *partitionState) (compact.Range, error) {
	floor, _ := c.m.Engine.FloorOf(p.Stream)
	x := compact.Range{Stream: p.Stream, From: floor, To: floor, Horizon: p.Horizon}
	end, err := c.endOfCleanable(p)
	if err != nil {
		return x, err
	}
	x.To, x.UnseenMs = end, compact.None
	if end = max(end, floor); end >= p.next {
		return x, nil
	}
	r := c.m.Log.NewReader()
	defer r.Close()
	x.UnseenMs = 0
	_, err = r.Read(p.Stream, end, p.next, true, func(sec record.Section) bool {
		x.UnseenMs = sec.FrameMs
		return false
	})
	return x, err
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
func (c *cleaner) applyScan(t *topicState, s topicScan, index uint64) (err error) {
	var failure error
	for more := true; more && failure == nil; {
		more = c.takeLists(t, &s, index)
		if more || c.listBytes > c.m.Memory.Share(cleanListBytes) {
			failure = c.dropLists()
		}
		if more && failure == nil {
			s.results = c.read(index, s.ranges...)
		}
	}
	for i, p := range t.partitions {
		if own := cmp.Or(s.errs[i], failure); own != nil {
			c.stats.failures.Add(1)
			err, p.force = own, false
			p.notBefore = c.now.Add(cleanRetryDelay)
			continue
		}
		found := &s.results[i]
		c.stats.scans.Add(1)
		p.Missing, p.ScannedMs = s.missing[i], s.atMs
		p.Scanned, p.seen = max(found.End, s.ranges[i].To), p.next
		p.Tombstone, p.blockedBytes = found.Tombstone, found.BlockedBytes
		p.endsDeleted = found.EndsDeleted
		c.clear.set(p.Stream, found.Clear, s.refills)
	}
	return err
}

// takeLists reports whether some list has ended early, and moves the ranges on for the scan that lists the rest.
func (c *cleaner) takeLists(t *topicState, s *topicScan, index uint64) (more bool) {
	for i, p := range t.partitions {
		found := &s.results[i]
		if s.errs[i] = cmp.Or(s.errs[i], found.Err); s.errs[i] != nil {
			continue
		}
		c.setList(p, nil)
		s.ranges[i].ListFrom = found.End
		if found.Dead {
			c.setList(p, &liveList{List: found.List, index: index, made: c.now})
			s.ranges[i].ListFrom = found.List.To
		}
		more = more || s.ranges[i].ListFrom < found.End
	}
	return more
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
