package pacing

import (
	"time"

	"ayder/internal/slow"
)

const (
	// PieceBytesMin is what is read or written at once beside small commits. Beside large ones, pieces are as large
	// as they are.
	PieceBytesMin = 128 << 10
	pieceBytesMax = 8 << 20
	aheadBytesMax = 1 << 20 // to which a read is lengthened
	// quietPieceBytes is the size without commits. A producer may come at any time, and waits 13 ms for it at 20 MB/s.
	quietPieceBytes = 256 << 10
	// ShrinkFactor is how many times as much is freed at once. A discard takes less time than a write.
	ShrinkFactor = 2

	// QuietAfter is the time after the last commit from which background work runs at full speed.
	QuietAfter = 200 * time.Millisecond

	// A rest is restPerDelay times as long as the piece before it if pieces double the time of the commits that meet
	// them, and in proportion otherwise, within these bounds. So the average commit is about an eighth slower.
	restPerDelay                 = 8
	restFactorMin, restFactorMax = 1, 16
	// computeRestFactor is the least for work that needs a core rather than the disk. Commits do not show its harm.
	computeRestFactor = 12

	// PieceInterval is the least time from one whole piece to the next, even if the system's cache has served it.
	PieceInterval = time.Millisecond
	restMin       = 500 * time.Microsecond // shorter ones add up, because sleeping is not exact enough for them
	restMax       = 100 * time.Millisecond // after one piece
	queueMax      = 20 * time.Millisecond  // that a piece waits for the rests of earlier ones
	restPoll      = 2 * time.Millisecond   // a rest ends early if its job has become urgent

	// OwedPiecesMax bounds how far a task may catch up with its quota in one go.
	OwedPiecesMax = 8
	owedFor       = time.Second // after which a task that has done nothing is taken to have had nothing to do

	cachedBytesMax = 1 << 20 // that a job leaves behind in the system's cache, for each file

	averageOver = 8 // samples, about

	// FilesMax is how many removed files may wait to be shrunk. Each takes a descriptor. Others are freed at once.
	FilesMax       = 32
	shrinkBytesMin = 64 << 10 // a smaller file is freed at once
	readerPoll     = 100 * time.Millisecond
	readerWaitMax  = time.Minute // after which a file is left to its reader, who frees it at once
)

// RewriteQuota is enough for segments that are half dead, so the disk holds at most twice the live data.
const RewriteQuota = 3

// quotas are the bytes that a task may read, write or free without resting, for each byte by which the log grows. They
// keep it ahead of any producer. The other tasks can wait.
var quotas = [slow.TaskCount]int64{
	slow.Index:      16, // a full segment keeps its image until then
	slow.Checkpoint: 1,  // it is encoded and written halfway to the next one
	slow.Delete:     2,
	slow.Rewrite:    RewriteQuota,
	slow.Compaction: 2,
	slow.Backup:     4,
	slow.CatchUp:    4,
}
