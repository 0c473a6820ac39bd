package query

import "unsafe"

// recentRows are in front of the answers that a query's table remembers. Finding one of those takes three or four loads
// from memory, of which each needs the one before, and the scan keeps pushing them out of the processor's cache. Here a
// short key and its short row are in one cache line. A row replaces any other that is in its place.
type recentRows []recentRow

type recentRow struct {
	head, tail uint64 // with size, a shortKey
	size       uint8
	rowBytes   uint8
	row        [64 - 18]byte
}

const (
	recentRowBytes = int(unsafe.Sizeof(recentRow{}))
	recentRowsMax  = 64 << 10
)

func (r recentRows) entry(key shortKey) *recentRow { return &r[(key.hash()>>32)*uint64(len(r))>>32] }

// find returns the row of a key, which is valid until the next put.
func (r recentRows) find(key shortKey) (row []byte, found bool) {
	if len(r) == 0 {
		return nil, false
	}
	e := r.entry(key)
	if e.head != key.head || e.tail != key.tail || e.size != key.size {
		return nil, false
	}
	return e.row[:e.rowBytes:e.rowBytes], true
}

// put keeps a row if it is short. It starts over with twice the places once there are fewer than wanted.
func (r *recentRows) put(key shortKey, row []byte, wanted int) {
	if len(row) > len(recentRow{}.row) || wanted == 0 {
		return
	}
	if len(*r) < min(wanted, recentRowsMax) {
		*r = make(recentRows, max(1, 2*len(*r)))
	}
	e := r.entry(key)
	e.head, e.tail = key.head, key.tail
	e.size, e.rowBytes = key.size, uint8(copy(e.row[:], row))
}

// findRecent is find for a value, if the table has found its row a short while ago.
func (t *LookupTable) findRecent(v *Value) (row []byte, found bool) {
	if key, short := shortKeyOf(v); short {
		return t.recent.find(key)
	}
	return nil, false
}

// noteFound takes the row that find has returned for a value. The recent rows get at most a quarter of bytesMax.
func (t *LookupTable) noteFound(v *Value, row []byte) {
	if key, short := shortKeyOf(v); short && t.ofQuery {
		wanted := int(t.answers.count)
		if t.bytesMax > 0 {
			wanted = min(wanted, t.bytesMax/4/2/recentRowBytes)
		}
		t.recent.put(key, row, wanted)
	}
}
