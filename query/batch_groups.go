package query

import (
	"bytes"
	"iter"
	"slices"
)

// A group without a window has one cell, and stays until its batch run ends. So it needs no tree, no range and no place
// in the heap: it is a key in aggregation.plain, whose index is also that of its measures. That is 24 bytes besides the
// key and the measures, where a window takes 80.

// plainGroup returns the index of a group without a window, which it makes if need be.
func (a *aggregation) plainGroup(key []byte) int32 {
	hash := a.plain.hash(key)
	if id := a.plain.find(hash, func(s *arenaSpan) bool { return bytes.Equal(a.keys.get(*s), key) }); id != none {
		return id
	}
	a.cells.growColumns()
	a.cells.count++
	a.shown += a.cellShown + int(a.groupShown(key))
	return a.plain.add(hash, a.keys.keep(key))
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
		return a.plainRows(func(ids []int32) { slices.SortFunc(ids, paced(a.comparePlain, pause)) })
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

// plainRows is batchRows without windows, in the order in which the groups came unless sort changes that.
func (a *aggregation) plainRows(sort func(ids []int32)) iter.Seq2[*group, []int32] {
	return func(yield func(*group, []int32) bool) {
		if len(a.q.groups) == 0 { // the one global group is there without messages, too
			a.plainGroup(nil)
		}
		ids := make([]int32, a.plain.count)
		for i := range ids {
			ids[i] = int32(i)
		}
		sort(ids)
		var g group
		for i, id := range ids {
			g.key, a.near = *a.plain.at(id), ids[i:i+1]
			if !yield(&g, a.near) {
				return
			}
		}
	}
}

// batchBytes is the memory of a batch run's groups, with the index of each that putting them in order takes.
func (a *aggregation) batchBytes() int {
	return a.footprint().held + a.plain.footprint().held + 4*int(a.plain.count+a.groups.count-a.closing.len)
}

// pacedItems is how many comparisons, or the like, a long loop makes between two pauses.
const pacedItems = 4096

// paced returns compare, but with a call of pause now and then, so that a long sort gives way to other work.
func paced(compare func(a, b int32) int, pause func()) func(a, b int32) int {
	calls := 0
	return func(a, b int32) int {
		calls++
		if calls%pacedItems == 0 {
			pause()
		}
		return compare(a, b)
	}
}
