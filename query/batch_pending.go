package query

import (
	"slices"
	"unsafe"
)

const (
	pendingGroupsMin = 4 << 10 // fewer stay in the processor's cache
	pendingRowBytes  = 512     // of a row's key and texts; a longer row is added at once
	pendingSlotsMax  = 64      // of a row; a wider one takes longer to copy than its group to load
)

// pendingRows wait to be added to their groups, which have no window.
//
// Finding a group among very many takes three loads from memory, of which each needs the one before. The loads of
// different rows do not, so each is made for all these rows at once. Then the rows are added in their order.
type pendingRows struct {
	slots  []int // that the measures read
	values []Value
	keys   [warmGroups][]byte
	count  int
	texts  []byte // of keys and values; it never grows
}

// addPlain is add for a statement without a window. slots are the arguments of each aggregate.
func (a *aggregation) addPlain(values []Value, slots [][]int) {
	if a.plain.len < pendingGroupsMin || len(values) > pendingSlotsMax {
		a.add(values, 0)
		return
	}
	if a.pending == nil {
		a.pending = &pendingRows{
			slots:  slices.Compact(slices.Sorted(slices.Values(slices.Concat(slots...)))),
			values: make([]Value, warmGroups*len(values)), texts: make([]byte, 0, warmGroups*pendingRowBytes),
		}
	}
	a.setKey(values)
	if !a.pending.add(a.key, values) {
		a.addPending()
		a.add(values, 0)
	} else if a.pending.count == warmGroups {
		a.addPending()
	}
}

func (p *pendingRows) row(i int) []Value {
	width := len(p.values) / warmGroups
	return p.values[i*width : (i+1)*width]
}

// add copies a row, unless it is too long.
func (p *pendingRows) add(key []byte, values []Value) bool {
	bytes := len(key)
	for _, slot := range p.slots {
		bytes += len(values[slot].text)
	}
	if bytes > pendingRowBytes {
		return false
	}
	row := p.row(p.count)
	for _, slot := range p.slots {
		if row[slot] = values[slot]; row[slot].text != nil {
			row[slot].text = p.keep(row[slot].text)
		}
	}
	p.keys[p.count] = p.keep(key)
	p.count++
	return true
}

func (p *pendingRows) keep(text []byte) []byte {
	from := len(p.texts)
	p.texts = append(p.texts, text...)
	return slices.Clip(p.texts[from:])
}

func (a *aggregation) addPending() {
	p := a.pending
	if p == nil {
		return
	}
	var hashes [warmGroups]uint32
	for i, key := range p.keys[:p.count] {
		hashes[i] = a.groups.hash(key)
	}
	for _, hash := range hashes[:p.count] {
		a.warmed += uint64(a.index.home(hash).id)
	}
	known := make([]sortEntry, 0, warmGroups)
	for _, hash := range hashes[:p.count] {
		if id, _ := a.index.find(hash, func(int32) bool { return true }); id != none {
			known = append(known, sortEntry(id))
		}
	}
	a.warmMeasures(known)
	a.warmKeys(known)
	a.warmKeptTexts(known)
	for i, key := range p.keys[:p.count] {
		a.arrivals++
		a.accumulate(a.hashedGroup(hashes[i], key), p.row(i))
	}
	p.count, p.texts = 0, p.texts[:0]
}

func (p *pendingRows) memoryBytes() int {
	if p == nil {
		return 0
	}
	return cap(p.texts) + len(p.values)*int(unsafe.Sizeof(Value{}))
}
