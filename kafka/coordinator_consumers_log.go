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

// A group of consumers is logged as a classic one without a protocol type, which no classic member may have. What the
// server knows of a consumer takes the places of the two things that a classic member's client encodes: the metadata of
// its protocol, and its assignment. docs/FORMAT.md has both layouts.

func ofConsumers(g *engine.KafkaHead) bool { return g.ProtocolType == "" }

// pack encodes a consumer for the log, and counts its memory. It keeps a topic that it no longer wants until it has
// given up the partitions, so that no other group of this name and no HTTP member gets them meanwhile.
func (m *member) pack(e *engine.Engine) {
	var leaving []string
	for _, h := range m.held {
		if _, wants := slices.BinarySearch(m.wanted, h.topic); !wants {
			leaving = append(leaving, h.topic)
		}
	}
	leaving, m.client.topics = slices.Compact(leaving), m.wanted
	if len(leaving) > 0 {
		m.client.topics = slices.Sorted(slices.Values(slices.Concat(m.wanted, leaving)))
	}
	m.client.jointName = e.JointName(m.client.topics)

	about := appendList(appendList(appendTexts(nil, m.id, m.rack, m.pattern), m.names), leaving)
	about = append(binary.AppendUvarint(binary.AppendUvarint(about, uint64(m.epoch)), uint64(m.previous)), bit(m.away))
	m.protocols, m.joinBytes = nil, memberBytes+len(text(m.instance))+textBytes*(len(m.client.topics)+len(m.names))
	for _, topic := range m.client.topics {
		m.joinBytes += len(topic)
	}
	m.offer(engine.KafkaProtocol{Name: m.assignor, Metadata: about})
	m.assignment = appendHoldings(nil, m.held)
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

func appendHoldings(dst []byte, held []holding) []byte {
	for len(held) > 0 {
		count := 1
		for count < len(held) && held[count].id == held[0].id {
			count++
		}
		dst = binary.AppendUvarint(append(appendTexts(dst, held[0].topic), held[0].id[:]...), uint64(count))
		for _, h := range held[:count] {
			dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(h.index)), uint64(h.since))
			dst = append(dst, bit(h.revoking))
		}
		held = held[count:]
	}
	return dst
}

func readHoldings(packed []byte) (held []holding) {
	for d := codec.NewReader(packed); d.Len() > 0; {
		var h holding
		h.topic = string(d.Prefixed())
		copy(h.id[:], d.Bytes(uint64(len(h.id))))
		for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
			h.index, h.since, h.revoking = readNumber(&d), readNumber(&d), d.Bool()
			held = append(held, h)
		}
	}
	return held
}

// aboutConsumer returns the assignor of a consumer in the log, and a reader of the rest, which begins with its id.
func aboutConsumer(saved *engine.KafkaMember) (string, codec.Reader) {
	if len(saved.Protocols) == 0 {
		return "", codec.NewReader(nil)
	}
	return saved.Protocols[0].Name, codec.NewReader(saved.Protocols[0].Metadata)
}

// unpack returns a consumer without its partitions.
func unpack(saved *engine.KafkaMember, now time.Time) *member {
	m := newConsumer(saved.ID)
	assignor, d := aboutConsumer(saved)
	m.identity = identity{string(d.Prefixed()), saved.Instance, saved.Prefix}
	m.assignor, m.rack, m.pattern, m.names = assignor, string(d.Prefixed()), string(d.Prefixed()), readList(&d)
	leaving := readList(&d)
	m.wanted = slices.DeleteFunc(slices.Clone(saved.Topics), func(topic string) bool {
		_, leaves := slices.BinarySearch(leaving, topic)
		return leaves
	})
	m.epoch, m.previous, m.away = readNumber(&d), readNumber(&d), d.Bool()
	m.client.id, m.client.host, m.written = saved.ClientID, saved.Host, true
	m.session = time.Duration(saved.SessionMs) * time.Millisecond
	m.rebalance = time.Duration(saved.RebalanceMs) * time.Millisecond
	m.lastHeard, m.revokeBy = now, now.Add(m.rebalance)
	return m
}

// loadConsumers gives g the members of a group in the log. mendConsumers must follow.
func (co *coordinator) loadConsumers(g *group, from *engine.KafkaGroup, now time.Time) {
	g.dealer, g.state, g.logged.head = newDealer(), from.Leader, from.KafkaHead
	g.dealer.changedAt = now
	for _, saved := range from.Members {
		m := unpack(saved, now)
		g.hold(co.engine, m, readHoldings(saved.Assignment))
		m.dirty, g.members = false, append(g.members, m)
	}
}

// mendConsumers completes the changes of which the log has only the first commands. Nobody was told of those.
func (co *coordinator) mendConsumers(now time.Time) {
	readers := map[[2]string]*group{} // by the names of group and topic
	for _, g := range slices.Collect(co.each) {
		if g.dealer == nil {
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
			g.fence(co.engine, now)
		}
		co.updateGroup(g)
	}
	// The log may have a consumer's new topic, and not yet that a classic member is gone, or the other way round.
	// Either way the classic one has no partitions that it may read.
	for _, g := range slices.Collect(co.each) {
		if g.dealer == nil {
			taken := func(topic string) bool { return readers[[2]string{g.name, topic}] != nil }
			g.remove(func(m *member) bool { return slices.ContainsFunc(m.client.topics, taken) }, now)
			co.updateGroup(g)
		}
	}
}

// dropFormerOwners is for a log that has a partition's new owner, and not yet that the old one has let go.
func (g *group) dropFormerOwners(e *engine.Engine) {
	owners := g.dealer.owners
	for _, m := range g.members {
		for _, h := range m.held {
			if h.since > owners[h.topicPartition].holding(h.topicPartition).since {
				owners[h.topicPartition] = m
			}
		}
	}
	for _, m := range g.members {
		count := len(m.held)
		m.held = slices.DeleteFunc(m.held, func(h holding) bool { return owners[h.topicPartition] != m })
		if len(m.held) < count {
			g.hold(e, m, m.held)
		}
	}
}

// fence gives all members an epoch that they do not know, because a repair may have lost that some of them have left.
func (g *group) fence(e *engine.Engine, now time.Time) {
	g.unsettle(now)
	for _, m := range g.members {
		m.epoch, m.previous = g.generation, epochJoin
		for i := range m.held {
			m.held[i].since = m.epoch
		}
		g.hold(e, m, m.held)
	}
}

func showConsumer(g *engine.KafkaHead, m *engine.KafkaMember) broker.GroupMember {
	_, d := aboutConsumer(m)
	return broker.GroupMember{
		Group: g.Name, ID: string(d.Prefixed()), SessionMs: m.SessionMs, Topics: m.Topics,
		Generation: uint64(g.Generation), Rebalancing: g.Moving || g.Leader != stateStable,
		Shares: func(visit func(string, uint32, bool)) {
			for _, h := range readHoldings(m.Assignment) {
				visit(h.topic, uint32(h.index), !h.revoking)
			}
		},
	}
}
