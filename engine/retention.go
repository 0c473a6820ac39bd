package engine

import (
	"encoding/binary"
	"fmt"
	"maps"

	"ayder/internal/record"
)

var retentionKind = stateKind{
	name: "retention",
	sections: []handler{
		inCatalogue(record.SectionRetention, (*Engine).applyRetention, (*Salvager).preparePartition),
		inPartition(record.SectionFloor, (*Partition).applyFloor, (*Salvager).prepareFloor),
	},
	rollback:           func(s *Shard) { s.floors.rollback() },
	survivesLogFailure: true,
	dropDeleted:        func(s *Shard) { s.floors.dropDeleted() },
	checkpoint:         &extension{retentionTag, captureRetention, restoreRetention},
	liveness:           needsNoRecords,
	repair:             nothingToRepair,
}

// Policy is a retention policy. A zero field is unset.
type Policy struct {
	TTLMs    uint64 // age from which on messages may go
	MaxBytes uint64 // size of a partition beyond which its oldest messages may go
}

// or is p where it says something, else q.
func (p Policy) or(q Policy) Policy {
	if p.TTLMs == 0 {
		p.TTLMs = q.TTLMs
	}
	if p.MaxBytes == 0 {
		p.MaxBytes = q.MaxBytes
	}
	return p
}

// DefaultPolicy is the one of all topics. Any goroutine may ask.
func (e *Engine) DefaultPolicy() Policy {
	if p := e.catalogue.every.Load(); p != nil {
		return *p
	}
	return Policy{}
}

// Policy is the topic's own.
func (t *Topic) Policy() Policy { return Policy{t.spec.TTLMs, t.spec.MaxBytes} }

// PartitionPolicy is the one of a single partition.
func (t *Topic) PartitionPolicy(partition uint32) Policy { return t.own[partition] }

// Retention returns the effective policy for a partition of t. Any goroutine may call it.
//
// For each of the two numbers, the most specific policy that sets it wins:
//
//	of the partition  >  of its topic (set at creation or later)  >  of a pattern  >  of all topics, also later ones
//
// 0 means unset. So to exempt a topic from the global policy, give it a limit that it will never reach. A compacted
// topic has no policy, unless its Compaction asks for retention.
func (e *Engine) Retention(t *Topic, partition uint32) Policy {
	return t.retention(partition, e.InheritedPolicy(t.Name()))
}

func (t *Topic) retention(partition uint32, inherited Policy) Policy {
	if c := t.Compaction(); c.On && !c.Retention {
		return Policy{}
	}
	return t.own[partition].or(t.Policy()).or(inherited)
}

// retaining is 1 for a topic that has any policy, or memory that is bounded by one.
func (t *Topic) retaining() int64 {
	if t.HasPolicy() || t.spec.OnlyUnfinished || t.spec.Mode == Rocket {
		return 1
	}
	return 0
}

// HasRetention reports whether there is any policy. Any goroutine may ask.
func (e *Engine) HasRetention() bool {
	return e.DefaultPolicy() != (Policy{}) || e.catalogue.retaining.Load() > 0 || e.PatternPolicies() != nil
}

// RetentionScope says what a policy is for. The values are part of the disk format.
type RetentionScope uint8

// The scopes of policies.
const (
	EveryTopic RetentionScope = iota
	OneTopic
	OnePartition
	ByPattern
)

// RetentionUpdate changes a policy: of its numbers those that are set.
type RetentionUpdate struct {
	Scope       RetentionScope
	Topic       []byte // OneTopic and OnePartition only
	Glob        string // ByPattern only
	Partition   uint32 // OnePartition only
	SetTTL      bool
	SetMaxBytes bool
	Policy

	SetUnfinished  bool // OneTopic only
	OnlyUnfinished bool
}

// SetRetention adds a command to b that changes a policy. Errors:
// ErrNoTopic, ErrNoPartition, ErrUnfinishedRocket, ErrUntierable, ConflictError.
func (c *Catalogue) SetRetention(b *record.Batch, u *RetentionUpdate) error {
	var at record.Stream
	if u.Scope == OneTopic || u.Scope == OnePartition {
		t := c.names.get(u.Topic)
		switch {
		case t == nil:
			return ErrNoTopic
		case u.Scope == OnePartition && u.Partition >= t.Partitions():
			return ErrNoPartition
		}
		if err := t.withOnlyUnfinished(u.OnlyUnfinished).spec.checkUnfinished(t.MayHaveHoles()); err != nil {
			return err
		}
		if err := c.CheckTiered(t, u); err != nil {
			return err
		}
		if u.turnsUnfinishedOn() {
			c.pending.countUnfinished(t.id, 1)
		}
		at = record.Stream{Topic: t.id, Partition: u.Partition}
	}
	b.AppendCommand(record.SectionRetention, at, 0, u.append(nil))
	return nil
}

const (
	retentionVersion = 1
	retentionBytes   = 24
	fieldTTL         = 1
	fieldMaxBytes    = 2
	fieldUnfinished  = 4
)

// append encodes the update as docs/FORMAT.md specifies.
func (u *RetentionUpdate) append(b []byte) []byte {
	fields, unfinished := byte(0), byte(0)
	if u.SetTTL {
		fields |= fieldTTL
	}
	if u.SetMaxBytes {
		fields |= fieldMaxBytes
	}
	if u.SetUnfinished {
		fields |= fieldUnfinished
	}
	if u.OnlyUnfinished {
		unfinished = 1
	}
	b = append(b, retentionVersion, byte(u.Scope), fields, unfinished, 0, 0, 0, 0)
	b = binary.LittleEndian.AppendUint64(b, u.TTLMs)
	return append(binary.LittleEndian.AppendUint64(b, u.MaxBytes), u.Glob...)
}

func readRetention(b []byte) (u RetentionUpdate, err error) {
	u.Glob = string(b[min(len(b), retentionBytes):])
	if len(b) < retentionBytes || b[0] != retentionVersion || b[1] > byte(ByPattern) ||
		(b[1] == byte(ByPattern)) != (u.Glob != "") || (u.Glob != "" && !ValidGlob(u.Glob)) {
		return u, fmt.Errorf("retention of %d bytes: %w", len(b), record.ErrMalformed)
	}
	u.Scope = RetentionScope(b[1])
	u.SetTTL = b[2]&fieldTTL != 0
	u.SetMaxBytes = b[2]&fieldMaxBytes != 0
	u.SetUnfinished, u.OnlyUnfinished = b[2]&fieldUnfinished != 0, b[3] == 1
	u.TTLMs, u.MaxBytes = binary.LittleEndian.Uint64(b[8:]), binary.LittleEndian.Uint64(b[16:])
	return u, nil
}

// change is p with what the update sets.
func (u *RetentionUpdate) change(p Policy) Policy {
	if u.SetTTL {
		p.TTLMs = u.TTLMs
	}
	if u.SetMaxBytes {
		p.MaxBytes = u.MaxBytes
	}
	return p
}

// applyRetention changes a policy. Applying a row of them again that was applied already leads to the same.
func (e *Engine) applyRetention(sec section) error {
	u, err := readRetention(sec.Body)
	if err != nil {
		return err
	}
	switch u.Scope {
	case EveryTopic:
		p := u.change(e.DefaultPolicy())
		e.catalogue.every.Store(&p)
		return nil
	case ByPattern:
		e.changePatternPolicy(&u)
		return nil
	}
	if sec.live && u.turnsUnfinishedOn() {
		e.catalogue.pending.countUnfinished(sec.Stream.Topic, -1)
	}
	t := e.catalogue.get(sec.Stream.Topic)
	switch {
	case t == nil && e.catalogue.deleted(sec.Stream.Topic):
		return nil
	case t == nil || (u.Scope == OnePartition && sec.Stream.Partition >= t.Partitions()):
		return fmt.Errorf("retention: no such topic or partition: %w", ErrDiverged)
	case u.Scope == OneTopic:
		if u.SetUnfinished {
			t = t.withOnlyUnfinished(u.OnlyUnfinished)
		}
		e.catalogue.replace(t.withPolicy(u.change(t.Policy())))
	default:
		e.catalogue.replace(t.withOwn(sec.Stream.Partition, u.change(t.own[sec.Stream.Partition])))
	}
	return nil
}

func (t *Topic) withPolicy(p Policy) *Topic {
	n := *t
	n.spec.TTLMs, n.spec.MaxBytes = p.TTLMs, p.MaxBytes
	return &n
}

func (t *Topic) withOwn(partition uint32, p Policy) *Topic {
	n := *t
	n.own = maps.Clone(t.own)
	if n.own == nil {
		n.own = make(map[uint32]Policy)
	}
	n.own[partition] = p
	if p == (Policy{}) {
		delete(n.own, partition)
	}
	return &n
}

// Written gives the time from which the age of a frame counts at nowMs, which is never before the frame's own.
type Written func(frameMs, nowMs uint64) uint64

func (w Written) at(frameMs, nowMs uint64) uint64 {
	if w == nil {
		return frameMs
	}
	return w(frameMs, nowMs)
}

// SetWritten has retention ask w. Only decisions depend on it, not what applying them does.
func (fl *Floors) SetWritten(w Written) { fl.written = w }

// SetLead tells Retain how far the log's time is ahead of the wall's, for the messages that wait for a date.
func (fl *Floors) SetLead(ms uint64) { fl.leadMs = ms }

// SetMarksStarts says whether Retain calls MarkStarts.
func (fl *Floors) SetMarksStarts(on bool) { fl.marksStarts = on }

// Retain adds commands to b that move the floors of this shard's partitions as their policies require. Each call
// handles some topics and resumes where the last one stopped; done reports that it reached the end, and the next call
// starts over. It adds at most commandsMax commands, plus those of one more topic. Those of MarkStarts take at
// most one and a half times StartsBytesMax.
//
// Policies are ordinary commands and belong to the catalogue. Every few seconds the node that accepts writes evaluates
// them and logs the result as a floor (retention_floor.go). A message's age is measured from its frame's time, not from
// the time that the client set; that of a delayed one from when it is due.
func (fl *Floors) Retain(b *record.Batch, commandsMax int) (commands int, done bool) {
	e, now := fl.shard.engine, fl.shard.now(b)
	list := e.catalogue.topics()
	fl.starts = 0
	for looked := 0; looked < retainStepsMax && commands < commandsMax; looked++ {
		fl.cursor++
		if fl.cursor > list.last {
			fl.cursor = 0
			return commands, true
		}
		if t := list.get(fl.cursor); t != nil && (t.retaining() > 0 || e.InheritedPolicy(t.Name()) != Policy{}) {
			var h holdsSummary
			if t.spec.OnlyUnfinished {
				h = e.holds.refresh(fl.shard, t)
			}
			commands += fl.retainTopic(b, t, now, h)
			if fl.starts >= partialReadersMax { // the next call does the rest of the topic
				fl.cursor--
				return commands, false
			}
			looked += len(t.partitions) * (1 + h.holders)
		}
	}
	return commands, false
}

func (fl *Floors) retainTopic(b *record.Batch, t *Topic, now uint64, h holdsSummary) (commands int) {
	inherited := fl.shard.engine.InheritedPolicy(t.Name())
	var mayGrow, measured bool // once, and only for a topic with pins
	for i, p := range t.partitions {
		if p.owner != fl.shard || (p.index == nil && p.rocket == nil) {
			continue
		}
		policy := t.retention(uint32(i), inherited)
		if p.rocket != nil {
			p.rocket.retain(p, policy, now)
			continue
		}
		offset := uint64(0)
		if h.holders > 0 {
			offset, policy.MaxBytes = p.finished.Load(), fl.sizeLimit(p, policy.MaxBytes, h, now)
		}
		due := p.index.expired(policy, p.Next(), now, fl.leadMs, fl.written)
		offset = max(offset, fl.shard.engine.pins.decide(p, due, func() uint64 {
			if fl.diskFull {
				return due
			}
			if !measured {
				mayGrow, measured = fl.shard.engine.mayGrowForPins(t), true
			}
			return p.index.expired(policy.despitePins(mayGrow), p.Next(), now, fl.leadMs, fl.written)
		}))
		if offset <= p.Floor() || offset <= fl.pending[p].at.Offset {
			continue
		}
		if fl.marksStarts {
			n := fl.MarkStarts(b, t, p)
			commands += n
			fl.starts += n
		}
		// Between two marks the size is not known without reading, so those bytes count until the next one is passed.
		if _, err := fl.CutBefore(b, p, Mark{offset, p.MarkBelow(offset).Bytes}); err != nil {
			panic("bug: a partition's own mark is above its end")
		}
		commands++
		if fl.starts >= partialReadersMax {
			break
		}
	}
	return commands
}

// HasPolicy reports whether t or one of its partitions has a limit of its own.
func (t *Topic) HasPolicy() bool { return t.Policy() != Policy{} || len(t.own) > 0 }
