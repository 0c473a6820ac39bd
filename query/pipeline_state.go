package query

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"ayder/internal/codec"
)

const (
	queryStateVersion = 1
	queryStatePending = 0x80 // added to the version: some cells are closed, and their rows are still to be given
)

// errState: what is to be restored was not written by this operator.
var errState = errors.New("the state is damaged, or belongs to another query or to other rules of a time zone")

// appendProgress encodes the time and the counts.
func (o *queryOperator) appendProgress(b []byte) []byte {
	b = binary.AppendVarint(appendBool(b, o.started), o.newest)
	for _, n := range []uint64{o.counts.Scanned, o.counts.Matched, o.counts.Skipped, o.counts.Late} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func (o *queryOperator) readProgress(r *codec.Reader) {
	o.started, o.newest = r.Bool(), r.Varint()
	for _, n := range []*uint64{&o.counts.Scanned, &o.counts.Matched, &o.counts.Skipped, &o.counts.Late} {
		*n = r.Uvarint()
	}
	r.Require(inTime(o.newest))
}

// appendCell encodes a cell without its group.
func (a *aggregation) appendCell(b []byte, c int32) []byte {
	at := a.cells.at(c)
	b = binary.AppendUvarint(binary.AppendVarint(b, at.first), uint64(at.last-at.first))
	var sum accumulator
	for i := range a.q.measures {
		if col := a.cells.columns[i].collector; col != nil {
			b = col.appendState(b, c)
			continue
		}
		op := a.q.measures[i].op
		a.cells.load(c, i, &sum)
		b = sum.appendState(b, op)
		if op.ranks() {
			b = binary.AppendUvarint(b, sum.arrival)
		}
	}
	if a.live != nil {
		b = a.live.appendRow(b, c)
	}
	return b
}

// Restore implements Operator.
//
//	version u8 | fingerprint of the query u64 | started u8, newest zigzag | scanned, matched, skipped, late uvarint |
//	cells uvarint, each: length uvarint, key of the group | start zigzag | last − start uvarint |
//	  per measure: what it needs (measurestate.go)
func (o *queryOperator) Restore(state []byte) error {
	if len(state) == 0 {
		return nil
	}
	r := codec.NewReader(state)
	version := r.Uint8()
	if version&^queryStatePending != queryStateVersion {
		return fmt.Errorf("%w: version %d", errState, version)
	}
	if r.Uint64() != o.q.fingerprint() {
		return fmt.Errorf("%w: fingerprint mismatch", errState)
	}
	o.readProgress(&r)
	count := r.Uvarint()
	if o.counts == (Counts{}) || (count > 0 && (o.groups == nil || !o.started)) {
		return errState
	}
	for ; count > 0 && !r.Failed(); count-- {
		o.readCell(&r, o.readGroup(&r, r.Uvarint()), false)
	}
	if !r.Done() {
		return errState
	}
	if o.groups != nil && o.started {
		o.groups.horizon = o.newest - o.q.window.lateness
	}
	if o.Pending() != (version&queryStatePending != 0) {
		return errState
	}
	return nil
}

// readGroup reads a key of that length, and returns its group; what cannot be a key makes r fail.
func (o *queryOperator) readGroup(r *codec.Reader, length uint64) int32 {
	a, key := o.groups, r.Bytes(length)
	values := codec.NewReader(key)
	a.key = a.key[:0]
	for range o.q.groups {
		a.key = appendStoredKey(a.key, readCheckedValue(&values, &o.scan))
	}
	r.Require(!values.Failed() && bytes.Equal(a.key, key))
	if r.Failed() {
		return none
	}
	return a.groupOf(key)
}

// readCell reads what appendCell wrote; what cannot be a cell of that group makes r fail.
func (o *queryOperator) readCell(r *codec.Reader, id int32, hasArrivals bool) {
	a := o.groups
	first, length := r.Varint(), r.Uvarint()
	r.Require(id != none && first >= -2*timeMsMax && first <= timeMsMax && length <= 2*timeMsMax)
	last := first + int64(length)
	if r.Failed() || !a.canHave(id, first, last) {
		r.Fail()
		return
	}
	c := a.newCell(id, first, last)
	a.lastRestored = c
	for i := range o.q.measures {
		if col := a.cells.columns[i].collector; col != nil {
			col.restore(r, &o.scan, c)
			continue
		}
		var sum accumulator
		op := o.q.measures[i].op
		sum.restore(r, &o.scan, op)
		if hasArrivals && op.ranks() {
			sum.arrival = r.Uvarint()
		}
		a.cells.store(c, i, &sum)
	}
	if a.live != nil {
		a.live.readRow(r, c)
	}
}

// canHave reports whether a group can get such a cell: aligned, not twice, sessions by rising start and a gap apart.
func (a *aggregation) canHave(id int32, first, last int64) bool {
	switch w := &a.q.window; {
	case last > timeMsMax:
		return false
	case w.sessions() && a.live != nil:
		return a.groups.at(id).root == none
	case w.sessions():
		return a.sessionAfter(id, first) == none
	default:
		return w.lastStart(first) == first && w.lastStart(last) == last && last-first < a.spread() &&
			a.findCell(id, first, last) == none
	}
}

// Save implements Operator. docs/FORMAT.md has the format.
//
// Groups are in the order of the queue and the heap, so that loading them moves few.
func (o *queryOperator) Save() func([]byte, int) ([]byte, bool) {
	a, begun := o.groups, false
	id, c := none, none        // the next cell; none: the first of that group
	var members unsavedMembers // of the cell before
	var closed []closedSession
	return func(b []byte, bytes int) ([]byte, bool) {
		from := len(b)
		if !begun {
			b, begun = o.appendHead(b), true
			if a != nil {
				id, closed = a.groupAfter(none), a.sessions.remembered()
			}
		}
		for id != none || len(members) > 0 {
			if len(b)-from >= max(bytes, 1) {
				return b, false
			}
			if len(members) > 0 {
				b = members.appendNext(b)
				continue
			}
			g := a.groups.at(id)
			if c == none {
				c = a.cells.head(g.root)
				b = append(binary.AppendUvarint(b, uint64(g.key.n)+1), a.keys.get(g.key)...)
			} else {
				b = append(b, 0)
			}
			b, members = a.appendCell(b, c), a.cells.membersOf(c)
			if c = a.cells.after(g.root, c); c == none {
				id = a.groupAfter(id)
			}
		}
		for ; len(closed) > 0 && len(b)-from < max(bytes, 1); closed = closed[1:] {
			b = closed[0].appendTo(b)
		}
		return b, len(closed) == 0
	}
}

// appendHead encodes what a saved state has before its cells.
func (o *queryOperator) appendHead(b []byte) []byte {
	guarded := o.groups != nil && o.groups.sessions.guarded
	b = o.appendProgress(appendSavedStart(b, o.q.meaning(), o.groups != nil && !o.q.rules.former()))
	if a := o.groups; a != nil {
		b = binary.AppendVarint(b, a.horizon)
		b = binary.AppendUvarint(b, a.arrivals)
		b = binary.AppendUvarint(b, uint64(a.cells.count))
		if a.live != nil {
			b = a.live.appendHead(b)
		}
	}
	if guarded {
		b = binary.AppendUvarint(b, uint64(len(o.groups.sessions.remembered())))
	}
	return b
}

// Load implements Operator.
func (o *queryOperator) Load(piece []byte) (last bool, err error) {
	r := codec.NewReader(piece)
	if !o.isLoading() {
		o.readHead(&r)
	}
	for o.isLoading() && r.Len() > 0 {
		if keeper := o.groups.cells.lackingMembers(); keeper != nil {
			keeper.restoreMember(&r, &o.scan, o.groups.lastRestored)
			continue
		}
		if o.unloaded == 0 {
			o.groups.sessions.read(&r)
			o.unloadedSessions--
			continue
		}
		if length := r.Uvarint(); length > 0 {
			o.loading = o.readGroup(&r, length-1)
		}
		o.readCell(&r, o.loading, true)
		o.unloaded--
	}
	if !r.Done() {
		return false, errState
	}
	if o.groups != nil && o.groups.live != nil && !o.isLoading() {
		o.groups.live.sortChanges()
	}
	return !o.isLoading(), nil
}

// isLoading reports whether Load has yet to be given cells, members of the last one, or closed sessions.
func (o *queryOperator) isLoading() bool {
	return o.unloaded > 0 || o.unloadedSessions > 0 || (o.groups != nil && o.groups.cells.lackingMembers() != nil)
}

func (o *queryOperator) readHead(r *codec.Reader) {
	if readSavedStart(r, o.q.meaning()) {
		r.Require(o.groups != nil)
		o.Upgrade()
	}
	o.readProgress(r)
	if a := o.groups; a != nil {
		a.horizon = r.Varint()
		a.arrivals = r.Uvarint()
		o.unloaded = r.Uvarint()
		r.Require(a.horizon <= timeMsMax)
		if a.live != nil {
			a.live.readHead(r)
		}
	}
	if o.groups != nil && o.groups.sessions.guarded && !r.Failed() {
		o.unloadedSessions = r.Uvarint()
	}
	o.loading = none
}

// StateBytes implements Operator.
func (o *queryOperator) StateBytes() int {
	var head [savedHeadBytesMax]byte
	n := savedStartBytes + len(o.appendProgress(head[:0]))
	a := o.groups
	if a == nil {
		return n
	}
	n += varintBytes(a.horizon) + uvarintBytes(a.arrivals) + uvarintBytes(uint64(a.cells.count))
	if a.sessions.guarded {
		closed := len(a.sessions.remembered())
		n += uvarintBytes(uint64(closed)) + closed*closedSessionBytes
	}
	n += a.live.savedBytes(a.cells.count)
	n += a.keys.used + a.keys.used/127 // a long key's length takes more than the byte that each cell has for it
	return n + int(a.cells.count)*(1+a.cells.emptySavedBytes()) + a.cells.savedBytes + a.cells.collected().saved
}
