package engine

import (
	"fmt"
	"slices"
	"sync"

	"ayder/engine/internal/btree"
	"ayder/internal/codec"
	"ayder/internal/record"
)

// A dead-letter topic whose name the server has derived is owned by the topic that the letters come from: access to it
// is judged by that topic's name. While the queue group exists this follows from its settings, so it holds before the
// first letter, and for the groups of earlier versions. Before the group goes, a command notes the owner in the topic.

var ownerKind = stateKind{
	name: "owners of topics",
	sections: []handler{
		inCatalogue(record.SectionTopicOwner, (*Engine).applyOwner, (*Salvager).preparePartition),
	},
	rollback:    nothingInFlight,
	dropDeleted: nothingToDrop,
	checkpoint:  &extension{ownersTag, func(c *Capture) encoder { return c.appendOwners }, restoreOwners},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const (
	ownersTag  = 12
	deadSuffix = ".dead"
	spareTag   = "-%016x"
)

// deriveDeadTopic is TOPIC.GROUP, cut to leave space for the tag and the suffix.
func deriveDeadTopic(topic, group, tag string) string {
	dead := topic + "." + group
	if dead = dead[:min(len(dead), NameBytesMax-len(tag+deadSuffix))] + tag + deadSuffix; dead == topic {
		dead = dead[:len(dead)-1]
	}
	return dead
}

// SpareDeadTopic is the dead-letter topic of a group whose default one is somebody else's.
func SpareDeadTopic(topic, group string, random uint64) string {
	return deriveDeadTopic(topic, group, fmt.Sprintf(spareTag, random))
}

// GroupOfDeadTopic returns the group's part of a name that is derived from a topic, or nil. It is exactly the group
// unless the name was cut or is a spare one.
func GroupOfDeadTopic(dead, topic []byte) []byte {
	if len(dead) <= len(topic)+len(deadSuffix) || dead[len(topic)] != '.' {
		return nil
	}
	return dead[len(topic)+1 : len(dead)-len(deadSuffix)]
}

// isDerived reports whether dead is a group's default or spare dead-letter topic.
func isDerived(dead, topic, group string) bool {
	var random uint64
	_, _ = fmt.Sscanf(dead[max(0, len(dead)-len(fmt.Sprintf(spareTag+deadSuffix, 0))):], spareTag, &random)
	return dead == deriveDeadTopic(topic, group, "") || dead == SpareDeadTopic(topic, group, random)
}

// mayHaveOwner reports whether a name looks like a derived one.
func mayHaveOwner(name []byte) bool {
	return len(name) == NameBytesMax-1 || string(name[max(0, len(name)-len(deadSuffix)):]) == deadSuffix
}

// JointName returns a name that begins with a token's prefix exactly if that token can access all of the topics.
func (e *Engine) JointName(topics []string) (joint string) {
	for i, name := range topics {
		name = string(e.Owner([]byte(name)))
		if i == 0 {
			joint = name
		}
		joint = joint[:btree.CommonPrefix(joint, name)]
	}
	return joint
}

// deadTopics lists the queue groups by the name of their dead-letter topic. All shards write it.
type deadTopics struct {
	mu     sync.RWMutex
	users  map[string][]deadTopicUser
	coming sync.Map // as keys, the names that mayHaveOwner of topics whose creation is in flight
}

type deadTopicUser struct {
	topic   uint32
	group   string
	derived bool
}

// useDeadTopic lists the group under a name, or under none if that is empty.
func (q *Queue) useDeadTopic(name string) {
	e, user := q.host.owner.engine, deadTopicUser{topic: q.state.Topic, group: q.state.Name}
	all, old := &e.deadTopics, q.deadTopic
	all.mu.Lock()
	defer all.mu.Unlock()
	same := func(u deadTopicUser) bool { return u.topic == user.topic && u.group == user.group }
	if all.users[old] = slices.DeleteFunc(all.users[old], same); len(all.users[old]) == 0 {
		delete(all.users, old)
	}
	if t := e.TopicByID(user.topic); t != nil && mayHaveOwner([]byte(name)) {
		user.derived = isDerived(name, t.Name(), user.group)
		all.users[name] = append(all.users[name], user)
	}
	q.deadTopic = name
	e.conflicts.update(q)
}

// Owner returns the name by which access to a topic is judged, which for most is their own. Any goroutine may ask.
func (e *Engine) Owner(name []byte) []byte {
	if !mayHaveOwner(name) {
		return name
	}
	owner := e.directOwner(name)
	for before := ""; owner != before; { // the letters may come from another dead-letter topic
		before, owner = owner, jointOwner(owner, e.directOwner([]byte(owner)))
	}
	if owner == "" {
		return name
	}
	return []byte(owner)
}

func (e *Engine) directOwner(name []byte) (owner string) {
	e.deadTopics.mu.RLock()
	for _, u := range e.deadTopics.users[string(name)] {
		if source := e.TopicByID(u.topic); source != nil && u.derived {
			owner = jointOwner(owner, source.Name())
		}
	}
	e.deadTopics.mu.RUnlock()
	if t := e.Topic(name); t != nil { // this comes last, because the owner is noted here before its group goes
		return jointOwner(owner, t.owner)
	}
	return owner
}

// jointOwner is a name that only those tokens reach which reach both. Either may be empty, for none.
func jointOwner(a, b string) string {
	if a == "" || b == "" {
		return max(a, b)
	}
	return a[:btree.CommonPrefix(a, b)]
}

// DeadTopicInUse reports whether a topic of a derived name exists, is being created, or is named by a queue group.
// Any goroutine may ask.
func (e *Engine) DeadTopicInUse(name string) bool {
	_, coming := e.deadTopics.coming.Load(name)
	e.deadTopics.mu.RLock()
	defer e.deadTopics.mu.RUnlock()
	return coming || len(e.deadTopics.users[name]) > 0 || e.Topic([]byte(name)) != nil
}

// OwnedDeadTopics maps the queue groups of t to their dead-letter topics, where t owns those. Any goroutine may ask.
func (e *Engine) OwnedDeadTopics(t *Topic) map[string]string {
	e.deadTopics.mu.RLock()
	defer e.deadTopics.mu.RUnlock()
	owned := map[string]string{}
	for name, users := range e.deadTopics.users {
		for _, u := range users {
			if u.topic == t.id && u.derived {
				owned[u.group] = name
			}
		}
	}
	return owned
}

// NotesOwner reports whether t keeps this owner even without a queue group.
func (t *Topic) NotesOwner(owner string) bool { return jointOwner(t.owner, owner) == t.owner }

// NoteOwner adds a command to b that gives t an owner for as long as it exists, in addition to any that it has.
func (c *Catalogue) NoteOwner(b *record.Batch, t *Topic, owner string) {
	b.AppendCommand(record.SectionTopicOwner, record.Stream{Topic: t.id}, 0, []byte(owner))
}

func (e *Engine) applyOwner(sec section) error { return e.addOwner(sec.Stream.Topic, sec.Body) }

// addOwner may be repeated, so a checkpoint need not say which commands it covers.
func (e *Engine) addOwner(id uint32, owner []byte) error {
	t := e.catalogue.get(id)
	switch {
	case t == nil && e.catalogue.deleted(id):
		return nil
	case t == nil || len(owner) == 0 || len(owner) > NameBytesMax:
		return fmt.Errorf("owner %q of topic %d: %w", owner, id, ErrDiverged)
	}
	owned := *t
	owned.owner = jointOwner(t.owner, string(owner))
	e.catalogue.replace(&owned)
	return nil
}

// appendOwners encodes the owners that topics note. Numbers are varints.
//
//	extension 12  to the end: topic | size | owner
func (c *Capture) appendOwners(dst []byte) []byte {
	for t := range c.topics.all {
		if t.owner != "" && c.includesCatalogue() {
			dst = appendPrefixed(appendUvarints(dst, uint64(t.id)), t.owner)
			dst = c.encoding.appended(dst)
		}
	}
	return dst
}

func restoreOwners(e *Engine, d *codec.Reader) (err error) {
	for d.Len() > 0 && err == nil {
		err = e.addOwner(uint32(d.Uvarint()), d.Prefixed())
	}
	return err
}
