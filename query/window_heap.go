package query

import (
	"bytes"
	"encoding/binary"

	"ayder/internal/codec"
)

// next returns the group that has the next row, or nil.
//
// The heap orders groups as their rows are ordered, so a million windows that end together close one by one, with no
// list of them to be made and sorted.
//
// Groups that move on to their next hopping window do so in the order of their rows. They wait in a queue beside the
// heap, so a group is sorted once, however many windows it is in.
func (a *aggregation) next() *group {
	if a.nextID == none {
		return nil
	}
	return a.groups.at(a.nextID)
}

// findNext sets nextID.
func (a *aggregation) findNext() {
	a.nextID = a.queueHead
	if a.closing.len == 0 {
		return
	}
	if top := *a.closing.at(0); a.queueHead == none || a.closesBefore(a.groups.at(top), a.groups.at(a.queueHead)) {
		a.nextID = top
	}
}

// queueLink turns the id of the next group in the queue, or none, into a group's place, and back.
func queueLink(n int32) int32 { return -3 - n }

func (g *group) isQueued() bool { return g.place < none }

// groupAfter goes through the groups that are scheduled: those of the queue, which mostly close first, then those of
// the heap. It begins and ends with none.
func (a *aggregation) groupAfter(id int32) int32 {
	queued, place := a.queueHead, int32(0)
	if id != none && a.groups.at(id).isQueued() {
		queued = queueLink(a.groups.at(id).place)
	} else if id != none {
		queued, place = none, a.groups.at(id).place+1
	}
	if queued != none || place == a.closing.len {
		return queued
	}
	return *a.closing.at(place)
}

// closesBefore orders rows by the window's end (not in a batch run), its start, and the group's values.
func (a *aggregation) closesBefore(g, h *group) bool {
	switch {
	case a.continuous && g.end != h.end:
		return g.end < h.end
	case g.start != h.start:
		return g.start < h.start
	}
	return keyBefore(a.keys.get(g.key), a.keys.get(h.key))
}

// keyBefore orders the keys of groups by their values.
func keyBefore(x, y []byte) bool {
	for len(x) > 8 && len(y) > 8 && Kind(x[0]) == Int && Kind(y[0]) == Int {
		if m, n := binary.LittleEndian.Uint64(x[1:]), binary.LittleEndian.Uint64(y[1:]); m != n {
			return int64(m) < int64(n)
		}
		x, y = x[9:], y[9:]
	}
	if s, t := leadingText(x), leadingText(y); s != nil && t != nil {
		if order := orderTexts(s, t); order != 0 {
			return order < 0
		}
	}
	for r, s := codec.NewReader(x), codec.NewReader(y); r.Len() > 0; {
		if order := readValue(&r).Order(readValue(&s)); order != 0 {
			return order < 0
		}
	}
	return bytes.Compare(x, y) < 0 // such as a local time and the same in UTC
}

// leadingText returns the first value of a key if that is a short string, as most are, and otherwise nil. It takes a
// fraction of the time of readValue, and closing a window compares keys about twenty times.
func leadingText(key []byte) []byte {
	if len(key) < 2 || Kind(key[0]) != String || key[1] >= 0x80 || hasMark(key[2:2+key[1]]) {
		return nil
	}
	return key[2 : 2+key[1]]
}

// schedule finds the window of a group that closes first, and puts the group in its place in the heap.
func (a *aggregation) schedule(id int32) {
	s, root := &a.cells, a.groups.at(id).root
	c := s.head(root)
	if a.sharesCells && !a.q.window.sessions() {
		a.near = s.appendUntil(a.near[:0], root, s.at(c).last+a.spread())
		for _, other := range a.near {
			if s.at(other).first < s.at(c).first {
				c = other
			}
		}
	}
	a.scheduleAt(id, c)
}

// scheduleAt is schedule for a group whose next window is the first of c.
func (a *aggregation) scheduleAt(id, c int32) {
	g := a.groups.at(id)
	at := a.cells.at(c)
	w := &a.q.window
	start, end := at.first, w.endOf(at.first)
	if w.sessions() {
		end = at.last + w.size
	}
	if g.place != none && start == g.start && end == g.end {
		return
	}
	for g.isQueued() { // rare: the watermark was taken back, and the group gets a window that it has had
		a.push(a.dequeue())
	}
	g.start, g.end = start, end
	if g.place == none {
		a.push(id)
	} else {
		a.sift(id, g.place)
	}
	a.findNext()
}

func (a *aggregation) push(id int32) { a.sift(id, a.closing.push(id)) }

// moveOn schedules a group that has been taken out for the hopping window after the one that it had.
func (a *aggregation) moveOn(id int32) {
	g := a.groups.at(id)
	g.start += a.q.window.advance
	g.end += a.q.window.advance
	switch {
	case a.queueHead == none:
		a.queueHead = id
	case a.closesBefore(a.groups.at(a.queueTail), g):
		a.groups.at(a.queueTail).place = queueLink(id)
	default:
		a.push(id)
		return
	}
	a.queueTail, g.place = id, queueLink(none)
}

func (a *aggregation) dequeue() int32 {
	id := a.queueHead
	g := a.groups.at(id)
	a.queueHead, g.place = queueLink(g.place), none
	return id
}

// takeNext takes the group of the next row out of the queue or the heap.
func (a *aggregation) takeNext() int32 {
	id := a.nextID
	if id == a.queueHead {
		return a.dequeue()
	}
	if last := a.closing.pop(); last != id {
		a.sift(last, 0)
	}
	a.groups.at(id).place = none
	return id
}

// sift puts a group into the heap, at a vacant place or above or below it.
//
// The vacancy first sinks to the bottom, and the group rises from there. Most belong near the bottom, so that halves
// the comparisons.
func (a *aggregation) sift(id, place int32) {
	h := &a.closing
	for place < h.len/2 {
		child := 2*place + 1
		if child+1 < h.len && a.closesBefore(a.groups.at(*h.at(child + 1)), a.groups.at(*h.at(child))) {
			child++
		}
		a.put(*h.at(child), place)
		place = child
	}
	for g := a.groups.at(id); place > 0; {
		parent := (place - 1) / 2
		if !a.closesBefore(g, a.groups.at(*h.at(parent))) {
			break
		}
		a.put(*h.at(parent), place)
		place = parent
	}
	a.put(id, place)
}

func (a *aggregation) put(id, place int32) { *a.closing.at(place), a.groups.at(id).place = id, place }

// cellsOfNext returns the cells of the next row. They are valid until closeNext, which must follow.
func (a *aggregation) cellsOfNext() []int32 {
	s, g := &a.cells, a.next()
	if a.q.window.sessions() {
		a.near = append(a.near[:0], s.head(g.root))
		return a.near
	}
	a.near = s.appendUntil(a.near[:0], g.root, g.start+a.spread())
	a.ofRow = a.ofRow[:0]
	for _, c := range a.near {
		if s.at(c).first == g.start {
			a.ofRow = append(a.ofRow, c)
		}
	}
	return a.ofRow
}

// closeNext forgets the window of the next row, and its group if that was the last.
//
// A cell that later windows share moves on to the next of them. If there is a cell with that range already, it is the
// next in the tree's order, so a window of a thousand cells needs no search for each.
func (a *aggregation) closeNext() {
	s, w := &a.cells, &a.q.window
	id := a.takeNext()
	g := a.groups.at(id)
	if a.continuous && w.sessions() {
		a.noteClosed(g)
	}
	shared := false // with the window after this one
	for i, c := range a.near {
		at, next := s.at(c), a.near[min(i+1, len(a.near)-1)]
		switch {
		case at.first != g.start:
		case w.sessions() || at.first == at.last:
			a.dropCell(g, c)
		case s.at(next).first == at.first+w.advance && s.at(next).last == at.last:
			a.mergeCells(g, next, c)
			shared = true
		default:
			s.setRange(at, at.first+w.advance, at.last)
			shared = true
		}
	}
	switch {
	case shared:
		a.moveOn(id)
	case g.root != none:
		a.schedule(id)
	default:
		a.keys.release(g.key)
		a.groups.remove(id)
	}
	a.findNext()
}
