package kafka

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"ayder/engine"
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

// board is a topic while its partitions are dealt. Members are named by their places in the group, and -1 is nobody.
type board struct {
	name string
	shape
	circles []int // that subscribe to it. A circle is the members with one subscription
	seats   []seat
}

// seat says who reads a partition, and who should.
type seat struct{ owner, target int }

// pool is the topics that have the same subscribers.
type pool struct {
	members []int // ascending
	boards  []*board
	lots    map[int][]lot // by the member that should have them; those that it need not give up come first
}

// lot is partitions that move together.
type lot struct {
	seats []*seat
	owner int
}

// setTargets gives every consumer of g its target, and returns the shapes of their topics. It runs under the lock at
// each join, so it takes time by the number of partitions, and not by that times the number of members.
func (g *group) setTargets(e *engine.Engine) map[string]shape {
	boards, circles := g.boards(e)
	pools, load := g.pools(boards, circles), make([]int, len(g.members))
	if g.protocol == assignorRange {
		for _, p := range pools {
			clear(load)
			p.fill(p.keep(len(p.boards), load), load)
			p.balance(load)
		}
	} else {
		balanceTogether(pools, load)
	}
	for _, p := range pools {
		for i, lots := range p.lots {
			for _, l := range lots {
				for _, s := range l.seats {
					s.target = i
				}
			}
		}
	}
	for _, m := range g.members {
		m.target = make([]share, 0, len(m.target))
	}
	shapes := make(map[string]shape, len(boards))
	for _, b := range boards {
		shapes[b.name] = b.shape
		for index, s := range b.seats {
			m := g.members[s.target]
			m.target = append(m.target, share{topicPartition{b.name, int32(index)}, b.id})
		}
	}
	return shapes
}

func balanceTogether(pools []*pool, load []int) {
	var free [][]lot
	for _, p := range pools {
		free = append(free, p.keep(1, load))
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

// boards returns the topics that members want, by name, and the members of each circle.
func (g *group) boards(e *engine.Engine) (boards []*board, circles [][]int) {
	byName, circleOf := map[string]*board{}, map[string]int{}
	var key []byte
	for i, m := range g.members {
		key = appendTexts(key[:0], m.wanted...)
		if c, has := circleOf[string(key)]; has {
			circles[c] = append(circles[c], i)
			continue
		}
		for _, topic := range m.wanted {
			b := byName[topic]
			if b == nil {
				b = &board{name: topic, shape: shapeOf(e, topic)}
				b.seats = slices.Repeat([]seat{{-1, -1}}, int(b.partitions))
				byName[topic], boards = b, append(boards, b)
			}
			b.circles = append(b.circles, len(circles))
		}
		circleOf[string(key)], circles = len(circles), append(circles, []int{i})
	}
	var unwanted seat
	seatOf := func(s share) *seat {
		if b := byName[s.topic]; b != nil && b.id == s.id && s.index < b.partitions {
			return &b.seats[s.index]
		}
		return &unwanted
	}
	for i, m := range g.members {
		for _, h := range m.held {
			if !h.revoking {
				seatOf(h.share).owner = i
			}
		}
		for _, s := range m.target {
			seatOf(s).target = i
		}
	}
	slices.SortFunc(boards, func(a, b *board) int { return strings.Compare(a.name, b.name) })
	return boards, circles
}

// pools begins with those that have the fewest members to choose from.
func (g *group) pools(boards []*board, circles [][]int) (all []*pool) {
	byKey := map[string]*pool{}
	var key []byte
	for _, b := range boards {
		if b.partitions == 0 {
			continue
		}
		key = key[:0]
		if g.protocol == assignorRange {
			key = binary.AppendUvarint(key, uint64(b.partitions))
		}
		for _, c := range b.circles {
			key = binary.AppendUvarint(key, uint64(c))
		}
		p := byKey[string(key)]
		if p == nil {
			p = &pool{lots: map[int][]lot{}}
			for _, c := range b.circles {
				p.members = append(p.members, circles[c]...)
			}
			slices.Sort(p.members)
			byKey[string(key)], all = p, append(all, p)
		}
		p.boards = append(p.boards, b)
	}
	slices.SortStableFunc(all, func(a, b *pool) int { return len(a.members) - len(b.members) })
	return all
}

// seats are ordered by partition first, so that each topic is spread over the members.
func (p *pool) seats() (all []*seat) {
	for index, left := 0, slices.Clone(p.boards); len(left) > 0; index++ {
		for _, b := range left {
			all = append(all, &b.seats[index])
		}
		left = slices.DeleteFunc(left, func(b *board) bool { return len(b.seats) == index+1 })
	}
	return all
}

// keep cuts the pool into lots of a size, and leaves each with its last target, or else with its owner. It returns
// those that have neither.
func (p *pool) keep(size int, load []int) (free []lot) {
	subscribes := func(member int) bool {
		_, has := slices.BinarySearch(p.members, member)
		return has
	}
	underWay := map[int][]lot{}
	for seats := range slices.Chunk(p.seats(), size) {
		l, target := lot{seats, -1}, -1
		for _, s := range seats {
			if l.owner < 0 && subscribes(s.owner) {
				l.owner = s.owner
			}
			if target < 0 && subscribes(s.target) {
				target = s.target
			}
		}
		switch {
		case target >= 0 && target != l.owner:
			underWay[target] = append(underWay[target], l)
		case l.owner >= 0:
			p.give(l, l.owner, load)
		default:
			free = append(free, l)
		}
	}
	for target, lots := range underWay {
		for _, l := range lots {
			p.give(l, target, load)
		}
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
