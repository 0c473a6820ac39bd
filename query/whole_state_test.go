package query

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// Earlier releases logged an operator's whole state, which Restore reads. This file writes it as they did.

// shareCells sets whether op's hopping windows share cells. Those of a whole state do not.
func shareCells(op Operator, share bool) Operator {
	if o, ok := op.(*queryOperator); ok && o.groups != nil {
		o.groups.sharesCells = share
	}
	return op
}

func wholeState(op Operator) []byte {
	return op.(interface{ appendWhole([]byte) []byte }).appendWhole(nil)
}

func (o *queryOperator) appendWhole(b []byte) []byte {
	if o.counts == (Counts{}) {
		return b
	}
	b = append(b, queryStateVersion)
	if o.Pending() {
		b[len(b)-1] |= queryStatePending
	}
	b = o.appendProgress(binary.LittleEndian.AppendUint64(b, o.q.fingerprint()))
	if o.groups == nil {
		return binary.AppendUvarint(b, 0)
	}
	return o.groups.appendCells(b)
}

// appendCells encodes all cells.
func (a *aggregation) appendCells(b []byte) []byte {
	type keyed struct {
		key  []byte
		cell int32
	}
	s, all := &a.cells, make([]keyed, 0, a.cells.count)
	for id := a.groupAfter(none); id != none; id = a.groupAfter(id) {
		g := a.groups.at(id)
		for c := s.head(g.root); c != none; c = s.after(g.root, c) {
			all = append(all, keyed{a.keys.get(g.key), c})
		}
	}
	slices.SortFunc(all, func(x, y keyed) int {
		return cmp.Or(cmp.Compare(s.at(x.cell).first, s.at(y.cell).first), bytes.Compare(x.key, y.key))
	})
	b = binary.AppendUvarint(b, uint64(len(all)))
	for _, c := range all {
		at := s.at(c.cell)
		b = append(binary.AppendUvarint(b, uint64(len(c.key))), c.key...)
		b = binary.AppendUvarint(binary.AppendVarint(b, at.first), uint64(at.last-at.first))
		for i, m := range a.q.measures {
			var sum accumulator
			s.load(c.cell, i, &sum)
			b = sum.appendState(b, m.op)
		}
	}
	return b
}

func (o *joinOperator) appendWhole(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(append(b, joinStateVersion), o.fingerprint())
	b = binary.AppendUvarint(o.appendSides(b), uint64(o.buf.waiting))
	due := make([]joinDue, 0, o.buf.waiting)
	for i := range o.buf.due.len {
		if d := *o.buf.due.at(i); !o.buf.hasLeft(d) {
			due = append(due, d)
		}
	}
	slices.SortFunc(due, func(x, y joinDue) int {
		switch {
		case o.buf.earlier(x, y):
			return -1
		case o.buf.earlier(y, x):
			return 1
		}
		return 0
	})
	for _, d := range due {
		entry := o.appendWaiting(nil, d)
		topicAt := 1 + varintBytes(o.buf.entries.at(d.slot).timeMs)
		b = append(b, slices.Delete(entry, topicAt, topicAt+1)...)
	}
	return b
}
