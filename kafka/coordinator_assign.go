package kafka

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"ayder/engine"
)

// The server-side assignors of KIP-848 compute a group's target assignment. Both are sticky: they leave a partition
// where it is unless the balance demands a move. So a reconciled group is its own target, and the log needs no targets.
//
// With uniform, no member has a partition that a subscriber of its topic with two fewer could take. With range, that
// holds within each topic, and topics of one size with the same subscribers are co-partitioned, so that a member can
// join them by key.
const assignorUniform, assignorRange = "uniform", "range"

// In this file a member is its index in group.members, and its load is the number of its partitionSets.
const noMember = -1

// assignedPartition has its topic's id, so that it differs from the same partition of a recreated topic.
type assignedPartition struct {
	topicPartition
	id [16]byte
}

func comparePartitions(a, b assignedPartition) int {
	if c := cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index)); c != 0 {
		return c
	}
	return slices.Compare(a.id[:], b.id[:])
}

// topicMetadata is zero for a topic that does not exist, or is still being moved here.
type topicMetadata struct {
	id         [16]byte
	partitions int32
}

// topicAssignment exists only while an assignor is at work.
type topicAssignment struct {
	name string
	topicMetadata
	subscriptions []int            // the distinct subscriptions that include it, as indexes of membersBySubscription
	owners        []partitionOwner // by partition
}

// partitionOwner has the member that reads a partition now, and the one that should. Either may be noMember.
type partitionOwner struct{ current, target int }

// topicSet is the topics that have the same subscribers and, for the range assignor, the same number of partitions.
type topicSet struct {
	members  []int // ascending
	topics   []*topicAssignment
	assigned map[int][]partitionSet // by target member; those that it owns already come first
}

// partitionSet is partitions that move together: a single one for the uniform assignor, and for the range assignor
// those with the same number in all topics of a topicSet.
type partitionSet struct {
	partitions []*partitionOwner
	owner      int
}

// computeTargetAssignment sets every member's target, and returns the metadata that it has used. It runs under the lock
// at each join, so it takes time by the number of partitions, and not by that times the number of members.
func (g *group) computeTargetAssignment(e *engine.Engine) map[string]topicMetadata {
	topics, membersBySubscription := g.topicAssignments(e)
	topicSets, load := g.topicSets(topics, membersBySubscription), make([]int, len(g.members))
	if g.protocol == assignorRange {
		assignRange(topicSets, load)
	} else {
		assignUniform(topicSets, load)
	}
	for _, ts := range topicSets {
		for member, sets := range ts.assigned {
			for _, set := range sets {
				for _, p := range set.partitions {
					p.target = member
				}
			}
		}
	}
	for _, m := range g.members {
		m.target = make([]assignedPartition, 0, len(m.target))
	}
	metadata := make(map[string]topicMetadata, len(topics))
	for _, t := range topics {
		metadata[t.name] = t.topicMetadata
		for index, owner := range t.owners {
			m := g.members[owner.target]
			m.target = append(m.target, assignedPartition{topicPartition{t.name, int32(index)}, t.id})
		}
	}
	return metadata
}

// assignRange balances each topicSet by itself.
func assignRange(topicSets []*topicSet, load []int) {
	for _, ts := range topicSets {
		clear(load)
		ts.assignToLeastLoaded(ts.keepPrevious(len(ts.topics), load), load)
		ts.balance(load)
	}
}

// assignUniform balances the members' loads over all topics.
func assignUniform(topicSets []*topicSet, load []int) {
	var unassigned [][]partitionSet
	for _, ts := range topicSets {
		unassigned = append(unassigned, ts.keepPrevious(1, load))
	}
	for i, ts := range topicSets {
		ts.assignToLeastLoaded(unassigned[i], load)
	}
	for moved := true; moved; { // This ends, because each move lowers the sum of the loads' squares.
		moved = false
		for _, ts := range topicSets {
			moved = ts.balance(load) || moved
		}
	}
}

// topicAssignments returns the subscribed topics, sorted by name, with their current owners and previous targets.
// Members that subscribe to the same topics are taken together, since most groups have only one subscription.
func (g *group) topicAssignments(e *engine.Engine) (topics []*topicAssignment, membersBySubscription [][]int) {
	byName, subscriptionIndex := map[string]*topicAssignment{}, map[string]int{}
	var key []byte
	for i, m := range g.members {
		key = appendTexts(key[:0], m.resolvedTopics...)
		if s, has := subscriptionIndex[string(key)]; has {
			membersBySubscription[s] = append(membersBySubscription[s], i)
			continue
		}
		for _, name := range m.resolvedTopics {
			t := byName[name]
			if t == nil {
				t = &topicAssignment{name: name, topicMetadata: topicMetadataOf(e, name)}
				t.owners = slices.Repeat([]partitionOwner{{noMember, noMember}}, int(t.partitions))
				byName[name], topics = t, append(topics, t)
			}
			t.subscriptions = append(t.subscriptions, len(membersBySubscription))
		}
		subscriptionIndex[string(key)] = len(membersBySubscription)
		membersBySubscription = append(membersBySubscription, []int{i})
	}
	var ignored partitionOwner // stands for partitions that are gone, or that nobody subscribes to any more
	ownerOf := func(p assignedPartition) *partitionOwner {
		if t := byName[p.topic]; t != nil && t.id == p.id && p.index < t.partitions {
			return &t.owners[p.index]
		}
		return &ignored
	}
	for i, m := range g.members {
		for _, o := range m.owned {
			if !o.revoking {
				ownerOf(o.assignedPartition).current = i
			}
		}
		for _, p := range m.target {
			ownerOf(p).target = i
		}
	}
	slices.SortFunc(topics, func(a, b *topicAssignment) int { return strings.Compare(a.name, b.name) })
	return topics, membersBySubscription
}

// topicSets begins with those that have the fewest members to choose from.
func (g *group) topicSets(topics []*topicAssignment, membersBySubscription [][]int) (all []*topicSet) {
	byKey := map[string]*topicSet{}
	var key []byte
	for _, t := range topics {
		if t.partitions == 0 {
			continue
		}
		key = key[:0]
		if g.protocol == assignorRange {
			key = binary.AppendUvarint(key, uint64(t.partitions))
		}
		for _, s := range t.subscriptions {
			key = binary.AppendUvarint(key, uint64(s))
		}
		ts := byKey[string(key)]
		if ts == nil {
			ts = &topicSet{assigned: map[int][]partitionSet{}}
			for _, s := range t.subscriptions {
				ts.members = append(ts.members, membersBySubscription[s]...)
			}
			slices.Sort(ts.members)
			byKey[string(key)], all = ts, append(all, ts)
		}
		ts.topics = append(ts.topics, t)
	}
	slices.SortStableFunc(all, func(a, b *topicSet) int { return len(a.members) - len(b.members) })
	return all
}

// partitions are ordered by number first and by topic second, so that each topic is spread over the members.
func (ts *topicSet) partitions() (all []*partitionOwner) {
	for index, left := 0, slices.Clone(ts.topics); len(left) > 0; index++ {
		for _, t := range left {
			all = append(all, &t.owners[index])
		}
		left = slices.DeleteFunc(left, func(t *topicAssignment) bool { return len(t.owners) == index+1 })
	}
	return all
}

// keepPrevious cuts the partitions into sets of a size, and leaves each with its previous target, or else with its
// current owner. It returns those that have neither.
func (ts *topicSet) keepPrevious(size int, load []int) (unassigned []partitionSet) {
	subscribes := func(member int) bool {
		_, has := slices.BinarySearch(ts.members, member)
		return has
	}
	moving := map[int][]partitionSet{}
	for partitions := range slices.Chunk(ts.partitions(), size) {
		set, target := partitionSet{partitions, noMember}, noMember
		for _, p := range partitions {
			if set.owner == noMember && subscribes(p.current) {
				set.owner = p.current
			}
			if target == noMember && subscribes(p.target) {
				target = p.target
			}
		}
		switch {
		case target != noMember && target != set.owner:
			moving[target] = append(moving[target], set)
		case set.owner != noMember:
			ts.assign(set, set.owner, load)
		default:
			unassigned = append(unassigned, set)
		}
	}
	for target, sets := range moving {
		for _, set := range sets {
			ts.assign(set, target, load)
		}
	}
	return unassigned
}

func (ts *topicSet) assign(set partitionSet, to int, load []int) {
	ts.assigned[to] = append(ts.assigned[to], set)
	load[to]++
}

func (ts *topicSet) leastLoaded(load []int) int {
	return slices.MinFunc(ts.members, func(a, b int) int { return load[a] - load[b] })
}

func (ts *topicSet) assignToLeastLoaded(sets []partitionSet, load []int) {
	for _, set := range sets {
		ts.assign(set, ts.leastLoaded(load), load)
	}
}

// balance moves partitions from the most loaded members to the least loaded, and reports whether it has moved any.
func (ts *topicSet) balance(load []int) (moved bool) {
	for {
		to, from := ts.leastLoaded(load), noMember
		for _, i := range ts.members {
			if load[i] < load[to]+2 || (from != noMember && load[i] < load[from]) || len(ts.assigned[i]) == 0 {
				continue
			}
			if from == noMember || load[i] > load[from] || ts.cheapestToMove(i).owner != i {
				from = i
			}
		}
		if from == noMember {
			return moved
		}
		ts.assign(ts.cheapestToMove(from), to, load)
		ts.assigned[from] = ts.assigned[from][:len(ts.assigned[from])-1]
		load[from]--
		moved = true
	}
}

// cheapestToMove is a set that the member does not own yet, if it has one: moving that revokes nothing more.
func (ts *topicSet) cheapestToMove(member int) partitionSet {
	sets := ts.assigned[member]
	return sets[len(sets)-1]
}
