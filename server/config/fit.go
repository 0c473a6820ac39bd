package config

import (
	"cmp"
	"math/bits"

	"ayder/aof"
	"ayder/api"
	"ayder/internal/budget"
	"ayder/internal/units"
)

// Machine is what a server has, in bytes. Zero means unknown, which counts as large.
type Machine struct {
	MemoryBytes int64 // the control group's limit, or else the machine's memory
	VolumeBytes int64 // of the data directory; not its free space, which would give other sizes at every start
}

// Budget is the memory of the whole process. Call it after Fit.
func (c *Config) Budget() budget.Budget { return budget.Budget(c.MemoryLimit) }

// Fit adapts the sizes that were not given to the machine and to each other. Call it once, before Resolve.
func (c *Config) Fit(m Machine) {
	c.MemoryLimit = cmp.Or(c.MemoryLimit, m.MemoryBytes)
	b := c.Budget()
	if b > 0 && b < memoryMin {
		c.note("the memory budget is %s: the server needs %s", units.FormatSize(int64(b)), units.FormatSize(memoryMin))
	}
	eighth := int64(b.Share(512 * mib))

	segment := min(aof.SegmentBytesDefault, eighth)
	if m.VolumeBytes > 0 {
		segment = min(segment, 1<<bits.Len64(uint64(m.VolumeBytes/segmentsPerVolumeMin))/2)
	}
	segment = max(segment, segmentBytesMin)
	if c.HAEnabled {
		// Any node may come to lead, and must then take what its predecessor took. So the longest body is the same on
		// all machines. With less than two frames to a segment, a node would need twice as many spares.
		frames := 2 * int64(api.FrameBytesMax(c.BodyBytesMax, c.HeadBytesMax))
		segment = max(segment, min(aof.SegmentBytesDefault, (frames/mib+2)*mib))
	}
	if c.isSet("body-bytes") {
		segment = max(segment, (bodiesPerSegmentMin*c.BodyBytesMax+mib-1)/mib*mib)
	}
	adapt(c, "segment-bytes", &c.SegmentBytes, segment)
	blocks := c.SegmentBytes - c.SegmentBytes%aof.BlockBytes
	adapt(c, "body-bytes", &c.BodyBytesMax, min(c.BodyBytesMax, blocks/bodiesPerSegmentMin))
	adapt(c, "tail-bytes", &c.TailBytes, min(c.TailBytes, eighth))
	adapt(c, "upload-bytes", &c.UploadBytes, int64(b.Share(int(c.UploadBytes))))
	adapt(c, "output-bytes", &c.OutputBytesMax, max(b.Share(c.OutputBytesMax), outputBytesFloor))
	adapt(c, "conns", &c.ConnsMax, b.Share(c.ConnsMax))
	switch {
	case b.Small():
		adapt(c, "rocket-bytes", &c.RocketBytes, eighth)
	case b > 0:
		adapt(c, "rocket-bytes", &c.RocketBytes, min(c.RocketBytes, int64(b)/4/mib*mib))
	}
	if b > 0 { // less than half of what clients may store, so that keys alone never fill the memory
		adapt(c, "idempotency-bytes", &c.IdempotencyBytes, c.HeapBytes()/4/mib*mib)
	}
}

// CommitsInFlightMax is the size up to which the windows may grow. A number that was given is the bound.
func (c *Config) CommitsInFlightMax() int {
	const unlessSet = 16
	if c.isSet("commits-in-flight") {
		return c.CommitsInFlight
	}
	return unlessSet
}

// adapt changes a setting, unless it was given.
func adapt[T any](c *Config, flag string, setting *T, to T) {
	if !c.isSet(flag) {
		*setting = to
	}
}

// HeapRoomBytes is the garbage that may gather however little is live. Only a cluster's writes make any.
func (c *Config) HeapRoomBytes() int {
	if !c.HAEnabled || c.isSet("gc-percent") {
		return 0
	}
	return c.Budget().Share(128 * mib)
}

// HeapBytes is what the budget leaves for the Go heap, or 0 if there is no budget. Outside the heap are the newest
// segments, of which two overlap when one is full, and rocket topics. An eighth is for the program and the kernel.
func (c *Config) HeapBytes() int64 {
	if c.MemoryLimit == 0 {
		return 0
	}
	outside := max(c.TailBytes, c.SegmentBytes) + c.SegmentBytes/2 + c.RocketBytes + c.MemoryLimit/8
	return max(c.MemoryLimit-outside, c.MemoryLimit/4, heapBytesMin) / mib * mib
}

// StoredBytes is the part of the heap for what clients store, or 0 if there is no budget. The rest is for garbage, for
// the runtime's own tables, and for the server's buffers and caches.
func (c *Config) StoredBytes() int64 { return c.HeapBytes() / 16 * 9 / mib * mib }

// JobBytes is the part of the heap for the jobs of queue groups, or 0 if there is no budget. It is less than half of
// what clients may store, so that jobs alone never fill the memory.
func (c *Config) JobBytes() int64 { return c.HeapBytes() / 5 }

// PipelineBytes is the part of the heap for the states of pipelines, or 0 if there is no budget. They stop growing
// before the heap is full, so that they do not keep others from creating topics.
func (c *Config) PipelineBytes() int64 {
	if c.HeapBytes() == 0 {
		return 0
	}
	return max(c.HeapBytes()/2-16*mib, 20*mib)
}
