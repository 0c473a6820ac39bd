package engine

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// The leader's coordinator decides everything about Kafka's groups. The log keeps what the next one needs to go on, so
// a command only states the result, and fits any state.

var kafkaGroupKind = stateKind{
	name: "Kafka's groups",
	sections: []handler{
		onCatalogueShard(record.SectionKafkaGroup, (*Engine).applyKafkaChange, needsNothing),
	},
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop, // members name topics, whether those exist or not
	checkpoint:  &extension{kafkaGroupsTag, captureKafkaGroups, restoreKafkaGroups},
	liveness:    needsNoRecords,
	repair:      repair{reserve: (*Salvager).skipGenerations, giveUp: nothingToGiveUp},
}

const (
	kafkaGroupsTag     = 27
	generationsSkipped = 1 << 16 // by a repair
)

// KafkaHead is a group of Kafka's protocol without its members.
type KafkaHead struct {
	Name                           string
	ID                             uint64 // tenants may have several groups of one name
	Generation                     int32
	Moving                         bool // the members must join again
	ProtocolType, Protocol, Leader string
}

// KafkaGroup is a group that has members. It never changes.
type KafkaGroup struct {
	KafkaHead
	Members []*KafkaMember
}

// KafkaMember is what a member said when it joined, and what it was assigned.
type KafkaMember struct {
	ID, Prefix, ClientID, Host string
	Instance                   *string // of a static member
	SessionMs, RebalanceMs     uint32
	Topics                     []string // sorted
	Protocols                  []KafkaProtocol
	Assignment                 []byte
}

// KafkaProtocol is a way to assign partitions that a member offers.
type KafkaProtocol struct {
	Name     string
	Metadata []byte
}

// KafkaChange sets a group's head, and adds or replaces the members that it lists. Those and the ones that are gone
// leave the other groups of the name.
type KafkaChange struct {
	KafkaGroup
	Gone []string
}

// Generations has at least the highest generation that a group of a name has had with a member of a token's prefix, so
// a tenant learns nothing of another's group. Its places are shared, so it outlasts the groups and does not grow.
type Generations [4096]int32

// Of returns the place of a name and a prefix.
func (g *Generations) Of(name, prefix string) *int32 {
	return &g[crc32.ChecksumIEEE([]byte(name+"\x00"+prefix))%uint32(len(g))]
}

// KafkaGroups are the applied groups. The catalogue's shard changes them, and any goroutine may read them.
type KafkaGroups struct {
	mu           sync.RWMutex
	byName       map[string][]*KafkaGroup // a list is replaced, never changed
	generations  Generations
	asOf, skipTo uint64

	memory atomic.Int64 // their part of Engine.GroupBytes
}

// KafkaGroups returns the groups of Kafka's protocol that are in the log.
func (e *Engine) KafkaGroups() *KafkaGroups { return &e.kafkaGroups }

// Of returns the groups of a name.
func (k *KafkaGroups) Of(name string) []*KafkaGroup {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.byName[name]
}

// All returns the groups in no particular order.
func (k *KafkaGroups) All() []*KafkaGroup {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return slices.Concat(slices.Collect(maps.Values(k.byName))...)
}

// Generations returns a copy.
func (k *KafkaGroups) Generations() *Generations {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return new(k.generations)
}

// Write puts the command into a batch. Errors are those of open.
func (c *KafkaChange) Write(open Opener) error {
	body := c.appendTo(nil)
	b, err := open(len(body))
	if err == nil {
		b.AppendCommand(record.SectionKafkaGroup, record.Stream{}, 0, body)
	}
	return err
}

func (e *Engine) applyKafkaChange(sec section) error {
	if sec.alreadyRestored(e.kafkaGroups.skipTo) {
		return nil
	}
	return e.kafkaGroups.apply(sec.Body, sec.index)
}

func (k *KafkaGroups) apply(body []byte, index uint64) error {
	c, ok := readKafkaChange(body)
	if !ok {
		return fmt.Errorf("a Kafka group of %d bytes: %w: %w", len(body), record.ErrMalformed, ErrDiverged)
	}
	named := map[string]bool{}
	for _, id := range c.Gone {
		named[id] = true
	}
	for _, m := range c.Members {
		named[m.ID] = true
	}
	isNamed := func(m *KafkaMember) bool { return named[m.ID] }
	next := &KafkaGroup{c.KafkaHead, c.Members}
	var list []*KafkaGroup
	for _, g := range k.Of(c.Name) {
		if slices.ContainsFunc(g.Members, isNamed) {
			g = &KafkaGroup{g.KafkaHead, slices.DeleteFunc(slices.Clone(g.Members), isNamed)}
			g.Moving = true
		}
		if g.ID == c.ID {
			next.Members = slices.Concat(g.Members, c.Members)
		} else {
			list = append(list, g)
		}
	}
	list = slices.DeleteFunc(append(list, next), func(g *KafkaGroup) bool { return len(g.Members) == 0 })

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.byName == nil {
		k.byName = map[string][]*KafkaGroup{}
	}
	k.memory.Add(kafkaGroupsBytes(list) - kafkaGroupsBytes(k.byName[c.Name]))
	k.byName[c.Name] = list
	if len(list) == 0 {
		delete(k.byName, c.Name)
	}
	for _, m := range next.Members {
		highest := k.generations.Of(c.Name, m.Prefix)
		*highest = max(*highest, c.Generation)
	}
	k.asOf = index
	return nil
}

// skipGenerations has all members join again if commands may be lost. So one whose leaving is lost cannot commit.
func (v *Salvager) skipGenerations() error {
	k := &v.kafkaGroups
	if k.asOf == 0 || (len(v.damage.Holes) == 0 && !v.damage.EndUnknown) {
		return nil
	}
	skip := func(generation *int32) { *generation += min(generationsSkipped, math.MaxInt32-*generation) }
	for i := range k.generations {
		skip(&k.generations[i])
	}
	for _, g := range k.All() { // nobody else has them yet
		skip(&g.Generation)
		g.Moving = true
	}
	return nil
}

// appendTo encodes a command as docs/FORMAT.md specifies.
func (c *KafkaChange) appendTo(dst []byte) []byte {
	moving := uint64(0)
	if c.Moving {
		moving = 1
	}
	dst = appendPrefixed(dst, c.Name, c.ProtocolType, c.Protocol, c.Leader)
	dst = appendPrefixed(appendUvarints(dst, c.ID, uint64(c.Generation), moving, uint64(len(c.Gone))), c.Gone...)
	for _, m := range c.Members {
		dst = appendPrefixed(dst, m.ID, m.Prefix, m.ClientID, m.Host)
		if m.Instance == nil {
			dst = append(dst, 0)
		} else {
			dst = appendPrefixed(append(dst, 1), *m.Instance)
		}
		dst = appendUvarints(dst, uint64(m.SessionMs), uint64(m.RebalanceMs), uint64(len(m.Topics)))
		dst = appendUvarints(appendPrefixed(dst, m.Topics...), uint64(len(m.Protocols)))
		for _, p := range m.Protocols {
			dst = appendPrefixed(appendPrefixed(dst, p.Name), p.Metadata)
		}
		dst = appendPrefixed(dst, m.Assignment)
	}
	return dst
}

// readKafkaChange copies all that it returns, or one member would keep a whole frame in memory.
func readKafkaChange(body []byte) (c KafkaChange, ok bool) {
	d := codec.NewReader(body)
	text := func() string { return string(d.Prefixed()) }
	texts := func() (all []string) {
		for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
			all = append(all, text())
		}
		return all
	}
	number := func() uint32 {
		n := d.Uvarint()
		d.Require(n <= math.MaxInt32)
		return uint32(n)
	}
	c.Name = text()
	c.ProtocolType = text()
	c.Protocol = text()
	c.Leader = text()
	c.ID = d.Uvarint()
	c.Generation = int32(number())
	c.Moving = d.Bool()
	c.Gone = texts()
	for d.Len() > 0 {
		m := &KafkaMember{ID: text(), Prefix: text(), ClientID: text(), Host: text()}
		if d.Bool() {
			m.Instance = new(text())
		}
		m.SessionMs = number()
		m.RebalanceMs = number()
		m.Topics = texts()
		for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
			m.Protocols = append(m.Protocols, KafkaProtocol{text(), bytes.Clone(d.Prefixed())})
		}
		m.Assignment = bytes.Clone(d.Prefixed())
		d.Require(slices.IsSorted(m.Topics))
		c.Members = append(c.Members, m)
	}
	return c, d.Done() && ValidGroup(c.Name)
}

// captureKafkaGroups captures the groups, if there ever was one. Numbers are varints.
//
//	extension 27  as_of | 4096 × generation | to the end, by name: size | a command with all members of a group
func captureKafkaGroups(c *Capture) encoder {
	k := &c.engine.kafkaGroups
	if !c.includesCatalogue() || k.asOf == 0 {
		return nil
	}
	asOf := k.asOf
	generations := k.Generations()
	byName := maps.Clone(k.byName)
	return func(dst []byte) []byte {
		dst = appendUvarints(dst, asOf)
		for _, n := range generations {
			dst = appendUvarints(dst, uint64(n))
		}
		var body []byte
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			for _, g := range byName[name] {
				body = (&KafkaChange{KafkaGroup: *g}).appendTo(body[:0])
				dst = c.encoding.appended(appendPrefixed(dst, body))
			}
		}
		return dst
	}
}

func restoreKafkaGroups(e *Engine, d *codec.Reader) (err error) {
	k, asOf := &e.kafkaGroups, d.Uvarint()
	d.Require(k.asOf == 0 && asOf > 0)
	k.asOf, k.skipTo = asOf, asOf
	for i := range k.generations {
		n := d.Uvarint()
		d.Require(n <= math.MaxInt32)
		k.generations[i] = int32(n)
	}
	for d.Len() > 0 && err == nil {
		err = k.apply(d.Prefixed(), asOf)
	}
	return err
}
