package kafka

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/codec"
)

// A consumer group is logged as a classic one without a protocol type, which no classic member may have. What the
// server knows of a consumer takes the places of the two things that a classic member's client encodes: the metadata of
// its protocol, and its assignment. docs/FORMAT.md has both layouts.

func isConsumerGroup(g *engine.KafkaHead) bool { return g.ProtocolType == "" }

// encode prepares a consumer for the log, and counts its memory. A topic that it has unsubscribed from stays listed
// until its partitions are revoked, so that no other group of this name and no HTTP member gets them meanwhile.
func (m *member) encode(e *engine.Engine) {
	var unsubscribed []string
	for _, o := range m.owned {
		if _, found := slices.BinarySearch(m.resolvedTopics, o.topic); !found {
			unsubscribed = append(unsubscribed, o.topic)
		}
	}
	unsubscribed, m.client.topics = slices.Compact(unsubscribed), m.resolvedTopics
	if len(unsubscribed) > 0 {
		m.client.topics = slices.Sorted(slices.Values(slices.Concat(m.resolvedTopics, unsubscribed)))
	}
	m.client.jointName = e.JointName(m.client.topics)

	metadata := appendList(appendList(appendTexts(nil, m.id, m.rack, m.pattern), m.topicNames), unsubscribed)
	metadata = binary.AppendUvarint(binary.AppendUvarint(metadata, uint64(m.epoch)), uint64(m.previousEpoch))
	metadata = append(metadata, bit(m.leftTemporarily))
	m.protocols, m.joinBytes = nil, memberBytes+len(text(m.instance))+textBytes*(len(m.client.topics)+len(m.topicNames))
	for _, topic := range m.client.topics {
		m.joinBytes += len(topic)
	}
	m.addProtocols(engine.KafkaProtocol{Name: m.assignor, Metadata: metadata})
	m.assignment = appendOwned(nil, m.owned)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func appendTexts(dst []byte, texts ...string) []byte {
	for _, s := range texts {
		dst = append(binary.AppendUvarint(dst, uint64(len(s))), s...)
	}
	return dst
}

func appendList(dst []byte, texts []string) []byte {
	return appendTexts(binary.AppendUvarint(dst, uint64(len(texts))), texts...)
}

func readList(d *codec.Reader) (texts []string) {
	for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
		texts = append(texts, string(d.Prefixed()))
	}
	return texts
}

func readNumber(d *codec.Reader) int32 { return int32(d.Uvarint() & math.MaxInt32) }

func appendOwned(dst []byte, owned []ownedPartition) []byte {
	for len(owned) > 0 {
		count := 1
		for count < len(owned) && owned[count].id == owned[0].id {
			count++
		}
		dst = binary.AppendUvarint(append(appendTexts(dst, owned[0].topic), owned[0].id[:]...), uint64(count))
		for _, o := range owned[:count] {
			dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(o.index)), uint64(o.sinceEpoch))
			dst = append(dst, bit(o.revoking))
		}
		owned = owned[count:]
	}
	return dst
}

func readOwned(encoded []byte) (owned []ownedPartition) {
	for d := codec.NewReader(encoded); d.Len() > 0; {
		var o ownedPartition
		o.topic = string(d.Prefixed())
		copy(o.id[:], d.Bytes(uint64(len(o.id))))
		for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
			o.index = readNumber(&d)
			o.sinceEpoch = readNumber(&d)
			o.revoking = d.Bool()
			owned = append(owned, o)
		}
	}
	return owned
}

// consumerMetadata returns the assignor of a consumer in the log, and a reader of the rest, which begins with its id.
func consumerMetadata(saved *engine.KafkaMember) (string, codec.Reader) {
	if len(saved.Protocols) == 0 {
		return "", codec.NewReader(nil)
	}
	return saved.Protocols[0].Name, codec.NewReader(saved.Protocols[0].Metadata)
}

// decodeConsumer returns a consumer without its partitions.
func decodeConsumer(saved *engine.KafkaMember, now time.Time) *member {
	m := newConsumer(saved.ID)
	assignor, d := consumerMetadata(saved)
	m.identity = identity{string(d.Prefixed()), saved.Instance, tenant{prefix: saved.Prefix}}
	m.assignor = assignor
	m.rack = string(d.Prefixed())
	m.pattern = string(d.Prefixed())
	m.topicNames = readList(&d)
	unsubscribed := readList(&d)
	m.resolvedTopics = slices.DeleteFunc(slices.Clone(saved.Topics), func(topic string) bool {
		_, found := slices.BinarySearch(unsubscribed, topic)
		return found
	})
	m.epoch = readNumber(&d)
	m.previousEpoch = readNumber(&d)
	m.leftTemporarily = d.Bool()
	m.client.id = saved.ClientID
	m.client.host = saved.Host
	m.written = true
	m.sessionTimeout = time.Duration(saved.SessionMs) * time.Millisecond
	m.rebalanceTimeout = time.Duration(saved.RebalanceMs) * time.Millisecond
	m.lastHeard, m.revocationDeadline = now, now.Add(m.rebalanceTimeout)
	return m
}

// loadConsumers gives g the members of a group in the log. recoverConsumers must follow.
func (co *coordinator) loadConsumers(g *group, from *engine.KafkaGroup, now time.Time) {
	g.assignments = newAssignmentState()
	g.state = from.Leader
	g.logged.head = from.KafkaHead
	g.assignments.changedAt = now
	for _, saved := range from.Members {
		m := decodeConsumer(saved, now)
		g.setOwned(co.engine, m, readOwned(saved.Assignment))
		m.dirty, g.members = false, append(g.members, m)
	}
}

// recoverConsumers completes the changes of which the log has only the first commands. Nobody was told of those.
func (co *coordinator) recoverConsumers(now time.Time) {
	readers := map[[2]string]*group{} // by the names of group and topic
	for _, g := range slices.Collect(co.each) {
		if g.isClassic() {
			continue
		}
		for i := 0; i < len(g.members); i++ { // A merger adds members.
			for _, topic := range g.members[i].client.topics {
				if other := readers[[2]string{g.name, topic}]; other != nil && other != g && len(other.members) > 0 {
					co.mergeGroups(g, other, now)
				}
				readers[[2]string{g.name, topic}] = g
			}
		}
		g.dropFormerOwners(co.engine)
		if g.logged.head.Moving {
			g.fenceMembers(co.engine, now)
		}
		co.updateGroup(g)
	}
	// The log may have a consumer's new topic, and not yet that a classic member is gone, or the other way round.
	// Either way the classic one has no partitions that it may read.
	for _, g := range slices.Collect(co.each) {
		if g.isClassic() {
			taken := func(topic string) bool { return readers[[2]string{g.name, topic}] != nil }
			g.remove(func(m *member) bool { return slices.ContainsFunc(m.client.topics, taken) }, now)
			co.updateGroup(g)
		}
	}
}

// dropFormerOwners is for a log that has a partition's new owner, and not yet that the old one has revoked it.
func (g *group) dropFormerOwners(e *engine.Engine) {
	owners := g.assignments.owners
	for _, m := range g.members {
		for _, o := range m.owned {
			if o.sinceEpoch > owners[o.topicPartition].findOwned(o.topicPartition).sinceEpoch {
				owners[o.topicPartition] = m
			}
		}
	}
	for _, m := range g.members {
		count := len(m.owned)
		m.owned = slices.DeleteFunc(m.owned, func(o ownedPartition) bool { return owners[o.topicPartition] != m })
		if len(m.owned) < count {
			g.setOwned(e, m, m.owned)
		}
	}
}

// fenceMembers gives all members an epoch that they do not know, because a repair of the log may have lost the
// commands by which some of them left.
func (g *group) fenceMembers(e *engine.Engine, now time.Time) {
	g.bumpGroupEpoch(now)
	for _, m := range g.members {
		m.epoch, m.previousEpoch = g.generation, epochJoin
		for i := range m.owned {
			m.owned[i].sinceEpoch = m.epoch
		}
		g.setOwned(e, m, m.owned)
	}
}

func showConsumer(g *engine.KafkaHead, m *engine.KafkaMember) broker.GroupMember {
	_, d := consumerMetadata(m)
	return broker.GroupMember{
		Group: g.Name, ID: string(d.Prefixed()), SessionMs: m.SessionMs, Topics: m.Topics,
		Generation: uint64(g.Generation), Rebalancing: g.Moving || g.Leader != stateStable,
		Shares: func(visit func(string, uint32, bool)) {
			for _, o := range readOwned(m.Assignment) {
				visit(o.topic, uint32(o.index), !o.revoking)
			}
		},
	}
}
