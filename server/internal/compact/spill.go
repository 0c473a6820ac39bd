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
	entryBytes      = 40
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

// merge has judge mark the dead entries in the file, key by key. The runs share the memory of a table.
func (s *spill) merge(memory []entry, judge func(key []*entry)) error {
	share := max(cap(memory)/len(s.runs), 1)
	memory = slices.Grow(memory[:0], share*len(s.runs))
	var taken []*runCursor // their keys are judged
	for i := range s.runs {
		held := memory[i*share : i*share : (i+1)*share]
		taken = append(taken, &runCursor{run: &s.runs[i], at: s.runs[i].start, held: held})
	}
	var heads mergeHeap
	var key []*entry
	for {
		for _, c := range taken {
			if err := s.nextKey(c); err != nil {
				return err
			} else if len(c.key) > 0 {
				heap.Push(&heads, c)
			}
		}
		if len(heads) == 0 {
			return nil
		}
		taken, key = taken[:0], key[:0]
		for hash := heads[0].hash(); len(heads) > 0 && heads[0].hash() == hash; {
			c := heap.Pop(&heads).(*runCursor)
			taken, key = append(taken, c), appendPointers(key, c.key)
		}
		slices.SortFunc(key, func(a, b *entry) int { return byPosition(*a, *b) })
		judge(key)
	}
}

// runCursor is the part of a run that a merge has in memory.
type runCursor struct {
	*run
	at                  int // of held, in the file
	held                []entry
	key                 []entry // in held: all that the run has of its next key
	done                int     // entries of held before those
	sumRead, sumWritten uint32
}

func (c *runCursor) hash() keyHash { return c.key[0].hash }

// nextKey moves on by one key. At the end of its run, c has none.
func (s *spill) nextKey(c *runCursor) error {
	c.done += len(c.key)
	for {
		rest := c.held[c.done:]
		c.key = firstKey(rest)
		if len(c.key) < len(rest) || (len(rest) > 0 && c.at+len(c.held) == c.end) {
			return nil
		}
		if err := s.advance(c); err != nil || len(c.held) == 0 {
			return err
		}
	}
}

// advance writes back what c is done with, and reads on. It takes more memory if one key fills its share.
func (s *spill) advance(c *runCursor) error {
	if err := s.write(c.held[:c.done], c.at, &c.sumWritten); err != nil {
		return err
	}
	c.at += c.done
	c.held, c.done = slices.Delete(c.held, 0, c.done), 0
	if c.at < c.end {
		kept := len(c.held)
		c.held = slices.Grow(c.held, 1)
		c.held = c.held[:min(cap(c.held), c.end-c.at)]
		return s.read(c.held[kept:], c.at+kept, &c.sumRead)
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
func (h mergeHeap) Less(i, j int) bool { return h[i].hash().compare(h[j].hash()) < 0 }
func (h mergeHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *mergeHeap) Push(c any)        { *h = append(*h, c.(*runCursor)) }

func (h *mergeHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func (s *spill) write(entries []entry, at int, sum *uint32) error {
	le := binary.LittleEndian
	for some := range slices.Chunk(entries, transferEntries) {
		b := s.buffer[:0]
		for _, e := range some {
			b = le.AppendUint64(le.AppendUint64(le.AppendUint64(b, e.hash[0]), e.hash[1]), e.offset)
			b = le.AppendUint64(b, e.storedMs)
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
			some[i] = entry{
				hash, le.Uint64(b[16:]), le.Uint64(b[24:]), le.Uint32(b[32:]), le.Uint16(b[36:]), le.Uint16(b[38:]),
			}
			b = b[entryBytes:]
		}
	}
	return nil
}
