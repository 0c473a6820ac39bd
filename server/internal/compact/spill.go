package compact

import (
	"container/heap"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
)

const (
	entryBytes      = 32
	transferEntries = 2048 // are read or written at once
)

// Scratch is a file that lasts for one scan. Its methods block. A write fails if the disk cannot spare the space.
type Scratch interface {
	io.ReaderAt
	io.WriterAt
	// Remove ends its use.
	Remove()
}

var (
	castagnoli      = crc32.MakeTable(crc32.Castagnoli)
	errScratchWrong = errors.New("the scratch file does not hold what was written to it")
)

// spill has the tables that a scan has filled, one after the other.
type spill struct {
	file   Scratch
	runs   []run
	buffer []byte
}

// run is a table in the file, sorted by key. In each partition, its messages come after those of the run before it.
type run struct {
	start, end int    // counted in entries
	sum        uint32 // a wrong bit could cost a live message
}

// add reorders the entries.
func (s *spill) add(entries []entry) error {
	r := run{}
	if len(s.runs) > 0 {
		r.start = s.runs[len(s.runs)-1].end
	}
	r.end = r.start + len(entries)
	slices.SortFunc(entries, byKey)
	err := s.write(entries, r.start, &r.sum)
	s.runs = append(s.runs, r)
	return err
}

// load reads a run into the memory of a table.
func (s *spill) load(r run, memory []entry) ([]entry, error) {
	entries, sum := memory[:r.end-r.start], uint32(0)
	err := s.read(entries, r.start, &sum)
	if err == nil && sum != r.sum {
		err = errScratchWrong
	}
	return entries, err
}

// merge marks the dead entries in the file: those that a later run replaces, and those that judge marks among the
// others. The runs share the memory of a table.
func (s *spill) merge(memory []entry, judge func(*entry)) error {
	share := max(cap(memory)/len(s.runs), 1)
	memory = slices.Grow(memory[:0], share*len(s.runs))
	var heads mergeHeap
	for i := range s.runs {
		c := &runCursor{run: &s.runs[i], at: s.runs[i].start, held: memory[i*share : i*share : (i+1)*share]}
		if err := s.advance(c); err != nil {
			return err
		}
		heads = append(heads, c)
	}
	heap.Init(&heads)
	for hides := false; len(heads) > 0; {
		c := heads[0]
		e := c.head()
		if hides {
			e.flags |= hidesOlder
		}
		if hides = heads.hasAnother(e.hash); hides {
			e.flags |= isDead
		} else {
			judge(e)
		}
		c.next++
		if c.next == len(c.held) {
			if err := s.advance(c); err != nil {
				return err
			}
		}
		if len(c.held) == 0 {
			heap.Pop(&heads)
		} else {
			heap.Fix(&heads, 0)
		}
	}
	return nil
}

// runCursor is the part of a run that a merge has in memory.
type runCursor struct {
	*run
	at                  int // of held, in the file
	held                []entry
	next                int // in held
	sumRead, sumWritten uint32
}

func (c *runCursor) head() *entry { return &c.held[c.next] }

// advance writes back what c holds, and reads what follows. At the end of its run, c holds nothing.
func (s *spill) advance(c *runCursor) error {
	if err := s.write(c.held, c.at, &c.sumWritten); err != nil {
		return err
	}
	c.at += len(c.held)
	c.held, c.next = c.held[:min(cap(c.held), c.end-c.at)], 0
	if len(c.held) > 0 {
		return s.read(c.held, c.at, &c.sumRead)
	}
	if c.sumRead != c.sum {
		return errScratchWrong
	}
	c.sum = c.sumWritten
	return nil
}

// mergeHeap implements heap.Interface.
type mergeHeap []*runCursor

func (h mergeHeap) Len() int           { return len(h) }
func (h mergeHeap) Less(i, j int) bool { return byKey(*h[i].head(), *h[j].head()) < 0 }
func (h mergeHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *mergeHeap) Push(c any)        { *h = append(*h, c.(*runCursor)) }

func (h *mergeHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// hasAnother reports whether the second least entry, which is a child of the least, has a hash.
func (h mergeHeap) hasAnother(hash keyHash) bool {
	return (len(h) > 1 && h[1].head().hash == hash) || (len(h) > 2 && h[2].head().hash == hash)
}

func (s *spill) write(entries []entry, at int, sum *uint32) error {
	le := binary.LittleEndian
	for some := range slices.Chunk(entries, transferEntries) {
		b := s.buffer[:0]
		for _, e := range some {
			b = le.AppendUint64(le.AppendUint64(le.AppendUint64(b, e.hash[0]), e.hash[1]), e.offset)
			b = le.AppendUint16(le.AppendUint16(le.AppendUint32(b, e.size), e.part), e.flags)
		}
		if _, err := s.file.WriteAt(b, int64(at)*entryBytes); err != nil {
			return err
		}
		s.buffer = b
		at, *sum = at+len(some), crc32.Update(*sum, castagnoli, b)
	}
	return nil
}

// read follows a write of at least as many entries, which has made the buffer.
func (s *spill) read(entries []entry, at int, sum *uint32) error {
	le := binary.LittleEndian
	for some := range slices.Chunk(entries, transferEntries) {
		b := s.buffer[:len(some)*entryBytes]
		if _, err := s.file.ReadAt(b, int64(at)*entryBytes); err != nil {
			return err
		}
		at, *sum = at+len(some), crc32.Update(*sum, castagnoli, b)
		for i := range some {
			hash := keyHash{le.Uint64(b), le.Uint64(b[8:])}
			some[i] = entry{hash, le.Uint64(b[16:]), le.Uint32(b[24:]), le.Uint16(b[28:]), le.Uint16(b[30:])}
			b = b[entryBytes:]
		}
	}
	return nil
}
