package engine

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"ayder/internal/record"
)

// Member is one member of a coordinated group.
type Member struct {
	ID        string   // the key of a ValidName: see KeyOf
	SessionMs uint32   // how long it may stay silent
	Topics    []string // that it handles, sorted, each once
	Pattern   *Pattern // instead of Topics
	Principal string   // stands for the token whose rights Pattern follows; may be empty
}

// Reads returns the names that it subscribes to.
func (m *Member) Reads() TopicSet {
	if m.Pattern != nil {
		return m.Pattern.Set()
	}
	return SetOf(m.Topics...)
}

// Name is the id that the member's client knows.
func (m *Member) Name() string { return NameOf(m.ID) }

// Membership is an immutable snapshot of a coordinated group: members that share partitions. A group whose name several
// tenants use has several, and no two of them read the same topic.
//
// Each command produces the next snapshot, whose generation is the index of the command's frame. Generations increase
// with every change and never repeat, even if a group ends and another takes its name. So an empty group needs no
// memory, and a stale member can always be told from a current one.
//
// Nothing here reads the catalogue. The deciding node puts each topic's partition count in the command, because
// checkpoints capture shards at different moments and a replayed command must not see a topic created after it. For the
// same reason liveness is not part of the state: the leader tracks sessions in its own memory and commits each expiry
// as a command.
type Membership struct {
	name       string        // its key: see KeyOf
	generation uint64        // index of the frame that made it
	members    []Member      // sorted by ID, at least one
	topics     []sharedTopic // sorted by name; those that a member handles

	// These follow from topics, so that no poll or commit has to go through them all. See index.
	byID   map[uint32]int32
	moving bool

	rebalanced uint64 // see Rebalanced; 0: the generation. No checkpoint has it.
}

// sharedTopic is a topic that a group handles, as of the last command that spoke of it.
type sharedTopic struct {
	name   string
	id     uint32 // 0: there is none of that name
	shares []share
}

// share is the assignment of one partition. Members are indexes into Membership.members.
//
// A partition has an owner, who may handle it now, and a target, who should. They differ while it moves:
//
//	owner A, target A    A is told to handle it
//	owner A, target B    in transit: A's next response omits it, and B's does not include it yet
//	owner B, target B    after A has acknowledged, by naming the generation that took it away, has left or has expired
//
// So a partition has at most one owner, which stops before the next one starts. moved is the generation in which owner
// and target diverged; acknowledging an older generation does not release the partition. since is the generation in
// which the owner got it; a request with an older generation is stale and is fenced.
type share struct {
	owner  int32  // who may handle it, nobody
	target int32  // who should
	since  uint64 // generation in which the owner got it, 0 without one
	moved  uint64 // generation since which a live owner is not the target, 0 while it is
}

const nobody int32 = -1

// Memberships are all coordinated groups. They belong to the loop of the catalogue's shard.
//
// A membership has one command in flight at a time. Later requests wait for that batch and then decide from the applied
// state. Deciding ahead of the log would be faster, but would need a second copy of all this state.
type Memberships struct {
	engine     *Engine
	places     map[string]int // of a name in list
	list       []*Membership  // in no particular order
	byGroup    map[string][]*Membership
	pending    map[string]pendingChange // by key
	members    int                      // of all groups together
	partitions int                      // of all groups together
	asOf       uint64
	skipTo     uint64 // asOf when it was restored: replay leaves frames up to here out

	scans  map[string]patternScan // by key
	looked int                    // see Looked

	memory atomic.Int64 // their part of Engine.GroupBytes

	hadPatterns atomic.Bool // see Engine.PatternsInUse
}

type pendingChange struct {
	batch   *record.Batch
	topics  []topicSize
	pattern *Pattern
}

// AsOf is the index of the last frame that has changed a membership.
func (g *Memberships) AsOf() uint64 { return g.asOf }

// Of returns a group's memberships. The list is the caller's to read until the next command is applied.
func (g *Memberships) Of(group string) []*Membership { return g.byGroup[group] }

// Reading returns the group's memberships that read a topic of a set, or may come to. If a command in flight may change
// the answer, it also returns that command's batch.
func (g *Memberships) Reading(group string, set TopicSet) (all []*Membership, b *record.Batch) {
	inSet := func(t topicSize) bool { return set.Has(t.name) }
	for key, p := range g.pending { // any will do: the caller asks again after it
		if NameOf(key) == group && (set.mayMatch(p.pattern) || slices.ContainsFunc(p.topics, inSet)) {
			b = p.batch
		}
	}
	for _, m := range g.Of(group) {
		if slices.ContainsFunc(m.patterns(), set.mayMatch) ||
			slices.ContainsFunc(m.topics, func(t sharedTopic) bool { return set.Has(t.name) }) {
			all, b = append(all, m), cmp.Or(b, g.pending[m.name].batch)
		}
	}
	return all, b
}

// Get returns the membership with a key, or nil if it has no members.
func (g *Memberships) Get(name []byte) *Membership {
	if i, ok := g.places[string(name)]; ok {
		return g.list[i]
	}
	return nil
}

// put replaces the group of m's name; one without members ends.
func (g *Memberships) put(m *Membership) {
	if g.places == nil {
		g.places, g.byGroup = map[string]int{}, map[string][]*Membership{}
		g.scans = map[string]patternScan{}
	}
	m.index()
	if m.HasPatterns() {
		g.hadPatterns.Store(true)
	}
	if old := g.Get([]byte(m.name)); old != nil && (!m.HasPatterns() || slices.ContainsFunc(m.patterns(), old.gains)) {
		delete(g.scans, m.name)
	}
	group := m.Name()
	g.byGroup[group] = slices.DeleteFunc(g.byGroup[group], func(old *Membership) bool { return old.name == m.name })
	if len(m.members) > 0 {
		g.byGroup[group] = append(g.byGroup[group], m)
	} else if len(g.byGroup[group]) == 0 {
		delete(g.byGroup, group)
	}
	i, had := g.places[m.name]
	if had {
		g.count(g.list[i], -1)
	}
	switch {
	case len(m.members) > 0 && had:
		g.list[i] = m
	case len(m.members) > 0:
		g.places[m.name] = len(g.list)
		g.list = append(g.list, m)
	case had:
		last := len(g.list) - 1
		g.list[i] = g.list[last]
		g.places[g.list[i].name] = i
		delete(g.places, m.name)
		g.list[last] = nil
		g.list = g.list[:last]
		return
	default:
		return
	}
	g.count(m, 1)
}

func (g *Memberships) count(m *Membership, sign int) {
	g.members += sign * len(m.members)
	g.partitions += sign * m.size()
	g.memory.Add(int64(sign) * m.memoryBytes())
}

// Name is the group's name.
func (m *Membership) Name() string { return NameOf(m.name) }

// Key tells it from the group's other memberships.
func (m *Membership) Key() string { return m.name }

// Generation is the index of the frame that made it what it is.
func (m *Membership) Generation() uint64 { return m.generation }

// Rebalanced is a generation since which topics have only come, gone or grown, and no partition has moved. A node that
// has started from a checkpoint may name a later one than the others.
func (m *Membership) Rebalanced() uint64 { return cmp.Or(m.rebalanced, m.generation) }

// Members are in the order of their IDs; the caller must not change them.
func (m *Membership) Members() []Member { return m.members }

// Member returns the member of that ID and its number, nil if there is none.
func (m *Membership) Member(id []byte) (int, *Member) {
	i, ok := slices.BinarySearchFunc(m.members, id, func(a Member, b []byte) int {
		return cmp.Compare(a.ID, string(b))
	})
	if !ok {
		return 0, nil
	}
	return i, &m.members[i]
}

// Has reports whether it has a member of that ID.
func (m *Membership) Has(id string) bool {
	_, member := m.Member([]byte(id))
	return member != nil
}

// Rebalancing reports that an owner has yet to acknowledge that it lost a partition.
func (m *Membership) Rebalancing() bool { return m.moving }

// index is called before m is published.
func (m *Membership) index() {
	m.byID, m.moving = make(map[uint32]int32, len(m.topics)), false
	for i, t := range m.topics {
		m.byID[t.id] = int32(i)
		m.moving = m.moving || slices.ContainsFunc(t.shares, func(s share) bool { return s.moved != 0 })
	}
}

// Revocation is what one member has yet to give up.
type Revocation struct {
	Member     *Member
	Partitions int // how many

	// The partition that was revoked first, and in which generation.
	Topic      string
	Partition  uint32
	Generation uint64
}

// Revocations has one for each member that keeps the group rebalancing.
func (m *Membership) Revocations() (list []Revocation) {
	places := map[int32]int{}
	for i := 0; m.moving && i < len(m.topics); i++ {
		for n, s := range m.topics[i].shares {
			if s.moved == 0 {
				continue
			}
			if _, listed := places[s.owner]; !listed {
				places[s.owner] = len(list)
				list = append(list, Revocation{Member: &m.members[s.owner]})
			}
			r := &list[places[s.owner]]
			if r.Partitions == 0 || s.moved < r.Generation {
				r.Topic, r.Partition = m.topics[i].name, uint32(n)
				r.Generation = s.moved
			}
			r.Partitions++
		}
	}
	return list
}

// Assigned calls visit for every partition that member i has or had, in order: kept ones are to be handled, the others
// to be given up, which naming this generation acknowledges.
func (m *Membership) Assigned(i int, visit func(topic string, s record.Stream, kept bool)) {
	for t := range m.topics {
		topic := &m.topics[t]
		for n, s := range topic.shares {
			if s.owner == int32(i) {
				visit(topic.name, record.Stream{Topic: topic.id, Partition: uint32(n)}, s.moved == 0)
			}
		}
	}
}

// ChangesSince visits the partitions that member i has lost or gained since old, which is no older than Rebalanced.
func (m *Membership) ChangesSince(old *Membership, i int, visit func(topic string, s record.Stream, gained bool)) {
	each := func(t *sharedTopic, from int, gained bool) {
		for n := from; n < len(t.shares); n++ {
			if t.shares[n].owner == int32(i) {
				visit(t.name, record.Stream{Topic: t.id, Partition: uint32(n)}, gained)
			}
		}
	}
	for was, now := old.topics, m.topics; len(was) > 0 || len(now) > 0; {
		switch {
		case len(was) > 0 && len(now) > 0 && was[0].id == now[0].id:
			each(&now[0], len(was[0].shares), true)
			was, now = was[1:], now[1:]
		case len(now) == 0 || (len(was) > 0 && was[0].name <= now[0].name):
			each(&was[0], 0, false)
			was = was[1:]
		default:
			each(&now[0], 0, true)
			now = now[1:]
		}
	}
}

// Owner returns the ID of the member that handles a partition, empty if nobody does.
func (m *Membership) Owner(s record.Stream) string {
	if at := m.share(s); at != nil && at.owner != nobody {
		return m.members[at.owner].ID
	}
	return ""
}

// TopicIDs yields the topics that the members handle, of those that exist.
func (m *Membership) TopicIDs(yield func(uint32) bool) {
	for i := range m.topics {
		if id := m.topics[i].id; id != 0 && !yield(id) {
			return
		}
	}
}

// Revoked reports that a partition's owner is to give it up.
func (m *Membership) Revoked(s record.Stream) bool {
	at := m.share(s)
	return at != nil && at.moved != 0
}

// Fence reports whether a member may commit an offset of s, knowing the group as it was in generation: nil, ErrNoMember
// or ErrFenced. One that is to give the partition up and has not acknowledged that yet may.
func (m *Membership) Fence(id []byte, generation uint64, s record.Stream) error {
	if m == nil {
		return ErrNoMember
	}
	i, member := m.Member(id)
	if member == nil {
		return ErrNoMember
	}
	at := m.share(s)
	if at == nil || at.owner != int32(i) || generation < at.since || generation > m.generation {
		return ErrFenced
	}
	return nil
}

func (m *Membership) share(s record.Stream) *share {
	if i, has := m.byID[s.Topic]; has && s.Partition < uint32(len(m.topics[i].shares)) {
		return &m.topics[i].shares[s.Partition]
	}
	return nil
}

// acknowledges reports whether naming generation acknowledges that member i lost something.
func (m *Membership) acknowledges(i int, generation uint64) bool {
	for t := 0; m.moving && t < len(m.topics); t++ {
		for _, s := range m.topics[t].shares {
			if s.owner == int32(i) && s.moved != 0 && s.moved <= generation {
				return true
			}
		}
	}
	return false
}

// size is how many partitions the group handles.
func (m *Membership) size() (n int) {
	for i := range m.topics {
		n += len(m.topics[i].shares)
	}
	return n
}

// topic finds a topic by its name.
func (m *Membership) topic(name string) (at int, ok bool) {
	return slices.BinarySearchFunc(m.topics, name, func(t sharedTopic, name string) int {
		return strings.Compare(t.name, name)
	})
}

// clone returns a copy that may be changed.
func (m *Membership) clone() *Membership {
	c := *m
	c.members = slices.Clone(m.members)
	c.topics = slices.Clone(m.topics)
	all := make([]share, 0, m.size()) // one allocation, however many topics there are
	for i := range c.topics {
		if t := &c.topics[i]; len(t.shares) > 0 {
			all = append(all, t.shares...)
			t.shares = slices.Clip(all[len(all)-len(t.shares):])
		} else {
			t.shares = nil
		}
	}
	return &c
}
