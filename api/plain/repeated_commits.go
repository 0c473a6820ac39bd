package plain

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"ayder/broker"
	"ayder/internal/health"
)

const (
	repeatsMin          = 10              // in a row, from which on a group is reported
	repeatListedFor     = 3 * time.Minute // after the last one; too short for the alert AyderProblem
	repeatLogEvery      = time.Minute     // for all groups together
	repeatPartitionsMax = 256             // that are remembered

	repeatAdvice = "with Ayder-Compat: off, an atomic commit names the next offset to read, " +
		"so commit the processed offset plus 1, or leave the header out"
)

// RepeatedCommits finds programs that process one message for ever. Under --commit-is last, an atomic commit with
// Ayder-Compat: off names the next offset to read. A program that names the last processed one there gets that message
// again, and stores its result again, while every request succeeds.
//
// Only the leader performs atomic requests, so a new leader counts from 0. The zero value is ready, and any goroutine
// may use it.
type RepeatedCommits struct {
	mu       sync.Mutex
	repeats  map[commitKey]*commitRepeats
	loggedAt time.Time
}

type commitKey struct {
	group, topic string
	partition    uint32
}

// commitRepeats counts the requests in a row that have stored something and left a group's offset where it was.
type commitRepeats struct {
	offset uint64
	count  int
	lastAt time.Time
	logged bool
	// The group has committed the partition's end, which a program that names processed offsets never does. So it
	// repeats commits on purpose, and is not reported.
	namesNext bool
}

// Observe is told the operations of each atomic request that has succeeded with that header under that setting.
func (c *RepeatedCommits) Observe(ops []broker.Op, log *slog.Logger) {
	// A program may commit all its partitions each time. If any of them moves, it is making progress.
	repeated := slices.ContainsFunc(ops, storesData) && !slices.ContainsFunc(ops, changesOffset)
	for i := range ops {
		op := &ops[i]
		if op.Kind != broker.OpCommit {
			continue
		}
		at := commitKey{string(op.Group), string(op.Topic), *op.Partition}
		if c.count(at, op.Result, repeated) {
			log.Warn(at.reason(op.Offset), "advice", repeatAdvice)
		}
	}
}

func storesData(op broker.Op) bool { return op.Kind == broker.OpProduce || op.Kind == broker.OpPut }

func changesOffset(op broker.Op) bool { return op.Kind == broker.OpCommit && !op.Result.SameOffset }

// count notes one commit, and reports whether to log it.
func (c *RepeatedCommits) count(at commitKey, commit broker.OpResult, repeated bool) (log bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.repeats[at]
	if r == nil && (!repeated || commit.AtEnd) {
		return false
	} else if r == nil {
		r = c.insert(at)
	}
	if commit.AtEnd || commit.Offset != r.offset {
		*r = commitRepeats{offset: commit.Offset, namesNext: r.namesNext || commit.AtEnd}
	}
	r.lastAt = time.Now()
	if !repeated || r.namesNext {
		r.count = 0
		return false
	}
	r.count++
	if r.count < repeatsMin || r.logged || time.Since(c.loggedAt) < repeatLogEvery {
		return false
	}
	r.logged, c.loggedAt = true, r.lastAt
	return true
}

// insert replaces the least recently used entry if there are too many.
func (c *RepeatedCommits) insert(at commitKey) *commitRepeats {
	if c.repeats == nil {
		c.repeats = map[commitKey]*commitRepeats{}
	}
	if len(c.repeats) == repeatPartitionsMax {
		var oldest commitKey
		for other, r := range c.repeats {
			if old := c.repeats[oldest]; old == nil || r.lastAt.Before(old.lastAt) {
				oldest = other
			}
		}
		delete(c.repeats, oldest)
	}
	c.repeats[at] = &commitRepeats{}
	return c.repeats[at]
}

// problems has one entry for each partition in which a group is repeating its commit.
func (c *RepeatedCommits) problems(canAccess func(topic, group string) bool) (found []health.Problem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for at, r := range c.repeats {
		if r.count >= repeatsMin && time.Since(r.lastAt) < repeatListedFor && canAccess(at.topic, at.group) {
			found = append(found, health.Problem{
				Kind: health.RepeatedCommit, Subject: at.group, Reason: at.reason(r.offset), Advice: repeatAdvice,
			})
		}
	}
	slices.SortFunc(found, func(a, b health.Problem) int { return cmp.Compare(a.Reason, b.Reason) })
	return found
}

func (at commitKey) reason(offset uint64) string {
	return fmt.Sprintf("the group %s may be processing one message again and again: "+
		"its atomic requests keep storing data and committing offset %d of %s/%d, which it already has",
		at.group, offset, at.topic, at.partition)
}
