// Package edges lists the links of other servers that call this one, because a dead gateway cannot report itself.
//
// The leader notes every contact in memory. The log gets one only when an edge is new, falls silent or returns, once
// an hour besides, and when the server stops. So a stored time is always that of a real contact, and after a crash it
// is at most an hour before the last. It is the position of one of the server's own writers in the edge's topic, which
// needs no new format, and goes when the topic does.
package edges

import (
	"context"
	"errors"
	"sync"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/clock"
)

const (
	silentAfter  = 5 * time.Minute // an idle link calls every minute, and a blocked one within this time
	refreshAfter = time.Hour       // from which on the stored contact of a connected edge is replaced
	sweepEvery   = time.Minute     // while there are edges
	lingerTime   = 5 * time.Second // so that many new edges share one commit
	perCommit    = 64              // edges
	edgesMax     = 100_000         // on a large machine; tokens with a prefix may fill three quarters
	edgesMin     = 16_000          // that a small one takes all the same
)

// The directions, as the edge sees them.
const Push, Pull = "push", "pull"

// The states.
const (
	Connected = "connected"
	Silent    = "silent"
	Expected  = "expected" // it was connected under the last leader, and this one has only just begun
)

// Edge is one link of another server, in one topic here.
type Edge struct {
	Name          string `json:"name"`
	Topic         string `json:"topic"`
	Direction     string `json:"direction"`
	State         string `json:"state"`
	LastContactMs uint64 `json:"last_contact_ms"`
}

type key struct {
	topic           uint32 // its id
	direction, name string
}

// contact is what the log keeps of an edge.
type contact struct {
	ms     uint64 // by the wall clock; 0: none
	silent bool
}

type entry struct {
	lastMs      uint64
	contactedAt time.Duration // by the steady clock, if contacted
	stored      contact
	partition   uint32 // that has its writer
	contacted   bool   // under this leader
}

// term is what one leader knows.
type term struct {
	change  *broker.ChangeSignal
	began   time.Duration
	loaded  bool // it has what the log holds
	entries map[key]*entry

	refused   bool // an edge, for lack of room
	refusedAt time.Duration
}

func (t *term) state(e *entry, now time.Duration) string {
	switch {
	case e.contacted && now-e.contactedAt < silentAfter:
		return Connected
	case !e.contacted && !e.stored.silent && now-t.began < silentAfter:
		return Expected
	}
	return Silent
}

// Table is a node's list of edges. Any goroutine may use it.
type Table struct {
	clock   clock.Clock
	limit   int
	changed clock.Alarm

	storing sync.Mutex // is held while the log is read or written, so that a forgotten edge stays so

	mu     sync.Mutex
	term   *term
	broker *broker.Broker // nil until Run
}

// New returns an empty table.
func New(c clock.Clock, memory budget.Budget) *Table {
	return &Table{clock: c, limit: max(memory.Share(edgesMax), edgesMin), changed: clock.NewAlarm()}
}

// withTerm calls f under the lock. Another leader may have served between two changes, so each term begins with the
// log.
func (tb *Table) withTerm(b *broker.Broker, f func(t *term, now time.Duration)) {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	_, now := tb.clock.Read()
	if change := b.NextLeaderChange(); tb.term == nil || tb.term.change != change {
		tb.term = &term{change: change, began: now, entries: map[key]*entry{}}
	}
	f(tb.term, now)
}

// NoteContact is for every call of a link, whatever its outcome. The caller has checked that c may access the topic.
func (tb *Table) NoteContact(c *broker.Call, topic, direction, name string) {
	b, in := c.Broker(), c.Engine.Topic([]byte(topic))
	if in == nil || in.Mode() == engine.Rocket || !engine.ValidName(name) {
		return
	}
	limit, k := tb.limit, key{in.ID(), direction, name}
	if c.HasPrefix() {
		limit = limit / 4 * 3
	}
	tb.withTerm(b, func(t *term, now time.Duration) {
		e := t.entries[k]
		if e == nil && len(t.entries) >= limit {
			t.refused, t.refusedAt = true, now
			return
		}
		if e == nil {
			e = &entry{partition: broker.PartitionOfKey([]byte(name), in.Partitions())}
			t.entries[k] = e
		}
		if e.stored.ms == 0 || e.stored.silent {
			tb.changed.Ring()
		}
		e.lastMs = b.WallMs()
		e.contactedAt = now
		e.contacted = true
	})
}

// List returns the edges in the topics that c may access, in no order, and whether others found no room. It never
// waits for the log, so just after a change of leader it may lack some; see Load.
func (tb *Table) List(c *broker.Call) (all []Edge, full bool) {
	var topics []uint32
	tb.withTerm(c.Broker(), func(t *term, now time.Duration) {
		full = t.refused && now-t.refusedAt < silentAfter
		for k, e := range t.entries {
			all = append(all, Edge{k.name, "", k.direction, t.state(e, now), e.lastMs})
			topics = append(topics, k.topic)
		}
	})
	shown := all[:0]
	for i, e := range all {
		if in := c.Engine.TopicByID(topics[i]); in != nil && c.CanAccess(in.Name()) {
			if e.State == Silent && broker.WhyClosed(in) != "" { // It is meant to call the topic's new server.
				continue
			}
			e.Topic = in.Name()
			shown = append(shown, e)
		}
	}
	return shown, full
}

// Run keeps the log up to date while this node leads, until ctx ends.
func (tb *Table) Run(ctx context.Context, b *broker.Broker) {
	tb.mu.Lock()
	tb.broker = b
	tb.mu.Unlock()
	due := clock.NewAlarm()
	go tb.clock.Poll(ctx, lingerTime, tb.changed, func(time.Time) (rest time.Duration) {
		rest = refreshAfter
		tb.withTerm(b, func(t *term, _ time.Duration) {
			if len(t.entries) > 0 {
				rest = sweepEvery
				due.Ring()
			}
		})
		return rest
	})
	for ctx.Err() == nil {
		change := b.NextLeaderChange()
		var again <-chan time.Time
		err := b.AsLeader(func(c *broker.Call) error { return tb.store(c, refreshAfter) })
		if err != nil && !errors.Is(err, broker.ErrNotLeader) { // such as a full disk, of which others tell
			again = time.After(sweepEvery)
		}
		select {
		case <-again:
		case <-due:
		case <-change.Done():
		case <-ctx.Done():
		}
	}
}

// Flush stores every last contact, for a node that is about to stop.
func (tb *Table) Flush(ctx context.Context) error {
	tb.mu.Lock()
	b, none := tb.broker, tb.term == nil || len(tb.term.entries) == 0
	tb.mu.Unlock()
	if b == nil || none {
		return nil
	}
	done := make(chan error, 1)
	go func() { done <- b.AsLeader(func(c *broker.Call) error { return tb.store(c, 0) }) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
