package kafka

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/engine"
)

// Reconciliation (KIP-848) takes each member to its target assignment. A partition moves in three heartbeats: its owner
// is sent an assignment without it, the owner acknowledges the revocation, and the next owner is sent an assignment
// with it. Each step is in the log before it is answered.
//
// Kafka raises every member epoch to the group epoch. Here a member epoch rises only when the member joins, or gains or
// loses a partition. So a heartbeat shows which responses its sender has seen, and a member that a change does not
// concern is neither told nor written.

// stateReconciling is the state of a group in which some member has not reached its target.
const stateReconciling = "Reconciling"

// assignmentState is the group-wide state of assignment and reconciliation. Each member's part is in consumer.
type assignmentState struct {
	// owners is keyed by topic name and not by id, so a partition of a recreated topic waits until the old is revoked.
	owners        map[topicPartition]*member
	topics        map[string]topicMetadata // the subscribed topics, as the target assignment saw them
	topicChanges  uint64                   // Engine.TopicChanges before topics was last checked
	targetCount   int                      // partitions in the target assignment
	admittedCount int                      // how many of those are known to fit the memory limit
	targetStale   bool                     // the target assignment must be computed again
	saveFailed    bool                     // the log has refused a change since the last group.check
	changedAt     time.Time                // when the group epoch last rose, or a member made progress
	claims        []claim                  // keep HTTP members off topics until the log has the subscription
}

// ownedPartition is a partition that a consumer may be reading: it is assigned, or pending revocation.
type ownedPartition struct {
	assignedPartition
	sinceEpoch int32 // the member epoch in which it was assigned
	revoking   bool  // the member has yet to acknowledge its revocation
}

func newAssignmentState() *assignmentState {
	return &assignmentState{owners: map[topicPartition]*member{}, targetStale: true}
}

// merge takes over the state of a group whose members have moved to this one.
func (a *assignmentState) merge(other *assignmentState) {
	maps.Copy(a.owners, other.owners)
	a.admittedCount += other.admittedCount
	a.claims, other.claims = append(a.claims, other.claims...), nil
}

// releaseClaims is called when the log has all that they cover. The receiver may be nil.
func (a *assignmentState) releaseClaims() {
	if a != nil {
		for _, c := range a.claims {
			c.Release()
		}
		a.claims = nil
	}
}

func (a *assignmentState) releasePartitions(m *member) {
	for _, o := range m.owned {
		delete(a.owners, o.topicPartition)
	}
}

// bumpGroupEpoch follows every change of the members, their subscriptions or their topics.
func (g *group) bumpGroupEpoch(now time.Time) {
	g.generation = g.generation%math.MaxInt32 + 1 // which is the group epoch of KIP-848
	g.assignments.targetStale, g.assignments.changedAt = true, now
	g.updateState()
}

func (g *group) updateState() {
	g.state = stateStable
	if g.assignments.targetStale || slices.ContainsFunc(g.members, func(m *member) bool { return !m.reconciled }) {
		g.state = stateReconciling
	}
}

func topicMetadataOf(e *engine.Engine, topic string) topicMetadata {
	if t := e.Topic([]byte(topic)); t != nil && !isArriving(t) {
		return topicMetadata{topicID(t), int32(t.Partitions())}
	}
	return topicMetadata{}
}

// updateTargetAssignment computes a new target if the group or its topics have changed, and reports whether it did.
func (g *group) updateTargetAssignment(e *engine.Engine, now time.Time) bool {
	a := g.assignments
	if changes := e.TopicChanges(); changes != a.topicChanges {
		a.topicChanges = changes
		for topic, known := range a.topics {
			if !a.targetStale && topicMetadataOf(e, topic) != known {
				g.bumpGroupEpoch(now)
			}
		}
	}
	if !a.targetStale {
		return false
	}
	votes := map[string]int{}
	for _, m := range g.members {
		votes[m.assignor]++
	}
	g.protocol = assignorUniform
	if votes[assignorRange] > votes[assignorUniform] {
		g.protocol = assignorRange
	}
	a.topics, a.targetStale = g.computeTargetAssignment(e), false
	a.targetCount = 0
	for _, m := range g.members {
		m.updateReconciled()
		a.targetCount += len(m.target)
	}
	a.admittedCount = min(a.targetCount, max(a.admittedCount, len(a.owners)))
	g.updateState()
	return true
}

func (c *consumer) updateReconciled() {
	c.reconciled = slices.EqualFunc(c.owned, c.target, func(o ownedPartition, p assignedPartition) bool {
		return o.assignedPartition == p && !o.revoking
	})
}

func (c *consumer) revoking() bool {
	return !c.reconciled && slices.ContainsFunc(c.owned, func(o ownedPartition) bool { return o.revoking })
}

// assigned returns the partitions that the member is to keep, and never nil.
func (c *consumer) assigned() []assignedPartition {
	partitions := make([]assignedPartition, 0, len(c.owned))
	for _, o := range c.owned {
		if !o.revoking {
			partitions = append(partitions, o.assignedPartition)
		}
	}
	return partitions
}

// findOwned returns nil if the member does not own p.
func (c *consumer) findOwned(p topicPartition) *ownedPartition {
	i, has := slices.BinarySearchFunc(c.owned, p, func(o ownedPartition, p topicPartition) int {
		return cmp.Or(strings.Compare(o.topic, p.topic), cmp.Compare(o.index, p.index))
	})
	if !has {
		return nil
	}
	return &c.owned[i]
}

// topicIDPartition is a partition as a heartbeat names it.
type topicIDPartition struct {
	id    [16]byte
	index int32
}

func reportedPartitions(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) map[topicIDPartition]bool {
	reported := map[topicIDPartition]bool{}
	for _, t := range topics {
		for _, index := range t.Partitions {
			reported[topicIDPartition{t.TopicID, index}] = true
		}
	}
	return reported
}

func (c *consumer) ownsAllReported(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
	reported := reportedPartitions(topics)
	for _, o := range c.owned {
		delete(reported, topicIDPartition{o.id, o.index})
	}
	return len(reported) == 0
}

// reconcile takes m a step towards its target, and reports whether it did. It changes nothing if it fails.
func (co *coordinator) reconcile(
	g *group, m *member, req *kmsg.ConsumerGroupHeartbeatRequest, now time.Time,
) (bool, error) {
	joins := req.MemberEpoch == epochJoin
	if m.reconciled && !joins {
		return false, nil
	}
	epoch, reported := g.generation, reportedPartitions(req.Topics)
	if epoch <= m.epoch {
		epoch = epoch%math.MaxInt32 + 1
	}
	var next []ownedPartition
	revokes, gained := false, 0
	for _, o := range m.owned {
		_, inTarget := slices.BinarySearchFunc(m.target, o.assignedPartition, comparePartitions)
		switch stillOwns := req.Topics == nil || reported[topicIDPartition{o.id, o.index}]; {
		case o.revoking && stillOwns:
			return false, nil
		case !o.revoking && inTarget:
			if joins { // The member that it replaces must not commit.
				o.sinceEpoch = epoch
			}
			next = append(next, o)
		case stillOwns:
			o.revoking, revokes = true, true
			next = append(next, o)
		}
	}
	lost := len(m.owned) - len(next)
	for _, p := range m.target {
		owner, o := g.assignments.owners[p.topicPartition], m.findOwned(p.topicPartition)
		if !revokes && (owner == nil || (o != nil && (o.revoking || o.assignedPartition != p))) {
			next, gained = append(next, ownedPartition{assignedPartition: p, sinceEpoch: epoch}), gained+1
		}
	}
	if !joins && !revokes && lost+gained == 0 {
		return false, nil
	}
	slices.SortFunc(next, func(a, b ownedPartition) int {
		return comparePartitions(a.assignedPartition, b.assignedPartition)
	})
	if err := co.checkCapacity(g, m, next, gained); err != nil {
		return false, err
	}
	if joins || lost+gained > 0 {
		m.previousEpoch = max(req.MemberEpoch, 0)
		m.epoch = epoch
		m.leftTemporarily = false
		g.generation = epoch
		highest := g.generations.Of(g.name, m.prefix)
		*highest = max(*highest, epoch)
	}
	m.revocationDeadline, g.assignments.changedAt = now.Add(m.rebalanceTimeout), now
	g.setOwned(co.engine, m, next)
	return true, nil
}

// checkCapacity checks that m with more partitions fits a command in the log, and the memory limit. Partitions that
// only move within the group have their memory already.
func (co *coordinator) checkCapacity(g *group, m *member, owned []ownedPartition, gained int) error {
	if gained == 0 {
		return nil
	}
	a, encoded := g.assignments, appendOwned(nil, owned)
	switch addedBytes := g.size() - g.countedBytes + len(encoded) - len(m.assignment); {
	case m.loggedBytes(encoded) > co.memberBytesMax:
		return errMemberSize
	case a.targetCount > a.admittedCount && !co.withinLimits(m.prefix, 0, max(addedBytes, 1)):
		return errGroupsFull
	}
	a.admittedCount = a.targetCount
	return nil
}

// setOwned requires that no other member owns these partitions.
func (g *group) setOwned(e *engine.Engine, m *member, owned []ownedPartition) {
	g.assignments.releasePartitions(m)
	for _, o := range owned {
		g.assignments.owners[o.topicPartition] = m
	}
	m.owned, m.dirty = owned, true
	m.updateReconciled()
	m.encode(e)
}

// extendRevocationDeadlines starts the deadlines again if the log has failed, since the members could then not be told
// to revoke anything.
func (g *group) extendRevocationDeadlines(now time.Time) {
	if g.isClassic() || !g.assignments.saveFailed {
		return
	}
	g.assignments.saveFailed = false
	for _, m := range g.members {
		m.revocationDeadline = now.Add(m.rebalanceTimeout)
	}
}
