package cold

import (
	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// The bytes of a segment's header block that hold the table.
const (
	TableFrom = 128
	TableTo   = disk.BlockBytes - 4
)

// Sizes before compression.
const (
	stripeBytes      = 4 << 20 // at which a stripe ends; the table can list those of the largest segment
	stripeBytesMax   = stripeBytes + disk.BlockBytes + record.FrameBytesMax
	blockBytes       = 64 << 10 // at which a block of one stream ends
	smallBlockBytes  = 6 << 10  // the same, if it has records that are read one at a time: two small sections
	ownBlockBytesMin = 8 << 10  // of a stream in a stripe, from which it shares no block
	sharedBytes      = 16 << 10 // at which a shared block ends: compressed, it is about a page of the system's cache
	pageEntries      = 256      // in a page of the directory
)

// StripeMemoryBytes is the most that a trimmed Plain holds, unless a large frame ends its stripe.
const StripeMemoryBytes = stripeBytes + stripeBytes/2

const (
	gainDivisor  = 16        // a block is compressed only if that saves 1/n of it
	windowBytes  = 256 << 10 // of zstd
	writeBlocks  = 32        // of the disk, in one write: longer ones make commits wait behind them
	stepBytes    = 128 << 10 // that are decoded or put together between two pauses
	decoderSlack = 16        // spare bytes after its output, which let the decoder copy whole words
)
