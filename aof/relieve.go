package aof

import (
	"cmp"
	"math"
	"slices"

	"ayder/internal/record"
)

// On a full disk Reclaim has other priorities: until writes can go on it does not rest, and takes smaller gains.

const urgentDeadShare = 16 // on a full disk a segment is rewritten when one part of so many is dead

// worthRelief tells whether rewriting the segment helps a full disk. An unused end alone is no reason unless it is large: most segments have one.
func (c *candidate) worthRelief() bool {
	dead := c.s.end - BlockBytes - c.live
	return !c.s.stuck && c.gain() > 0 && (dead >= c.s.size/urgentDeadShare || c.gain() >= c.s.size/deadShare)
}

// relieve rewrites segments one by one, the emptiest first: it needs the least space, and makes some for the next.
func (l *Log) relieve(cs []candidate, live Liveness, done *Reclaimed) error {
	cs = slices.DeleteFunc(cs, func(c candidate) bool { return !c.worthRelief() })
	slices.SortStableFunc(cs, func(a, b candidate) int { return cmp.Compare(a.live, b.live) })
	for i, c := range cs {
		if c.gain() < c.s.size/deadShare && !l.Full() {
			continue
		}
		err := l.WithReserve(func() error {
			_, err := l.rewrite(cs[i:i+1], live, done)
			return err
		})
		if err != nil {
			return err
		}
		l.keeper.kick()
	}
	return nil
}

// keptBytes is about what rewriting keeps of s. Unlike liveBytes it counts commands and padding as dead, which is worth the writing
// only on a full disk.
func keptBytes(s *segment, live Liveness) (bytes int64) {
	for _, r := range s.sortedRuns() {
		bytes += r.keptBytes(int(r.count), live)
	}
	return bytes
}

// keptBytes is about what rewriting keeps of a run of so many sections, if each has a frame of its own.
func (r *run) keptBytes(sections int, live Liveness) int64 {
	share := min(1, float64(live.Count(r.stream, r.first, r.next))/float64(r.messages))
	return int64(math.Ceil(share * float64(r.bytes+uint64(sections)*record.FrameHeaderBytes))) // 0 would have it dropped
}

// activeKeptBytes is keptBytes for the active segment, whose runs still grow.
func (l *Log) activeKeptBytes(live Liveness) (bytes int64) {
	l.mu.Lock()
	s := l.active
	l.mu.Unlock()
	if s == nil {
		return 0
	}
	s.mu.Lock()
	runs := slices.Clone(s.runs)
	s.mu.Unlock()
	for _, r := range runs {
		st := l.index.make(r.stream)
		st.mu.Lock()
		now := run{stream: r.stream, first: r.first, next: r.next, messages: r.messages, bytes: r.bytes}
		st.mu.Unlock()
		bytes += now.keptBytes(int(now.messages), live)
	}
	return bytes
}
