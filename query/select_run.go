package query

import (
	"cmp"
	"iter"
)

// selectRun is a Program's run in progress.
type selectRun struct {
	execution
	ranked     ranking
	out        *rowWriter
	calcs      []*calculator
	heldBytes  int // at the last look, without those of the join
	joinBytes  int
	overCounts *selectCounts // nil without an Over
	firsts     *firstRows    // nil unless that is FirstOnly
	overRows   *overRows     // nil unless it is not
	err        error
	tookOuter  bool  // a row of a join lacks a side
	lateness   int64 // that the join has needed
	work       int   // since the last look at the limits
	overtime   int   // the work that showGroups has done after the time was up
}

// Work is counted in bytes that could have been read instead, as Decoder.Work is.
const (
	messageWork     = 128       // of a message, besides its bytes
	checkedWork     = 64 << 10  // between two looks at the limits
	pairWork        = 128       // of one pair of a join
	memberWork      = 128       // of one value that a collector merges
	groupWork       = 256       // of one cell of a row
	overtimeWorkMax = 256 << 20 // enough for a million groups
)

// rankedBytesFirst is the space that a sort begins with. It grows by a quarter at a time.
const rankedBytesFirst = 16 << 10

// run is one run, after that rehearsal unless it is nil.
func (p *Program) run(
	l Limits, tables []*LookupTable, sources []iter.Seq[*Message], after *rehearsal,
) (r *selectRun, err error) {
	if p.join != nil {
		return p.runJoin(l, tables, sources, after)
	}
	r = p.newRun(l, tables, after)
	scan := r.scanRecords
	if files, ok := r.decoder.(FileDecoder); ok {
		r.files, scan = files, r.scanFiles
	}
	if p.Limit != 0 {
		if err := scan(sources[0]); err != nil {
			return nil, err
		}
	}
	return r, r.finish()
}

// scanRecords is the hot loop. A statement is not continued from where it has stopped, so unlike execution.take, it
// notes no offsets and looks at the limits only now and then.
func (r *selectRun) scanRecords(messages iter.Seq[*Message]) error {
	replays := false
	for m := range messages {
		if m.decoded != nil && !replays {
			r.decoder, replays = &replayDecoder{Decoder: r.decoder, run: r.evaluator}, true
		}
		if r.work >= checkedWork {
			if r.result.TruncatedBy = r.checkLimits(); r.result.TruncatedBy != "" {
				break
			}
		}
		r.result.Scanned++
		what, err := r.evaluate(m)
		if what == skipped {
			r.tally(m, skipped)
		} else {
			r.result.Matched += r.taken
		}
		if err != nil {
			return r.endScan(err)
		}
		r.work += messageWork + len(m.Value) + r.decoder.Work() + r.sql.calc.work()
	}
	return nil
}

// proceed looks at the limits between the elements of UNNEST.
func (r *selectRun) proceed() error {
	r.work += r.sql.takePairsWork()
	if r.work < checkedWork {
		return nil
	}
	if by := r.checkLimits(); by != "" {
		return limitReached(by)
	}
	return nil
}

// errAllRows ends a run that has all the rows that can matter.
const errAllRows = limitReached("")

// endScan returns nil if a stage has only reached a limit.
func (r *selectRun) endScan(err error) error {
	if limit, stopped := err.(limitReached); stopped {
		r.result.TruncatedBy = string(limit)
		return nil
	}
	return err
}

// groupRow is the last stage of a statement with groups.
func (r *selectRun) groupRow() error {
	if r.sql.Window == nil {
		r.groups.addPlain(r.values, r.sql.arguments)
	} else {
		r.groups.add(r.values, r.time.ms)
	}
	r.work += r.sql.inputs.copiedBytes
	return nil
}

// showRow is that of any other.
func (r *selectRun) showRow() error {
	r.ranked.group++ // for ties
	if !r.ranked.admits(r.sql.output) {
		return nil
	}
	if err := r.addAdmitted(r.sql.output); err != nil {
		return err
	}
	r.work += len(r.ranked.text)
	if r.closed() {
		return errAllRows
	}
	return nil
}

// checkLimits names the limit that ends the scan, if one does.
func (r *selectRun) checkLimits() string {
	r.work = 0
	switch l := &r.limits; {
	case !r.fits(), r.checkTexts() != nil: // finish reports the latter
		return "memory"
	case l.tree.failed(), l.Expired != nil && l.Expired(): // finish reports the former
		return "time"
	}
	return ""
}

// scanFiles is scanRecords for messages that hold many records.
func (r *selectRun) scanFiles(messages iter.Seq[*Message]) error {
	for m := range messages {
		if more, err := r.take(m); !more || err != nil || r.closed() {
			return err
		}
	}
	return nil
}

func (p *Program) newRun(l Limits, tables []*LookupTable, after *rehearsal) *selectRun {
	r := &selectRun{ranked: ranking{rankRules: p.rankRules()}, out: newRowWriter(p.Columns, &l)}
	if after != nil {
		after.out.text = nil
		r.out.takeNames(after.out)
	} else {
		r.out.rehearsal = (l.ColumnsFirst && r.out.starAt >= 0) || (p.join != nil && !p.Grouped && p.Order == nil)
	}
	if p.lastFirst {
		r.ranked.ties = func(a, b int32) int { return cmp.Compare(b, a) }
	}
	r.ranked.bytesMax = 0
	r.ranked.raise, r.ranked.pause = r.raiseRanked, l.pause
	last := r.showRow
	if p.Grouped {
		r.groups, last = newAggregation(p.query), r.groupRow
	}
	firstOnly := p.Over != nil && p.Over.FirstOnly
	if firstOnly {
		last = func() error { return r.firsts.take() }
	} else if p.Over != nil {
		last = func() error { return r.overRows.take() }
	}
	r.evaluator = newSelectEvaluator(p, tables, newSelectCounts(p, tables), last)
	r.limits, r.fits = l, r.reserve
	r.sql.proceed = r.proceed
	if firstOnly {
		r.firsts = newFirstRows(r, after)
	} else if p.Over != nil {
		r.overRows = newOverRows(r)
	}
	r.limits.Rows, r.limits.OutputBytes = 0, 0 // they apply to the rows that are shown, not to all groups
	r.limitRows(r.sql.calc, r.sql.output)
	r.result.Next = map[PartitionKey]uint64{}
	return r
}

// limitRows applies Limits.RowBytes, and has the buffer of calc counted. o may be nil.
func (r *selectRun) limitRows(calc *calculator, o *projection) {
	calc.textsMax = least(r.limits.RowBytes, exprTextBytesMax)
	r.calcs = append(r.calcs, calc)
	if o != nil {
		o.bytesMax = least(r.limits.RowBytes, rowBytesMax)
	}
}

// checkTexts fails the run if a text was NULL only because this server is small. No result may depend on that.
func (r *selectRun) checkTexts() error {
	for _, c := range r.calcs {
		if c.overlong && c.textsMax < exprTextBytesMax {
			return errRowBytes("the texts that are computed for one row exceed", c.textsMax, "make them shorter")
		}
	}
	return nil
}

// reserve reports whether the run may keep the memory that it has now.
func (r *selectRun) reserve() bool {
	// A sort takes half as much again as its rows, whose list is copied when it grows.
	state := r.groupBytes() + max(r.ranked.bytes, r.ranked.bytesMax)*3/2 + r.ranked.seenBytes
	state += r.overRows.memoryBytes() + r.firsts.memoryBytes()
	buffers := r.out.memoryBytes() + cap(r.ranked.text)
	for _, c := range r.calcs {
		buffers += 2 * cap(c.texts) // see calculator.grow
	}
	r.heldBytes = state + buffers
	return r.limits.fits(state+r.joinBytes, buffers) || (r.firsts.shed() && r.reserve())
}

// raiseRanked gives the sort more space, if there is any.
func (r *selectRun) raiseRanked() bool {
	had := r.ranked.bytesMax
	r.ranked.bytesMax = max(had+had/4, rankedBytesFirst)
	if r.reserve() {
		return true
	}
	r.ranked.bytesMax = had
	return false
}

// closed reports whether no further row can matter.
func (r *selectRun) closed() bool {
	return r.out.cutBy != "" || (r.ranked.cutBy != "" && r.limits.Whole) || (r.ranked.closed() && !r.sql.PerWindow)
}

// gaveUp reports whether the result is truncated, and of no use then. A client may have asked for the first rows only.
func (r *selectRun) gaveUp() bool {
	by := cmp.Or(r.result.TruncatedBy, r.out.cutBy)
	return r.limits.Whole && by != "" && by != "output"
}

// offer adds the row at hand if the ranking admits it.
func (r *selectRun) offer(o *projection) error {
	if !r.ranked.admits(o) {
		return nil
	}
	return r.addAdmitted(o)
}

// addAdmitted gives the row at hand to the sort, or without ORDER BY straight to the result.
func (r *selectRun) addAdmitted(o *projection) (err error) {
	if r.ranked.order != nil {
		return r.ranked.add(o, Row{})
	}
	if r.ranked.text, err = o.appendRow(r.ranked.text[:0]); err != nil {
		return err
	}
	r.ranked.given++
	return r.write(r.ranked.text)
}

func (r *selectRun) write(row []byte) error {
	if err := r.checkTexts(); err != nil {
		return err
	}
	if r.limits.pass == nil {
		return r.out.write(row)
	}
	of := r.message
	if r.groups != nil || (r.ranked.order != nil && r.firsts == nil) {
		of = nil
	}
	r.out.passOn(row, of, r.limits.pass)
	return nil
}

// writeRanked moves the sorted rows to the result, and begins the ranking anew.
func (r *selectRun) writeRanked() error {
	if r.ranked.cutBy != "" && r.limits.Whole {
		r.out.cutBy = r.ranked.cutBy
		return nil
	}
	rows, cutBy := r.ranked.finish()
	for i := range rows {
		if err := r.write(rows[i].JSON); err != nil {
			return err
		}
		rows[i] = rankedRow{}
		if i%pacedItems == pacedItems-1 {
			r.limits.pause()
		}
	}
	r.out.cutBy = cmp.Or(r.out.cutBy, cutBy)
	return nil
}

// runJoin starts over with each pass of the join.
func (p *Program) runJoin(
	l Limits, tables []*LookupTable, sources []iter.Seq[*Message], after *rehearsal,
) (r *selectRun, err error) {
	join, limits := *p.join, Limits{StateBytes: l.StateBytes, Expired: l.Expired}
	if after != nil {
		join.latenessMs = after.lateness
	}
	limits.Reserve = func(bytes int) bool {
		r.joinBytes = bytes
		return l.Reserve == nil || l.Reserve(bytes+r.heldBytes)
	}
	streamed := false
	pass, err := join.pass(limits, sources[0], sources[1], func(j *joinRun) {
		streamed = streamed || (r != nil && r.out.streamed)
		r = p.newRun(l, tables, after)
		r.lateness = j.latenessMs
		j.feed(r.sql)
		j.emit = func(pair *pair) bool { return r.takePair(j, pair) }
		j.proceeds = func() bool { return r.proceeds(j) }
		if streamed {
			r.err, j.stoppedBy = errInputChanged, "output"
		}
	})
	if err = cmp.Or(err, r.err); err != nil {
		return nil, err
	}
	if pass.stoppedBy != stoppedByLimit {
		r.result.TruncatedBy = pass.stoppedBy
	}
	if pass.cut { // the join does not count the message at which it stopped, but it may have given rows
		r.result.Scanned++
	}
	for i, side := range pass.tallies {
		if p.subqueries[i] == nil {
			r.result.Scanned += side.scanned
		}
		r.result.Skipped += side.skipped
		r.result.FirstSkipped = cmp.Or(r.result.FirstSkipped, side.firstSkipped)
	}
	return r, r.finish()
}

// stoppedByLimit ends a join that has all its rows.
const stoppedByLimit = "LIMIT"

// proceeds counts the work on pairs, and reports whether the join may go on.
//
// A join that has stopped early gives no more rows: the messages that wait would seem to have no partner.
func (r *selectRun) proceeds(j *joinRun) bool {
	j.unread += r.sql.takePairsWork()
	if j.stoppedBy == "" && (r.limits.tree.failed() || j.expired()) {
		j.stoppedBy = "time"
	}
	return j.stoppedBy == "" && !j.dropped()
}

// takePair returns false if the join has to stop, and tells it why.
func (r *selectRun) takePair(j *joinRun, p *pair) bool {
	switch {
	case !r.proceeds(j):
		return false
	case r.outgrown(), r.groups == nil && r.result.Matched%expiryMessages == 0 && !r.fits():
		j.stoppedBy = "memory"
		return false
	case !r.closed():
		r.err = r.addPair(p)
	}
	if limit, stopped := r.err.(limitReached); stopped {
		r.err, j.stoppedBy = nil, string(limit)
	} else if r.err != nil {
		j.stoppedBy = "output"
	} else if r.closed() && (!r.tookOuter || j.finishing) { // else a later message may be that row's partner
		j.stoppedBy = stoppedByLimit
	}
	return j.stoppedBy == ""
}

func (r *selectRun) addPair(p *pair) error {
	err := r.evaluatePair(p)
	r.result.Matched += r.taken
	r.tookOuter = r.tookOuter || (r.taken > 0 && !(p.sides[leftSide].present && p.sides[rightSide].present))
	if err == errAllRows {
		return nil
	}
	return err
}

// finish makes the rows that had to wait for the last message.
func (r *selectRun) finish() error {
	if t := r.limits.tree; t.failed() {
		r.result.TruncatedBy = t.truncatedBy
		if t.err != nil {
			return t.err
		}
	}
	if err := r.checkTexts(); err != nil || r.gaveUp() {
		return err
	}
	if err := r.sql.checkLookups(); err != nil {
		return err
	}
	if r.groups != nil {
		if err := r.checkProse(); err != nil { // before their rows are streamed
			return err
		}
		if err := r.showGroups(); err != nil {
			return err
		}
	}
	if err := cmp.Or(r.checkTexts(), r.checkProse(), r.sql.counts.check()); err != nil || r.gaveUp() {
		return err
	}
	if r.firsts != nil {
		return r.firsts.finish()
	}
	if r.overRows != nil {
		return r.overRows.finish()
	}
	return r.writeRanked()
}

// rows is the result of the outermost block, without its stats.
func (r *selectRun) rows() *Rows {
	found := r.out.Rows // a copy, which keeps nothing else alive
	found.Matched = r.result.Matched
	found.TruncatedBy = cmp.Or(r.result.TruncatedBy, r.out.cutBy)
	found.Truncated = found.TruncatedBy != ""
	return &found
}

// showGroups offers the rows of all groups.
func (r *selectRun) showGroups() error {
	a, p := r.groups, r.sql.Program
	row := newGroupRow(p, r.sql.counts)
	r.limitRows(row.calc, row.projection)
	groups := a.batchRows(r.limits.pause)
	if a.q.window.none() && p.Order != nil && !p.Distinct { // a top ten need not sort all groups first
		groups, r.ranked.ties = a.plainRows(func([]sortEntry) {}), a.comparePlain
	}
	var start int64
	stoppedBy := ""
	for g, cells := range groups {
		if p.PerWindow && g.start != start {
			if err := r.writeRanked(); err != nil {
				return err
			}
		}
		if r.closed() {
			break
		}
		if stoppedBy != "" {
			r.result.TruncatedBy = cmp.Or(r.result.TruncatedBy, stoppedBy)
			break
		}
		start, r.ranked.group = g.start, cells[0]
		if row.readGroup(a, g, cells) {
			if err := r.offer(row.projection); err != nil {
				return err
			}
		}
		stoppedBy = r.stopsShowing(row.work(a))
	}
	return nil
}

// stopsShowing names the limit that keeps the next group from being shown, if one does. A run that is out of time
// still shows its groups, but not without end: one message can be in a thousand windows.
func (r *selectRun) stopsShowing(work int) string {
	r.unread += work
	switch {
	case r.unread < expiryMessages*groupWork:
		return ""
	case !r.fits():
		return "memory"
	case r.limits.Expired != nil && r.limits.Expired():
		r.overtime += r.unread
	}
	r.unread = 0
	if r.overtime > overtimeWorkMax {
		return "time"
	}
	return ""
}
