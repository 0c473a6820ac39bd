package query

import (
	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// collector holds, for all cells, a measure that needs more than an accumulator. Only SQL has such measures. Its
// results depend on which messages the cells had, and not on how they were merged, saved or copied.
//
// It is given its measure at each call, because an operator that adopts it may have the arguments in other places.
type collector interface {
	// grow adds an empty cell.
	grow()
	// add takes a message. arrival rises from one message to the next.
	add(c int32, m *measure, values []Value, arrival uint64)
	// merge adds one cell to another. It may change from, which is cleared next.
	merge(into, from int32, m *measure)
	clear(c int32)
	// result is the measure over some cells, or unfit if that is too large. It is valid until they change, or until the
	// next result. They may be added to afterwards.
	result(cells []int32, m *measure) Value
	// work is what a cell adds to the cost of a result over several, as bytes that could have been read instead.
	work(c int32) int
	// take fills an empty cell from another collector of the same type, which is not used afterwards.
	take(c int32, other collector, from int32)
	// shrink drops buffers.
	shrink()

	appendState(b []byte, c int32) []byte
	// restore reads what appendState wrote into an empty cell. What it cannot have written makes r fail.
	restore(r *codec.Reader, scan *jsonscan.Scanner, c int32)

	// usage takes the number of cells in use, and constant time.
	usage(cells int32) usage
}

// usage is what the cells of a collector take.
type usage struct {
	footprint
	counted int // towards a memory limit: the same however the cells came about
	saved   int // in a saved state, at most
}

// newCollector returns nil for a measure that an accumulator holds.
func newCollector(op measureOp) collector {
	switch op {
	case measureCountDistinct:
		return newDistinctSets()
	case measureArgMin, measureArgMax:
		return new(rankedValues)
	case measureQuantile:
		return new(quantiles)
	case measureLag:
		return &lags{newKeptRows()}
	case measureQuantileCont, measureQuantileDisc:
		return new(exactQuantiles)
	case measureVarSamp, measureVarPop, measureStddevSamp, measureStddevPop:
		return new(variances)
	case measureFirst, measureLast:
		return &ends{orderedRows{newKeptRows()}}
	case measureList, measureStringAgg:
		return &valueLists{orderedRows: orderedRows{newKeptRows()}}
	case measureDistinctList, measureDistinctStringAgg:
		return newDistinctLists()
	}
	return nil
}
