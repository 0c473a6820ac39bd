package aof

import (
	"time"

	"ayder/aof/internal/cold"
)

// With Options.LowMemory, the log holds little more than what has been written to the active segment:
//
//   - Images are not reused. A spare's image is then a new mapping, which takes no memory until it is written to.
//   - A full segment loses its image as soon as it has its sidecar, however long spares and checkpoints take.
//   - Readers do not hold on to the memory of a large frame.
//   - A backup and a refill, which seldom meet, share one decoded stripe.
//   - Open seals a segment that was made for a larger machine, instead of loading it (recovery.tooLargeForMemory).

// largeFrameKept is how long a reader keeps a large frame, so that paging through it does not read it every time.
const largeFrameKept = 250 * time.Millisecond

func (o *Options) imagesKept() int {
	if o.LowMemory {
		return 0
	}
	return imagesKept
}

// reusedImageBytes is the memory that is kept for coming segments: the next spare's image, and one in the pool.
func (o *Options) reusedImageBytes() int64 { return 2 * int64(o.imagesKept()) * o.SegmentBytes }

// stripeCacheBytes returns the limits of the stripeCaches for followers, and for throttled work.
func (o *Options) stripeCacheBytes() (followers, paced int) {
	followers = stripesKept * cold.StripeMemoryBytes
	if o.LowMemory {
		return followers, cold.StripeMemoryBytes
	}
	return followers, followers
}

// releaseLater has a reader that has just read n bytes at once give them up soon. Under r.mu.
func (r *Reader) releaseLater(n int) {
	switch {
	case !r.log.o.LowMemory || n <= 2*readAheadMax:
	case r.release == nil:
		r.release = time.AfterFunc(largeFrameKept, r.Close) // the next Read opens the file again
	default:
		r.release.Reset(largeFrameKept)
	}
}
