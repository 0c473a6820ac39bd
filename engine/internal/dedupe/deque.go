package dedupe

const (
	chunkBits        = 10
	chunkKeys        = 1 << chunkBits
	chunkKeysInitial = 8 // what the first chunk holds before it grows
)

// keyDeque is a first-in-first-out list of entries, addressed by sequence numbers that start at 0.
type keyDeque struct {
	head, tail uint64    // oldest entry, one above the newest
	chunks     [][]Entry // chunk n, with the entries n<<chunkBits …, is at n modulo the length, a power of two
	spare      []Entry   // an emptied chunk, kept for the next one
	shared     uint64    // a Snapshot may be reading entries below; their chunks are not used again
}

func (q *keyDeque) len() int { return int(q.tail - q.head) }

func (q *keyDeque) chunk(seq uint64) *[]Entry {
	return &q.chunks[(seq>>chunkBits)&uint64(len(q.chunks)-1)]
}

func (q *keyDeque) at(seq uint64) *Entry { return &(*q.chunk(seq))[seq&(chunkKeys-1)] }

// push appends k and returns its sequence number.
func (q *keyDeque) push(k Entry) uint64 {
	if q.tail&(chunkKeys-1) == 0 {
		q.openChunk()
	}
	c := q.chunk(q.tail)
	if len(*c) == cap(*c) {
		*c = append(make([]Entry, 0, min(2*cap(*c), chunkKeys)), *c...)
	}
	*c = append(*c, k)
	q.tail++
	return q.tail - 1
}

// openChunk allocates space for the entry at tail, the first of its chunk. The first chunk of a window
// starts small: most windows hold a handful of keys.
func (q *keyDeque) openChunk() {
	if (q.tail-q.head+chunkKeys-1)>>chunkBits >= uint64(len(q.chunks)) {
		q.growChunks()
	}
	c := q.chunk(q.tail)
	switch {
	case q.spare != nil:
		*c, q.spare = q.spare[:0], nil
	case q.tail == 0:
		*c = make([]Entry, 0, chunkKeysInitial)
	default:
		*c = make([]Entry, 0, chunkKeys)
	}
}

func (q *keyDeque) growChunks() {
	old := *q
	q.chunks = make([][]Entry, max(1, 2*len(old.chunks)))
	if len(old.chunks) == 0 {
		return
	}
	for seq := q.head &^ (chunkKeys - 1); seq < q.tail; seq += chunkKeys {
		*q.chunk(seq) = *old.chunk(seq)
	}
}

// pop removes the oldest entry.
func (q *keyDeque) pop() {
	q.head++
	if q.head&(chunkKeys-1) != 0 {
		return
	}
	c := q.chunk(q.head - 1)
	if q.head-chunkKeys >= q.shared && cap(*c) == chunkKeys {
		q.spare = *c
	}
	*c = nil
}
