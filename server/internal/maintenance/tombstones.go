package maintenance

import (
	"context"
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/server/internal/compact"
)

// A partition's tombstones go in three steps, each of which is an offset that moves up:
//
//	clear    below it, no tombstone hides a dead message on this node's disk. Only a scan of this process can tell
//	cleared  all members were clear up to here, so that no mix of their files brings a deleted key back
//	horizon  that was the topic's tombstone time ago, so that a reader who got an older message has had time to go on,
//	         and all pipelines and pushing links have read that far
//
// The next scan finds the tombstones below the horizon dead, unless they hide a live value in another partition.

const (
	cleanerFile           = "cleaner.json"
	progressSaveInterval  = time.Minute // between writes of it, and for the reclaimer to use a list
	scansPerTombstoneTime = 4           // at most, for the sake of tombstones alone
	blockedBytesDivisor   = 32          // blocked tombstones force a rewrite at the log's size ÷ this
)

// savedProgress is what a restart keeps of a partition. Without it, scans are repeated and tombstones stay longer.
type savedProgress struct {
	Stream    record.Stream
	Scanned   uint64 // where the last scan ended
	ScannedMs uint64
	Missing   uint64 // offsets that were not on the disk then
	Tombstone uint64 // see compact.Result
	Forced    uint64 // where the scan before the last forced rewrite ended
	ForcedMs  uint64
	Cleared   uint64
	ClearedMs uint64
	Horizon   uint64
}

// clearOffsets says where this node is clear. Any goroutine may use it.
type clearOffsets struct {
	mu sync.Mutex
	of map[record.Stream]clearOffset
}

type clearOffset struct {
	offset  uint64
	refills uint64 // before the scan; a later one may have brought messages back
	wanted  uint64 // by another member
}

func (c *clearOffsets) set(s record.Stream, offset, refills uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.of[s] = clearOffset{offset: offset, refills: refills}
}

func (c *clearOffsets) forget(s record.Stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.of, s)
}

// get also notes how far another member would like this node to be clear.
func (c *clearOffsets) get(log *aof.Log, s record.Stream, wanted uint64) clearOffset {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.of[s]
	at.wanted = max(at.wanted, wanted)
	c.of[s] = at
	if len(log.Damaged()) > 0 || at.refills != log.Stats().Refilled.Load() {
		at.offset = 0
	}
	return at
}

// Cleared is raftlog.Options.Cleared: it lowers each offset to where this node is clear.
func (m *Maintainer) Cleared(offsets []raftlog.StreamOffset) {
	removalsDurable := m.Log.FinishRemovals() == nil // what a scan has not seen must not come back after a power cut
	for i, p := range offsets {
		offsets[i].Offset = 0
		if removalsDurable && m.Engine.Partition(p.Stream) != nil {
			offsets[i].Offset = min(p.Offset, m.cleaner.clear.get(m.Log, p.Stream, p.Offset).offset)
		}
	}
}

// tombstonesWantScan moves the horizon, and reports whether a scan would let tombstones take their next step.
// shrunk says that messages of the topic have left the disk since the last scan.
func (c *cleaner) tombstonesWantScan(p *partitionState, shrunk bool) bool {
	if p.Cleared > p.Horizon && c.since(&p.ClearedMs) >= p.policy.TombstoneMs && c.unread(p.Stream) >= p.Cleared {
		p.Horizon = p.Cleared
	}
	clear := c.clear.get(c.m.Log, p.Stream, 0)
	blocked := p.Tombstone != compact.None && clear.offset <= max(p.Tombstone, p.Cleared)
	wanted := clear.wanted > clear.offset && (shrunk || (clear.offset == 0 && p.blockedBytes == 0) ||
		(clear.offset == p.Scanned && p.next > p.Scanned))
	return p.Tombstone < p.Horizon ||
		(((blocked && shrunk) || wanted) && c.since(&p.ScannedMs) >= p.policy.TombstoneMs/scansPerTombstoneTime)
}

// unread is the first offset of a partition that a pipeline or a link still waits for. A follower leaves links out,
// because it never learns of their progress, and would keep all tombstones.
func (c *cleaner) unread(s record.Stream) uint64 {
	m := c.m
	first := m.Engine.UnreadByPipelines(s)
	if m.Unsent != nil && (m.Cluster == nil || m.Cluster.Status().Role == raftlog.RoleLeader) {
		first = min(first, m.Unsent(m.Engine, s))
	}
	return first
}

// worthUnblocking reports whether so many tombstones wait for older messages to go that those should be forced out.
func (c *cleaner) worthUnblocking() bool {
	sum := uint64(0)
	for _, p := range c.partitions {
		sum += p.blockedBytes
	}
	stored, plain := c.m.Log.Compressed() // the tombstones' size and the work both go by the original bytes
	return sum > 0 && sum*blockedBytesDivisor >= uint64(c.m.Log.DiskBytes()-stored+plain)
}

// advanceCleared finds out how far all members are clear, where tombstones wait for that.
func (c *cleaner) advanceCleared() {
	select {
	case offsets := <-c.answer:
		c.recordCleared(offsets)
		c.answer = nil
	default:
	}
	var offsets []raftlog.StreamOffset
	waiting := uint64(0)
	for s, p := range c.partitions {
		if p.Tombstone == compact.None || p.Cleared > p.Horizon {
			continue
		}
		waiting++
		if clear := c.clear.get(c.m.Log, s, 0).offset; clear > p.Tombstone {
			offsets = append(offsets, raftlog.StreamOffset{Stream: s, Offset: clear})
		}
	}
	c.stats.waiting.Store(waiting)
	if len(offsets) == 0 || c.answer != nil || c.now.Sub(c.lastAsked) < cleanBackoff ||
		c.m.Log.FinishRemovals() != nil {
		return
	}
	c.lastAsked = c.now
	if c.m.Cluster == nil {
		c.recordCleared(offsets)
		return
	}
	answer := make(chan []raftlog.StreamOffset, 1)
	c.answer = answer
	c.m.tasks.Go(func() { // a member that is down must not hold up the scans
		defer close(answer)
		ctx, cancel := context.WithTimeout(c.m.lifetime, awaitTimeout)
		defer cancel()
		if c.m.Cluster.ClearedElsewhere(ctx, offsets) == nil {
			answer <- offsets
		}
	})
}

func (c *cleaner) recordCleared(offsets []raftlog.StreamOffset) {
	for _, at := range offsets {
		if p := c.partitions[at.Stream]; p != nil && at.Offset > p.Tombstone {
			p.Cleared, p.ClearedMs = at.Offset, c.stampMs()
		}
	}
}

func (c *cleaner) loadProgress() {
	var all []savedProgress
	text, err := aof.ReadFile(c.m.FS, filepath.Join(c.m.Dir, cleanerFile))
	c.savedText = "null"
	if err != nil || json.Unmarshal(text, &all) != nil {
		return
	}
	c.savedText = string(text)
	for _, n := range all {
		if p := c.m.Engine.Partition(n.Stream); p != nil && p.Next() >= n.Scanned {
			c.partitions[n.Stream] = &partitionState{savedProgress: n}
		}
	}
}

// saveProgress writes it if it has changed. A scan counts only once the reclaimer has had time to act on its list, and
// no longer puts that off: a restart forgets the list.
func (c *cleaner) saveProgress() error {
	var all []savedProgress
	order := func(a, b record.Stream) int {
		return slices.Compare([]uint32{a.Topic, a.Partition}, []uint32{b.Topic, b.Partition})
	}
	for _, s := range slices.SortedFunc(maps.Keys(c.partitions), order) {
		n := c.partitions[s].savedProgress
		l := c.partitions[s].list
		if l != nil && (!l.used.Load() || l.waits.Load() || c.now.Sub(l.made) < progressSaveInterval) {
			n.Scanned = 0
		}
		all = append(all, n)
	}
	text, _ := json.Marshal(all) // numbers only
	c.lastSaved = c.now
	if string(text) == c.savedText {
		return nil
	}
	err := c.m.ReplaceFile(cleanerFile, text)
	if err == nil {
		c.savedText = string(text)
	}
	return err
}
