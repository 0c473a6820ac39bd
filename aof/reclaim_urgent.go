package aof

import (
	"cmp"
	"slices"
)

const urgentDeadDivisor = 16 // on a full disk a segment is rewritten when 1/n of it is dead

// worthUrgentRewrite reports whether rewriting the segment helps a full disk. An unused end alone is no reason unless
// it is large: most segments have one.
func (c *candidate) worthUrgentRewrite() bool {
	dead := c.s.End - BlockBytes - c.live
	return !c.unrewritable() && c.gain() > 0 && (dead >= c.s.Size/urgentDeadDivisor || c.gain() >= c.s.Size/deadDivisor)
}

// rewriteUrgently rewrites segments one by one, the emptiest first: it needs the least space, and frees some for the
// next.
//
// On a full disk Reclaim does not sleep, and accepts smaller gains, until writes can resume.
func (r *reclaimer) rewriteUrgently(cs []candidate, live Liveness, done *Reclaimed) error {
	cs = slices.DeleteFunc(cs, func(c candidate) bool { return !c.worthUrgentRewrite() })
	slices.SortStableFunc(cs, func(a, b candidate) int { return cmp.Compare(a.live, b.live) })
	for i, c := range cs {
		if c.gain() < c.s.Size/deadDivisor && !r.l.Full() {
			continue
		}
		if _, err := r.rewrite(cs[i:i+1], live, done); err != nil {
			return err
		}
		r.l.allocator.kick()
	}
	return nil
}
