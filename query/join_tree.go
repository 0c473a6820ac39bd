package query

const (
	before = 0
	behind = 1
)

// rank decides who is above whom.
func (b *joinBuffer) rank(slot int32) uint32 { return treapRank(slot, b.treeSeed) }

// link puts a message into its group's tree.
//
// A tree holds the messages of one key and side, ordered by time, topic, partition and offset, which is the order in
// which pairs are made. They usually arrive in about that order, but need not, and one key may have all the window's
// messages. So the tree is balanced: a treap.
//
// Rejected: a list that is searched from its end, and sorted slices. Both are fast for ordered input, but otherwise
// scan or move the whole window for each message.
func (b *joinBuffer) link(slot int32) {
	e := b.entries.at(slot)
	place := &b.groups.at(e.group).root[e.side]
	e.parent, e.child = none, [2]int32{none, none}
	for *place != none {
		e.parent = *place
		above := b.entries.at(e.parent)
		if e.order(above) < 0 {
			place = &above.child[before]
		} else {
			place = &above.child[behind]
		}
	}
	*place = slot
	for e.parent != none && b.rank(slot) > b.rank(e.parent) {
		b.rotateUp(slot)
	}
}

// unlink takes a message out of its group's tree, and the group away with its last message.
func (b *joinBuffer) unlink(slot int32) {
	e := b.entries.at(slot)
	for e.child[before] != none && e.child[behind] != none {
		if b.rank(e.child[before]) > b.rank(e.child[behind]) {
			b.rotateUp(e.child[before])
		} else {
			b.rotateUp(e.child[behind])
		}
	}
	below := e.child[before]
	if below == none {
		below = e.child[behind]
	}
	if below != none {
		b.entries.at(below).parent = e.parent
	}
	*b.placeOf(slot) = below
	if b.groups.at(e.group).root == [2]int32{none, none} {
		b.groups.remove(e.group)
	}
}

// placeOf is what refers to a message: its parent, or its group.
func (b *joinBuffer) placeOf(slot int32) *int32 {
	e := b.entries.at(slot)
	if e.parent == none {
		return &b.groups.at(e.group).root[e.side]
	}
	if above := b.entries.at(e.parent); above.child[before] == slot {
		return &above.child[before]
	}
	return &b.entries.at(e.parent).child[behind]
}

// rotateUp swaps a message with its parent, and keeps the order.
func (b *joinBuffer) rotateUp(slot int32) {
	e := b.entries.at(slot)
	parent := e.parent
	p := b.entries.at(parent)
	place := b.placeOf(parent)
	side := before
	if p.child[behind] == slot {
		side = behind
	}
	inner := e.child[1-side]
	p.child[side] = inner
	if inner != none {
		b.entries.at(inner).parent = parent
	}
	e.child[1-side] = parent
	e.parent = p.parent
	p.parent = slot
	*place = slot
}

// from returns the first message of a side whose time is not before timeMs, none if there is none.
func (b *joinBuffer) from(group int32, side uint8, timeMs int64) int32 {
	found := none
	for slot := b.groups.at(group).root[side]; slot != none; {
		e := b.entries.at(slot)
		if e.timeMs >= timeMs {
			found, slot = slot, e.child[before]
		} else {
			slot = e.child[behind]
		}
	}
	return found
}

// until returns the last message of a side whose time is before timeMs, none if there is none.
func (b *joinBuffer) until(group int32, side uint8, timeMs int64) int32 {
	found := none
	for slot := b.groups.at(group).root[side]; slot != none; {
		e := b.entries.at(slot)
		if e.timeMs < timeMs {
			found, slot = slot, e.child[behind]
		} else {
			slot = e.child[before]
		}
	}
	return found
}

// after returns the message behind slot in its tree.
func (b *joinBuffer) after(slot int32) int32 {
	if next := b.entries.at(slot).child[behind]; next != none {
		for b.entries.at(next).child[before] != none {
			next = b.entries.at(next).child[before]
		}
		return next
	}
	parent := b.entries.at(slot).parent
	for parent != none && b.entries.at(parent).child[behind] == slot {
		slot, parent = parent, b.entries.at(parent).parent
	}
	return parent
}
