package query

import "encoding/binary"

// recentGroups finds the cell of a short text or an integer without encoding and hashing it, which would be a tenth of
// a query's time. It is for a batch run with one field to group by and no window, where a cell stays where it is.
type recentGroups [1 << recentGroupsBits]recentGroup

const recentGroupsBits = 10

type recentGroup struct {
	key  shortKey
	cell int32
}

// shortKey is a whole value. The zero value is none.
type shortKey struct {
	head, tail uint64 // of a text, which they cover together
	size       uint8  // of a text, plus one; intKeySize for an integer
}

const intKeySize = 0xFF

// shortKeyOf returns false if v does not fit.
func shortKeyOf(v *Value) (key shortKey, ok bool) {
	le, t := binary.LittleEndian, v.text
	switch n := len(t); {
	case v.kind == Int:
		return shortKey{head: v.bits, size: intKeySize}, true
	case v.kind != String || n > 16:
		return key, false
	case n >= 8:
		key.head, key.tail = le.Uint64(t), le.Uint64(t[n-8:])
	case n >= 4:
		key.head = uint64(le.Uint32(t))<<32 | uint64(le.Uint32(t[n-4:]))
	case n > 0:
		key.head = uint64(t[0])<<16 | uint64(t[n/2])<<8 | uint64(t[n-1])
	}
	key.size = uint8(len(t) + 1)
	return key, true
}

// hash has its best bits at the top. An integer is multiplied just once, which spreads consecutive ones evenly.
func (k shortKey) hash() uint64 {
	const golden = 0x9E3779B97F4A7C15
	return (k.tail*golden + k.head) * golden
}

// entry is where key is, if it is there.
func (r *recentGroups) entry(key shortKey) *recentGroup {
	return &r[key.hash()>>(64-recentGroupsBits)]
}

// onlyCell is the cell of a message in a run without windows.
func (a *aggregation) onlyCell(values []Value) int32 {
	var recent *recentGroup
	if a.recent != nil {
		if key, ok := shortKeyOf(&values[a.q.groups[0].place]); ok {
			recent = a.recent.entry(key)
			if recent.key.head == key.head && recent.key.tail == key.tail && recent.key.size == key.size {
				return recent.cell
			}
			recent.key = key
		}
	}
	a.setKey(values)
	c := a.plainGroup(a.key)
	if recent != nil {
		recent.cell = c
	}
	return c
}
