package query

import (
	"bytes"
	"iter"
	"slices"
)

// A group without a window has one cell, and stays until its batch run ends. So it needs no tree, no range and no place
// in the heap: it is a key in aggregation.plain, whose index is also that of its measures. That is about 28 bytes
// besides the key and the measures, where a window takes 80.

// plainGroup returns the index of a group without a window, which it makes if need be.
func (a *aggregation) plainGroup(key []byte) int32 { return a.hashedGroup(a.groups.hash(key), key) }

func (a *aggregation) hashedGroup(hash uint32, key []byte) int32 {
	id, free := a.index.find(hash, func(id int32) bool { return bytes.Equal(a.keys.get(*a.plain.at(id)), key) })
	if id != none {
		return id
	}
	a.index.add(free, hash, a.plain.len)
	a.cells.growColumns()
	a.cells.count++
	a.shown += a.cellShown + int(a.groupShown(key))
	return a.plain.push(a.keys.keep(key))
}

// comparePlain orders two different groups without a window by their values.
func (a *aggregation) comparePlain(id, other int32) int {
	if keyBefore(a.keys.get(*a.plain.at(id)), a.keys.get(*a.plain.at(other))) {
		return -1
	}
	return 1
}

// batchRows yields the group and the cells of each row of a batch run, by window and then by the group's values. It
// calls pause now and then while it sorts.
func (a *aggregation) batchRows(pause func()) iter.Seq2[*group, []int32] {
	if a.q.window.none() {
		return a.plainRows(func(all []sortEntry) { (&groupSort{aggregation: a, pause: pause}).sort(all, 0, 0) })
	}
	return func(yield func(*group, []int32) bool) {
		for id := range a.groups.count { // none has been removed
			a.schedule(id)
			if id%pacedItems == pacedItems-1 {
				pause()
			}
		}
		for g := a.next(); g != nil && yield(g, a.cellsOfNext()); g = a.next() {
			a.closeNext()
		}
	}
}

// plainRows is batchRows without windows, in the order in which the groups came unless sort changes that. No group can
// be added afterwards.
func (a *aggregation) plainRows(sort func([]sortEntry)) iter.Seq2[*group, []int32] {
	return func(yield func(*group, []int32) bool) {
		if len(a.q.groups) == 0 { // the one global group is there without messages, too
			a.plainGroup(nil)
		}
		a.addPending()
		a.index = groupIndex{bytes: a.index.bytes} // the smaller list takes its memory
		groups := make([]sortEntry, a.plain.len)
		for i := range groups {
			groups[i] = sortEntry(i)
		}
		sort(groups)
		var g group
		a.near = []int32{none}
		for part := range slices.Chunk(groups, warmGroups) {
			a.warmKeys(part)
			a.warmMeasures(part)
			for _, e := range part {
				g.key, a.near[0] = *a.plain.at(e.id()), e.id()
				if !yield(&g, a.near) {
					return
				}
			}
		}
	}
}

// warmGroups is how many groups are brought into the cache together. Sorted ones lie all over the memory, and a
// processor waits for many loads at once only if little else comes between them.
const warmGroups = 64

func (a *aggregation) warmKeys(groups []sortEntry) {
	var spans [warmGroups]arenaSpan
	for i, e := range groups {
		spans[i] = *a.plain.at(e.id())
	}
	for _, s := range spans[:len(groups)] {
		a.warmed += warmText(a.keys.get(s))
	}
}

// warmText loads both ends of a text.
func warmText(text []byte) uint64 {
	if len(text) == 0 {
		return 0
	}
	return uint64(text[0] + text[len(text)-1])
}

func (a *aggregation) warmMeasures(groups []sortEntry) {
	for i := range a.cells.columns {
		col := &a.cells.columns[i]
		for _, e := range groups {
			switch col.op {
			case measureCount:
				a.warmed += *col.counts.at(e.id())
			case measureSum, measureAvg:
				a.warmed += col.tallies.at(e.id()).count + col.tallies.at(e.id()).low
			case measureMin, measureMax:
				a.warmed += col.extremes.at(e.id()).best.bits
			case measureArgMin, measureArgMax:
				at := col.collector.(*rankedValues).cells.at(e.id())
				a.warmed += at.shown.bits + at.arrival
			}
		}
	}
}

// warmKeptTexts follows warmMeasures, which has loaded where they are.
func (a *aggregation) warmKeptTexts(groups []sortEntry) {
	for i := range a.cells.columns {
		switch col := &a.cells.columns[i]; col.op {
		case measureMin, measureMax:
			for _, e := range groups {
				if best := &col.extremes.at(e.id()).best; best.kind == String { // numbers go by their bits
					a.warmed += warmText(best.text)
				}
			}
		case measureArgMin, measureArgMax:
			for _, e := range groups {
				at := col.collector.(*rankedValues).cells.at(e.id())
				a.warmed += warmText(at.shown.text) + warmText(at.rank.text)
			}
		}
	}
}

// batchBytes is the memory of a batch run's groups, with the index of each that putting them in order takes.
func (a *aggregation) batchBytes() int {
	return a.footprint().held + a.plain.footprint(0).held + a.index.bytes + a.pending.memoryBytes() +
		4*int(a.groups.count-a.closing.len)
}

// pacedItems is how many comparisons, or the like, a long loop makes between two pauses.
const pacedItems = 4096

// paced returns compare, but with a call of pause now and then, so that a long sort gives way to other work.
func paced[T any](compare func(a, b T) int, pause func()) func(a, b T) int {
	calls := 0
	return func(a, b T) int {
		calls++
		if calls%pacedItems == 0 {
			pause()
		}
		return compare(a, b)
	}
}
