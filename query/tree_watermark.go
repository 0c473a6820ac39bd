package query

import (
	"math"
	"slices"
)

// Clock implements Windowed.
func (o *treeOperator) Clock(source int) Clock {
	if o.clocks[source].isLogTime() {
		return nil
	}
	return func(m *Message) (int64, bool) { return o.readClock(source, m) }
}

// TimeName implements Windowed.
func (o *treeOperator) TimeName(source int) (string, bool) {
	name, ok := timeName(o.clocks[source].WindowTime)
	return name, ok && o.clocks[source].Unnests == nil
}

// LatenessMs implements Windowed.
func (o *treeOperator) LatenessMs() int64 { return o.program.AllowedLatenessMs }

// Latest implements Windowed.
func (o *treeOperator) Latest(source int) (int64, bool) {
	return o.streams[source].latestMs, o.streams[source].latestMs != math.MinInt64
}

// Watermark implements Windowed.
func (o *treeOperator) Watermark(source int) (int64, bool) {
	ms, ok := o.Latest(source)
	return o.watermarkAt(ms), ok
}

func (o *treeOperator) watermarkAt(ms int64) int64 {
	return max(o.watermark, max(ms, -timeMsMax)-o.LatenessMs())
}

// StartAt implements Windowed.
func (o *treeOperator) StartAt(source int, watermarkMs int64) {
	if watermarkMs >= -timeMsMax {
		o.streams[source].latestMs = min(watermarkMs, timeMsMax)
	}
	o.watermark = o.lowestMs()
	o.behind = o.watermark != math.MinInt64
}

// Rewind implements Windowed.
func (o *treeOperator) Rewind(source int, ms int64) {
	o.streams[source].latestMs, o.watermark = math.MinInt64, math.MinInt64
	o.reach(&o.streams[source], ms)
	for i := 0; o.watermark != math.MinInt64 && i < len(o.timed); i++ {
		for side, delays := range o.timed[i].delays {
			o.timed[i].windows.Rewind(side, delays.at(o.watermark))
		}
	}
}

// Reach implements Windowed. Only a window that takes a topic's messages as they come allows more than the lateness.
func (o *treeOperator) Reach(ms int64) int64 {
	reach := int64(math.MaxInt64)
	for i := range o.streams {
		b := o.streams[i].block
		for b.next != nil && (b.windows == nil || o.byArrival[b.Program]) {
			b = b.next
		}
		if b.Join != nil {
			return ms + o.LatenessMs()
		}
		reach = min(reach, b.windows.Reach(ms))
	}
	return reach + o.LatenessMs()
}

// NextDue implements Windowed.
func (o *treeOperator) NextDue(source int) (int64, bool) {
	ms := int64(math.MaxInt64)
	for _, b := range o.timed {
		if own, due := b.dueMs(); due {
			ms = min(ms, own)
		}
	}
	if o.Pending() || ms <= o.watermark {
		return o.streams[source].latestMs, true
	}
	return max(min(ms, timeMsMax+1)+o.LatenessMs(), -timeMsMax), ms <= timeMsMax-o.LatenessMs()
}

// Upgrade implements Windowed. No earlier release has run such a statement.
func (o *treeOperator) Upgrade() bool { return false }

// Timing implements Windowed.
func (o *treeOperator) Timing() string {
	text := "tree " + o.clocksMeaning()
	for _, b := range o.timed {
		text += b.windows.Timing()
	}
	return text
}

func (o *treeOperator) clocksMeaning() (text string) {
	if o.timed == nil {
		return ""
	}
	for _, c := range o.clocks {
		text += c.WindowTime.Canonical() + ";"
		for _, u := range c.Unnests {
			text += u.List.Canonical() + ";"
		}
	}
	return text
}

// NeedsFrom implements Windowed.
func (o *treeOperator) NeedsFrom(watermarkMs int64) (fromMs int64, all bool) {
	fromMs, all = watermarkMs, true
	own := func(b *block, ms int64) int64 {
		ms, whole := b.windows.NeedsFrom(ms)
		all = all && whole
		return ms
	}
	for _, b := range o.timed {
		fromMs = min(fromMs, b.inputsFrom(own(b, b.watermarkAt(max(watermarkMs, -timeMsMax))), own))
	}
	return fromMs, all
}

func (b *block) watermarkAt(ms int64) int64 { return delays(slices.Concat(b.delays...)).at(ms) }

// inputsFrom is the event time from which on messages are behind the rows that b gets from a time on. own is the same
// for the inputs of a block with a state, and the rows that it gives after a watermark.
func (b *block) inputsFrom(ms int64, own func(b *block, watermarkMs int64) int64) int64 {
	ms = max(ms, -timeMsMax)
	fromMs := ms
	for _, input := range b.inputs {
		before := ms
		if input.Window != nil { // the time may be the window's end, at which it has closed
			before--
		}
		if input.windows != nil {
			before = own(input, before)
		}
		fromMs = min(fromMs, input.inputsFrom(before, own))
	}
	return fromMs
}

// rowsNeed leaves out the messages that have only left their mark in a partition of OVER.
func (b *block) rowsNeed(watermarkMs int64) int64 {
	if b.Over == nil {
		watermarkMs, _ = b.windows.NeedsFrom(watermarkMs)
	}
	return watermarkMs
}

// rowsShow also leaves out how long a session that has closed may have been, or a reader would wait for a day.
func (b *block) rowsShow(watermarkMs int64) int64 {
	if b.Over == nil && b.query.window.sessions() {
		return min(watermarkMs-b.query.window.size, b.windows.RowTimes(watermarkMs).OtherMs)
	}
	return b.rowsNeed(watermarkMs)
}

// RowTimes implements Windowed.
func (o *treeOperator) RowTimes(ms int64) RowTimes {
	watermarkMs := o.watermarkAt(ms)
	return o.blocks[len(o.blocks)-1].rowTimes(watermarkMs, func(stream int) RowTimes {
		t := RowTimes{map[string]int64{}, watermarkMs}
		if name, ok := o.TimeName(stream); ok {
			t.Of[name] = watermarkMs
		}
		return t
	})
}

// rowTimes takes those of the messages that each stream has yet to give.
func (b *block) rowTimes(watermarkMs int64, ofStream func(int) RowTimes) (t RowTimes) {
	switch {
	case b.windows != nil && b.Over == nil:
		t = b.windows.RowTimes(b.watermarkAt(watermarkMs))
		t.OtherMs = b.inputsFrom(t.OtherMs, (*block).rowsShow)
		return t
	case b.inputs == nil:
		t = ofStream(b.streams[0])
	default:
		t = b.inputs[0].rowTimes(watermarkMs, ofStream)
		for _, input := range b.inputs[1:] {
			t = t.Lowest(input.rowTimes(watermarkMs, ofStream))
		}
	}
	if over, ok := b.op.(*overOperator); ok {
		return over.rowTimes(t, watermarkMs-b.watermarkAt(watermarkMs))
	}
	return PassTimes(b.op, t)
}

// SpanMs implements Paced.
func (o *treeOperator) SpanMs() int64 {
	ms := o.LatenessMs()
	for _, b := range o.timed {
		if b.Join != nil {
			ms += b.Join.SizeMs
		}
	}
	return ms
}

// NextExpiry implements Paced.
func (o *treeOperator) NextExpiry() (int64, bool) {
	ms := int64(math.MaxInt64)
	for _, b := range o.timed {
		if j, ok := b.op.(Paced); ok {
			if own, waits := j.NextExpiry(); waits {
				ms = min(ms, delays(slices.Concat(b.delays...)).reaches(own)+o.LatenessMs())
			}
		}
	}
	return ms, ms <= timeMsMax
}

// Outer implements Paced.
func (o *treeOperator) Outer(source int) bool {
	for b, side := o.streams[source].block, o.streams[source].side; b != nil; b, side = b.next, b.side {
		if b.Join != nil && !b.Join.Sides[side].Outer {
			return false
		}
	}
	return true
}
