package kafka

import (
	"cmp"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
)

// A consumer is a member that speaks Kafka's newer protocol (KIP-848). It has one request, the heartbeat, with which it
// joins, subscribes, learns its partitions, gives them up and leaves. Its group is a group like the classic ones, in
// the log too, but has a dealer in place of a leader. This file has who is in the group, and coordinator_handover.go
// has who reads what.

// The epochs with which a consumer joins, leaves, and leaves for a restart that keeps its partitions.
const epochJoin, epochLeave, epochAway = 0, -1, -2

var (
	errEpoch      = refuse(fencedMemberEpoch, "the member has missed a change: it must give up all and join again")
	errStaleEpoch = refuse(staleMemberEpoch, "the member has another epoch now")
	errUnreleased = refuse(unreleasedInstanceID, "another member has this instance id, and has not left")
	errNotLogged  = refuse(coordinatorNotAvailable, "the group cannot be stored until every node has been heard from")
	errLogBehind  = refuse(coordinatorNotAvailable, "the log has not taken the group's earlier changes")
	errOldCommit  = refuse(unsupportedVersion, "a member with group.protocol=consumer must commit in version 9")
	errOldNode    = refuse(unsupportedVersion,
		"group.protocol=consumer needs every node upgraded: until then, use group.protocol=classic")
	errSilentNode = refuse(unsupportedVersion, "group.protocol=consumer needs to know every node's release, "+
		"and one is silent: start or remove it, or use group.protocol=classic")
	errClassicGroup = refuse(inconsistentGroupProtocol,
		"the group has members with group.protocol=classic: stop them all before you change the protocol")
	errConsumerGroup = refuse(inconsistentGroupProtocol,
		"the group has members with group.protocol=consumer: stop them all before you change the protocol")
)

// consumer is what such a member has besides.
type consumer struct {
	key string // its id in the log. Clients choose theirs, so two tenants may have the same
	interest
	wanted   []string // the topics that its interest comes to, sorted; see subscribed if there are none
	resolved resolution

	epoch, previous int32
	away            bool      // it is static, and has left for a restart
	held            []holding // sorted
	target          []share   // sorted
	settled         bool      // it holds its target, and nothing else
	revokeBy        time.Time // while it is to give up partitions
}

// interest is what a consumer has asked for.
type interest struct {
	names                   []string // sorted
	pattern, assignor, rack string
}

// with returns i as a heartbeat leaves it. Clients send only what has changed.
func (i interest) with(req *kmsg.ConsumerGroupHeartbeatRequest) interest {
	if req.SubscribedTopicNames != nil {
		i.names = slices.Clone(slices.Compact(slices.Sorted(slices.Values(req.SubscribedTopicNames))))
	}
	i.pattern = *cmp.Or(req.SubscribedTopicRegex, &i.pattern)
	i.assignor, i.rack = *cmp.Or(req.ServerAssignor, &i.assignor), *cmp.Or(req.RackID, &i.rack)
	return i
}

func (i interest) sameTopics(other interest) bool {
	return i.pattern == other.pattern && slices.Equal(i.names, other.names)
}

func (i interest) equal(other interest) bool {
	return i.sameTopics(other) && i.assignor == other.assignor && i.rack == other.rack
}

// resolution says when a pattern was last matched against the topics.
type resolution struct {
	topicChanges uint64    // Engine.TopicChanges before that
	notBefore    time.Time // for the next time
}

// renewal is a subscription that may have changed. It is completed outside the lock, since that can take long.
type renewal struct {
	interest
	resolved resolution
	wanted   []string
	claim    claim // of wanted; nil if the member has these topics already
}

// beaten is the answer to a consumer's heartbeat.
type beaten struct {
	err      error
	epoch    int32
	interval time.Duration
	assigned []share // nil: the member knows them
	mustSave bool    // the answer tells of something that may not be committed yet
}

// consumerOf finds a consumer by its instance id, or if there is none by its id.
func (co *coordinator) consumerOf(name string, who identity) (*group, *member) {
	matches := func(m *member) bool {
		if who.instance != nil {
			return m.instance != nil && *m.instance == *who.instance && m.prefix == who.prefix
		}
		return m.id == who.id && m.prefix == who.prefix
	}
	for _, g := range co.groups[name] {
		if g.dealer == nil {
			continue
		}
		if i := slices.IndexFunc(g.members, matches); i >= 0 {
			return g, g.members[i]
		}
	}
	return nil, nil
}

// renewalFor returns what the caller must complete for a heartbeat, or nil if the subscription stays as it is.
func (co *coordinator) renewalFor(req *kmsg.ConsumerGroupHeartbeatRequest, who identity) *renewal {
	if req.MemberEpoch == epochJoin {
		return &renewal{interest: interest{}.with(req)}
	}
	co.mu.Lock()
	defer co.mu.Unlock()
	_, m := co.consumerOf(req.Group, who)
	if m == nil || req.MemberEpoch < 0 {
		return nil
	}
	next := m.interest.with(req)
	outdated := m.pattern != "" && m.resolved.topicChanges != co.engine.TopicChanges() &&
		!time.Now().Before(m.resolved.notBefore)
	if next.equal(m.interest) && !outdated && rebalanceTimeout(req, m) == m.rebalance {
		return nil
	}
	return &renewal{interest: next, wanted: m.wanted}
}

func rebalanceTimeout(req *kmsg.ConsumerGroupHeartbeatRequest, m *member) time.Duration {
	if req.RebalanceTimeoutMillis <= 0 {
		return cmp.Or(m.rebalance, m.session)
	}
	return time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond
}

// consumerBeat serves a heartbeat, and takes over the renewal's claim.
func (co *coordinator) consumerBeat(
	req *kmsg.ConsumerGroupHeartbeatRequest, who identity, from client, r *renewal,
) beaten {
	co.mu.Lock()
	defer co.mu.Unlock()
	defer func() {
		if r != nil && r.claim != nil {
			r.claim.Release()
		}
	}()
	now, joins := time.Now(), req.MemberEpoch == epochJoin
	g, m, err := co.checkConsumer(req, who)
	if err == nil && m != nil {
		m.lastHeard = now
	}
	if err == nil && r != nil {
		g, m, err = co.subscribe(g, m, req, who, from, r, now)
	}
	if err != nil {
		return beaten{err: err, mustSave: true}
	}
	if req.MemberEpoch < 0 {
		co.depart(g, m, req.MemberEpoch, now)
		return beaten{epoch: req.MemberEpoch, mustSave: true}
	}
	changed, missed := g.refresh(co.engine, now) || r != nil, req.MemberEpoch != m.epoch
	if joins || !missed { // Otherwise what it says that it owns is from before an answer that was lost.
		var moved bool
		moved, err = co.handOver(g, m, req, now)
		changed, missed = changed || moved, missed || moved
	}
	if err != nil && (joins || len(m.held) == 0) { // Its target would keep memory that the groups do not have.
		g.remove(func(other *member) bool { return other == m }, now)
	}
	if changed || err != nil {
		g.review()
		co.updateGroup(g)
	}
	got := beaten{err: err, epoch: m.epoch, interval: heartbeatEvery}
	if !m.settled && now.Sub(g.dealer.changedAt) < heartbeatsQuickFor {
		got.interval = heartbeatQuickEvery
	}
	if missed || m.revoking() || saysAll(req) {
		got.assigned = m.assigned()
	}
	got.mustSave = err != nil || r != nil || got.assigned != nil
	return got
}

// saysAll reports whether a heartbeat has every field, as it does after an error.
func saysAll(req *kmsg.ConsumerGroupHeartbeatRequest) bool {
	return req.RebalanceTimeoutMillis != none && req.Topics != nil &&
		(req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil)
}

// checkConsumer returns the member that a heartbeat is from. For one that joins, that is its former self, if any.
func (co *coordinator) checkConsumer(req *kmsg.ConsumerGroupHeartbeatRequest, who identity) (*group, *member, error) {
	co.startLogging()
	g, m := co.consumerOf(req.Group, who)
	switch epoch := req.MemberEpoch; {
	case !co.leading:
		return nil, nil, broker.ErrNotLeader
	case epoch == epochJoin:
		return co.checkConsumerJoin(req.Group, who, g, m)
	case m == nil:
		return nil, nil, errUnknownMember
	case m.id != who.id:
		return nil, nil, errFenced
	case epoch > 0 && (m.away || (epoch != m.epoch && (epoch != m.previous || !m.holdsAll(req.Topics)))):
		return nil, nil, errEpoch
	}
	return g, m, nil
}

func (co *coordinator) checkConsumerJoin(name string, who identity, g *group, m *member) (*group, *member, error) {
	home, namesake := co.consumerOf(name, identity{who.id, nil, who.prefix})
	switch {
	case !co.persistent && co.hasOldNode():
		return nil, nil, errOldNode
	case !co.persistent && time.Since(co.termBegan) < silentNodeFor:
		return nil, nil, errNotLogged
	case !co.persistent: // Clients would retry that for ever, and without a word.
		return nil, nil, errSilentNode
	case m == nil:
		return home, namesake, nil
	case m != namesake && (!m.away || namesake != nil):
		return nil, nil, errUnreleased
	}
	return g, m, nil
}

// subscribe adds a member if m is nil, and else renews m. It changes nothing if it fails.
func (co *coordinator) subscribe(
	home *group, m *member, req *kmsg.ConsumerGroupHeartbeatRequest, who identity, from client, r *renewal,
	now time.Time,
) (*group, *member, error) {
	next, before := newConsumer(rand.Text()), 0
	if m != nil {
		*next, before = *m, m.size()
		next.consumer = new(*m.consumer)
	}
	if req.MemberEpoch == epochJoin {
		next.identity, next.client.id, next.client.host = who, shortClientID(from.id), from.host
		next.session, next.lastHeard = co.session, now
	}
	next.interest, next.rebalance = r.interest, rebalanceTimeout(req, next)
	linked := []*group{home}
	if r.claim != nil {
		next.wanted, linked = r.wanted, co.linked(req.Group, who.prefix, home, r.wanted)
	}
	if slices.Equal(next.wanted, r.wanted) {
		next.resolved = r.resolved
	}
	next.pack(co.engine)
	g, alike := linked[0], home.alike(m, next)
	if err := co.admitConsumer(linked, home, next, m == nil, (next.size()-before)*(1+len(alike))); err != nil {
		return nil, nil, err
	}
	if g.dealer == nil {
		g.dealer, g.protocolType = newDealer(), ""
		clear(g.pendingMembers)
		co.graceUntil = time.Time{} // A consumer's id does not show its term, so one that is expelled could commit.
	}
	for _, other := range linked[1:] {
		co.mergeGroups(g, other, now)
	}
	moves := m == nil || m.assignor != next.assignor || !slices.Equal(m.wanted, next.wanted)
	if m == nil {
		m, g.members = next, append(g.members, next)
		g.generation = max(g.generation, *g.generations.Of(g.name, who.prefix))
	}
	next.dirty = next.dirty || m == next || !next.equal(m.interest) || next.rebalance != m.rebalance || moves
	*m = *next
	for _, other := range alike {
		other.resolved = m.resolved
		if !slices.Equal(other.wanted, m.wanted) {
			other.wanted, other.dirty, moves = m.wanted, true, true
			other.pack(co.engine)
		}
	}
	if moves {
		g.rebalance(now)
	}
	if r.claim != nil {
		g.dealer.claims, r.claim = append(g.dealer.claims, r.claim), nil
	}
	return g, m, nil
}

func newConsumer(key string) *member {
	return &member{consumer: &consumer{key: key}, client: client{claim: noClaim{}}, inGeneration: true}
}

// alike returns the others for which the pattern of m, as it is in next, has been matched too. If each found a new
// topic by itself, the first would get all of it, and then have to give it up bit by bit.
func (g *group) alike(m, next *member) (found []*member) {
	if m == nil || next.pattern == "" {
		return nil
	}
	for _, other := range g.members {
		if other != m && other.resolved.topicChanges < next.resolved.topicChanges && other.prefix == next.prefix &&
			other.sameTopics(next.interest) {
			found = append(found, other)
		}
	}
	return found
}

// admitConsumer checks that m may be in one group with the members of all that it links, and checks the limits.
func (co *coordinator) admitConsumer(linked []*group, home *group, m *member, isNew bool, grown int) error {
	members, added := 0, 0
	for _, g := range linked {
		members += len(g.members)
		switch {
		case g != home && !g.openTo(m.prefix):
			return errGroupReach
		case g.dealer == nil && len(g.members) > 0:
			return errClassicGroup
		case g.dealer != nil && len(g.dealer.claims) > 2*groupMembersMax:
			return errLogBehind
		case g.countedBytes == 0:
			added = 1
		}
	}
	if isNew {
		members++
	}
	switch {
	case linked[0].dealer == nil && co.hasOldNode():
		return errOldNode
	case m.loggedBytes(m.assignment) > co.memberBytesMax:
		return errMemberSize
	case members > groupMembersMax || !co.withinLimits(m.prefix, added, grown):
		return errGroupsFull
	}
	return nil
}

// depart removes a member, or keeps its partitions for its instance's next start.
func (co *coordinator) depart(g *group, m *member, epoch int32, now time.Time) {
	if epoch == epochAway {
		m.away = true
		g.hold(co.engine, m, slices.DeleteFunc(slices.Clone(m.held), func(h holding) bool { return h.revoking }))
		g.review()
	} else {
		g.remove(func(other *member) bool { return other == m }, now)
	}
	co.updateGroup(g)
}

// checkOffsets checks a commit by a member of either protocol, or by none.
func (co *coordinator) checkOffsets(req *kmsg.OffsetCommitRequest, prefix string, topics []string) error {
	co.mu.Lock()
	defer co.mu.Unlock()
	return co.judgeOffsets(req, prefix, topics)
}

// commitCheck repeats checkOffsets for a commit that is under way, if a group has changed. A refusal is final.
type commitCheck struct {
	co      *coordinator
	req     *kmsg.OffsetCommitRequest
	prefix  string
	topics  []string
	checked uint64 // coordinator.changes before the last check
	verdict error
}

var errLocked = errors.New("the coordinator is busy")

// try is for an event loop. After errLocked, the request's goroutine must call await and try again.
func (k *commitCheck) try() error {
	if k.verdict != nil || k.checked == k.co.changes.Load() {
		return k.verdict
	}
	if !k.co.mu.TryLock() {
		return errLocked
	}
	defer k.co.mu.Unlock()
	k.repeat()
	return k.verdict
}

func (k *commitCheck) await() {
	k.co.mu.Lock()
	defer k.co.mu.Unlock()
	k.repeat()
}

func (k *commitCheck) repeat() {
	k.checked, k.verdict = k.co.changes.Load(), cmp.Or(k.verdict, k.co.judgeOffsets(k.req, k.prefix, k.topics))
}

// judgeOffsets is checkOffsets under the lock.
//
// A commit may cross the heartbeat that raises its member's epoch. It then still counts if the member has had all of
// its partitions without a break since that epoch.
func (co *coordinator) judgeOffsets(req *kmsg.OffsetCommitRequest, prefix string, topics []string) error {
	const epochsFrom = 9 // the version
	g, m := co.consumerOf(req.Group, identity{req.MemberID, nil, prefix})
	if m == nil {
		return co.checkCommit(req.Group, identity{req.MemberID, req.InstanceID, prefix}, req.Generation, topics)
	}
	switch {
	case len(co.linked(req.Group, prefix, g, topics)) > 1:
		return errUnknownMember
	case req.Version < epochsFrom:
		return errOldCommit
	case m.away || req.Generation > m.epoch:
		return errStaleEpoch
	case req.Generation == m.epoch:
		return nil
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if h := m.holding(topicPartition{t.Topic, p.Partition}); h == nil || h.since > req.Generation {
				return errStaleEpoch
			}
		}
	}
	return nil
}

// outlived refuses the topics of a commit that were made anew since the consumer got them. Its offsets are of the old
// topic, and would skip messages of the new one.
func (co *coordinator) outlived(req *kmsg.OffsetCommitRequest, prefix string) map[string]error {
	co.mu.Lock()
	defer co.mu.Unlock()
	_, m := co.consumerOf(req.Group, identity{req.MemberID, nil, prefix})
	if m == nil {
		return nil
	}
	refused := map[string]error{}
	for _, t := range req.Topics {
		id := shapeOf(co.engine, t.Topic).id
		for _, p := range t.Partitions {
			if h := m.holding(topicPartition{t.Topic, p.Partition}); h != nil && h.id != id {
				refused[t.Topic] = problem.UnknownTopic
			}
		}
	}
	return refused
}

// checkFetch checks who asks for a group's offsets, if it says that it is a consumer.
func (co *coordinator) checkFetch(name string, who identity, epoch int32) error {
	co.mu.Lock()
	defer co.mu.Unlock()
	ofConsumers := func(g *group) bool { return g.dealer != nil && g.openTo(who.prefix) }
	switch _, m := co.consumerOf(name, who); {
	case m != nil && (m.away || epoch != m.epoch):
		return errStaleEpoch
	case m == nil && slices.ContainsFunc(co.groups[name], ofConsumers) && co.groupOf(name, who, false) == nil:
		return errUnknownMember
	}
	return nil
}

// describeConsumers fills in d with the groups of a name that have a dealer and are open to a prefix, and reports
// whether there are any.
func (co *coordinator) describeConsumers(name, prefix string, d *kmsg.ConsumerGroupDescribeResponseGroup) bool {
	const speaksNewProtocol = 1
	co.mu.Lock()
	defer co.mu.Unlock()
	for _, g := range co.groups[name] {
		if g.dealer == nil || !g.openTo(prefix) {
			continue
		}
		if g.refresh(co.engine, time.Now()) {
			co.updateGroup(g)
		}
		if len(d.Members) == 0 || g.rebalancing() {
			d.State, d.AssignorName = g.state, g.protocol
		}
		d.Epoch = max(d.Epoch, g.generation)
		d.AssignmentEpoch = d.Epoch
		for _, m := range g.members {
			about := kmsg.ConsumerGroupDescribeResponseGroupMember{
				MemberID: m.id, InstanceID: m.instance, MemberEpoch: m.epoch, MemberType: speaksNewProtocol,
				ClientID: m.client.id, ClientHost: "/" + m.client.host,
				SubscribedTopics: m.names, SubscribedTopicRegex: new(m.pattern),
				Assignment: byTopic(m.assigned()), TargetAssignment: byTopic(m.target),
			}
			if m.rack != "" {
				about.RackID = new(m.rack)
			}
			if m.away {
				about.MemberEpoch = epochAway
			}
			d.Members = append(d.Members, about)
		}
	}
	return len(d.Members) > 0
}

// byTopic groups shares that are sorted.
func byTopic(shares []share) (a kmsg.Assignment) {
	for i, s := range shares {
		if i == 0 || s.id != shares[i-1].id {
			a.TopicPartitions = append(a.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: s.id, Topic: s.topic})
		}
		last := &a.TopicPartitions[len(a.TopicPartitions)-1]
		last.Partitions = append(last.Partitions, s.index)
	}
	return a
}
