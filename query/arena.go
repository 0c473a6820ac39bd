package query

// The sizes of chunks double from the first to the full one, so that a small pipeline stays small. Long data has a
// chunk of its own.
const (
	arenaFirstChunkBytes = 256
	arenaChunkBytes      = 64 << 10
)

// arenaSparesMax is how many empty chunks are kept.
const arenaSparesMax = 16

// arena holds the keys of groups, or the messages that wait for a partner, in chunks that are filled in order. They
// leave in roughly the order they arrive, and an empty chunk is reused, so a join stops allocating once it has filled
// one window. A long-lived span pins its chunk; if such chunks make up most of the arena, its user moves all spans.
type arena struct {
	chunks    []arenaChunk
	spares    []int32 // empty, with memory
	unused    []int32 // without memory
	open      int32   // the one that is filled
	openBytes int     // its size; 0: there is none yet
	bytes     int     // of all chunks that have memory
	used      int     // by spans
}

type arenaChunk struct {
	data []byte // its length is what is used
	live int    // spans in it
}

// arenaSpan is a piece of the arena.
type arenaSpan struct {
	chunk int32
	at, n uint32
}

// keep copies the parts, one behind the other.
func (a *arena) keep(parts ...[]byte) arenaSpan {
	n := 0
	for _, p := range parts {
		n += len(p)
	}
	id := a.chunkFor(n)
	c := &a.chunks[id]
	s := arenaSpan{id, uint32(len(c.data)), uint32(n)}
	for _, p := range parts {
		c.data = append(c.data, p...)
	}
	c.live++
	a.used += n
	return s
}

// get returns the bytes of s.
func (a *arena) get(s arenaSpan) []byte { return a.chunks[s.chunk].data[s.at : s.at+s.n : s.at+s.n] }

// release gives s back.
func (a *arena) release(s arenaSpan) {
	c := &a.chunks[s.chunk]
	c.live--
	a.used -= int(s.n)
	if c.live > 0 {
		return
	}
	c.data = c.data[:0]
	if s.chunk != a.open || a.openBytes == 0 {
		a.retire(s.chunk)
	}
}

// isFragmented reports whether it is time to move all spans. That costs no more than those did that have left.
func (a *arena) isFragmented() bool { return a.bytes > 2*a.used+2*arenaSparesMax*arenaChunkBytes }

// move takes a span out of a chunk that it may be pinning.
func (a *arena) move(s *arenaSpan) {
	if old := *s; old.n <= arenaChunkBytes/4 {
		*s = a.keep(a.get(old))
		a.release(old)
	}
}

func (a *arena) footprint() footprint { return footprint{a.bytes, a.used} }

// chunkFor returns a chunk that n bytes fit in.
func (a *arena) chunkFor(n int) int32 {
	if n > arenaChunkBytes/4 {
		return a.newChunk(n)
	}
	if a.openBytes > 0 {
		c := &a.chunks[a.open]
		if cap(c.data)-len(c.data) >= n {
			return a.open
		}
		if c.live == 0 { // otherwise it is retired with its last span
			a.retire(a.open)
		}
	}
	if last := len(a.spares) - 1; last >= 0 {
		a.open = a.spares[last]
		a.openBytes = arenaChunkBytes
		a.spares = a.spares[:last]
		return a.open
	}
	a.openBytes = min(max(arenaFirstChunkBytes, 2*a.openBytes, n), arenaChunkBytes)
	a.open = a.newChunk(a.openBytes)
	return a.open
}

func (a *arena) newChunk(size int) int32 {
	a.bytes += size
	data := make([]byte, 0, size)
	if n := len(a.unused); n > 0 {
		id := a.unused[n-1]
		a.unused = a.unused[:n-1]
		a.chunks[id].data = data
		return id
	}
	a.chunks = append(a.chunks, arenaChunk{data: data})
	return int32(len(a.chunks) - 1)
}

// retire keeps an empty chunk for later, or gives its memory back.
func (a *arena) retire(id int32) {
	c := &a.chunks[id]
	if cap(c.data) == arenaChunkBytes && len(a.spares) < arenaSparesMax {
		a.spares = append(a.spares, id)
		return
	}
	a.bytes -= cap(c.data)
	c.data = nil
	a.unused = append(a.unused, id)
}
