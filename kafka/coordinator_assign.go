package kafka

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
)

// The assignors decide which consumer should have which partition. Both leave a partition where it is unless the
// balance demands a move, so a group that has settled is its own target, and the log needs no targets.
//
// With uniform, no member has a partition that a subscriber of its topic with two fewer could take. With range, that
// holds within each topic, and topics of one size with the same subscribers are dealt alike, so that a member can join
// them by key.
const assignorUniform, assignorRange = "uniform", "range"

// share is a partition of one life of a topic.
type share struct {
	topicPartition
	id [16]byte
}

func compareShares(a, b share) int {
	if c := cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index)); c != 0 {
		return c
	}
	return slices.Compare(a.id[:], b.id[:])
}

// shape is what an assignor needs to know of a topic. It is zero for one that does not exist.
type shape struct {
	id         [16]byte
	partitions int32
}

// pool is the topics that have the same subscribers. Members are named by their places in the group.
type pool struct {
	members []int // ascending
	topics  []string
	lots    map[int][]lot // by the member that should have them; those that it need not give up come first
}

// lot is partitions that move together.
type lot struct {
	shares []share
	owner  int // -1: nobody reads them
}

// setTargets gives every consumer of g its target.
func (g *group) setTargets() {
	owners, targets := map[share]int{}, map[share]int{}
	for i, m := range g.members {
		for _, h := range m.held {
			if !h.revoking {
				owners[h.share] = i
			}
		}
		for _, s := range m.target {
			targets[s] = i
		}
		m.target = nil
	}
	pools, load := g.pools(), make([]int, len(g.members))
	if g.protocol == assignorRange {
		for _, p := range pools {
			clear(load)
			p.fill(p.keep(p.cut(g.dealer.shapes, len(p.topics)), owners, targets, load), load)
			p.balance(load)
		}
	} else {
		var free [][]lot
		for _, p := range pools {
			free = append(free, p.keep(p.cut(g.dealer.shapes, 1), owners, targets, load))
		}
		for i, p := range pools {
			p.fill(free[i], load)
		}
		for moved := true; moved; { // This ends, because each move lowers the sum of the loads' squares.
			moved = false
			for _, p := range pools {
				moved = p.balance(load) || moved
			}
		}
	}
	for _, p := range pools {
		for i, lots := range p.lots {
			for _, l := range lots {
				g.members[i].target = append(g.members[i].target, l.shares...)
			}
		}
	}
	for _, m := range g.members {
		slices.SortFunc(m.target, compareShares)
	}
}

// pools begins with those that have the fewest members to choose from.
func (g *group) pools() (all []*pool) {
	subscribers := map[string][]int{}
	for i, m := range g.members {
		for _, topic := range m.wanted {
			subscribers[topic] = append(subscribers[topic], i)
		}
	}
	byKey := map[string]*pool{}
	var key []byte
	for _, topic := range slices.Sorted(maps.Keys(subscribers)) {
		key = key[:0]
		if g.protocol == assignorRange {
			key = binary.AppendUvarint(key, uint64(g.dealer.shapes[topic].partitions))
		}
		for _, i := range subscribers[topic] {
			key = binary.AppendUvarint(key, uint64(i))
		}
		p := byKey[string(key)]
		if p == nil {
			p = &pool{members: subscribers[topic], lots: map[int][]lot{}}
			byKey[string(key)], all = p, append(all, p)
		}
		p.topics = append(p.topics, topic)
	}
	slices.SortStableFunc(all, func(a, b *pool) int { return len(a.members) - len(b.members) })
	return all
}

// cut divides the pool into lots of a size. They are ordered by partition, so that each topic is spread out.
func (p *pool) cut(shapes map[string]shape, size int) (lots []lot) {
	var all []share
	for _, topic := range p.topics {
		for index := range shapes[topic].partitions {
			all = append(all, share{topicPartition{topic, index}, shapes[topic].id})
		}
	}
	slices.SortStableFunc(all, func(a, b share) int { return int(a.index - b.index) })
	for shares := range slices.Chunk(all, size) {
		lots = append(lots, lot{shares: shares})
	}
	return lots
}

// keep leaves each lot with its last target, or else with its owner. It returns those that have neither.
func (p *pool) keep(lots []lot, owners, targets map[share]int, load []int) (free []lot) {
	subscriber := func(of map[share]int, l lot) int {
		for _, s := range l.shares {
			i, has := of[s]
			if _, subscribes := slices.BinarySearch(p.members, i); has && subscribes {
				return i
			}
		}
		return -1
	}
	var underWay []lot
	for _, l := range lots {
		l.owner = subscriber(owners, l)
		switch target := subscriber(targets, l); {
		case target >= 0 && target != l.owner:
			underWay = append(underWay, l)
		case l.owner >= 0:
			p.give(l, l.owner, load)
		default:
			free = append(free, l)
		}
	}
	for _, l := range underWay {
		p.give(l, subscriber(targets, l), load)
	}
	return free
}

func (p *pool) give(l lot, to int, load []int) {
	p.lots[to] = append(p.lots[to], l)
	load[to]++
}

func (p *pool) lightest(load []int) int {
	return slices.MinFunc(p.members, func(a, b int) int { return load[a] - load[b] })
}

func (p *pool) fill(free []lot, load []int) {
	for _, l := range free {
		p.give(l, p.lightest(load), load)
	}
}

// balance moves lots from the heaviest members to the lightest, and reports whether it has moved any.
func (p *pool) balance(load []int) (moved bool) {
	for {
		to, from := p.lightest(load), -1
		for _, i := range p.members {
			if load[i] < load[to]+2 || (from >= 0 && load[i] < load[from]) || len(p.lots[i]) == 0 {
				continue
			}
			if from < 0 || load[i] > load[from] || p.last(i).owner != i {
				from = i
			}
		}
		if from < 0 {
			return moved
		}
		p.give(p.last(from), to, load)
		p.lots[from] = p.lots[from][:len(p.lots[from])-1]
		load[from]--
		moved = true
	}
}

// last is the lot of a member whose move costs least.
func (p *pool) last(member int) lot { return p.lots[member][len(p.lots[member])-1] }
