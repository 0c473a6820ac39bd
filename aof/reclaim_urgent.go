package aof

import (
	"cmp"
	"math"
	"slices"

	"ayder/aof/internal/format"
	"ayder/internal/record"
)

const urgentDeadShare = 16 // on a full disk a segment is rewritten when one part of so many is dead

// worthUrgentRewrite tells whether rewriting the segment helps a full disk. An unused end alone is no reason unless it
// is large: most segments have one.
func (c *candidate) worthUrgentRewrite() bool {
	dead := c.s.End - BlockBytes - c.live
	return !c.stuck() && c.gain() > 0 && (dead >= c.s.Size/urgentDeadShare || c.gain() >= c.s.Size/deadShare)
}

// rewriteUrgently rewrites segments one by one, the emptiest first: it needs the least space, and frees some for the
// next.
//
// On a full disk Reclaim does not sleep, and accepts smaller gains, until writes can resume.
func (r *reclaimer) rewriteUrgently(cs []candidate, live Liveness, done *Reclaimed) error {
	cs = slices.DeleteFunc(cs, func(c candidate) bool { return !c.worthUrgentRewrite() })
	slices.SortStableFunc(cs, func(a, b candidate) int { return cmp.Compare(a.live, b.live) })
	for i, c := range cs {
		if c.gain() < c.s.Size/deadShare && !r.l.Full() {
			continue
		}
		err := r.l.WithReserve(func() error {
			_, err := r.rewrite(cs[i:i+1], live, done)
			return err
		})
		if err != nil {
			return err
		}
		r.l.allocator.kick()
	}
	return nil
}

// keptBytes is about what rewriting keeps of s. Unlike liveBytes it counts commands and padding as dead, which is worth
// the writing only on a full disk.
func keptBytes(s *segment, live Liveness) (bytes int64) {
	for _, r := range s.Runs() {
		bytes += runKeptBytes(r, int(r.Count), live)
	}
	return bytes
}

// runKeptBytes is about what rewriting keeps of a run of so many sections, if each has a frame of its own.
func runKeptBytes(r *format.Run, sections int, live Liveness) int64 {
	share := min(1, float64(live.Count(r.Stream, r.First, r.Next))/float64(r.Messages))
	// 0 would have it dropped
	return int64(math.Ceil(share * float64(r.Bytes+uint64(sections)*record.FrameHeaderBytes)))
}

// activeKeptBytes is keptBytes for the active segment, whose runs still grow.
func (r *reclaimer) activeKeptBytes(live Liveness) (bytes int64) {
	l := r.l
	l.mu.Lock()
	s := l.active
	l.mu.Unlock()
	if s == nil {
		return 0
	}
	for _, r := range s.Runs() {
		st := l.index.getOrAdd(r.Stream)
		st.mu.Lock()
		now := format.Run{Stream: r.Stream, First: r.First, Next: r.Next, Messages: r.Messages, Bytes: r.Bytes}
		st.mu.Unlock()
		bytes += runKeptBytes(&now, int(now.Messages), live)
	}
	return bytes
}
