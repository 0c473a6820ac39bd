package kafka

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/engine"
)

// The states of a group, by Kafka's names.
//
//	Empty ─join─▶ Preparing ─all have joined─▶ Completing ─the leader's sync─▶ Stable
//	                  ▲───────── somebody joins, leaves or is silent ─────────────┘
const (
	stateEmpty      = "Empty"
	statePreparing  = "PreparingRebalance"
	stateCompleting = "CompletingRebalance"
	stateStable     = "Stable"
	stateDead       = "Dead" // of a group that does not exist
)

// group is a group of Kafka's clients. In the classic protocol, which this file has, one of its members, the leader,
// decides who reads what; the coordinator only collects the subscriptions and distributes the result. It is used under
// the coordinator's lock.
type group struct {
	name                   string
	id                     uint64 // in the log
	creatorPrefix          string // the prefix of the token that came first
	state                  string
	generation             int32
	protocolType, protocol string
	members                []*member            // the first is the leader
	pendingMembers         map[string]time.Time // ids that were given and have not joined yet, until when they may
	assignments            *assignmentState     // nil in the classic protocol
	awaited                []string             // arriving topics that were taken out of the assignments

	joinDelay           time.Duration
	generations         *engine.Generations // the coordinator's
	logged              logged
	notBefore, deadline time.Time // for the present step of a rebalance to end
	countedBytes        int       // in coordinator.bytes
	checkAt             time.Time // see firstDeadline
	slot                int       // in coordinator.deadlines, from 1; 0: it is not there
}

func (g *group) isClassic() bool { return g.assignments == nil }

type member struct {
	identity
	*consumer           // nil in the classic protocol
	client              client
	protocols           []engine.KafkaProtocol // best first
	sessionTimeout      time.Duration
	rebalanceTimeout    time.Duration
	joinBytes           int // bytes
	lastHeard           time.Time
	assignment          []byte
	inGeneration        bool   // it has been in a generation, so it belongs in the log
	loaded              bool   // the log had it when this term began
	written             bool   // a command has added it under this id
	dirty               bool   // the log does not have it like this
	canSkipAssignment   bool   // it knows how to lead without assigning (KIP-814)
	publishedState      string // the group's, when the member was last shown to the broker
	publishedGeneration int32

	// Where it waits for an answer. Meanwhile its session does not end.
	joining chan<- joined
	syncing chan<- synced
}

type joined struct {
	err                      error
	member, leader, protocol string
	generation               int32
	members                  []kmsg.JoinGroupResponseMember // for the leader
	skip                     bool                           // the leader is not to assign
}

type synced struct {
	err                    error
	protocolType, protocol string
	assignment             []byte
}

// newMember copies what it needs: a slice of the request would keep all of it in memory.
func newMember(req *kmsg.JoinGroupRequest, by tenant, from client) *member {
	const skipsFrom = 9 // the version
	from.id = shortClientID(from.id)
	m := &member{
		identity: identity{req.MemberID, req.InstanceID, by}, client: from,
		sessionTimeout:   time.Duration(req.SessionTimeoutMillis) * time.Millisecond,
		rebalanceTimeout: time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond,
		joinBytes:        memberBytes + len(text(req.InstanceID)) + len(req.ProtocolType) + textBytes*len(from.topics),
	}
	m.canSkipAssignment = req.Version >= skipsFrom
	if m.rebalanceTimeout <= 0 {
		m.rebalanceTimeout = m.sessionTimeout
	}
	for _, p := range req.Protocols {
		m.addProtocols(engine.KafkaProtocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
	}
	return m
}

func shortClientID(id string) string {
	return strings.Clone(strings.ToValidUTF8(id[:min(len(id), clientIDMax)], ""))
}

func (m *member) addProtocols(protocols ...engine.KafkaProtocol) {
	for _, p := range protocols {
		m.protocols = append(m.protocols, p)
		m.joinBytes += memberBytes + len(p.Name) + 2*len(p.Metadata)
	}
}

func (m *member) size() int { return m.joinBytes + len(m.assignment) }

func (m *member) metadata(protocol string) ([]byte, bool) {
	for _, p := range m.protocols {
		if p.Name == protocol {
			return p.Metadata, true
		}
	}
	return nil, false
}

// refuse ends the member's waits.
func (m *member) refuse(err error) {
	if m.joining != nil {
		m.joining <- joined{err: err, member: m.id}
	}
	if m.syncing != nil {
		m.syncing <- synced{err: err}
	}
	m.joining, m.syncing = nil, nil
}

func (g *group) size() int {
	size := memberBytes * len(g.pendingMembers)
	for _, m := range g.members {
		size += m.size()
	}
	if a := g.assignments; a != nil && len(g.members) > 0 {
		size += partitionBytes * max(a.targetCount, len(a.owners))
	}
	return size
}

// index is the place of the member that who is, or replaces; -1 if there is none.
func (g *group) index(who identity) int {
	return slices.IndexFunc(g.members, func(m *member) bool {
		if who.instance != nil {
			return m.instance != nil && *m.instance == *who.instance
		}
		return m.id == who.id
	})
}

// former returns the member that m would replace, or nil.
func (g *group) former(m *member) *member {
	if g == nil || g.index(m.identity) < 0 {
		return nil
	}
	return g.members[g.index(m.identity)]
}

// electLeader makes the first member that matches the leader.
func (g *group) electLeader(matches func(*member) bool) {
	if i := slices.IndexFunc(g.members, matches); i > 0 {
		g.members[0], g.members[i] = g.members[i], g.members[0]
	}
}

func (g *group) find(who identity) (*member, error) {
	if g == nil {
		return nil, errUnknownMember
	}
	switch i := g.index(who); {
	case i < 0:
		return nil, errUnknownMember
	case g.members[i].id != who.id:
		return nil, errFenced
	default:
		return g.members[i], nil
	}
}

// accepts reports whether m has a protocol that all others have.
func (g *group) accepts(m *member, protocolType string) bool {
	const protocolsMax = 32
	if protocolType == "" || len(protocolType) > protocolNameMax || len(m.protocols) > protocolsMax ||
		slices.ContainsFunc(m.protocols, func(p engine.KafkaProtocol) bool { return len(p.Name) > protocolNameMax }) {
		return false
	}
	own := g.index(m.identity)
	common := func(p engine.KafkaProtocol) bool { return g.allSupport(p.Name, own) }
	return slices.ContainsFunc(m.protocols, common)
}

// allSupport reports whether all members have a protocol, but for the one at index except.
func (g *group) allSupport(protocol string, except int) bool {
	for i, m := range g.members {
		if _, has := m.metadata(protocol); !has && i != except {
			return false
		}
	}
	return true
}

// join adds m, or puts it in the place of its former self. That starts a rebalance unless nothing has changed.
func (g *group) join(m *member, protocolType string, answer chan<- joined, now time.Time) {
	g.protocolType, m.lastHeard = protocolType, now
	for _, other := range g.members {
		if !m.client.within(other.tenant) { // it could become the leader, and be told of m
			other.refuse(errGroupAccess)
		}
	}
	i := g.index(m.identity)
	if i < 0 {
		m.joining = answer
		m.dirty = true
		g.members = append(g.members, m)
		g.rebalance(now)
		return
	}
	old := g.members[i]
	restarted := old.id != m.id
	if restarted {
		old.refuse(errFenced)
		g.drop(old)
	}
	old.refuse(errRebalance)
	old.client.claim.Release()
	g.members[i], m.assignment = m, old.assignment
	_, hasProtocol := m.metadata(g.protocol)
	same := slices.EqualFunc(m.protocols, old.protocols, func(a, b engine.KafkaProtocol) bool {
		return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
	})
	m.inGeneration, m.written = old.inGeneration, old.written && !restarted
	m.loaded = old.loaded && !restarted // With a cooperative assignor it keeps its positions.
	m.dirty = old.dirty || restarted || !same || m.sessionTimeout != old.sessionTimeout
	switch {
	case restarted && g.state == stateStable && hasProtocol && slices.Equal(m.client.topics, old.client.topics):
		got := g.joined(m)
		got.skip = i == 0 && m.canSkipAssignment
		if i == 0 && !m.canSkipAssignment { // told that it leads, it would assign anew
			got.leader, got.members = old.id, nil
		}
		answer <- got
	case !restarted && same && (g.state == stateCompleting || (g.state == stateStable && i > 0)):
		answer <- g.joined(m) // it has missed the answer; a leader joins again to have a rebalance
	default:
		m.joining = answer
		g.rebalance(now)
	}
}

// rebalance has all members join again, unless they are at it. A consumer group only gets a new target assignment.
func (g *group) rebalance(now time.Time) {
	if !g.isClassic() {
		g.bumpGroupEpoch(now)
		return
	}
	if g.state != statePreparing {
		g.notBefore = now
		if g.state == stateEmpty {
			g.notBefore = now.Add(g.joinDelay)
		}
		for _, m := range g.members {
			if m.syncing != nil {
				m.refuse(errRebalance)
				m.lastHeard = now
			}
		}
		g.enter(statePreparing, now)
	}
	g.completeJoin(now)
}

// restart has all members join again, even those who wait for an answer.
func (g *group) restart(err error, now time.Time) {
	for _, m := range g.members {
		m.refuse(err)
		m.lastHeard = now
	}
	g.enter(statePreparing, now)
}

// enter begins a step of a rebalance, which may take as long as the most patient member allows.
func (g *group) enter(state string, now time.Time) {
	longest := time.Duration(0)
	for _, m := range g.members {
		longest = max(longest, m.rebalanceTimeout)
	}
	g.state, g.deadline = state, now.Add(longest)
}

// completeJoin begins the next generation if all members have joined. After the deadline, static members are in it
// without that.
func (g *group) completeJoin(now time.Time) {
	late := now.After(g.deadline)
	joins := func(m *member) bool { return m.joining != nil }
	awaited := func(m *member) bool { return !joins(m) && (m.instance == nil || !late) }
	switch {
	case len(g.members) == 0:
		g.state = stateEmpty
		return
	case now.Before(g.notBefore) && !late, slices.ContainsFunc(g.members, awaited):
		return
	case !slices.ContainsFunc(g.members, joins): // nobody could lead
		g.enter(statePreparing, now)
		return
	}
	g.electLeader(joins)
	g.nextGeneration()
	g.protocol = g.vote()
	g.enter(stateCompleting, now)
	for _, m := range g.members {
		m.inGeneration = true
		m.assignment = nil
		if joins(m) {
			m.joining <- g.joined(m)
			m.joining, m.lastHeard = nil, now
		}
	}
}

// nextGeneration goes beyond all that a new member may have seen in an earlier group of this name.
func (g *group) nextGeneration() {
	for _, m := range g.members {
		if !m.inGeneration {
			g.generation = max(g.generation, *g.generations.Of(g.name, m.prefix))
		}
	}
	g.generation = g.generation%math.MaxInt32 + 1
	for _, m := range g.members {
		highest := g.generations.Of(g.name, m.prefix)
		*highest = max(*highest, g.generation)
	}
}

// vote finds the protocol that most members like best, of those that all have.
func (g *group) vote() (winner string) {
	votes := map[string]int{}
	for _, p := range g.members[0].protocols {
		if g.allSupport(p.Name, -1) {
			votes[p.Name] = 0
		}
	}
	most := 0
	for _, m := range g.members {
		for _, p := range m.protocols {
			if n, common := votes[p.Name]; common {
				votes[p.Name]++
				if n == most {
					winner, most = p.Name, n+1
				}
				break
			}
		}
	}
	return winner
}

func (g *group) joined(m *member) joined {
	got := joined{member: m.id, leader: g.members[0].id, protocol: g.protocol, generation: g.generation}
	if m != g.members[0] {
		return got
	}
	for _, other := range g.members {
		metadata, _ := other.metadata(g.protocol)
		got.members = append(got.members,
			kmsg.JoinGroupResponseMember{MemberID: other.id, InstanceID: other.instance, ProtocolMetadata: metadata})
	}
	return got
}

// assign gives the members their assignments.
func (g *group) assign(byID map[string][]byte, now time.Time) {
	g.state = stateStable
	for _, m := range g.members {
		m.assignment = bytes.Clone(byID[m.id])
		m.dirty = true
		if m.syncing != nil {
			m.syncing <- synced{nil, g.protocolType, g.protocol, m.assignment}
			m.syncing, m.lastHeard = nil, now
		}
	}
}

func (g *group) rebalancing() bool { return g.state != stateStable && g.state != stateEmpty }

// publishMembers tells the broker what has changed about the members. Consumers are shown from the log alone.
func (g *group) publishMembers() {
	for _, m := range g.members {
		if m.consumer != nil || (m.publishedState == g.state && m.publishedGeneration == g.generation) {
			continue
		}
		m.publishedState, m.publishedGeneration = g.state, g.generation
		m.client.claim.Show(describeMember(g.head(), m.record()))
	}
}

// removePending reports whether an id was promised, and takes the promise back.
func (g *group) removePending(id string) bool {
	_, promised := g.pendingMembers[id]
	delete(g.pendingMembers, id)
	return promised
}

func (g *group) leave(who identity, now time.Time) error {
	if g.removePending(who.id) {
		return nil
	}
	if i := g.index(who); i >= 0 && who.id == "" { // an operator removes a static member
		who.id = g.members[i].id
	}
	leaving, err := g.find(who)
	if err == nil {
		g.remove(func(m *member) bool { return m == leaving }, now)
	}
	return err
}

func (g *group) remove(gone func(*member) bool, now time.Time) {
	before := len(g.members)
	g.members = slices.DeleteFunc(g.members, func(m *member) bool {
		if !gone(m) {
			return false
		}
		m.refuse(errUnknownMember)
		g.drop(m)
		m.client.claim.Release()
		return true
	})
	if len(g.members) < before {
		g.rebalance(now)
	}
}

// postpone gives the members more time.
func (g *group) postpone(by time.Duration) {
	g.deadline = g.deadline.Add(by)
	for _, m := range g.members {
		m.lastHeard = m.lastHeard.Add(by)
		if m.consumer != nil {
			m.revocationDeadline = m.revocationDeadline.Add(by)
		}
	}
}

// check removes the members whose sessions are over, and those that a rebalance has waited for in vain. A static
// member that does not join stays until its session is over. It returns how many sessions have ended.
func (g *group) check(now time.Time) (expired int) {
	maps.DeleteFunc(g.pendingMembers, func(_ string, until time.Time) bool { return now.After(until) })
	g.extendRevocationDeadlines(now)
	late := g.state != stateStable && now.After(g.deadline)
	g.remove(func(m *member) bool {
		switch {
		case m.joining != nil || m.syncing != nil:
			return false
		case now.Sub(m.lastHeard) > m.sessionTimeout:
			expired++
			return true
		case m.consumer != nil:
			return now.After(m.revocationDeadline) && m.revoking()
		}
		return late && (m.instance == nil || g.state == stateCompleting)
	}, now)
	if g.state == statePreparing {
		g.completeJoin(now)
	}
	return expired
}
