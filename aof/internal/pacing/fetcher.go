package pacing

import (
	"slices"
	"sort"
	"sync"
	"time"

	"ayder/aof/internal/disk"
)

// Fetcher brings parts of files into the system's cache, ahead of their readers. It has as many reads under way as its
// window allows. Parts that a reader waits for go first, and otherwise the readers take turns.
//
// It reports no error: a reader meets those that concern it when it reads. Any goroutine may use it.
type Fetcher struct {
	fs     disk.Prefetcher
	window window

	mu      sync.Mutex
	ended   sync.Cond          // some parts have been fetched
	pending map[string][]*part // by path, in the file's order; they do not overlap
	parts   int                // in pending
	awaited []*Queue           // those that have parts, in the order of their turns
	ahead   []*Queue           // likewise

	reads  int   // that have begun, and are not through with their rest
	cost   int64 // of those
	atDisk int   // those that have not ended
}

// Queue is one reader's parts that have yet to begin. Its zero value is empty.
type Queue struct{ parts []*part }

// Range is the bytes of a file from one position up to another.
type Range struct{ From, To int64 }

// Cost is the disk's time for reading the range at once, as a number of bytes.
func (r Range) Cost() int64 { return max(r.To-r.From, ReadCostBytes) }

// part is whole blocks of one huge page, at most partBytes. Neighbours are read together where the window is large.
type part struct {
	Range
	path        string
	begun, done bool
}

// NewFetcher returns one that does nothing if the file system cannot fetch.
func NewFetcher(fsys disk.FS) *Fetcher {
	f := &Fetcher{pending: map[string][]*part{}}
	f.fs, _ = fsys.(disk.Prefetcher)
	f.ended.L = &f.mu
	f.window.init()
	return f
}

// NoteCommit is called when a commit has ended. It does not block.
func (f *Fetcher) NoteCommit(took time.Duration, bytes int64) { f.window.note(commitKind(bytes), took) }

// NoteRead is called when a short read has ended that went to the disk by itself.
func (f *Fetcher) NoteRead(took time.Duration) { f.window.note(readKind, took) }

// WindowBytes is the cost of the reads that may be in flight now.
func (f *Fetcher) WindowBytes() int64 { return f.window.size() }

// Add queues what nobody has queued of some ranges of a file. It does not block.
func (f *Fetcher) Add(q *Queue, path string, ranges ...Range) {
	if f.fs == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	hadTurn := len(q.parts) > 0
	for _, r := range ranges {
		f.add(q, path, Range{disk.BlockDown(r.From), disk.BlockUp(r.To)})
	}
	if !hadTurn && len(q.parts) > 0 {
		f.ahead = append(f.ahead, q)
	}
	f.begin()
}

func (f *Fetcher) add(q *Queue, path string, r Range) {
	list := f.pending[path]
	for i := firstEndingAfter(list, r.From); r.From < r.To && f.parts < partsMax; i++ {
		to := min(r.To, r.From+partBytes, HugePageEnd(r.From))
		if i < len(list) {
			to = min(to, list[i].From)
		}
		if r.From < to {
			p := &part{Range: Range{r.From, to}, path: path}
			list, q.parts = slices.Insert(list, i, p), append(q.parts, p)
			f.pending[path] = list
			f.parts++
		}
		r.From = list[i].To
	}
}

// HugePageEnd returns the end of the huge page that has a position.
func HugePageEnd(pos int64) int64 { return pos - pos%disk.HugePageBytes + disk.HugePageBytes }

func firstEndingAfter(list []*part, pos int64) int {
	return sort.Search(len(list), func(i int) bool { return list[i].To > pos })
}

// Await returns when all that was queued of a range has been fetched, whoever has queued it.
func (f *Fetcher) Await(path string, r Range) {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := f.pending[path]
	list = list[firstEndingAfter(list, r.From):]
	list = slices.Clone(list[:sort.Search(len(list), func(i int) bool { return list[i].From >= r.To })])
	if slices.ContainsFunc(list, func(p *part) bool { return !p.begun }) {
		f.awaited = append(f.awaited, &Queue{list})
	}
	for _, p := range list {
		for !p.done {
			f.ended.Wait()
		}
	}
}

// begin starts the reads that the window has room for. Under mu.
func (f *Fetcher) begin() {
	window := f.window.size()
	most := min(max(window/readsInWindow, partBytes), readBytesMax)
	for f.reads == 0 || (f.reads < readsMax && f.cost+most <= window) {
		first := takeTurn(&f.awaited)
		if first == nil {
			first = takeTurn(&f.ahead)
		}
		if first == nil {
			return
		}
		r := f.join(first, most, window == windowMax)
		f.reads++
		f.cost += r.Cost()
		f.atDisk++
		if f.atDisk == 1 {
			f.window.noteBusy()
		}
		go f.fetch(first.path, r)
	}
	if len(f.awaited)+len(f.ahead) > 0 {
		f.window.noteFull()
	}
}

// takeTurn returns the first queue's next part, or nil if none has any, and sends that queue to the back.
func takeTurn(queues *[]*Queue) *part {
	for len(*queues) > 0 {
		q := (*queues)[0]
		*queues = slices.Delete(*queues, 0, 1)
		i := slices.IndexFunc(q.parts, func(p *part) bool { return !p.begun })
		if i < 0 {
			q.parts = nil
			continue
		}
		q.parts, *queues = q.parts[i:], append(*queues, q)
		return q.parts[0]
	}
	return nil
}

// join marks a part as begun, and those that follow it in its huge page without a gap, up to so many bytes in all. With
// whole, it takes more if that fills the huge page.
func (f *Fetcher) join(first *part, most int64, whole bool) Range {
	list := f.pending[first.path]
	list = list[firstEndingAfter(list, first.From):]
	to, n := first.From, 0
	for n < len(list) && !list[n].begun && list[n].From == to && to < HugePageEnd(first.From) {
		to, n = list[n].To, n+1
	}
	if whole && to-first.From == disk.HugePageBytes {
		most = disk.HugePageBytes
	}
	r := Range{first.From, first.From}
	for _, p := range list[:n] {
		if p.To-r.From > most {
			break
		}
		p.begun, r.To = true, p.To
	}
	return r
}

// fetch makes one read. If the window is smaller than that, it then leaves the disk alone in proportion.
func (f *Fetcher) fetch(path string, r Range) {
	began := time.Now()
	f.fs.Prefetch(path, r.From, r.To)
	took := time.Since(began)
	f.end(path, r)
	if window, cost := f.window.size(), min(r.Cost(), partBytes); window < cost {
		time.Sleep(min(took*time.Duration(cost-window)/time.Duration(window), restMax))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads--
	f.cost -= r.Cost()
	f.begin()
}

func (f *Fetcher) end(path string, r Range) {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := f.pending[path]
	from, to := firstEndingAfter(list, r.From), firstEndingAfter(list, r.To)
	for _, p := range list[from:to] {
		p.done = true
	}
	f.parts -= to - from
	f.pending[path] = slices.Delete(list, from, to)
	if len(list) == to-from {
		delete(f.pending, path)
	}
	f.atDisk--
	if f.atDisk == 0 {
		f.window.noteIdle()
	}
	f.ended.Broadcast()
}
