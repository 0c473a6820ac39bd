package query

import (
	"bytes"
	"cmp"

	"ayder/internal/codec"
)

// firstRows runs an Over that is FirstOnly in a query. Sorting would keep every row, so it keeps only each partition's
// first. If those exceed Limits.SpareBytes, it reads the rows twice: a rehearsal keeps only the number of each first
// row and what that is ordered by, and the run after it passes on the rows with those numbers.
type firstRows struct {
	run       *selectRun
	partition []func() *Value
	canonical canonicalizer
	text      []byte
	best      []Value
	rows      int // so far

	// Of the rehearsal.
	partitions keyTable[firstRow]
	texts      arena
	kept       *keptFirsts // nil once it has given them up

	winners *winners // nil in the rehearsal
}

// firstRow has its partition's key, and then its values of ORDER BY.
type firstRow struct {
	text     arenaSpan
	keyBytes int32
	number   int
}

// winners are what such a rehearsal has found.
type winners struct {
	bits        []uint64 // by the number of a row
	rows        int
	truncatedBy string
}

func newFirstRows(r *selectRun, after *rehearsal) *firstRows {
	f := &firstRows{run: r, partitions: newKeyTable[firstRow]()}
	for _, e := range r.sql.Over.PartitionBy {
		f.partition = append(f.partition, r.sql.calc.value(e))
	}
	if after != nil {
		f.winners = after.winners
	} else {
		f.kept = new(keptFirsts)
	}
	return f
}

// take is the last stage.
func (f *firstRows) take() error {
	ranked, number := &f.run.ranked, f.rows
	f.rows++
	ranked.keys = ranked.keys[:0]
	for _, key := range f.run.sql.output.order { // in both runs, since the second one reports the unusable values
		ranked.keys = append(ranked.keys, *key())
	}
	switch w := f.winners; {
	case w == nil:
		f.offer(number, ranked.keys)
	case number == w.rows:
		if w.truncatedBy == "" {
			return errInputChanged
		}
		return limitReached(w.truncatedBy)
	case w.bits[number/64]>>(number%64)&1 == 1:
		return f.write()
	}
	return nil
}

// write passes on the run's message as a first row.
func (f *firstRows) write() error {
	f.text = appendValue(append(f.text[:0], f.run.message.Value...), IntValue(1))
	if err := f.run.write(f.text); err != nil || f.run.closed() {
		return cmp.Or(err, error(errAllRows))
	}
	return nil
}

func (f *firstRows) offer(number int, order []Value) {
	key := f.text[:0]
	for _, value := range f.partition {
		key = f.canonical.appendKey(key, value())
	}
	hash := f.partitions.hash(key)
	id := f.partitions.find(hash, func(r *firstRow) bool { return bytes.Equal(f.texts.get(r.text)[:r.keyBytes], key) })
	f.text = key
	if id != none && !f.precedes(order, f.partitions.at(id)) {
		return
	}
	for i := range order {
		f.text = appendValue(f.text, order[i])
	}
	row := firstRow{f.texts.keep(f.text), int32(len(key)), number}
	if id == none {
		f.keep(f.partitions.add(hash, row), number)
		return
	}
	f.keep(id, number)
	f.texts.release(f.partitions.at(id).text)
	*f.partitions.at(id) = row
	if f.texts.isFragmented() {
		for id := range f.partitions.count {
			f.texts.move(&f.partitions.at(id).text)
		}
	}
}

func (f *firstRows) keep(partition int32, number int) {
	if f.kept == nil {
		return
	}
	f.kept.put(partition, number, f.run.message)
	if f.kept.memoryBytes() > f.run.limits.SpareBytes {
		f.kept = nil
	}
}

// shed gives up the rows, and reports whether it had any. It may be called on nil.
func (f *firstRows) shed() bool {
	if f == nil || f.kept == nil {
		return false
	}
	f.kept = nil
	return true
}

func (f *firstRows) precedes(order []Value, first *firstRow) bool {
	r := codec.NewReader(f.texts.get(first.text)[first.keyBytes:])
	f.best = f.best[:0]
	for range order {
		f.best = append(f.best, readValue(&r))
	}
	comparison := f.run.ranked.compare(order, f.best)
	return comparison < 0 || (comparison == 0 && f.run.sql.lastFirst)
}

// finish ends either run.
func (f *firstRows) finish() error {
	r := f.run
	if w := f.winners; w != nil {
		if f.rows < w.rows && r.result.TruncatedBy == "" && !r.closed() {
			return errInputChanged
		}
		r.result.TruncatedBy = cmp.Or(r.result.TruncatedBy, w.truncatedBy)
		return nil
	}
	if f.kept != nil {
		return f.writeKept()
	}
	f.winners = &winners{make([]uint64, f.rows/64+1), f.rows, r.result.TruncatedBy}
	for id := range f.partitions.count {
		number := f.partitions.at(id).number
		f.winners.bits[number/64] |= 1 << (number % 64)
	}
	f.partitions, f.texts = keyTable[firstRow]{}, arena{}
	r.out.dropped = true
	return nil
}

func (f *firstRows) writeKept() error {
	r := f.run
	f.partitions, f.texts = keyTable[firstRow]{}, arena{}
	kept := f.kept
	r.reserve() // later blocks can have what that has freed
	f.kept = nil
	for r.message = range kept.inOrder(r.limits.pause) {
		if err := f.write(); err == errAllRows {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

// memoryBytes may be called on nil.
func (f *firstRows) memoryBytes() int {
	if f == nil {
		return 0
	}
	n := f.partitions.footprint().plus(f.texts.footprint()).held + cap(f.text) + f.kept.memoryBytes()
	if f.winners != nil {
		return n + 8*len(f.winners.bits)
	}
	return n + f.rows/8
}
