package aof

import (
	"slices"
	"sync"
	"time"

	"ayder/aof/internal/pacing"
	"ayder/internal/record"
)

// scan is a client's way through the files of one stream. It lasts from one Read to the next, which may be another
// Reader's, and is recognized by its offsets.
type scan struct {
	// These are under scans.mu. The Reader that has taken the scan may read them without.
	taken, used bool
	from, to    uint64 // the last Read began at from, and the next is expected up to to
	segment     uint64 // the first index of the one that it is in
	planCost    int64  // of its last plan; 0 while it has never had one
	planning    bool   // false until the system's cache lacks something, and again when it has all

	// The rest belongs to the Reader that has taken it.
	missed    bool   // a read has gone to the disk by itself
	planned   uint64 // the offset after the last place that is planned
	plannedTo int64  // the end of that place in the segment's file; 0: there is none
	planAt    uint64 // the offset at which the next plan is due
	queue     pacing.Queue
}

// scans are those that were lately used.
type scans struct {
	mu       sync.Mutex
	byStream map[record.Stream][]*scan
	count    int
}

// take returns the scan that goes on at an offset, or a new one. It must be put back.
func (all *scans) take(s record.Stream, offset uint64) *scan {
	all.mu.Lock()
	defer all.mu.Unlock()
	list := all.byStream[s]
	goesOn := func(c *scan) bool { return !c.taken && c.from <= offset && offset <= c.to }
	if i := slices.IndexFunc(list, goesOn); i >= 0 {
		list[i].taken, list[i].from = true, offset
		return list[i]
	}
	c := &scan{taken: true, from: offset}
	if all.count == 0 {
		all.byStream = map[record.Stream][]*scan{}
		time.AfterFunc(scanKept, all.forgetUnused)
	}
	if all.count < scansMax { // or else it lasts for one Read
		all.byStream[s] = append(list, c)
		all.count++
	}
	return c
}

// put takes a scan back whose Read has come to next.
func (all *scans) put(c *scan, next uint64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	c.taken, c.used = false, true
	c.to = next
}

func (all *scans) forgetUnused() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.count = 0
	for s, list := range all.byStream {
		list = slices.DeleteFunc(list, func(c *scan) bool { return !c.taken && !c.used })
		for _, c := range list {
			c.used = false
		}
		all.byStream[s], all.count = list, all.count+len(list)
		if len(list) == 0 {
			delete(all.byStream, s)
		}
	}
	if all.count == 0 {
		all.byStream = nil
	} else {
		time.AfterFunc(scanKept, all.forgetUnused)
	}
}

// continues reports whether a read from an offset would go on where a scan has stopped.
func (all *scans) continues(s record.Stream, offset uint64) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.ContainsFunc(all.byStream[s], func(c *scan) bool { return c.from < offset && offset <= c.to })
}

// enter notes that a scan has come to a segment.
func (all *scans) enter(c *scan, s *segment) {
	all.mu.Lock()
	defer all.mu.Unlock()
	c.segment, c.plannedTo = s.First, 0
}

// stopPlanning leaves a scan to the system's cache, until that lacks something.
func (all *scans) stopPlanning(c *scan) {
	all.mu.Lock()
	defer all.mu.Unlock()
	c.planning = false
}

// beginPlan sets what a scan's next plan may cost: what it wants, within its share of total. It returns how many scans
// are likely to use what it fetches, which are those in its segment and in the one before.
func (all *scans) beginPlan(c *scan, wants, total int64, segmentBefore uint64) (sharing int64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	left, planning := total, int64(1)
	sharing = 1
	for _, list := range all.byStream {
		for _, other := range list {
			if other != c && other.planning {
				left, planning = left-other.planCost, planning+1
			}
			if other != c && (other.segment == c.segment || other.segment == segmentBefore) {
				sharing++
			}
		}
	}
	c.planning, c.planCost = true, max(min(wants, planCostMax, max(left, total/planning)), planCostMin)
	return sharing
}

// ReadCost estimates the work of reading up to limit messages of a stream from [offset, end), as a number of bytes. A
// reader that goes on where it has stopped in a file is replaying, so for it all messages count. It stops counting
// above ShortReadCost, and does not block.
func (l *Log) ReadCost(s record.Stream, offset, end, limit uint64) (cost int64) {
	st := l.index.get(s)
	if st == nil || offset >= end {
		return 0
	}
	if limit < end-offset && !l.scans.continues(s, offset) {
		end = offset + limit
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	for i, sp := range st.spans[st.search(offset):] {
		if sp.run.First >= end || cost > ShortReadCost {
			break
		}
		cost += sp.readCost(offset, end)
		if s := sp.seg; i > 0 && s.img.Load() == nil && s.side.Load() == nil && !s.Cold() {
			cost += s.End / sidecarDivisor
		}
	}
	return cost
}

// readCost is ReadCost within one span, under its stream's lock.
func (sp span) readCost(offset, end uint64) int64 {
	run, s := sp.run, sp.seg
	cost := float64(run.Bytes)
	share := float64(min(end, run.Next)-max(offset, run.First)) / float64(max(run.Next-run.First, 1))
	switch {
	case s.img.Load() != nil:
		return int64(cost * share)
	case s.proxyOf != nil: // a summary does not count a stream's sections
		cost += float64(run.Messages) * pacing.ReadCostBytes
	case !s.Cold():
		cost = min(cost+float64(run.Count)*pacing.ReadCostBytes, float64(s.End))
	}
	return max(int64(cost*share), pacing.ReadCostBytes)
}
