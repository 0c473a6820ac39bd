package query

import (
	"cmp"
	"slices"
	"unsafe"
)

// overRows runs an Over in a query. It keeps all rows, sorts each partition, and computes one partition after the
// other, so that the measures stay in the processor's cache. Then it passes the rows on in the order in which they were
// read, by which later blocks break their ties.
//
// Nothing that it keeps for a row has a pointer, so the collector need not look at any of it.
type overRows struct {
	run   *selectRun
	texts arena
	rows  paged[arenaSpan] // by their numbers, as they came

	// Until the last row has come.
	partitionBy []func() *Value
	key         []Value
	partitions  *aggregation // without measures: it numbers them
	partitionOf paged[int32] // by the numbers of the rows
	wordOf      paged[uint64]
	words       wordMaker

	// After that.
	sorted      []sortedRow
	ends        []int32 // of each partition in sorted
	orderBy     []func() *Value
	tied        []Value // see sortTied
	tiedBytes   int
	input       Message
	resultTexts arena
	results     []arenaSpan // by the numbers of the rows; empty where a limit has stopped it
	warmed      uint64      // see aggregation.warmed
}

type sortedRow struct {
	word   uint64 // see sortWords. Once its partition is sorted, only peers have the same
	text   arenaSpan
	number int32
}

func newOverRows(r *selectRun) *overRows {
	o := &overRows{run: r, words: wordMaker{key: &r.sql.Order[0]}}
	q := new(Query)
	for i, e := range r.sql.Over.PartitionBy {
		o.partitionBy, q.groups = append(o.partitionBy, r.sql.calc.value(e)), append(q.groups, named{place: i})
	}
	for _, key := range r.sql.Over.OrderBy { // unlike those of the output, these count no value
		o.orderBy = append(o.orderBy, r.sql.calc.value(key.Expr))
	}
	o.key, o.partitions = make([]Value, len(q.groups)), newAggregation(q)
	o.partitions.fromSQL = true
	o.partitions.onAdd = func(partition int32) { o.partitionOf.push(partition) }
	return o
}

// take is the last stage.
func (o *overRows) take() error {
	for i, value := range o.partitionBy {
		o.key[i] = *value()
	}
	o.partitions.addPlain(o.key, nil)
	order := o.run.sql.output.order
	o.wordOf.push(o.words.wordOf(order[0]()))
	for _, key := range order[1:] {
		key() // counts the unusable values
	}
	o.rows.push(o.texts.keep(o.run.message.Value))
	return nil
}

// finish computes the results, and writes the rows that have got theirs within the limits.
func (o *overRows) finish() error {
	r := o.run
	defer func() { r.overRows = nil }()
	over := newRunning(r.sql.Program, false)
	r.groups, r.overCounts = over.groups, over.sql.counts
	o.splitIntoPartitions()
	o.results = make([]arenaSpan, o.rows.len)
	err := o.sort()
	if err == nil {
		err = o.compute(over)
	}
	cutBy, stopped := err.(limitReached)
	if err != nil && !stopped {
		return err
	}
	o.sorted, o.ends = nil, nil
	if err = r.overCounts.check(); err == nil && !(stopped && r.limits.Whole) {
		err = o.write()
	}
	r.out.cutBy = cmp.Or(r.out.cutBy, string(cutBy))
	return err
}

// splitIntoPartitions is a counting sort.
func (o *overRows) splitIntoPartitions() {
	o.partitions.addPending()
	next := make([]int32, o.partitions.plain.len+1)
	o.partitions = nil
	for i := range o.rows.len {
		next[*o.partitionOf.at(i)+1]++
	}
	for p := 1; p < len(next); p++ {
		next[p] += next[p-1]
	}
	o.sorted = make([]sortedRow, o.rows.len)
	for i := range o.rows.len {
		if i%pacedItems == pacedItems-1 {
			o.run.limits.pause()
		}
		word, at := *o.wordOf.at(i), &next[*o.partitionOf.at(i)]
		if o.words.mixed {
			word = 0
		}
		o.sorted[*at] = sortedRow{word, *o.rows.at(i), i}
		*at++
	}
	o.ends = next[:len(next)-1]
	o.partitionOf, o.wordOf = paged[int32]{}, paged[uint64]{}
}

// sort puts the rows of each partition in their order.
func (o *overRows) sort() error {
	pause, lastFirst := o.run.limits.pause, o.run.sql.lastFirst
	byWords := paced(func(a, b sortedRow) int {
		switch {
		case a.word != b.word:
			return cmp.Compare(a.word, b.word)
		case lastFirst:
			return int(b.number - a.number)
		}
		return int(a.number - b.number)
	}, pause)
	byKeys := paced(func(a, b sortedRow) int {
		return cmp.Or(o.compareTied(a, b), cmp.Compare(a.word, b.word))
	}, pause)
	defer func() { o.tied, o.tiedBytes = nil, 0 }()
	from := int32(0)
	for i, end := range o.ends {
		if i%pacedItems == pacedItems-1 {
			pause()
		}
		slices.SortFunc(o.sorted[from:end], byWords)
		for from < end {
			rows := leadingPeers(o.sorted[from:end])
			if len(rows) == 1 {
				rows[0].word = uint64(from)
			} else if o.orderBy != nil {
				if err := o.sortTied(rows, uint64(from), byKeys); err != nil {
					return err
				}
			}
			from += int32(len(rows))
		}
	}
	return nil
}

// leadingPeers are the rows that have the word of the first.
func leadingPeers(rows []sortedRow) []sortedRow {
	n := 1
	for n < len(rows) && rows[n].word == rows[0].word {
		n++
	}
	return rows[:n]
}

// sortTied sorts rows that have one word by all their keys, and gives them words from first on. Meanwhile the keys are
// in tied, and a row's word says where.
func (o *overRows) sortTied(rows []sortedRow, first uint64, byKeys func(a, b sortedRow) int) error {
	r := o.run
	if n := len(rows) * len(o.orderBy); n > cap(o.tied) {
		o.tied, o.tiedBytes = nil, n*int(unsafe.Sizeof(Value{}))
		if !r.fits() {
			return limitReached("memory")
		}
		o.tied = make([]Value, 0, n)
	}
	o.tied = o.tied[:0]
	for i := range rows {
		if i%pacedItems == pacedItems-1 {
			r.limits.pause()
		}
		o.input.Value, rows[i].word = o.texts.get(rows[i].text), uint64(len(o.tied))
		_ = r.sql.read(r.decoder, &o.input) // it always decodes
		for _, key := range o.orderBy {
			o.tied = append(o.tied, *key())
		}
	}
	slices.SortFunc(rows, byKeys)
	before := rows[0]
	for i, row := range rows {
		if i > 0 && o.compareTied(before, row) != 0 {
			first++
		}
		before, rows[i].word = row, first
	}
	return nil
}

func (o *overRows) compareTied(a, b sortedRow) int {
	return o.run.ranked.compare(o.tied[a.word:], o.tied[b.word:])
}

// compute gives the rows their results.
func (o *overRows) compute(over *running) error {
	from, warmed := int32(0), 0
	for _, end := range o.ends {
		over.groups.cells.clear(over.cell[0])
		for from < end {
			peers := o.sorted[from:end]
			if !over.Whole {
				peers = leadingPeers(peers)
			}
			if int(from) >= warmed {
				warmed = min(int(from)+warmGroups, len(o.sorted))
				for _, row := range o.sorted[from:warmed] {
					o.warmed += warmText(o.texts.get(row.text))
				}
			}
			if err := o.computePeers(over, peers); err != nil {
				return err
			}
			from += int32(len(peers))
		}
	}
	return nil
}

func (o *overRows) computePeers(over *running, peers []sortedRow) error {
	over.beginPeers()
	for i := 0; over.Peers && i < len(peers); i++ {
		text := o.texts.get(peers[i].text)
		over.add(text)
		if err := o.spend(groupWork + len(text)); err != nil {
			return err
		}
	}
	for i := range peers {
		text := o.texts.get(peers[i].text)
		over.out = over.appendResults(over.out[:0], text)
		if output := o.run.sql.output; len(text)+len(over.out) > output.bytesMax {
			return output.errTooLarge()
		}
		o.results[peers[i].number] = o.resultTexts.keep(over.out)
		if err := o.spend(over.work() + len(text)); err != nil {
			return err
		}
	}
	return nil
}

// spend counts work, and looks at the limits now and then.
func (o *overRows) spend(work int) error {
	o.run.work += work
	return o.run.proceed()
}

func (o *overRows) write() error {
	r := o.run
	for i := 0; i < len(o.results) && r.out.cutBy == ""; i++ {
		if i%warmGroups == 0 {
			for _, result := range o.results[i:min(i+warmGroups, len(o.results))] {
				if result.n > 0 {
					o.warmed += warmText(o.resultTexts.get(result))
				}
			}
		}
		text, result := *o.rows.at(int32(i)), o.results[i]
		if result.n == 0 {
			continue
		}
		r.ranked.text = append(append(r.ranked.text[:0], o.texts.get(text)...), o.resultTexts.get(result)...)
		o.texts.release(text)
		if err := r.write(r.ranked.text); err != nil {
			return err
		}
	}
	return nil
}

// memoryBytes includes what sorting is sure to need for the rows so far. It may be called on nil.
func (o *overRows) memoryBytes() int {
	if o == nil {
		return 0
	}
	n := o.texts.bytes + o.resultTexts.bytes + o.rows.footprint(0).held + o.tiedBytes + 4*len(o.ends)
	if o.partitions != nil { // the ends will take the memory of the partitions, and the results that of these lists
		n += o.partitionOf.footprint(0).held + o.wordOf.footprint(0).held
		return n + o.partitions.batchBytes() + int(o.rows.len)*sortedRowBytes
	}
	return n + len(o.sorted)*sortedRowBytes + len(o.results)*int(unsafe.Sizeof(arenaSpan{}))
}

const sortedRowBytes = int(unsafe.Sizeof(sortedRow{}))
