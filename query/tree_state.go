package query

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"ayder/internal/codec"
)

// meaning is what the blocks do not know: which topics and blocks each of them reads.
func (o *treeOperator) meaning() meaning {
	if o.saved == nil {
		return meaning{{"whether it aggregates", "matches"}}
	}
	var shape []int
	for _, b := range o.saved {
		for _, delays := range b.delays {
			shape = append(shape, len(delays))
		}
	}
	var blocks []uint64
	for _, b := range o.saved {
		blocks = append(blocks, meaningOf(b.op).fingerprint())
	}
	return meaning{
		{"whether it has subqueries, UNNEST or OVER", "tree"},
		{"which of its subqueries have windows, joins or OVER", fmt.Sprint(shape)},
		{"the event time", o.clocksMeaning()},
		{"a window, a join or OVER", fmt.Sprint(blocks)},
	}
}

// CanAdopt implements Operator.
func (o *treeOperator) CanAdopt(old Operator) error {
	if AsWindowed(old) == nil && AsUpdater(old) == nil {
		return nil
	}
	if from, ok := old.(*treeOperator); ok && len(from.saved) == len(o.saved) {
		for i, b := range o.saved { // they know best what differs
			if err := b.op.CanAdopt(from.saved[i].op); err != nil {
				return err
			}
		}
	}
	return o.meaning().differsFrom(meaningOf(old))
}

// Adopt implements Operator.
func (o *treeOperator) Adopt(old Operator) {
	if AsWindowed(old) == nil && AsUpdater(old) == nil {
		return
	}
	from := old.(*treeOperator)
	for i := range o.streams {
		o.streams[i].latestMs = from.streams[i].latestMs
	}
	o.watermark, o.behind = from.watermark, from.watermark != math.MinInt64
	for i, b := range o.saved {
		b.op.Adopt(from.saved[i].op)
	}
}

// written is the SinceMs of a row that counts for those after it, but is not given.
const written = math.MinInt64

// MarkWritten keeps op from giving the rows that now wait for OVER, because another operator has given them.
func MarkWritten(op Operator) {
	tree, ok := op.(*treeOperator)
	for i := 0; ok && i < len(tree.timed); i++ {
		if over, ok := tree.timed[i].op.(*overOperator); ok {
			for _, w := range over.waiting {
				w.SinceMs = written
			}
		}
	}
}

// HoldsRows reports whether rows may wait for OVER in op that are not just on their way into a window.
func HoldsRows(op Operator) bool {
	tree, ok := op.(*treeOperator)
	return ok && slices.ContainsFunc(tree.timed, func(b *block) bool {
		return b.Over != nil && !tree.byArrival[b.Program] && !b.feedsWindow()
	})
}

func (b *block) feedsWindow() bool {
	return b.next != nil && (b.next.Window != nil || b.next.feedsWindow())
}

// Restore implements Operator.
func (o *treeOperator) Restore([]byte) error { return errState }

// Save implements Operator: its head, then the pieces of each block that has a state. docs/FORMAT.md has the format.
func (o *treeOperator) Save() func([]byte, int) ([]byte, bool) {
	parts := []saver{func(b []byte, _ int) ([]byte, bool) {
		b = binary.AppendVarint(appendSavedStart(b, o.meaning(), true), o.watermark)
		for i := range o.streams {
			b = binary.AppendVarint(b, o.streams[i].latestMs)
		}
		return b, true
	}}
	for _, b := range o.saved {
		parts = append(parts, b.op.Save())
	}
	return inTurn(parts)
}

// Load implements Operator.
func (o *treeOperator) Load(piece []byte) (last bool, err error) {
	if o.loading == 0 {
		last, err = true, o.loadHead(piece)
	} else {
		last, err = o.saved[o.loading-1].op.Load(piece)
	}
	if last {
		o.loading++
	}
	return err == nil && o.loading > len(o.saved), err
}

func (o *treeOperator) loadHead(piece []byte) error {
	r := codec.NewReader(piece)
	r.Require(readSavedStart(&r, o.meaning()))
	o.watermark = r.Varint()
	o.behind = o.watermark != math.MinInt64
	r.Require(!o.behind || (o.watermark >= -timeMsMax-windowMsMax && o.watermark <= timeMsMax))
	for i := range o.streams {
		ms := r.Varint()
		r.Require(ms == math.MinInt64 || inTime(ms))
		o.streams[i].latestMs = ms
	}
	if !r.Done() {
		return errState
	}
	return nil
}

// StateBytes implements Operator.
func (o *treeOperator) StateBytes() int {
	return savedStartBytes + (1+len(o.streams))*binary.MaxVarintLen64 + sumOver(o.saved, Operator.StateBytes)
}

// MemoryBytes implements Operator.
func (o *treeOperator) MemoryBytes() int {
	n := sumOver(o.blocks, Operator.MemoryBytes)
	if o.Pending() {
		n += o.readyBytes()
	}
	return n
}

// SchemaBytes implements Operator.
func (o *treeOperator) SchemaBytes() int { return sumOver(o.blocks, Operator.SchemaBytes) }

// BufferBytes implements Operator.
func (o *treeOperator) BufferBytes() int {
	n := sumOver(o.blocks, Operator.BufferBytes) + cap(o.readyText) + cap(o.ready)*readyRowBytes
	for _, s := range o.streams {
		if s.clock != nil {
			n += 2 * s.block.op.BufferBytes() // see peekingDecoder
		}
	}
	return n
}

func sumOver(blocks []*block, bytes func(Operator) int) (n int) {
	for _, b := range blocks {
		n += bytes(b.op)
	}
	return n
}

// Shrink implements Operator.
func (o *treeOperator) Shrink() {
	for i := range o.streams {
		o.streams[i].clock = nil
	}
	for _, b := range o.blocks {
		b.op.Shrink()
		b.message = Message{}
	}
	if !o.Pending() {
		o.ready, o.readyText = nil, nil
	}
}
