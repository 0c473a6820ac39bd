package aof

import (
	"cmp"
	"fmt"
	"log/slog"

	"ayder/aof/internal/format"
	"ayder/internal/congestion"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// Options configure a log. A zero field means its default. Sizes may change between starts, because every segment
// records its own.
type Options struct {
	Dir           string
	SegmentBytes  int64        // size of new segments, a multiple of BlockBytes
	TailBytes     int64        // bound of the memory that mirrors the newest segments
	ExpandedBytes int          // and of that for compressed sections in their plain form
	FS            FS           // nil: the operating system's
	Logger        *slog.Logger // nil: silent
	ReplayAfter   uint64       // the index of the checkpoint that the caller has loaded
	WritersMax    int
	InFlightMax   int // the most writes at the disk at a time; also one writer's undelivered batches
	FrameBytesMax int // the largest frame that will be appended, header included

	// Committed returns the highest index known to be committed by a majority. Every frame records it when it is placed
	// (Header.Staged). It may be called from any goroutine and must not block. If it is nil, whatever is durable counts
	// as committed. The owner's state must never be ahead of it.
	Committed func() uint64
	// KnownCommitted is the last index that the owner knows the files to rely on, by its checkpoint or by the node that
	// has sent them. See Log.ReliesOn.
	KnownCommitted uint64

	// CheckpointBytes is about how large the next checkpoint will be, for the size of the reserve (reserve_file.go).
	// Any goroutine; must not block. Nil: no reserve is kept.
	CheckpointBytes func() int64

	// KeepFrom returns the index from which every index must stay in some segment, even if nothing there is alive
	// (log_start.go). Any goroutine. May be nil.
	KeepFrom func() uint64

	// ColdBefore returns the time before which a segment must end to be compressed, by Reclaim or as it arrives in a
	// Splice. Any goroutine; must not block. Nil: 0, so none is.
	ColdBefore func() (timeMs uint64)

	// CompressedBatches reports whether the log may have compressed sections. What a rewrite leaves of those is then
	// kept in cold files, whatever ColdBefore says. Any goroutine; must not block. Nil: it has none.
	CompressedBatches func() bool

	// OnSealed is called from a goroutine of the log when a full segment is durable and has its
	// sidecar: the moment for a checkpoint. lastIndex is the segment's last. It may block.
	OnSealed func(lastIndex uint64)
	// OnCommit is called on the writer's loop, or a goroutine of the Thread, when one of its writes succeeds.
	OnCommit func(ns int64, bytes int)
	// Slow is told which housekeeping is at work. May be nil.
	Slow *slow.Log

	// OnDamage is called when a segment is first found to be damaged: by Open, Verify, a reader or a rewrite. The error
	// wraps ErrDamaged. Any goroutine; must not block. May be nil.
	OnDamage func(err error)
	// Refillable says that other replicas have the same frames, so that Open accepts damage before ReplayAfter.
	Refillable bool
	// LowMemory trades speed for memory (lowmemory.go). TailBytes then counts only segments that are in use.
	LowMemory bool
	// SummaryBytes limits the index of the segments that one summary replaces. That much is on the heap before the
	// summary is made, and again when it is expanded. 0: no limit.
	SummaryBytes int64
	// Unpaced has background work run at full speed. It is for tests in virtual time, which stands still while a
	// goroutine waits for the lock of one that rests.
	Unpaced bool

	manual  bool          // start no background goroutines
	newSeed func() uint64 // of segments

	coldBytesMin     int64
	largeCommitBytes int64
	summarySegments  int
	summaryRunsMin   int
	sidecarsMax      int
}

// withDefaults fills in what was left zero.
func (o Options) withDefaults() Options {
	o.SegmentBytes = cmp.Or(o.SegmentBytes, SegmentBytesDefault)
	o.TailBytes = cmp.Or(o.TailBytes, TailBytesDefault)
	o.ExpandedBytes = cmp.Or(o.ExpandedBytes, ExpandedBytesDefault)
	o.largeCommitBytes = cmp.Or(o.largeCommitBytes, largeCommitBytes)
	o.summarySegments = cmp.Or(o.summarySegments, summarySegments)
	o.summaryRunsMin = cmp.Or(o.summaryRunsMin, summaryRunsMin)
	o.sidecarsMax = cmp.Or(o.sidecarsMax, sidecarsMax)
	o.WritersMax = cmp.Or(o.WritersMax, writersMaxDefault)
	o.InFlightMax = cmp.Or(o.InFlightMax, inFlightMaxDefault)
	o.FrameBytesMax = cmp.Or(o.FrameBytesMax, min(frameBytesDefault, int(o.SegmentBytes-BlockBytes)))
	o.coldBytesMin = cmp.Or(o.coldBytesMin, coldBytesMin)
	if o.ColdBefore == nil {
		o.ColdBefore = func() uint64 { return 0 }
	}
	if o.CompressedBatches == nil {
		o.CompressedBatches = func() bool { return false }
	}
	if o.FS == nil {
		o.FS = OS()
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.newSeed == nil {
		o.newSeed = format.RandomSeed
	}
	return o
}

// newWindow returns the window of the log's writes. Under a test's hand its size is fixed.
func (o *Options) newWindow(least int) *congestion.Window {
	if o.manual {
		least = o.InFlightMax
	}
	w := congestion.New(least, o.InFlightMax)
	if o.LowMemory {
		w.SaveMemory()
	}
	return w
}

// validate names the first setting that cannot work.
func (o *Options) validate() error {
	switch {
	case o.Dir == "":
		return fmt.Errorf("aof: no directory given")
	case o.SegmentBytes%BlockBytes != 0 || o.SegmentBytes < format.SegmentBytesMin || o.SegmentBytes > SegmentBytesMax:
		return fmt.Errorf("aof: segment size %d: want a multiple of %d from %d to %d",
			o.SegmentBytes, BlockBytes, format.SegmentBytesMin, SegmentBytesMax)
	case o.FrameBytesMax < record.FrameHeaderBytes ||
		int64(o.FrameBytesMax) > o.SegmentBytes-BlockBytes || o.FrameBytesMax > record.FrameBytesMax:
		return fmt.Errorf("aof: frame size %d does not fit a segment of %d", o.FrameBytesMax, o.SegmentBytes)
	case o.WritersMax < 1 || o.WritersMax > WritersMaxLimit:
		return fmt.Errorf("aof: %d writers: want 1 to %d", o.WritersMax, WritersMaxLimit)
	case o.InFlightMax < 1 || o.InFlightMax > inFlightMaxLimit:
		return fmt.Errorf("aof: %d commits in flight: want 1 to %d", o.InFlightMax, inFlightMaxLimit)
	}
	return nil
}
