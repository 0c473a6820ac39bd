package kafka

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
)

// The coordinator changes a group in memory, and the log follows. A member is in the log from its first generation
// until it is gone, and a new leader goes on from there with fresh sessions. This is safe because no client learns of a
// change before it is committed: every answer waits for save, except that a member of the present generation goes on.
//
// A change that is too large for one command takes several. All but the last say that the group is rebalancing, so a
// leader that finds only some of them has the members join again. Consumers need not: see recoverConsumers.

// groupLog is the coordinator's part of a broker.Call.
type groupLog interface {
	WriteKafkaGroup(broker.KafkaStep) error
}

// logged is how far the log has followed a group.
type logged struct {
	head   engine.KafkaHead // of the last command
	gone   []string         // members that the log may still have
	writes int              // commands so far
}

// Coordinate has the sessions of Kafka's members end on a node that serves no Kafka clients.
func Coordinate(b *broker.Broker) { new(coordinator).attach(b, Options{}) }

func (co *coordinator) attach(b *broker.Broker, o Options) {
	co.engine = b.Engine()
	co.joinDelay = o.JoinDelay
	co.session = o.Session
	co.countExpired = b.CountExpiredMembers
	co.bytesMax, co.memberBytesMax = b.Options().Memory.Share(groupBytesMax), b.CommandBytesMax()-headBytesMax
	co.ownCall = func() (groupLog, func()) { return b.OwnCall() }
	b.SetCoordinator(co)
}

// BeginTerm implements broker.Coordinator.
func (co *coordinator) BeginTerm() {
	co.mu.Lock()
	defer co.mu.Unlock()
	if co.closed {
		return
	}
	all, now := co.engine.KafkaGroups(), time.Now()
	co.leading = true
	co.generations = all.Generations()
	co.groups, co.unsaved = map[string][]*group{}, map[string][]*group{}
	for _, from := range all.All() {
		co.updateGroup(co.load(from, now))
	}
	co.recoverConsumers(now)
	co.markLoaded()
}

func (co *coordinator) load(from *engine.KafkaGroup, now time.Time) *group {
	g := co.newGroup(from.Name, from.Members[0].Prefix)
	g.id = from.ID
	g.generation = from.Generation
	g.protocolType = from.ProtocolType
	g.protocol = from.Protocol
	if isConsumerGroup(&from.KafkaHead) {
		co.loadConsumers(g, from, now)
		return g
	}
	for _, saved := range from.Members {
		req := &kmsg.JoinGroupRequest{
			MemberID: saved.ID, InstanceID: saved.Instance, ProtocolType: from.ProtocolType,
			SessionTimeoutMillis: int32(saved.SessionMs), RebalanceTimeoutMillis: int32(saved.RebalanceMs),
		}
		m := newMember(req, tenant{prefix: saved.Prefix},
			client{saved.ClientID, saved.Host, saved.Topics, co.engine.JointName(saved.Topics), noClaim{}})
		m.addProtocols(saved.Protocols...)
		m.assignment = saved.Assignment
		m.lastHeard = now
		m.inGeneration = true
		m.written = true
		g.members = append(g.members, m)
	}
	g.electLeader(func(m *member) bool { return m.id == from.Leader })
	g.state = stateStable
	if from.Moving {
		g.enter(statePreparing, now)
	}
	g.logged.head = g.head()
	co.recoverAwaited(g)
	return g
}

// noClaim is the claim of a consumer, or of a member that has not joined in this term. The broker finds it in the log.
type noClaim struct{}

func (noClaim) Show(broker.GroupMember) {}
func (noClaim) Release()                {}

// Show implements broker.Coordinator.
func (*coordinator) Show(g *engine.KafkaHead, m *engine.KafkaMember) broker.GroupMember {
	if isConsumerGroup(g) {
		return showConsumer(g, m)
	}
	return describeMember(*g, m)
}

func describeMember(g engine.KafkaHead, m *engine.KafkaMember) broker.GroupMember {
	assignment := m.Assignment
	return broker.GroupMember{
		Group: g.Name, ID: m.ID, SessionMs: m.SessionMs, Topics: m.Topics,
		Generation: uint64(g.Generation), Rebalancing: g.Moving,
		Shares: func(visit func(string, uint32, bool)) {
			if g.ProtocolType == consumerProtocol {
				eachAssigned(assignment, visit)
			}
		},
	}
}

func (g *group) head() engine.KafkaHead {
	h := engine.KafkaHead{
		Name: g.name, ID: g.id, Generation: g.generation, Moving: g.state != stateStable,
		ProtocolType: g.protocolType, Protocol: g.protocol,
	}
	switch {
	case !g.isClassic(): // It has no leader, and goes on after a failover in any state.
		h.Moving, h.Leader = false, g.state
	case !h.Moving:
		h.Leader = g.members[0].id
	}
	return h
}

func (m *member) record() *engine.KafkaMember {
	return &engine.KafkaMember{
		ID: m.loggedID(), Prefix: m.prefix, ClientID: m.client.id, Host: m.client.host, Instance: m.instance,
		SessionMs: uint32(m.sessionTimeout.Milliseconds()), RebalanceMs: uint32(m.rebalanceTimeout.Milliseconds()),
		Topics: m.client.topics, Protocols: m.protocols, Assignment: m.assignment,
	}
}

func (m *member) loggedID() string {
	if m.consumer != nil {
		return m.logID
	}
	return m.id
}

// loggedBytes is the most that m takes in a command with an assignment, apart from what headBytesMax covers.
func (m *member) loggedBytes(assignment []byte) int {
	const lengthBytes = 3
	size := len(text(m.instance)) + len(assignment)
	for _, topic := range m.client.topics {
		size += lengthBytes + len(topic)
	}
	for _, p := range m.protocols {
		size += 2*lengthBytes + len(p.Name) + len(p.Metadata)
	}
	return size
}

// drop notes that m is no longer a member under its id.
func (g *group) drop(m *member) {
	if m.written {
		g.logged.gone = append(g.logged.gone, m.loggedID())
	}
	if !g.isClassic() {
		g.assignments.releasePartitions(m)
		g.assignments.targetCount -= len(m.target)
	}
}

// changed reports whether the log needs another command.
func (g *group) changed() bool {
	return len(g.logged.gone) > 0 || (g.generation > 0 && len(g.members) > 0 && g.head() != g.logged.head) ||
		slices.ContainsFunc(g.members, (*member).changed)
}

func (m *member) changed() bool { return m.inGeneration && m.dirty }

// write puts the next changes into a command.
func (g *group) write(open engine.Opener, bytes int) error {
	c := engine.KafkaChange{KafkaGroup: engine.KafkaGroup{KafkaHead: g.head()}}
	used, complete := 0, true
	fits := func(size int) bool { // a static member's new id goes with the end of its old one, however large it is
		complete = complete && (used+size <= bytes || used <= memberBytes)
		used += size
		return complete
	}
	for _, id := range g.logged.gone {
		if fits(memberBytes) {
			c.Gone = append(c.Gone, id)
		}
	}
	var written []*member
	for _, m := range g.members {
		if m.changed() && fits(m.size()) {
			c.Members, written = append(c.Members, m.record()), append(written, m)
		}
	}
	c.Moving = c.Moving || (!complete && (g.isClassic() || g.logged.head.Moving))
	if err := c.Write(open); err != nil {
		return err
	}
	g.logged = logged{c.KafkaHead, g.logged.gone[len(c.Gone):], g.logged.writes + 1}
	for _, m := range written {
		m.dirty, m.written = false, true
	}
	return nil
}

// noteChanges has save write what has changed in g. Clients keep trying while the log refuses, so a group that came and
// went meanwhile must leave nothing behind.
func (co *coordinator) noteChanges(g *group) {
	switch {
	case !slices.Contains(co.unsaved[g.name], g):
		if g.changed() {
			co.unsaved[g.name] = append(co.unsaved[g.name], g)
		} else {
			g.assignments.releaseClaims()
		}
	case g.logged.writes == 0 && !g.changed():
		co.noteSaved(g)
	}
}

func (co *coordinator) noteSaved(g *group) {
	g.assignments.releaseClaims()
	co.unsaved[g.name] = slices.DeleteFunc(co.unsaved[g.name], func(other *group) bool { return other == g })
	if len(co.unsaved[g.name]) == 0 {
		delete(co.unsaved, g.name)
	}
}

// currentTerm returns what save needs to tell that the groups are still the same.
func (co *coordinator) currentTerm() (uint64, error) {
	co.mu.Lock()
	defer co.mu.Unlock()
	return co.term, co.checkTerm(co.term)
}

func (co *coordinator) checkTerm(term uint64) error {
	if !co.leading || term != co.term {
		return broker.ErrNotLeader
	}
	return nil
}

// save returns once all that has happened to the groups of a name in a term is committed.
func (co *coordinator) save(log groupLog, name string, term uint64) error {
	co.mu.Lock()
	groups, err := slices.Clone(co.unsaved[name]), co.checkTerm(term)
	co.mu.Unlock()
	for ; err == nil && len(groups) > 0; groups = groups[1:] {
		err = co.saveGroup(log, groups[0], term)
	}
	if err != nil {
		co.noteSaveFailed(name)
	}
	return err
}

func (co *coordinator) noteSaveFailed(name string) {
	co.mu.Lock()
	defer co.mu.Unlock()
	for _, g := range co.groups[name] {
		if !g.isClassic() {
			g.assignments.saveFailed = true
			co.schedule(g)
		}
	}
}

func (co *coordinator) saveGroup(log groupLog, g *group, term uint64) error {
	for {
		writes, more := 0, true
		err := log.WriteKafkaGroup(func(open engine.Opener, bytes int) error {
			if !co.mu.TryLock() { // This runs on an event loop. The caller waits for the lock below.
				more = true
				return nil
			}
			defer co.mu.Unlock()
			err := co.checkTerm(term)
			if err == nil && g.changed() {
				err = g.write(open, bytes)
			}
			more, writes = g.changed(), g.logged.writes
			return err
		})
		if err != nil {
			return err
		}
		co.mu.Lock()
		if !more && term == co.term && writes == g.logged.writes && !g.changed() {
			co.noteSaved(g)
		}
		co.mu.Unlock()
		if !more {
			return nil
		}
	}
}

// saveInBackground saves the changes that no request may be waiting for, such as the end of a session. What fails now
// is tried again at the next check.
func (co *coordinator) saveInBackground() {
	if co.saving || len(co.unsaved) == 0 {
		return
	}
	co.saving = true
	names, term := slices.Collect(maps.Keys(co.unsaved)), co.term
	go func() {
		log, cancel := co.ownCall()
		defer cancel()
		for _, name := range names {
			if co.save(log, name, term) != nil {
				break
			}
		}
		co.mu.Lock()
		defer co.mu.Unlock()
		co.saving = false
	}()
}
