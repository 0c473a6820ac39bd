package aof

import (
	"sync"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// sequentialScan is what readers have lately scanned of a segment's file. The system cannot see that many partitions,
// read by several goroutines in turns, add up to one sequential read, and would make each wait for the disk. So once
// their streams are a good part of the segment, what lies ahead of them is fetched into its cache.
type sequentialScan struct {
	mu      sync.Mutex
	streams map[record.Stream]bool // false: it is only expected
	bytes   int64                  // that those have in the segment
	served  int64                  // bytes; the distance of fetching grows with them
	fetched []bool                 // for each prefetchBytes of the file
}

// sequentialScanOf returns a segment's scan. It is forgotten soon, as the system's cache may forget the file.
func (l *Log) sequentialScanOf(s *segment) *sequentialScan {
	if p := s.sequentialScan.Load(); p != nil {
		return p
	}
	p := &sequentialScan{streams: map[record.Stream]bool{}, fetched: make([]bool, s.Size/prefetchBytes+1)}
	l.mu.Lock()
	before := l.segmentOf(s.First - 1)
	l.mu.Unlock()
	if before != nil {
		runs, _ := l.table(s) // without it, fetching begins a little later
		p.resume(before.sequentialScan.Load(), runs)
	}
	s.sequentialScan.Store(p)
	time.AfterFunc(sequentialScanKept, func() { s.sequentialScan.Store(nil) })
	return p
}

// resume expects among runs the streams of the scan of the segment before, if there is one.
func (p *sequentialScan) resume(before *sequentialScan, runs []*format.StreamRun) {
	if before == nil {
		return
	}
	before.mu.Lock()
	defer before.mu.Unlock()
	p.served = before.served
	for _, run := range runs {
		if before.streams[run.Stream] {
			p.streams[run.Stream], p.bytes = false, p.bytes+int64(run.Bytes)
		}
	}
}

// advance notes that a scan of sp has served n more bytes and has come to pos. It returns what to fetch.
func (p *sequentialScan) advance(sp span, pos int64, n int) (from, to int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, counted := p.streams[sp.run.Stream]; !counted {
		p.bytes += int64(sp.run.Bytes)
	}
	p.streams[sp.run.Stream], p.served = true, p.served+int64(n)
	if p.bytes < sp.seg.End/prefetchDivisor {
		return 0, 0
	}
	i, end := pos/prefetchBytes, min(sp.seg.Size, pos+min(prefetchDivisor*p.served, prefetchAheadMax))/prefetchBytes
	for i < end && p.fetched[i] {
		i++
	}
	for from = i * prefetchBytes; i < end && !p.fetched[i]; i++ {
		p.fetched[i] = true
	}
	return from, i * prefetchBytes
}

// prefetch follows each section that a scan is served from a file. A short scan starts nothing.
func (r *Reader) prefetch(sp span, pos int64, size int) {
	fsys, ok := r.log.o.FS.(disk.Prefetcher)
	r.scanned += size
	if !ok || r.paced || r.scanned < scanBytesMin {
		return
	}
	if from, to := r.log.sequentialScanOf(sp.seg).advance(sp, pos, r.scanned); from < to {
		go fsys.Prefetch(sp.seg.Path(), from, to)
	}
	r.scanned = 0
}
