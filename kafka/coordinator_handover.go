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

// A partition moves in three heartbeats: its owner is told an assignment without it, the owner says that it has let go,
// and the next owner is told an assignment with it. Each step is in the log before it is answered.
//
// A member's epoch rises exactly when it gains or loses a partition. So a heartbeat shows which answers its sender has
// seen, and a member that a change does not concern is neither told nor written.

// stateReconciling is that of a group in which some consumer does not hold its target.
const stateReconciling = "Reconciling"

// dealer is what a group of consumers has besides.
type dealer struct {
	// owners goes by name, so the partition of a topic that was made anew waits until the old one is given up.
	owners       map[topicPartition]*member
	shapes       map[string]shape // of the topics that members want
	topicChanges uint64           // Engine.TopicChanges before shapes was taken
	dealt        int              // partitions in the targets
	admitted     int              // how many of those the memory is known to have room for
	stale        bool             // the targets must be set anew
	mute         bool             // since the last check, answers have failed because the log refused
	changedAt    time.Time        // when a hand-over last began or went on
	claims       []claim          // of subscriptions that the log may not have yet
}

// holding is a partition that a consumer may be reading.
type holding struct {
	share
	since    int32 // the member's epoch in which it got it
	revoking bool  // it has to give it up
}

func newDealer() *dealer { return &dealer{owners: map[topicPartition]*member{}, stale: true} }

// absorb takes over from the dealer of a group whose members have moved to d's.
func (d *dealer) absorb(other *dealer) {
	maps.Copy(d.owners, other.owners)
	d.admitted += other.admitted
	d.claims, other.claims = append(d.claims, other.claims...), nil
}

// releaseClaims is called when the log has all that they cover. d may be nil.
func (d *dealer) releaseClaims() {
	if d != nil {
		for _, c := range d.claims {
			c.Release()
		}
		d.claims = nil
	}
}

func (d *dealer) free(m *member) {
	for _, h := range m.held {
		delete(d.owners, h.topicPartition)
	}
}

// unsettle notes a change of the members, of what they want, or of the topics.
func (g *group) unsettle(now time.Time) {
	g.generation = g.generation%math.MaxInt32 + 1
	g.dealer.stale, g.dealer.changedAt = true, now
	g.review()
}

// review sets the state.
func (g *group) review() {
	g.state = stateStable
	if g.dealer.stale || slices.ContainsFunc(g.members, func(m *member) bool { return !m.settled }) {
		g.state = stateReconciling
	}
}

func shapeOf(e *engine.Engine, topic string) shape {
	if t := e.Topic([]byte(topic)); t != nil {
		return shape{topicID(t), int32(t.Partitions())}
	}
	return shape{}
}

// refresh brings the targets up to date, and reports whether they were not.
func (g *group) refresh(e *engine.Engine, now time.Time) bool {
	d := g.dealer
	if changes := e.TopicChanges(); changes != d.topicChanges {
		d.topicChanges = changes
		for topic, known := range d.shapes {
			if !d.stale && shapeOf(e, topic) != known {
				g.unsettle(now)
			}
		}
	}
	if !d.stale {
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
	d.shapes, d.stale = g.setTargets(e), false
	d.dealt = 0
	for _, m := range g.members {
		m.checkSettled()
		d.dealt += len(m.target)
	}
	d.admitted = min(d.dealt, max(d.admitted, len(d.owners)))
	g.review()
	return true
}

func (c *consumer) checkSettled() {
	c.settled = slices.EqualFunc(c.held, c.target, func(h holding, s share) bool { return h.share == s && !h.revoking })
}

func (c *consumer) revoking() bool {
	return !c.settled && slices.ContainsFunc(c.held, func(h holding) bool { return h.revoking })
}

// assigned returns the partitions that the member is to keep, and never nil.
func (c *consumer) assigned() []share {
	shares := make([]share, 0, len(c.held))
	for _, h := range c.held {
		if !h.revoking {
			shares = append(shares, h.share)
		}
	}
	return shares
}

// holding returns nil if the member does not hold p.
func (c *consumer) holding(p topicPartition) *holding {
	i, has := slices.BinarySearchFunc(c.held, p, func(h holding, p topicPartition) int {
		return cmp.Or(strings.Compare(h.topic, p.topic), cmp.Compare(h.index, p.index))
	})
	if !has {
		return nil
	}
	return &c.held[i]
}

// numbered is a partition as a heartbeat names it.
type numbered struct {
	id    [16]byte
	index int32
}

func ownedSet(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) map[numbered]bool {
	owned := map[numbered]bool{}
	for _, t := range topics {
		for _, index := range t.Partitions {
			owned[numbered{t.TopicID, index}] = true
		}
	}
	return owned
}

func (c *consumer) holdsAll(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
	owned := ownedSet(topics)
	for _, h := range c.held {
		delete(owned, numbered{h.id, h.index})
	}
	return len(owned) == 0
}

// handOver takes m a step towards its target, and reports whether it did. It changes nothing if it fails.
func (co *coordinator) handOver(
	g *group, m *member, req *kmsg.ConsumerGroupHeartbeatRequest, now time.Time,
) (bool, error) {
	joins := req.MemberEpoch == epochJoin
	if m.settled && !joins {
		return false, nil
	}
	epoch, owned := g.generation, ownedSet(req.Topics)
	if epoch <= m.epoch {
		epoch = epoch%math.MaxInt32 + 1
	}
	var next []holding
	revokes, gained := false, 0
	for _, h := range m.held {
		_, stays := slices.BinarySearchFunc(m.target, h.share, compareShares)
		switch owns := req.Topics == nil || owned[numbered{h.id, h.index}]; {
		case h.revoking && owns:
			return false, nil
		case !h.revoking && stays:
			if joins { // Its former self must not commit.
				h.since = epoch
			}
			next = append(next, h)
		case owns:
			h.revoking, revokes = true, true
			next = append(next, h)
		}
	}
	lost := len(m.held) - len(next)
	for _, s := range m.target {
		owner, h := g.dealer.owners[s.topicPartition], m.holding(s.topicPartition)
		if !revokes && (owner == nil || (h != nil && (h.revoking || h.share != s))) {
			next, gained = append(next, holding{share: s, since: epoch}), gained+1
		}
	}
	if !joins && !revokes && lost+gained == 0 {
		return false, nil
	}
	slices.SortFunc(next, func(a, b holding) int { return compareShares(a.share, b.share) })
	if err := co.checkGain(g, m, next, gained); err != nil {
		return false, err
	}
	if joins || lost+gained > 0 {
		m.previous, m.epoch, m.away, g.generation = max(req.MemberEpoch, 0), epoch, false, epoch
		highest := g.generations.Of(g.name, m.prefix)
		*highest = max(*highest, epoch)
	}
	m.revokeBy, g.dealer.changedAt = now.Add(m.rebalance), now
	g.hold(co.engine, m, next)
	return true, nil
}

// checkGain checks that the log and the memory have room for m with more partitions. Those that only move within the
// group have their memory already.
func (co *coordinator) checkGain(g *group, m *member, held []holding, gained int) error {
	if gained == 0 {
		return nil
	}
	d, packed := g.dealer, appendHoldings(nil, held)
	switch grown := g.size() - g.countedBytes + len(packed) - len(m.assignment); {
	case m.loggedBytes(packed) > co.memberBytesMax:
		return errMemberSize
	case d.dealt > d.admitted && !co.withinLimits(m.prefix, 0, max(grown, 1)):
		return errGroupsFull
	}
	d.admitted = d.dealt
	return nil
}

// hold sets the partitions of m, which nobody else holds.
func (g *group) hold(e *engine.Engine, m *member, held []holding) {
	g.dealer.free(m)
	for _, h := range held {
		g.dealer.owners[h.topicPartition] = m
	}
	m.held, m.dirty = held, true
	m.checkSettled()
	m.pack(e)
}

// excuse starts the time to give up partitions anew if the members could not be told to.
func (g *group) excuse(now time.Time) {
	if g.dealer == nil || !g.dealer.mute {
		return
	}
	g.dealer.mute = false
	for _, m := range g.members {
		m.revokeBy = now.Add(m.rebalance)
	}
}
