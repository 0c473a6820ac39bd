package dedupe

// Chunks grow and shrink with their deque, so that the unused ends of the first and the last are a small part of it.
const (
	chunkBitsMin = 2
	chunkBitsMax = 9
	chunksFew    = 8  // below so many chunks of entries, the chunks are halved
	chunksMany   = 32 // and from so many on, doubled
)

// keyDeque is a first-in-first-out list of entries, addressed by sequence numbers that start at 0.
type keyDeque struct {
	head, tail uint64    // oldest entry, one above the newest
	chunks     [][]Entry // chunk n, with the entries n<<chunkBits …, is at n modulo the length, a power of two
	spare      []Entry   // an emptied chunk, kept for the next one
	shared     uint64    // a Snapshot may be reading entries below; their chunks are not used again
	doublings  uint8     // of the smallest chunk
}

func (q *keyDeque) len() int { return int(q.tail - q.head) }

func (q *keyDeque) chunkBits() uint8 { return chunkBitsMin + q.doublings }

func (q *keyDeque) chunkKeys() uint64 { return 1 << q.chunkBits() }

func (q *keyDeque) inChunk(seq uint64) uint64 { return seq & (q.chunkKeys() - 1) }

func (q *keyDeque) chunk(seq uint64) *[]Entry {
	return &q.chunks[(seq>>q.chunkBits())&uint64(len(q.chunks)-1)]
}

func (q *keyDeque) at(seq uint64) *Entry { return &(*q.chunk(seq))[q.inChunk(seq)] }

// span is how many chunks there are from that of head to that of tail.
func (q *keyDeque) span() int { return int(q.tail>>q.chunkBits()-q.head>>q.chunkBits()) + 1 }

// push appends k and returns its sequence number.
func (q *keyDeque) push(k Entry) uint64 {
	if q.chunkBits() < chunkBitsMax && q.len() >= chunksMany<<q.chunkBits() {
		q.resizeChunks(q.doublings + 1)
	}
	q.openChunk()
	*q.at(q.tail) = k
	q.tail++
	return q.tail - 1
}

// openChunk makes sure that there is space for the entry at tail.
func (q *keyDeque) openChunk() {
	if q.inChunk(q.tail) != 0 && q.chunks != nil {
		return
	}
	if q.span() > len(q.chunks) {
		q.resizeList(max(1, 2*len(q.chunks)))
	}
	if q.spare == nil {
		q.spare = make([]Entry, q.chunkKeys())
	}
	*q.chunk(q.tail), q.spare = q.spare, nil
}

// resizeList moves the chunks to a list of n, a power of two.
func (q *keyDeque) resizeList(n int) {
	old := *q
	q.chunks = make([][]Entry, n)
	for seq := q.head - q.inChunk(q.head); seq < q.tail && old.chunks != nil; seq += q.chunkKeys() {
		*q.chunk(seq) = *old.chunk(seq)
	}
}

// resizeChunks copies the entries, which are at most a few thousand, to chunks of another size.
func (q *keyDeque) resizeChunks(doublings uint8) {
	old := *q
	*q = keyDeque{head: old.head, tail: old.head, doublings: doublings}
	for q.tail < old.tail {
		q.openChunk()
		n := copy((*q.chunk(q.tail))[q.inChunk(q.tail):], (*old.chunk(q.tail))[old.inChunk(q.tail):])
		q.tail = min(q.tail+uint64(n), old.tail)
	}
}

// pop removes the oldest entry.
func (q *keyDeque) pop() {
	q.head++
	if q.inChunk(q.head) != 0 {
		return
	}
	c := q.chunk(q.head - 1)
	if q.head-q.chunkKeys() >= q.shared {
		q.spare = *c
	}
	*c = nil
	switch {
	case q.doublings > 0 && q.len() < chunksFew<<q.chunkBits():
		q.resizeChunks(q.doublings - 1)
	case 4*q.span() <= len(q.chunks):
		q.resizeList(len(q.chunks) / 2)
	}
}
