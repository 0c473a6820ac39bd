package query

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"ayder/internal/jsonscan"
)

// Rows is the result of a Program's run.
type Rows struct {
	Columns     []string // for *, the members in the order in which the rows have them
	Count       int
	Truncated   bool   // a message was not looked at, or a row that the statement asks for had no space
	TruncatedBy string // "rows", "memory", "time", "output"

	Scanned      int // messages of the tables in From
	Matched      int // rows that met WHERE
	Skipped      int // messages that do not decode, or have no time where one is needed
	FirstSkipped Skip
	Warnings     []string // of columns that no message has, skipped messages and unusable values

	rows   []rankedRow
	counts *selectCounts
}

// All yields each row as a JSON object on one line.
func (r *Rows) All() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for i := range r.rows {
			if !yield(r.rows[i].JSON) {
				return
			}
		}
	}
}

// AppendStats appends `"stats":{…}`.
func (r *Rows) AppendStats(b []byte) []byte {
	b = strconv.AppendInt(append(b, `"stats":{"scanned":`...), int64(r.Scanned), 10)
	b = jsonscan.AppendUintMember(b, "matched", uint64(r.Matched))
	b = jsonscan.AppendUintMember(b, "skipped", uint64(r.Skipped))
	b = r.counts.inputCounts.appendMembers(b)
	b = appendCounts(b, "missing", r.counts.missingByText())
	b = appendCounts(b, "unusable", r.counts.unusableByText())
	return append(r.FirstSkipped.AppendMember(b, "first_skipped"), '}')
}

// selectRun is a Program's run in progress.
type selectRun struct {
	execution
	ranked    ranking
	outputMax int // bytes of the rows
	err       error
	tookOuter bool // a row of a join lacks a side
	overtime  int  // the work that showGroups has done after the time was up
}

// Work is counted in bytes that could have been read instead, as Decoder.Work is.
const (
	messageWork     = 128       // of a message, besides its bytes
	checkedWork     = 64 << 10  // between two looks at the limits
	pairWork        = 128       // of one pair of a join
	memberWork      = 128       // of one value that a collector merges
	groupWork       = 256       // of one cell of a row
	overtimeWorkMax = 256 << 20 // enough for as many groups as fit into a query's memory
)

// resultColumnsMax bounds the names that * finds in the rows of a result.
const resultColumnsMax = 100_000

// Run evaluates the statement over the messages of each table in From, which a join may read more than once. tables
// are those of NewTables, filled. The error is a *RequestError.
func (p *Program) Run(l Limits, tables []*LookupTable, sources ...iter.Seq[*Message]) (*Rows, error) {
	if p.join != nil {
		return p.runJoin(l, tables, sources[0], sources[1])
	}
	r := p.newRun(l, tables)
	scan := r.scanRecords
	if files, ok := r.decoder.(FileDecoder); ok {
		r.files, scan = files, r.scanFiles
	}
	if p.Limit == 0 {
		return r.finish()
	}
	if err := scan(sources[0]); err != nil {
		return nil, err
	}
	return r.finish()
}

// scanRecords is the hot loop. A statement is not continued from where it has stopped, so unlike execution.take, it
// notes no offsets and looks at the limits only now and then.
func (r *selectRun) scanRecords(messages iter.Seq[*Message]) (err error) {
	row, work := r.sql, 0
	for m := range messages {
		if work >= checkedWork {
			r.result.TruncatedBy, work = r.limitReached(), 0
			if r.result.TruncatedBy != "" {
				break
			}
		}
		r.result.Scanned++
		switch r.evaluateSelect(m) {
		case skipped:
			r.tally(m, skipped)
		case matched:
			r.result.Matched++
			if r.groups != nil {
				r.groups.add(r.values, r.time.ms)
				work += row.copiedBytes
				break
			}
			if err = r.showRow(); err != nil || r.ranked.closed() {
				return err
			}
			work += len(r.ranked.text)
		}
		work += messageWork + len(m.Value) + r.decoder.Work() + row.calc.work()
	}
	return nil
}

// limitReached names the limit that ends the scan, if one does.
func (r *selectRun) limitReached() string {
	switch l := &r.limits; {
	case r.groups != nil && l.StateBytes > 0 && r.groups.countedBytes() > l.StateBytes:
		return "memory"
	case l.Expired != nil && l.Expired():
		return "time"
	}
	return ""
}

// scanFiles is scanRecords for messages that hold many records.
func (r *selectRun) scanFiles(messages iter.Seq[*Message]) error {
	for m := range messages {
		if more, err := r.take(m); !more || err != nil || r.ranked.closed() {
			return err
		}
	}
	return nil
}

func (p *Program) newRun(l Limits, tables []*LookupTable) *selectRun {
	r := &selectRun{ranked: ranking{rankRules: p.rankRules()}}
	if p.PerWindow {
		r.ranked.rankRules = rankRules{limit: unlimited}
	}
	r.ranked.rowsMax = least(l.Rows, rowsMax)
	r.ranked.bytesMax = cmp.Or(l.StateBytes/2, unlimited)
	r.evaluator = newSelectEvaluator(p, tables, newSelectCounts(p, tables))
	r.limits, r.outputMax = l, l.outputMax()
	r.limits.Rows, r.limits.OutputBytes = 0, 0 // they apply to the rows that are shown, not to all groups
	r.result.Next = map[PartitionKey]uint64{}
	if p.Grouped {
		r.groups = newAggregation(p.query)
	} else {
		r.limits.Rows = unlimited
		r.show = func(*Message) (bool, error) {
			err := r.showRow()
			return err == nil, err
		}
	}
	return r
}

func (r *selectRun) showRow() error {
	if !r.ranked.admits(r.sql.output) {
		return nil
	}
	return r.ranked.add(r.sql.output, Row{})
}

// runJoin starts over with each pass of the join.
func (p *Program) runJoin(l Limits, tables []*LookupTable, left, right iter.Seq[*Message]) (*Rows, error) {
	var r *selectRun
	pass, err := p.join.pass(Limits{StateBytes: l.StateBytes, Expired: l.Expired}, left, right, func(j *joinRun) {
		r = p.newRun(l, tables)
		j.feed(r.sql)
		j.emit = func(pair *pair) bool { return r.takePair(j, pair) }
		j.proceeds = func() bool { return r.proceeds(j) }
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
	for _, side := range pass.tallies {
		r.result.Scanned += side.scanned
		r.result.Skipped += side.skipped
		r.result.FirstSkipped = cmp.Or(r.result.FirstSkipped, side.firstSkipped)
	}
	return r.finish()
}

// stoppedByLimit ends a join that has all its rows.
const stoppedByLimit = "LIMIT"

// proceeds counts the work on pairs, and reports whether the join may go on.
//
// A join that has stopped early gives no more rows: the messages that wait would seem to have no partner.
func (r *selectRun) proceeds(j *joinRun) bool {
	j.unread += r.sql.takePairsWork()
	if j.stoppedBy == "" && j.expired() {
		j.stoppedBy = "time"
	}
	return j.stoppedBy == "" && !j.dropped()
}

// takePair returns false if the join has to stop, and tells it why.
func (r *selectRun) takePair(j *joinRun, p *pair) bool {
	switch {
	case !r.proceeds(j):
		return false
	case r.groups != nil && r.limits.StateBytes > 0 && r.groups.countedBytes()+j.buf.occupied() > r.limits.StateBytes:
		j.stoppedBy = "memory"
		return false
	case !r.ranked.closed():
		r.err = r.addPair(p)
	}
	if r.err != nil {
		j.stoppedBy = "output"
	} else if r.ranked.closed() && (!r.tookOuter || j.finishing) { // else a later message may be that row's partner
		j.stoppedBy = stoppedByLimit
	}
	return j.stoppedBy == ""
}

func (r *selectRun) addPair(p *pair) error {
	r.sql.readPair(p)
	switch r.judgeRow(nil) {
	case skipped:
		r.sql.counts.noteUnusable(r.sql.WindowTime)
	case matched:
		r.result.Matched++
		r.tookOuter = r.tookOuter || !p.sides[leftSide].present || !p.sides[rightSide].present
		if r.groups == nil {
			return r.showRow()
		}
		r.groups.add(r.values, r.time.ms)
	}
	return nil
}

func (r *selectRun) finish() (*Rows, error) {
	if err := r.sql.checkLookups(); err != nil {
		return nil, err
	}
	if r.groups != nil {
		if err := r.showGroups(); err != nil {
			return nil, err
		}
	}
	if err := r.sql.counts.check(); err != nil {
		return nil, err
	}
	found := &Rows{
		Scanned: r.result.Scanned, Matched: r.result.Matched, Skipped: r.result.Skipped,
		FirstSkipped: r.result.FirstSkipped, counts: r.sql.counts,
	}
	found.rows, found.TruncatedBy = r.ranked.finish()
	size := 0
	for i := range found.rows {
		size += len(found.rows[i].JSON) + 1
		if size > r.outputMax && i > 0 {
			found.rows, found.TruncatedBy = found.rows[:i], "output"
			break
		}
	}
	found.nameColumns(r.sql.Columns)
	found.TruncatedBy = cmp.Or(r.result.TruncatedBy, found.TruncatedBy)
	found.Count, found.Truncated = len(found.rows), found.TruncatedBy != ""
	found.warn()
	found.warnOfTables(r.sql)
	return found, nil
}

// showGroups ranks the rows of all groups.
func (r *selectRun) showGroups() error {
	a, p := r.groups, r.sql.Program
	a.closeAll()
	row := newGroupRow(p, r.sql.counts)
	into := &r.ranked
	if p.PerWindow {
		into = &ranking{rankRules: p.rankRules()}
	}
	for g := a.next(); g != nil && !r.ranked.closed(); g = a.next() {
		start := g.start
		if row.read(a) && into.admits(row.projection) {
			if err := into.add(row.projection, Row{}); err != nil {
				return err
			}
		}
		work := row.work(a)
		a.closeNext()
		if next := a.next(); p.PerWindow && (next == nil || next.start != start) {
			rows, _ := into.finish()
			for _, ranked := range rows {
				r.ranked.keep(ranked)
			}
		}
		if by := r.stopsShowing(into, work); by != "" && a.next() != nil && !r.ranked.closed() {
			r.result.TruncatedBy = cmp.Or(r.result.TruncatedBy, by)
			break
		}
	}
	return nil
}

// stopsShowing names the limit that keeps the next group from being shown, if one does. A run that is out of time
// still shows its groups, but not without end: one message can be in a thousand windows.
func (r *selectRun) stopsShowing(into *ranking, work int) string {
	r.unread += work
	switch {
	case r.limits.StateBytes > 0 && into.memoryBytes() > r.limits.StateBytes:
		return "memory"
	case r.limits.Expired == nil || r.unread < expiryMessages*groupWork:
		return ""
	case r.limits.Expired():
		r.overtime += r.unread
	}
	r.unread = 0
	if r.overtime > overtimeWorkMax {
		return "time"
	}
	return ""
}

// nameColumns lists the named columns and, in place of the first *, the other members of the rows. It drops the rows
// from the first whose members make too many.
func (r *Rows) nameColumns(columns []Column) {
	known := map[string]bool{}
	r.Columns = []string{}
	for _, c := range columns {
		if !c.isStar() {
			r.Columns, known[c.Name] = append(r.Columns, c.Name), true
		}
	}
	star := slices.IndexFunc(columns, func(c Column) bool { return c.isStar() })
	var others []string
	for i := 0; star >= 0 && i < len(r.rows); i++ {
		before := len(others)
		for quoted := range members(r.rows[i].JSON) {
			if name := unquoted(quoted); !known[string(name)] {
				others, known[string(name)] = append(others, string(name)), true
			}
			if len(others) > resultColumnsMax {
				others = others[:before]
				r.rows, r.TruncatedBy = r.rows[:i], "output"
				break
			}
		}
	}
	r.Columns = slices.Insert(r.Columns, max(star, 0), others...)
}

func (r *Rows) warn() {
	r.Warnings = append([]string{}, r.counts.warnings()...)
	first := r.FirstSkipped
	if r.Skipped > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("skipped %s, %s", plural(r.Skipped, "message"), first.describe()))
	}
	r.Warnings = append(r.Warnings, r.counts.unusableWarnings()...)
}

func (r *Rows) warnOfTables(row *selectRow) {
	r.Warnings = append(r.Warnings, row.lookupWarnings()...)
	for i, t := range row.tables {
		name, stats := row.Lookups[i].Name, t.Stats()
		if stats.Keyless > 0 {
			r.Warnings = append(r.Warnings,
				fmt.Sprintf("the table %s ignores %s without a key", name, plural(int(stats.Keyless), "message")))
		}
		if stats.Skipped > 0 {
			r.Warnings = append(r.Warnings, fmt.Sprintf("the table %s has skipped %s, %s",
				name, plural(int(stats.Skipped), "message"), stats.FirstSkipped.describe()))
		}
	}
}

func (s Skip) describe() string {
	place := fmt.Sprintf("offset %d of partition %d", s.Offset, s.Partition)
	if s.Topic != "" {
		place += " of " + s.Topic
	}
	return fmt.Sprintf("first at %s: %s", place, s.Reason)
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
