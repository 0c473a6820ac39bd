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

// A consumer is a member that speaks the consumer group protocol of KIP-848. Its one request is ConsumerGroupHeartbeat,
// with which it joins, subscribes, learns its assignment, acknowledges revocations and leaves. Consumer groups and
// classic groups share the type group and the commands in the log; group.generation is the group epoch.
//
// This file has membership and subscriptions. coordinator_assign.go computes the target assignment, and
// coordinator_reconcile.go takes each member there.

// The member epochs that KIP-848 reserves. With the last, a static member keeps its partitions while it restarts.
const (
	epochJoin        = 0
	epochLeave       = -1
	epochStaticLeave = -2
)

var (
	errFencedEpoch  = refuse(fencedMemberEpoch, "the member has missed a change: it must give up all and join again")
	errStaleEpoch   = refuse(staleMemberEpoch, "the member has another epoch now")
	errUnreleased   = refuse(unreleasedInstanceID, "another member has this instance id, and has not left")
	errLogBehind    = refuse(coordinatorNotAvailable, "the log has not taken the group's earlier changes")
	errOldCommit    = refuse(unsupportedVersion, "a member with group.protocol=consumer must commit in version 9")
	errClassicGroup = refuse(inconsistentGroupProtocol,
		"the group has members with group.protocol=classic: stop them all before you change the protocol")
	errConsumerGroup = refuse(inconsistentGroupProtocol,
		"the group has members with group.protocol=consumer: stop them all before you change the protocol")
)

// consumer is the part of a member that only KIP-848 needs.
type consumer struct {
	logID string // Clients choose their member ids, so two tenants may have the same one.
	subscription
	resolvedTopics []string // by name and by pattern, sorted; if there are none, the tenant's prefix and NoTopic
	lastMatch      patternMatch

	epoch              int32               // the member epoch
	previousEpoch      int32               // accepted too, since the response that raised the epoch may have been lost
	leftTemporarily    bool                // with epochStaticLeave
	owned              []ownedPartition    // sorted
	target             []assignedPartition // sorted
	reconciled         bool                // it owns its target, and nothing else
	revocationDeadline time.Time           // counts only while it has partitions to revoke
}

type subscription struct {
	topicNames              []string // sorted
	pattern, assignor, rack string
}

// with returns s as a heartbeat leaves it. Clients send only what has changed.
func (s subscription) with(req *kmsg.ConsumerGroupHeartbeatRequest) subscription {
	if req.SubscribedTopicNames != nil {
		s.topicNames = slices.Clone(slices.Compact(slices.Sorted(slices.Values(req.SubscribedTopicNames))))
	}
	s.pattern = *cmp.Or(req.SubscribedTopicRegex, &s.pattern)
	s.assignor, s.rack = *cmp.Or(req.ServerAssignor, &s.assignor), *cmp.Or(req.RackID, &s.rack)
	return s
}

func (s subscription) sameTopics(other subscription) bool {
	return s.pattern == other.pattern && slices.Equal(s.topicNames, other.topicNames)
}

func (s subscription) equal(other subscription) bool {
	return s.sameTopics(other) && s.assignor == other.assignor && s.rack == other.rack
}

// patternMatch says when a pattern was last matched against the topics.
type patternMatch struct {
	topicChanges uint64    // Engine.TopicChanges just before the match
	notBefore    time.Time // for the next match, because matching many topics is costly
}

// subscriptionUpdate is a subscription that may have changed. Resolving it can take long, so call.resolveSubscription
// does that outside the lock.
type subscriptionUpdate struct {
	subscription
	lastMatch      patternMatch
	resolvedTopics []string
	claim          claim // keeps HTTP members off resolvedTopics; nil if the member has these topics already
}

type heartbeatResult struct {
	err      error
	epoch    int32
	interval time.Duration
	assigned []assignedPartition // nil: the member knows them
	mustSave bool                // the answer tells of something that may not be committed yet
}

// consumerOf finds a consumer by its instance id, or if there is none by its id.
func (co *coordinator) consumerOf(name string, who identity) (*group, *member) {
	matches := func(m *member) bool {
		named := m.id == who.id
		if who.instance != nil {
			named = m.instance != nil && *m.instance == *who.instance
		}
		return named && m.prefix == who.prefix && m.client.within(who.tenant)
	}
	for _, g := range co.groups[name] {
		if g.isClassic() {
			continue
		}
		if i := slices.IndexFunc(g.members, matches); i >= 0 {
			return g, g.members[i]
		}
	}
	return nil, nil
}

// subscriptionUpdateFor returns what the caller must resolve for a heartbeat, or nil if the subscription is unchanged.
func (co *coordinator) subscriptionUpdateFor(
	req *kmsg.ConsumerGroupHeartbeatRequest, who identity,
) *subscriptionUpdate {
	if req.MemberEpoch == epochJoin {
		return &subscriptionUpdate{subscription: subscription{}.with(req)}
	}
	co.mu.Lock()
	defer co.mu.Unlock()
	_, m := co.consumerOf(req.Group, who)
	if m == nil || req.MemberEpoch < 0 {
		return nil
	}
	next := m.subscription.with(req)
	outdated := m.pattern != "" && m.lastMatch.topicChanges != co.engine.TopicChanges() &&
		!time.Now().Before(m.lastMatch.notBefore)
	if next.equal(m.subscription) && !outdated && rebalanceTimeout(req, m) == m.rebalanceTimeout {
		return nil
	}
	return &subscriptionUpdate{subscription: next, resolvedTopics: m.resolvedTopics}
}

func rebalanceTimeout(req *kmsg.ConsumerGroupHeartbeatRequest, m *member) time.Duration {
	if req.RebalanceTimeoutMillis <= 0 {
		return cmp.Or(m.rebalanceTimeout, m.sessionTimeout)
	}
	return time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond
}

// consumerHeartbeat takes over the update's claim, even if it fails.
func (co *coordinator) consumerHeartbeat(
	req *kmsg.ConsumerGroupHeartbeatRequest, who identity, from client, update *subscriptionUpdate,
) heartbeatResult {
	co.mu.Lock()
	defer co.mu.Unlock()
	defer func() {
		if update != nil && update.claim != nil {
			update.claim.Release()
		}
	}()
	now, joins := time.Now(), req.MemberEpoch == epochJoin
	g, m, err := co.checkConsumer(req, who)
	if err == nil && m != nil {
		m.lastHeard, m.reach = now, who.reach
	}
	if err == nil && update != nil {
		g, m, err = co.subscribe(g, m, req, who, from, update, now)
	}
	if err != nil {
		return heartbeatResult{err: err, mustSave: true}
	}
	if req.MemberEpoch < 0 {
		co.consumerLeave(g, m, req.MemberEpoch, now)
		return heartbeatResult{epoch: req.MemberEpoch, mustSave: true}
	}
	changed := g.updateTargetAssignment(co.engine, now) || update != nil
	missedResponse, progressed := req.MemberEpoch != m.epoch, false
	if joins || !missedResponse { // Otherwise the partitions that it reports are out of date.
		progressed, err = co.reconcile(g, m, req, now)
	}
	if err != nil && (joins || len(m.owned) == 0) { // Its target would keep memory that the groups do not have.
		g.remove(func(other *member) bool { return other == m }, now)
	}
	if changed || progressed || err != nil {
		g.updateState()
		co.updateGroup(g)
	}
	result := heartbeatResult{err: err, epoch: m.epoch, interval: heartbeatInterval}
	if !m.reconciled && now.Sub(g.assignments.changedAt) < fastHeartbeatsFor {
		result.interval = fastHeartbeatInterval
	}
	if missedResponse || progressed || m.revoking() || isFullRequest(req) {
		result.assigned = m.assigned()
	}
	result.mustSave = err != nil || update != nil || result.assigned != nil
	return result
}

// isFullRequest reports whether a heartbeat has every field, as it must when it joins and after an error.
func isFullRequest(req *kmsg.ConsumerGroupHeartbeatRequest) bool {
	return req.RebalanceTimeoutMillis != none && req.Topics != nil &&
		(req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil)
}

// checkConsumer returns the member that a heartbeat is from. For a join, that is the member it replaces, if any.
func (co *coordinator) checkConsumer(req *kmsg.ConsumerGroupHeartbeatRequest, who identity) (*group, *member, error) {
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
	case epoch > 0 && (m.leftTemporarily || (epoch != m.epoch &&
		(epoch != m.previousEpoch || !m.ownsAllReported(req.Topics)))):
		return nil, nil, errFencedEpoch
	}
	return g, m, nil
}

func (co *coordinator) checkConsumerJoin(name string, who identity, g *group, m *member) (*group, *member, error) {
	current, withSameID := co.consumerOf(name, identity{who.id, nil, who.tenant})
	switch {
	case m == nil:
		return current, withSameID, nil
	case m != withSameID && (!m.leftTemporarily || withSameID != nil):
		return nil, nil, errUnreleased
	}
	return g, m, nil
}

// subscribe adds a member if m is nil, and else updates m, whose group is current. It changes nothing if it fails.
func (co *coordinator) subscribe(
	current *group, m *member, req *kmsg.ConsumerGroupHeartbeatRequest, who identity, from client,
	update *subscriptionUpdate, now time.Time,
) (*group, *member, error) {
	next, oldSize := newConsumer(rand.Text()), 0
	if m != nil {
		*next, oldSize = *m, m.size()
		next.consumer = new(*m.consumer)
	}
	if req.MemberEpoch == epochJoin {
		next.identity = who
		next.client.id = shortClientID(from.id)
		next.client.host = from.host
		next.sessionTimeout, next.lastHeard = co.session, now
	}
	next.subscription, next.rebalanceTimeout = update.subscription, rebalanceTimeout(req, next)
	overlapping := []*group{current}
	if update.claim != nil {
		next.resolvedTopics = update.resolvedTopics
		overlapping = co.overlappingGroups(req.Group, who.tenant, current, update.resolvedTopics)
	}
	if slices.Equal(next.resolvedTopics, update.resolvedTopics) {
		next.lastMatch = update.lastMatch
	}
	next.encode(co.engine)
	g, samePattern := overlapping[0], current.membersWithOlderMatch(m, next)
	addedBytes := (next.size() - oldSize) * (1 + len(samePattern))
	if err := co.admitConsumer(overlapping, current, next, m == nil, addedBytes); err != nil {
		return nil, nil, err
	}
	if g.isClassic() {
		g.assignments, g.protocolType = newAssignmentState(), ""
		clear(g.pendingMembers)
	}
	for _, other := range overlapping[1:] {
		co.mergeGroups(g, other, now)
	}
	needsRebalance := m == nil || m.assignor != next.assignor || !slices.Equal(m.resolvedTopics, next.resolvedTopics)
	if m == nil {
		m, g.members = next, append(g.members, next)
		g.generation = max(g.generation, *g.generations.Of(g.name, who.prefix))
	}
	next.dirty = next.dirty || m == next || !next.equal(m.subscription) ||
		next.rebalanceTimeout != m.rebalanceTimeout || needsRebalance
	*m = *next
	for _, other := range samePattern {
		other.lastMatch = m.lastMatch
		if !slices.Equal(other.resolvedTopics, m.resolvedTopics) {
			other.resolvedTopics = m.resolvedTopics
			other.dirty = true
			needsRebalance = true
			other.encode(co.engine)
		}
	}
	if needsRebalance {
		g.rebalance(now)
	}
	if update.claim != nil {
		g.assignments.claims, update.claim = append(g.assignments.claims, update.claim), nil
	}
	return g, m, nil
}

func newConsumer(logID string) *member {
	return &member{consumer: &consumer{logID: logID}, client: client{claim: noClaim{}}, inGeneration: true}
}

// membersWithOlderMatch returns the other members that can take over the match in next, which is the new state of m.
// If each found a new topic by itself, the first would be assigned all of it, and then have to revoke it bit by bit.
func (g *group) membersWithOlderMatch(m, next *member) (found []*member) {
	if m == nil || next.pattern == "" {
		return nil
	}
	for _, other := range g.members {
		if other != m && other.lastMatch.topicChanges < next.lastMatch.topicChanges && other.prefix == next.prefix &&
			other.reach.Equal(next.reach) && other.sameTopics(next.subscription) {
			found = append(found, other)
		}
	}
	return found
}

// admitConsumer checks that m may merge the groups that its topics overlap, and checks the limits.
func (co *coordinator) admitConsumer(
	overlapping []*group, current *group, m *member, isNew bool, addedBytes int,
) error {
	members, addedGroups := 0, 0
	for _, g := range overlapping {
		members += len(g.members)
		switch {
		case g != current && !g.accessibleTo(m.tenant):
			return errGroupAccess
		case g.isClassic() && len(g.members) > 0:
			return errClassicGroup
		case !g.isClassic() && len(g.assignments.claims) > 2*groupMembersMax:
			return errLogBehind
		case g.countedBytes == 0:
			addedGroups = 1
		}
	}
	if isNew {
		members++
	}
	switch {
	case m.loggedBytes(m.assignment) > co.memberBytesMax:
		return errMemberSize
	case members > groupMembersMax || !co.withinLimits(m.prefix, addedGroups, addedBytes):
		return errGroupsFull
	}
	return nil
}

// consumerLeave removes a member, or keeps a static member's partitions for its next start.
func (co *coordinator) consumerLeave(g *group, m *member, epoch int32, now time.Time) {
	if epoch == epochStaticLeave {
		m.leftTemporarily = true
		kept := slices.DeleteFunc(slices.Clone(m.owned), func(o ownedPartition) bool { return o.revoking })
		g.setOwned(co.engine, m, kept)
		g.updateState()
	} else {
		g.remove(func(other *member) bool { return other == m }, now)
	}
	co.updateGroup(g)
}

// checkOffsets checks a commit by a member of either protocol, or by none.
func (co *coordinator) checkOffsets(req *kmsg.OffsetCommitRequest, by tenant, topics []string) error {
	co.mu.Lock()
	defer co.mu.Unlock()
	return co.checkOffsetsLocked(req, by, topics)
}

// commitCheck repeats checkOffsets for a commit that is under way, if a group has changed. A refusal is final.
type commitCheck struct {
	co             *coordinator
	req            *kmsg.OffsetCommitRequest
	from           tenant
	topics         []string
	checkedChanges uint64 // coordinator.changes before the last check
	err            error
}

var errLocked = errors.New("the coordinator is busy")

// try is for an event loop. After errLocked, the request's goroutine must call await and try again.
func (k *commitCheck) try() error {
	if k.err != nil || k.checkedChanges == k.co.changes.Load() {
		return k.err
	}
	if !k.co.mu.TryLock() {
		return errLocked
	}
	defer k.co.mu.Unlock()
	k.recheckLocked()
	return k.err
}

func (k *commitCheck) await() {
	k.co.mu.Lock()
	defer k.co.mu.Unlock()
	k.recheckLocked()
}

func (k *commitCheck) recheckLocked() {
	k.checkedChanges, k.err = k.co.changes.Load(), cmp.Or(k.err, k.co.checkOffsetsLocked(k.req, k.from, k.topics))
}

// checkOffsetsLocked allows for a commit that crosses the heartbeat which raises its member's epoch. It still counts if
// the member has owned all of its partitions without a break since the epoch that it names.
func (co *coordinator) checkOffsetsLocked(req *kmsg.OffsetCommitRequest, by tenant, topics []string) error {
	const memberEpochVersionMin = 9
	g, m := co.consumerOf(req.Group, identity{req.MemberID, nil, by})
	if m == nil {
		return co.checkCommit(req.Group, identity{req.MemberID, req.InstanceID, by}, req.Generation, topics)
	}
	switch {
	case len(co.overlappingGroups(req.Group, by, g, topics)) > 1:
		return errUnknownMember
	case req.Version < memberEpochVersionMin:
		return errOldCommit
	case m.leftTemporarily || req.Generation > m.epoch:
		return errStaleEpoch
	case req.Generation == m.epoch:
		return nil
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if o := m.findOwned(topicPartition{t.Topic, p.Partition}); o == nil || o.sinceEpoch > req.Generation {
				return errStaleEpoch
			}
		}
	}
	return nil
}

// recreatedTopics returns an error for each topic of a commit that was deleted and created again since it was assigned.
// The offsets are of the old topic, and would skip messages of the new one.
func (co *coordinator) recreatedTopics(req *kmsg.OffsetCommitRequest, by tenant) map[string]error {
	co.mu.Lock()
	defer co.mu.Unlock()
	_, m := co.consumerOf(req.Group, identity{req.MemberID, nil, by})
	if m == nil {
		return nil
	}
	refused := map[string]error{}
	for _, t := range req.Topics {
		id := topicMetadataOf(co.engine, t.Topic).id
		for _, p := range t.Partitions {
			if o := m.findOwned(topicPartition{t.Topic, p.Partition}); o != nil && o.id != id {
				refused[t.Topic] = problem.UnknownTopic
			}
		}
	}
	return refused
}

// checkOffsetFetch is for an OffsetFetch that names a member id and epoch.
func (co *coordinator) checkOffsetFetch(name string, who identity, epoch int32) error {
	co.mu.Lock()
	defer co.mu.Unlock()
	accessible := func(g *group) bool { return !g.isClassic() && g.accessibleTo(who.tenant) }
	switch _, m := co.consumerOf(name, who); {
	case m != nil && (m.leftTemporarily || epoch != m.epoch):
		return errStaleEpoch
	case m == nil && slices.ContainsFunc(co.groups[name], accessible) && co.groupOf(name, who, false) == nil:
		return errUnknownMember
	}
	return nil
}

// describeConsumers fills in d with the consumer groups of a name that a tenant can access, and
// reports whether there are any.
func (co *coordinator) describeConsumers(name string, by tenant, d *kmsg.ConsumerGroupDescribeResponseGroup) bool {
	const memberTypeConsumer = 1
	co.mu.Lock()
	defer co.mu.Unlock()
	for _, g := range co.groups[name] {
		if g.isClassic() || !g.accessibleTo(by) {
			continue
		}
		if g.updateTargetAssignment(co.engine, time.Now()) {
			co.updateGroup(g)
		}
		if len(d.Members) == 0 || g.rebalancing() {
			d.State, d.AssignorName = g.state, g.protocol
		}
		d.Epoch = max(d.Epoch, g.generation)
		d.AssignmentEpoch = d.Epoch
		for _, m := range g.members {
			described := kmsg.ConsumerGroupDescribeResponseGroupMember{
				MemberID: m.id, InstanceID: m.instance, MemberEpoch: m.epoch, MemberType: memberTypeConsumer,
				ClientID: m.client.id, ClientHost: "/" + m.client.host,
				SubscribedTopics: m.topicNames, SubscribedTopicRegex: new(m.pattern),
				Assignment: byTopic(m.assigned()), TargetAssignment: byTopic(m.target),
			}
			if m.rack != "" {
				described.RackID = new(m.rack)
			}
			if m.leftTemporarily {
				described.MemberEpoch = epochStaticLeave
			}
			d.Members = append(d.Members, described)
		}
	}
	return len(d.Members) > 0
}

// byTopic needs the partitions sorted.
func byTopic(partitions []assignedPartition) (a kmsg.Assignment) {
	for i, p := range partitions {
		if i == 0 || p.id != partitions[i-1].id {
			a.TopicPartitions = append(a.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: p.id, Topic: p.topic})
		}
		last := &a.TopicPartitions[len(a.TopicPartitions)-1]
		last.Partitions = append(last.Partitions, p.index)
	}
	return a
}
