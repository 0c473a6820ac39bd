package kafka

import (
	"cmp"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
)

var (
	errUnknownMember = refuse(unknownMemberID, "the group has no such member")
	errGeneration    = refuse(illegalGeneration, "the group is in a different generation")
	errFenced        = refuse(fencedInstanceID, "another member has this instance id now")
	errRebalance     = refuse(rebalanceInProgress, "the group is rebalancing")
	errProtocol      = refuse(inconsistentGroupProtocol, "the member has no protocol in common with the group")
	errGroupsFull    = refuse(groupMaxSizeReached, "there are too many groups or members")
)

// coordinator holds the groups that have members, on the leader. Any goroutine may use it; it never waits under its
// lock.
type coordinator struct {
	mu       sync.Mutex
	groups   map[string]*group
	bytes    int  // that members and assignments take
	bytesMax int  // of those; 0: groupBytesMax
	watching bool // a check of the deadlines is due
	closed   bool
	began    time.Time // when this node began to coordinate
}

// identity is who a request says that it comes from.
type identity struct {
	id       string
	instance *string // of a static member, which keeps its partitions over a restart
}

// client is what is known of who joins, besides the request.
type client struct {
	id, host string
	topics   []string
}

// join returns a channel that gets the answer, at the latest when the group's rebalance ends.
func (co *coordinator) join(req *kmsg.JoinGroupRequest, from client) <-chan joined {
	co.mu.Lock()
	defer co.mu.Unlock()
	answer := make(chan joined, 1)
	g := co.groups[req.Group]
	if g == nil {
		g = &group{name: req.Group, state: stateEmpty, promised: map[string]time.Time{}}
	}
	m, err := co.admit(g, req, from)
	if err != nil {
		answer <- joined{err: err, member: m.id}
	} else {
		g.join(m, req.ProtocolType, answer, time.Now())
	}
	co.settle(g)
	return answer
}

// admit makes a member of a request. It has an id even if there is an error.
func (co *coordinator) admit(g *group, req *kmsg.JoinGroupRequest, from client) (*member, error) {
	const idFirst = 4 // the version from which on a new member asks for an id before it joins
	m := newMember(req, from)
	_, promised := g.promised[m.id]
	isNew := m.id == "" || promised
	switch {
	case co.closed:
		return m, broker.ErrNotLeader
	case m.session < sessionMin || m.session > sessionMax:
		return m, refuse(invalidSessionTimeout, "the session timeout must be from %v to %v", sessionMin, sessionMax)
	case !isNew:
		if _, err := g.find(m.identity); err != nil {
			return m, err
		}
	}
	switch {
	case !g.accepts(m, req.ProtocolType):
		return m, errProtocol
	case co.bytes+m.size() > cmp.Or(co.bytesMax, groupBytesMax),
		co.groups[g.name] == nil && len(co.groups) >= groupsMax,
		m.id == "" && len(g.members)+len(g.promised) >= groupMembersMax:
		return m, errGroupsFull
	case m.id != "":
		return m, nil
	}
	m.id = m.client.id + "-" + rand.Text()
	if req.Version < idFirst || m.instance != nil {
		return m, nil
	}
	// A client that gives up on this request would otherwise leave a member behind with each try.
	g.promised[m.id] = time.Now().Add(m.session)
	return m, refuse(memberIDRequired, "join again with this id")
}

// settle accounts for a group that has changed, and keeps it only as long as there is somebody in it.
func (co *coordinator) settle(g *group) {
	size := g.size()
	co.bytes, g.counted = co.bytes+size-g.counted, size
	if size == 0 {
		delete(co.groups, g.name)
		return
	}
	if co.groups == nil {
		co.groups = map[string]*group{}
	}
	co.groups[g.name] = g
	if !co.watching {
		co.watching = true
		due := time.Now().Add(groupsCheckEvery)
		time.AfterFunc(groupsCheckEvery, func() { co.check(due, time.Now()) })
	}
}

// check acts on the deadlines that have passed. If it is late, this node stood still, and could hear nobody meanwhile.
func (co *coordinator) check(due, now time.Time) {
	co.mu.Lock()
	defer co.mu.Unlock()
	co.watching = false
	for _, g := range co.groups {
		if late := now.Sub(due); late > groupsCheckLate {
			g.postpone(late)
		}
		g.check(now)
		co.settle(g)
	}
}

// member finds a member of the present generation, and renews its session.
func (co *coordinator) member(name string, who identity, generation int32) (*group, *member, error) {
	g := co.groups[name]
	if g == nil {
		return nil, nil, errUnknownMember
	}
	m, err := g.find(who)
	switch {
	case err != nil:
		return nil, nil, err
	case generation != g.generation:
		return nil, nil, errGeneration
	}
	m.heard = time.Now()
	return g, m, nil
}

// sync returns a channel that gets the member's assignment once the group's leader has sent it.
func (co *coordinator) sync(req *kmsg.SyncGroupRequest) <-chan synced {
	co.mu.Lock()
	defer co.mu.Unlock()
	answer := make(chan synced, 1)
	size := 0
	for _, a := range req.GroupAssignment {
		size += len(a.MemberAssignment)
	}
	switch g, m, err := co.member(req.Group, identity{req.MemberID, req.InstanceID}, req.Generation); {
	case err != nil:
		answer <- synced{err: err}
	case req.ProtocolType != nil && *req.ProtocolType != g.protocolType,
		req.Protocol != nil && *req.Protocol != g.protocol:
		answer <- synced{err: errProtocol}
	case co.bytes+size > cmp.Or(co.bytesMax, groupBytesMax):
		answer <- synced{err: errGroupsFull}
	default:
		g.sync(m, req.GroupAssignment, answer, time.Now())
		if size > 0 {
			co.settle(g)
		}
	}
	return answer
}

func (co *coordinator) heartbeat(name string, who identity, generation int32) error {
	co.mu.Lock()
	defer co.mu.Unlock()
	g, _, err := co.member(name, who, generation)
	if err == nil && g.state == statePreparing {
		return errRebalance
	}
	return err
}

// checkCommit checks whether who may commit offsets. A non-member may, while the group has no members.
//
// So may the previous leader's members, until the group has re-formed. Nobody else has their partitions, and they would
// otherwise reprocess everything since the failover.
func (co *coordinator) checkCommit(name string, who identity, generation int32) error {
	co.mu.Lock()
	defer co.mu.Unlock()
	switch g := co.groups[name]; {
	case generation < 0 && (g == nil || len(g.members) == 0):
		return nil
	case generation > 0 && (g == nil || g.generation == 0) && time.Since(co.began) < formerMembersFor:
		return nil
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
	g := co.groups[name]
	if g == nil {
		return errUnknownMember
	}
	defer co.settle(g)
	return g.leave(who, time.Now())
}

// reset forgets all groups, and sends those who wait to look for the coordinator again.
func (co *coordinator) reset() {
	co.mu.Lock()
	defer co.mu.Unlock()
	for _, g := range co.groups {
		for _, m := range g.members {
			m.refuse(broker.ErrNotLeader)
		}
	}
	co.groups, co.bytes, co.began = nil, 0, time.Now()
}

// close is reset for good.
func (co *coordinator) close() {
	co.mu.Lock()
	co.closed = true
	co.mu.Unlock()
	co.reset()
}

func (co *coordinator) hasMembers(name string) bool {
	co.mu.Lock()
	defer co.mu.Unlock()
	g := co.groups[name]
	return g != nil && len(g.members) > 0
}

// topics are those that a group's members read.
func (co *coordinator) topics(name string) []string {
	co.mu.Lock()
	defer co.mu.Unlock()
	g := co.groups[name]
	if g == nil {
		return nil
	}
	var all []string
	for i, m := range g.members {
		if i == 0 || !slices.Equal(m.client.topics, g.members[i-1].client.topics) {
			all = append(all, m.client.topics...)
		}
	}
	return all
}

func (co *coordinator) list() map[string]kmsg.ListGroupsResponseGroup {
	co.mu.Lock()
	defer co.mu.Unlock()
	all := map[string]kmsg.ListGroupsResponseGroup{}
	for name, g := range co.groups {
		all[name] = kmsg.ListGroupsResponseGroup{Group: name, ProtocolType: g.protocolType, GroupState: g.state}
	}
	return all
}

// describe fills in d, if the group has members.
func (co *coordinator) describe(name string, d *kmsg.DescribeGroupsResponseGroup) bool {
	co.mu.Lock()
	defer co.mu.Unlock()
	g := co.groups[name]
	if g == nil || len(g.members) == 0 {
		return false
	}
	d.State, d.ProtocolType = g.state, g.protocolType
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
	return true
}
