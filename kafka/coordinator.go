package kafka

import (
	"crypto/rand"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
)

var (
	errUnknownMember = refuse(unknownMemberID, "the group has no such member")
	errGeneration    = refuse(illegalGeneration, "the group is in a different generation")
	errFenced        = refuse(fencedInstanceID, "another member has this instance id now")
	errRebalance     = refuse(rebalanceInProgress, "the group is rebalancing")
	errProtocol      = refuse(inconsistentGroupProtocol, "the member has no protocol in common with the group")
	errGroupsFull    = refuse(groupMaxSizeReached, "there are too many groups or members")
	errMemberSize    = refuse(groupMaxSizeReached, "a member's subscription and assignment are too large for the log")
)

// coordinator holds the groups that have members, on the leader. Any goroutine may use it; it never waits under its
// lock. But large groups keep the lock for many milliseconds, so within a term an event loop only tries to take it, and
// leaves the waiting to the request's goroutine.
type coordinator struct {
	engine         *engine.Engine
	countExpired   func(members int)
	ownCall        func() (log groupLog, cancel func())
	joinDelay      time.Duration // for which a new group waits for more members
	session        time.Duration // of a consumer, whose client cannot choose
	bytesMax       int           // that all members and assignments may take
	memberBytesMax int           // that one member may take in the log

	changes atomic.Uint64 // grows, under the lock, whenever a group may have changed

	mu          sync.Mutex
	groups      map[string][]*group // by name; a list is replaced, never changed
	unsaved     map[string][]*group // those with changes that may not be committed, even if they have ended
	deadlines   deadlines           // has all of groups
	generations *engine.Generations // the log's, and those on their way there
	count       int                 // of groups
	bytes       int                 // that members and assignments take
	term        uint64              // how often the groups were forgotten
	leading     bool
	watching    bool // a check of the deadlines is due
	saving      bool // saveInBackground is at work
	closed      bool

	expelled map[string]time.Time // by group: when a member last committed across a restore in this term
}

// identity is who a request says that it comes from.
type identity struct {
	id       string
	instance *string // of a static member, which keeps its partitions over a restart
	tenant
}

// client is what is known of who joins, besides the request.
type client struct {
	id, host  string
	topics    []string // see subscribed
	jointName string   // of the topics: see Engine.JointName
	claim     claim
}

// claim is a member's broker.GroupClaim. The coordinator releases it.
type claim interface {
	Show(broker.GroupMember)
	Release()
}

func (co *coordinator) each(yield func(*group) bool) {
	for _, list := range co.groups {
		for _, g := range list {
			if !yield(g) {
				return
			}
		}
	}
}

func (co *coordinator) newGroup(name, creatorPrefix string) *group {
	return &group{
		name: name, id: mathrand.Uint64(), creatorPrefix: creatorPrefix, state: stateEmpty,
		pendingMembers: map[string]time.Time{}, joinDelay: co.joinDelay, generations: co.generations,
	}
}

// join returns a channel that gets the answer, at the latest when the group's rebalance ends.
func (co *coordinator) join(req *kmsg.JoinGroupRequest, by tenant, from client) <-chan joined {
	m, answer := newMember(req, by, from), make(chan joined, 1)
	co.mu.Lock()
	defer co.mu.Unlock()
	if !co.leading {
		from.claim.Release()
		answer <- joined{err: broker.ErrNotLeader, member: m.id}
		return answer
	}
	current, isNew := co.groupOf(req.Group, m.identity, false), m.id == ""
	if current != nil && current.removePending(m.id) { // others may have come to read its topics meanwhile
		co.updateGroup(current)
		current, isNew = nil, true
	}
	overlapping := co.overlappingGroups(req.Group, by, current, from.topics)
	g, err := overlapping[0], co.checkJoin(current, m, isNew)
	if err == nil {
		err = checkMerge(overlapping, m, req.ProtocolType)
	}
	if err == nil {
		err = co.admit(g, m, current.former(m), req.Version)
	}
	if err != nil {
		from.claim.Release()
		answer <- joined{err: err, member: m.id}
	} else {
		for _, other := range overlapping[1:] {
			co.mergeGroups(g, other, time.Now())
		}
		g.join(m, req.ProtocolType, answer, time.Now())
	}
	co.updateGroup(g)
	return answer
}

func (co *coordinator) checkJoin(current *group, m *member, isNew bool) (err error) {
	switch {
	case m.sessionTimeout < sessionMin || m.sessionTimeout > sessionMax:
		return refuse(invalidSessionTimeout, "the session timeout must be from %v to %v", sessionMin, sessionMax)
	case !isNew:
		_, err = current.find(m.identity)
	}
	return err
}

// admit checks the limits, and gives a new member its id.
func (co *coordinator) admit(g *group, m, former *member, version int16) error {
	const idFirst = 4 // the version from which on a new member asks for an id before it joins
	added := 0
	size := m.loggedBytes(nil)
	grown := m.joinBytes
	if former != nil { // whose assignment it takes over
		size, grown = size+len(former.assignment), grown-former.joinBytes
	}
	if g.countedBytes == 0 {
		added = 1
	}
	switch {
	case size > co.memberBytesMax:
		return errMemberSize
	case !co.withinLimits(m.prefix, added, grown),
		m.id == "" && former == nil && len(g.members)+len(g.pendingMembers) >= groupMembersMax:
		return errGroupsFull
	case m.id != "":
		return nil
	}
	m.id = m.client.id + "-" + rand.Text()
	if version < idFirst || m.instance != nil {
		return nil
	}
	// A client that gives up on this request would otherwise leave a member behind with each try.
	g.pendingMembers[m.id] = time.Now().Add(m.sessionTimeout)
	return refuse(memberIDRequired, "join again with this id")
}

// updateGroup recounts g's memory, adds g if it is new, and removes g if it is empty.
func (co *coordinator) updateGroup(g *group) {
	co.changes.Add(1)
	size, before := g.size(), g.countedBytes
	co.bytes, g.countedBytes = co.bytes+size-before, size
	list := co.groups[g.name]
	switch {
	case before == 0 && size > 0:
		co.groups[g.name], co.count = append(slices.Clip(list), g), co.count+1
	case before > 0 && size == 0:
		co.groups[g.name] = slices.DeleteFunc(slices.Clone(list), func(other *group) bool { return other == g })
		co.count--
		if len(list) == 1 {
			delete(co.groups, g.name)
		}
	}
	g.publishMembers()
	co.noteChanges(g)
	co.schedule(g)
	co.watch()
}

// member finds a member of the present generation, and renews its session.
func (co *coordinator) member(name string, who identity, generation int32) (*group, *member, error) {
	g := co.groupOf(name, who, false)
	m, err := g.find(who)
	switch {
	case err != nil:
		return nil, nil, err
	case !g.isClassic():
		return nil, nil, errUnknownMember
	case generation != g.generation:
		return nil, nil, errGeneration
	}
	m.lastHeard = time.Now()
	return g, m, nil
}

// sync returns a channel that gets the member's assignment once the group's leader has sent it.
func (co *coordinator) sync(req *kmsg.SyncGroupRequest, by tenant) <-chan synced {
	co.mu.Lock()
	defer co.mu.Unlock()
	answer := make(chan synced, 1)
	switch g, m, err := co.member(req.Group, identity{req.MemberID, req.InstanceID, by}, req.Generation); {
	case err != nil:
		answer <- synced{err: err}
	case req.ProtocolType != nil && *req.ProtocolType != g.protocolType,
		req.Protocol != nil && *req.Protocol != g.protocol:
		answer <- synced{err: errProtocol}
	case g.state == statePreparing:
		answer <- synced{err: errRebalance}
	case g.state == stateStable:
		answer <- synced{nil, g.protocolType, g.protocol, m.assignment}
	default:
		m.refuse(errRebalance)
		m.syncing = answer
		if m == g.members[0] {
			co.assign(g, req.GroupAssignment, by.prefix)
		}
	}
	return answer
}

// assign ends a rebalance with the leader's assignments. If they cannot be kept, all who wait learn why.
func (co *coordinator) assign(g *group, assigned []kmsg.SyncGroupRequestGroupAssignment, prefix string) {
	defer co.updateGroup(g)
	byID := map[string][]byte{}
	size := 0
	largest := 0
	for _, a := range assigned {
		byID[a.MemberID] = a.MemberAssignment
	}
	g.awaited = nil
	for _, m := range g.members {
		byID[m.id] = co.withholdArriving(g, m, byID[m.id])
		size, largest = size+len(byID[m.id]), max(largest, m.loggedBytes(byID[m.id]))
	}
	switch {
	case largest > co.memberBytesMax:
		g.restart(errMemberSize, time.Now())
	case !co.withinLimits(prefix, 0, size):
		g.restart(errGroupsFull, time.Now())
	default:
		g.assign(byID, time.Now())
	}
}

func (co *coordinator) heartbeat(name string, who identity, generation int32) error {
	co.mu.Lock()
	defer co.mu.Unlock()
	g, _, err := co.member(name, who, generation)
	if err == nil {
		co.checkArrivals(g)
	}
	if err == nil && g.state == statePreparing {
		return errRebalance
	}
	return err
}

// checkCommit checks whether who may commit offsets in topics, which are sorted. A non-member may, while the groups
// that it would join have no members.
func (co *coordinator) checkCommit(name string, who identity, generation int32, topics []string) error {
	if !co.leading {
		return broker.ErrNotLeader
	}
	overlapping := co.overlappingGroups(name, who.tenant, co.groupOf(name, who, false), topics)
	switch {
	case generation < 0 && len(overlapping) == 1 && len(overlapping[0].members) == 0:
		return nil
	case len(overlapping) > 1:
		return errUnknownMember
	}
	g, _, err := co.member(name, who, generation)
	if err == nil && g.state == stateCompleting {
		return errRebalance
	}
	return err
}

func (co *coordinator) leave(name string, who identity) error {
	co.mu.Lock()
	defer co.mu.Unlock()
	g := co.groupOf(name, who, who.id == "")
	if g == nil {
		return errUnknownMember
	}
	defer co.updateGroup(g)
	return g.leave(who, time.Now())
}

// EndTerm forgets all groups, and sends those who wait to look for the coordinator again.
func (co *coordinator) EndTerm() {
	co.mu.Lock()
	defer co.mu.Unlock()
	for g := range co.each {
		for _, m := range g.members {
			m.refuse(broker.ErrNotLeader)
			m.client.claim.Release()
		}
		g.assignments.releaseClaims()
		g.slot = 0
	}
	for _, list := range co.unsaved {
		for _, g := range list {
			g.assignments.releaseClaims()
		}
	}
	co.groups = nil
	co.unsaved = nil
	co.deadlines = nil
	co.count = 0
	co.bytes = 0
	co.leading = false
	co.term++
	co.changes.Add(1)
}

// close is EndTerm for good.
func (co *coordinator) close() {
	co.mu.Lock()
	co.closed = true
	co.mu.Unlock()
	co.EndTerm()
}

// list returns the groups that are open to a tenant. Of those with one name, a rebalancing one gives the state.
func (co *coordinator) list(tenantIn func(group string) (tenant, bool)) map[string]kmsg.ListGroupsResponseGroup {
	co.mu.Lock()
	defer co.mu.Unlock()
	all := map[string]kmsg.ListGroupsResponseGroup{}
	for g := range co.each {
		by, allowed := tenantIn(g.name)
		if _, has := all[g.name]; allowed && g.accessibleTo(by) && (!has || g.rebalancing()) {
			listed := kmsg.ListGroupsResponseGroup{
				Group: g.name, ProtocolType: g.protocolType, GroupState: g.state, GroupType: typeClassic,
			}
			if !g.isClassic() {
				listed.ProtocolType, listed.GroupType = consumerProtocol, typeConsumer
			}
			all[g.name] = listed
		}
	}
	return all
}

// describe fills in d with the classic groups of a name that are open to a tenant, and reports whether any group has
// members. As in Kafka, one of consumers is not a classic group that is empty, but none at all.
func (co *coordinator) describe(name string, by tenant, d *kmsg.DescribeGroupsResponseGroup) bool {
	co.mu.Lock()
	defer co.mu.Unlock()
	hasConsumers := false
	for _, g := range co.groups[name] {
		hasConsumers = hasConsumers || (!g.isClassic() && g.accessibleTo(by))
		if !g.isClassic() || !g.accessibleTo(by) || (len(d.Members) > 0 && g.protocolType != d.ProtocolType) {
			continue // a client decodes all members by one type
		}
		if len(d.Members) == 0 || g.rebalancing() {
			d.State, d.ProtocolType = g.state, g.protocolType
		}
		for _, m := range g.members {
			about := kmsg.DescribeGroupsResponseGroupMember{
				MemberID: m.id, InstanceID: m.instance, ClientID: m.client.id, ClientHost: "/" + m.client.host,
			}
			if g.state == stateStable {
				d.Protocol, about.MemberAssignment = g.protocol, m.assignment
				about.ProtocolMetadata, _ = m.metadata(g.protocol)
			}
			d.Members = append(d.Members, about)
		}
	}
	if hasConsumers && len(d.Members) == 0 {
		d.State = stateDead
	}
	return hasConsumers || len(d.Members) > 0
}
