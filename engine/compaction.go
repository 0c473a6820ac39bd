package engine

import (
	"fmt"
	"math"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// The log knows only that a topic is compacted, and how. Each node removes messages from its own files.

var compactionKind = stateKind{
	name: "compaction",
	sections: []handler{
		inCatalogue(record.SectionCompaction, (*Engine).applyCompaction, (*Salvager).preparePartition),
	},
	rollback:    nothingInFlight, // what is in flight is among the pendingTopics
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{compactionTag, func(c *Capture) encoder { return c.appendCompaction }, restoreCompaction},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const compactionTag = 29

// Compaction says whether a topic keeps only the newest message of each key. The zero value is off. Once it is on, each
// number means what it says, even if it is 0, so start from DefaultCompaction.
type Compaction struct {
	On          bool
	Retention   bool    // retention policies apply as well, as with Kafka's compact,delete
	TombstoneMs uint64  // how long a message with a null value stays readable
	MinLagMs    uint64  // age below which no message is removed
	MaxLagMs    uint64  // time within which a replaced message is removed, whatever that costs; 0: no limit
	DirtyRatio  float64 // share of the topic, from 0 to 1, that must be new before it is cleaned
}

// DefaultCompaction is on, with Kafka's defaults.
func DefaultCompaction() Compaction {
	return Compaction{On: true, TombstoneMs: 24 * 60 * 60 * 1000, DirtyRatio: 0.5}
}

// Validate returns why a topic of that mode cannot have these settings: ErrCompactRocket or ErrCompaction.
func (c Compaction) Validate(m Mode) error {
	switch {
	case !c.On:
		return nil
	case m != Sealed:
		return ErrCompactRocket
	case !(c.DirtyRatio >= 0 && c.DirtyRatio <= 1):
		return fmt.Errorf("%w: the dirty ratio must be from 0 to 1", ErrCompaction)
	case c.MaxLagMs != 0 && c.MaxLagMs < c.MinLagMs:
		return fmt.Errorf("%w: the maximum lag must not be less than the minimum lag", ErrCompaction)
	}
	return nil
}

// Compaction is the topic's setting, which is zero while it is off.
func (t *Topic) Compaction() Compaction { return t.spec.Compaction }

// Compacted reports whether compaction is on.
func (t *Topic) Compacted() bool { return t.spec.Compaction.On }

// MayHaveHoles reports whether the topic was ever compacted, so that offsets above a floor may lack their messages.
func (t *Topic) MayHaveHoles() bool { return t.compactionAt != 0 }

// MayHaveHoles is Topic.MayHaveHoles for the topic of a stream. Any goroutine may ask.
func (e *Engine) MayHaveHoles(s record.Stream) bool {
	t := e.catalogue.get(s.Topic)
	return t != nil && t.MayHaveHoles()
}

// Compacted is Topic.Compacted for the topic of a stream. Any goroutine may ask.
func (e *Engine) Compacted(s record.Stream) bool {
	t := e.catalogue.get(s.Topic)
	return t != nil && t.Compacted()
}

// HolesFrom is the index at which the oldest topic that may have holes was created, or the largest number. The log's
// files must stand for every index from there on, since offsets cannot tell that one is lost. Any goroutine may ask.
func (e *Engine) HolesFrom() uint64 {
	index := uint64(math.MaxUint64)
	for t := range e.AllTopics() {
		if t.MayHaveHoles() {
			index = min(index, t.created)
		}
	}
	return index
}

// SetCompaction adds a command to b that replaces a topic's setting. Errors: ErrNoTopic, ConflictError, and those
// of Validate.
func (c *Catalogue) SetCompaction(b *record.Batch, name []byte, to Compaction) (TopicChange, error) {
	t := c.names.get(name)
	if t == nil {
		return TopicChange{}, ErrNoTopic
	}
	if at := c.pending.compacting[t.id]; at != nil {
		return TopicChange{Batch: at, Again: true}, nil
	}
	if !to.On {
		to = Compaction{}
	}
	if err := to.Validate(t.Mode()); err != nil || to == t.Compaction() {
		return TopicChange{}, err
	}
	if to.On && !t.Compacted() {
		if err := c.engine.admitCompaction(t.id, t.Name()); err != nil {
			return TopicChange{}, err
		}
	}
	c.compact(b, t.id, to)
	return TopicChange{Batch: b}, nil
}

// TryCompaction returns the conflict that turning compaction on would meet. Configuring must be nil for t.
func (c *Catalogue) TryCompaction(t *Topic) error {
	defer c.engine.conflicts.clearPending(t.id)
	return c.engine.admitCompaction(t.id, t.Name())
}

func (c *Catalogue) compact(b *record.Batch, id uint32, to Compaction) {
	b.AppendCommand(record.SectionCompaction, record.Stream{Topic: id}, 0, to.append(nil))
	if c.pending.compacting == nil {
		c.pending.compacting = map[uint32]*record.Batch{}
	}
	c.pending.compacting[id] = b
}

const (
	compactionOn = 1 << iota
	compactionWithRetention
)

// append encodes the setting as docs/FORMAT.md specifies.
func (c Compaction) append(dst []byte) []byte {
	flags := uint64(0)
	if c.On {
		flags |= compactionOn
	}
	if c.Retention {
		flags |= compactionWithRetention
	}
	return appendUvarints(dst, flags, c.TombstoneMs, c.MinLagMs, c.MaxLagMs, math.Float64bits(c.DirtyRatio))
}

func readCompaction(d *codec.Reader) Compaction {
	flags := d.Uvarint()
	return Compaction{
		On: flags&compactionOn != 0, Retention: flags&compactionWithRetention != 0,
		TombstoneMs: d.Uvarint(), MinLagMs: d.Uvarint(), MaxLagMs: d.Uvarint(),
		DirtyRatio: math.Float64frombits(d.Uvarint()),
	}
}

func (e *Engine) applyCompaction(sec section) error {
	d := codec.NewReader(sec.Body)
	to := readCompaction(&d)
	if !d.Done() {
		return fmt.Errorf("compaction of %d bytes: %w", len(sec.Body), record.ErrMalformed)
	}
	delete(e.catalogue.pending.compacting, sec.Stream.Topic)
	defer e.conflicts.clearPending(sec.Stream.Topic) // once the topic shows it
	return e.setCompaction(sec.Stream.Topic, to, sec.index)
}

// setCompaction ignores what is older than the topic's setting, so that a replay never shows the cleaner a former one.
func (e *Engine) setCompaction(id uint32, to Compaction, index uint64) error {
	t := e.catalogue.get(id)
	switch {
	case t == nil && e.catalogue.deleted(id), t != nil && index < t.compactionAt:
		return nil
	case t == nil || index == 0 || to.Validate(t.Mode()) != nil:
		return fmt.Errorf("compaction %+v of topic %d: %w", to, id, ErrDiverged)
	}
	changed := *t
	changed.spec.Compaction, changed.compactionAt = to, index
	e.catalogue.replace(&changed)
	return nil
}

// appendCompaction encodes the settings of the topics that were ever compacted. Numbers are varints.
//
//	extension 29  to the end: topic | index of the last change | setting
func (c *Capture) appendCompaction(dst []byte) []byte {
	for t := range c.topics.all {
		if t.MayHaveHoles() && c.includesCatalogue() {
			dst = t.Compaction().append(appendUvarints(dst, uint64(t.id), t.compactionAt))
			dst = c.encoding.appended(dst)
		}
	}
	return dst
}

func restoreCompaction(e *Engine, d *codec.Reader) (err error) {
	for d.Len() > 0 && err == nil {
		id, index := uint32(d.Uvarint()), d.Uvarint()
		err = e.setCompaction(id, readCompaction(d), index)
	}
	return err
}
