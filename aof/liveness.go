package aof

import (
	"math"

	"ayder/internal/record"
)

// Range is the offsets of a stream from First up to but not including Next.
type Range struct{ First, Next uint64 }

// Liveness reports which messages are still needed, which only the log's owner knows. Reclaim calls it on the caller's
// goroutine with no lock held, so it may block. Answers may be stale in one direction only: anything reported dead must
// stay dead, and must not be needed by any state that a restart can reach (the newest checkpoint and the log after it).
// It is not asked about commands, because a checkpoint includes their effect.
type Liveness interface {
	// Count returns how many offsets in [first, next) of s are live. It is called for every stream of every segment on
	// each pass, and for single offsets, so it must be cheap.
	Count(s record.Stream, first, next uint64) uint64
	// Alive appends those offsets to dst, as ascending, non-adjacent ranges. It is called for each section of a
	// segment that is being rewritten.
	Alive(dst []Range, s record.Stream, first, next uint64) []Range
}

// Floors is the Liveness of streams that are trimmed from the front. It returns a stream's first retained offset, or
// AllDead if nothing is retained.
type Floors func(s record.Stream) uint64

// AllDead is the floor of a stream of which nothing is wanted.
const AllDead = math.MaxUint64

// Count implements Liveness.
func (f Floors) Count(s record.Stream, first, next uint64) uint64 {
	return next - min(max(f(s), first), next)
}

// Alive implements Liveness.
func (f Floors) Alive(dst []Range, s record.Stream, first, next uint64) []Range {
	if first = max(f(s), first); first < next {
		dst = append(dst, Range{first, next})
	}
	return dst
}
