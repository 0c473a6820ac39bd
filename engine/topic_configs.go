package engine

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var configKind = stateKind{
	name: "topic configs",
	sections: []handler{
		inCatalogue(record.SectionTopicConfigs, (*Engine).applyConfigs, (*Salvager).preparePartition),
	},
	rollback:    nothingInFlight, // what is in flight is among the pendingTopics
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{configsTag, func(c *Capture) encoder { return c.appendConfigs }, restoreConfigs},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const configsTag = 25

// Configs is what Kafka's clients have set for a topic, as sorted lines of name=value. The engine only keeps it.
type Configs string

// ConfigsOf encodes a map. No name may contain "=", and no name or value a line break.
func ConfigsOf(values map[string]string) Configs {
	var lines strings.Builder
	for _, name := range slices.Sorted(maps.Keys(values)) {
		lines.WriteString(name + "=" + values[name] + "\n")
	}
	return Configs(lines.String())
}

// All yields the names and values. It does not allocate.
func (c Configs) All(yield func(name, value string) bool) {
	for line := range strings.Lines(string(c)) {
		if name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "="); !yield(name, value) {
			return
		}
	}
}

// Configs is the topic's.
func (t *Topic) Configs() Configs { return t.spec.Configs }

// Configuring returns a batch in flight that changes the configs or the compaction of t, or nil.
func (c *Catalogue) Configuring(t *Topic) *record.Batch {
	if b := c.pending.configuring[t.id]; b != nil {
		return b
	}
	return c.pending.compacting[t.id]
}

// SetConfigs adds a command to b that replaces the configs of a topic, for which Configuring must be nil.
func (c *Catalogue) SetConfigs(b *record.Batch, id uint32, to Configs) {
	c.storeConfigs(b, id, joinTag(c.get(id).tag, to))
}

func (c *Catalogue) storeConfigs(b *record.Batch, id uint32, stored string) {
	b.AppendCommand(record.SectionTopicConfigs, record.Stream{Topic: id}, 0, []byte(stored))
	if c.pending.configuring == nil {
		c.pending.configuring = map[uint32]*record.Batch{}
	}
	c.pending.configuring[id] = b
}

func (e *Engine) applyConfigs(sec section) error {
	delete(e.catalogue.pending.configuring, sec.Stream.Topic)
	return e.setConfigs(sec.Stream.Topic, sec.Body)
}

// setConfigs replaces them all. So a replay may repeat commands, and after a repair none depends on a lost one.
func (e *Engine) setConfigs(id uint32, configs []byte) error {
	t := e.catalogue.get(id)
	switch {
	case t == nil && e.catalogue.deleted(id):
		return nil
	case t == nil:
		return fmt.Errorf("configs of topic %d: %w", id, ErrDiverged)
	}
	changed := *t
	changed.tag, changed.spec.Configs = splitTag(string(configs))
	e.catalogue.replace(&changed)
	return nil
}

// appendConfigs encodes those of the topics that have any. Numbers are varints.
//
//	extension 25  to the end: topic | size | configs
func (c *Capture) appendConfigs(dst []byte) []byte {
	for t := range c.topics.all {
		if configs := joinTag(t.tag, t.Configs()); configs != "" && c.includesCatalogue() {
			dst = appendPrefixed(appendUvarints(dst, uint64(t.id)), configs)
			dst = c.encoding.appended(dst)
		}
	}
	return dst
}

func restoreConfigs(e *Engine, d *codec.Reader) (err error) {
	for d.Len() > 0 && err == nil {
		err = e.setConfigs(uint32(d.Uvarint()), d.Prefixed())
	}
	return err
}
