package aof

import (
	"cmp"
	"slices"
	"time"

	"ayder/aof/internal/format"
)

// Which segments are worth rewriting. Two kinds of copying are in vain: of messages that retention is about to delete,
// and of the same survivors again and again.

const (
	expiringFrontDivisor = 16 // the oldest 1/n of a stream whose floor moves is about to expire
	expiringDivisor      = 8  // a segment waits while 1/n of its live data is about to expire

	// It waits for the floors' next step for 1/n of its age. Retention steps by a 64th of what it keeps, but a topic
	// that is written or trimmed once a day steps once a day.
	expiryWaitDivisor = 4
	expiryWaitMin     = 20 * time.Second
	expiryWaitMax     = 48 * time.Hour

	mergeDivisor = 3 // small files are merged only if none is more than 1/n of the result
)

// expiry is what Reclaim has seen of the messages in a segment that are about to expire.
type expiry struct {
	bytes int64
	since time.Time // when bytes last changed
}

// wasteful reports that enough of the segment is dead to rewrite it.
func (c *candidate) wasteful(segmentBytes int64) bool {
	return c.gain() >= max(c.s.Size/deadDivisor, min(gainBytesMin, segmentBytes/8))
}

// small reports that the file may be merged with its neighbours although little of it is dead.
func (c *candidate) small(segmentBytes int64) bool { return c.s.Size <= segmentBytes/4 }

// awaitsExpiry reports whether c should stay as it is, because much of what would be copied is about to expire. If so,
// it takes the dead data of c from o.ExpiringBytes.
func (r *reclaimer) awaitsExpiry(c *candidate, w *liveEstimate, o *ReclaimOptions) bool {
	segmentBytes := r.l.o.SegmentBytes
	if c.live == 0 || (!c.wasteful(segmentBytes) && !c.small(segmentBytes)) {
		return false
	}
	if !r.expiresSoon(c.s, w, c.live, o) || c.gain() > o.ExpiringBytes {
		return false
	}
	o.ExpiringBytes -= max(0, c.gain())
	return true
}

// expiresSoon reports whether a good part of a segment's live bytes is about to expire, by floors that still move.
func (r *reclaimer) expiresSoon(s *segment, w *liveEstimate, live int64, o *ReclaimOptions) bool {
	if o.Floors == nil {
		return false
	}
	if bytes := int64(w.expiring * float64(s.End-BlockBytes) / float64(max(1, w.all))); bytes != s.expiry.bytes {
		s.expiry = expiry{bytes, o.Now}
	}
	bornMs := cmp.Or(s.MinTime, s.MaxTime) // a cluster's first frames are Raft's own, which have no time
	ageMs := min(r.l.LastTimeMs()-bornMs, uint64(expiryWaitDivisor*expiryWaitMax.Milliseconds()))
	waitMax := max(time.Duration(ageMs)*time.Millisecond/expiryWaitDivisor, expiryWaitMin)
	return s.expiry.bytes*expiringDivisor >= live && o.Now.Sub(s.expiry.since) < waitMax
}

// expiringBytes estimates the part of a run that is taken by live messages just above a floor that has moved. It looks
// beyond the segment that a floor is in, because the partitions of a topic do not step together.
func (r *reclaimer) expiringBytes(run *format.StreamRun, floors Floors) float64 {
	if floors == nil {
		return 0
	}
	floor := floors(run.Stream)
	if floor == 0 || floor >= run.Next {
		return 0
	}
	if u, ok := r.l.Stream(run.Stream); !ok || run.First > floor+(u.Next-floor)/expiringFrontDivisor {
		return 0
	}
	return float64(run.Bytes) * float64(run.Next-max(floor, run.First)) / float64(run.Next-run.First)
}

// rewriteGroups groups neighbours that should become one file: wasteful segments with each other, and small files with
// each other.
func rewriteGroups(cs []candidate, segmentBytes int64) (groups [][]candidate) {
	var group []candidate
	sum, wasteful := int64(0), false
	end := func() {
		if wasteful && len(group) > 0 {
			groups = append(groups, group)
		} else {
			groups = appendMerges(groups, group)
		}
		group, sum = nil, 0
	}
	for _, c := range cs {
		waste := c.wasteful(segmentBytes)
		if c.unrewritable() || c.expiring || (!waste && !c.small(segmentBytes)) {
			end()
			continue
		}
		if c.atSpliceBoundary || waste != wasteful || sum+c.live > segmentBytes-BlockBytes {
			end()
		}
		group = append(group, c)
		sum += c.live
		wasteful = waste
	}
	end()
	return groups
}

// appendMerges adds the groups among small neighbours that are of like size. A message is therefore copied again only
// when its file triples, and the number of files grows with the logarithm of their size.
func appendMerges(groups [][]candidate, small []candidate) [][]candidate {
	if len(small) < smallFilesMax {
		return groups
	}
	largest := slices.MaxFunc(small, func(a, b candidate) int { return cmp.Compare(a.s.Size, b.s.Size) })
	sum := int64(0)
	for _, c := range small {
		sum += c.s.Size
	}
	if largest.s.Size*mergeDivisor <= sum {
		return append(groups, small)
	}
	i := slices.Index(small, largest)
	return appendMerges(appendMerges(groups, small[:i]), small[i+1:])
}
