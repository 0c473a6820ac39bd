package format

import "ayder/aof/internal/disk"

// Constants of the format.
const (
	formatVersion    = 1
	rewrittenVersion = 2        // of segments that were rewritten
	coldVersion      = 3        // of segments that are compressed, and of their sidecars
	summedVersion    = 2        // of sidecars that have sums
	othersBytesMin   = 1 << 10  // of a frame besides a section, above which the section may get a sum
	markDistance     = 64 << 10 // of a segment between two marks

	SegmentBytesMin = 4 * disk.BlockBytes
	SegmentBytesMax = 1 << 30 // positions are 32 bits in the sidecars
	StoredUnknown   = 1       // SegmentHeader.Stored of a cold file that is unfinished, or has lost its header
	CheckpointsKept = 2       // so that either may be damaged
)

// Limits of reading and indexing.
const (
	ScanAheadBytes   = 1 << 20   // one read while a whole file is scanned
	pacedAheadBytes  = 128 << 10 // the same, beside commits
	searchSegments   = 8         // times a segment's size that a search may checksum in vain
	entryChunkMin    = 8         // entries in a run's first chunk
	entryChunkMax    = 512       // entries in a run's later chunks: 8 KiB
	sidecarHeadBytes = 16 << 10  // first read of a sidecar: the header and, usually, the stream table
)
