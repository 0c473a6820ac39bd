//go:build sim

package simulation

import (
	"math/rand/v2"
	_ "unsafe" // for go:linkname

	"ayder/server/config"
)

// tinyDivisor divides the segments, bodies, batches and ballast of a tiny world. The settings allow no such segments,
// but with them a run can afford to fill, rewrite and copy dozens.
const tinyDivisor = 8

// In the product these are constants. tools/simulate/limits.go makes variables of them.
var (
	//go:linkname summarySegments ayder/aof.summarySegments
	summarySegments int
	//go:linkname summaryRunsMin ayder/aof.summaryRunsMin
	summaryRunsMin int
	//go:linkname sidecarsMax ayder/aof.sidecarsMax
	sidecarsMax int
	//go:linkname inlineBytes ayder/backup/archive.inlineBytes
	inlineBytes int64
	//go:linkname stepsMin ayder/backup/archive.stepsMin
	stepsMin int64
	//go:linkname brokerBatchBytes ayder/broker.BatchBytes
	brokerBatchBytes int
	//go:linkname kvExpireTurn ayder/broker.kvExpireTurn
	kvExpireTurn int
	//go:linkname cacheEntries ayder/raftlog.cacheEntries
	cacheEntries int
	//go:linkname pipePieceBytesMax ayder/broker/eval.pipePieceBytesMax
	pipePieceBytesMax int
	//go:linkname pipeRowsBytes ayder/broker/eval.pipeRowsBytes
	pipeRowsBytes int
	//go:linkname queueWaitingKept ayder/engine.queueWaitingKept
	queueWaitingKept int
	//go:linkname queueTrailStepsMax ayder/engine.queueTrailStepsMax
	queueTrailStepsMax int
	//go:linkname deferredBlockSize ayder/engine.deferredBlockSize
	deferredBlockSize uint64
)

// shrinkLimits makes most limits so small that a short run meets them. Each keeps its value in some runs, because one
// limit can hide what lies behind another.
func (w *world) shrinkLimits() {
	brokerBatchBytes /= tinyDivisor // or a frame would not fit a segment
	kvExpireTurn /= tinyDivisor     // or their batch would not fit a frame
	summaryRunsMin = 1
	summarySegments = pick(summarySegments, 2, 2, 3)
	sidecarsMax = pick(sidecarsMax, 2)
	inlineBytes = pick(inlineBytes, 16<<10, 1<<10)
	stepsMin = pick(stepsMin, 3+rand.Int64N(10))
	cacheEntries = pick(cacheEntries, 2, 4, 16)
	w.shortWriteOneIn = pick(0, 3, 20)
	deferredBlockSize = pick(deferredBlockSize, 4) // before any queue group has a block
	w.shrinkQueues()
	w.note("summaries have %d segments, %d sidecars are open, steps inline %d bytes, points follow %d steps, "+
		"%d entries are cached, and one write in %d is short",
		summarySegments, sidecarsMax, inlineBytes, stepsMin, cacheEntries, w.shortWriteOneIn)
}

// shrinkQueues has the groups defer nearly all that waits, and find it again a few jobs at a time.
func (w *world) shrinkQueues() {
	queueWaitingKept, queueTrailStepsMax = pick(0, 0, 3), pick(2, 4, 16)
	w.note("a queue group keeps %d waiting jobs, a key's trail has %d bytes, and blocks have %d offsets",
		queueWaitingKept, queueTrailStepsMax, deferredBlockSize)
}

// shrinkPipelines makes a small state large: its save takes many steps, and so do the rows of one window.
func (w *world) shrinkPipelines() {
	if len(w.flows) == 1 {
		w.shrinkSteps()
	}
}

func (w *world) shrinkSteps() {
	pipePieceBytesMax, pipeRowsBytes = pick(pipePieceBytesMax, 64, 64, 512), pick(pipeRowsBytes, 300, 300, 2000)
	w.note("a pipeline's step has %d bytes of state, or %d of rows", pipePieceBytesMax, pipeRowsBytes)
}

// sized is a size in this world.
func (w *world) sized(bytes int) int {
	if w.tiny {
		return bytes / tinyDivisor
	}
	return bytes
}

func (w *world) resize(c *config.Config) {
	for _, size := range []*int64{&c.SegmentBytes, &c.BodyBytesMax, &c.TailBytes} {
		*size = int64(w.sized(int(*size)))
	}
}
