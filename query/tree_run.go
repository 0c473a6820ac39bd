package query

import (
	"cmp"
	"iter"
)

// treeRun is a query's run of all blocks of its statement.
//
// A subquery is a sequence of messages to the block that reads it, and runs whenever that ranges over it. So rows are
// passed on one by one, and only the blocks that group, sort or join hold any.
type treeRun struct {
	limits  Limits
	tables  []*LookupTable
	streams []iter.Seq[*Message]
	blocks  []*blockRun

	// Of the first subquery that has failed. The others stop then.
	err         error
	truncatedBy string
}

// blockRun is what lasts from one run of a block to the next.
type blockRun struct {
	program   *Program
	inputs    []iter.Seq[*Message]
	after     *rehearsal
	last      *selectRun // nil if it has not run
	heldBytes int
}

// rehearsal is what a run has found whose rows could not be passed on yet. See rowWriter.
type rehearsal struct {
	out      *rowWriter
	lateness int64
	winners  *winners
}

// Run evaluates the statement over the messages of each of its Streams, which it may read more than once. tables are
// those of NewTables, filled. The error is a *RequestError, an *ExprError, or that of Limits.Stream.
func (p *Program) Run(l Limits, tables []*LookupTable, streams ...iter.Seq[*Message]) (*Rows, error) {
	t := &treeRun{limits: l, tables: tables, streams: streams}
	root := t.add(p)
	if err := t.run(root, nil); err != nil {
		return nil, err
	}
	found := root.last.rows()
	for _, b := range t.blocks {
		if b.last != nil {
			found.addStats(b.last)
		}
	}
	found.warn()
	for _, b := range t.blocks {
		if b.last != nil {
			found.warnOfTables(b.last.sql)
		}
	}
	return found, nil
}

func (t *treeRun) add(p *Program) *blockRun {
	b := &blockRun{program: p}
	for i, branches := range p.subqueries {
		if branches == nil {
			b.inputs = append(b.inputs, t.streams[p.streams[i]])
			continue
		}
		var runs []*blockRun
		for _, branch := range branches {
			runs = append(runs, t.add(branch))
		}
		b.inputs = append(b.inputs, t.rowsOf(runs, p.Join != nil))
	}
	t.blocks = append(t.blocks, b)
	return b
}

// run runs a block until its rows are final. A subquery gives them to pass.
func (t *treeRun) run(b *blockRun, pass func(row []byte, of *Message) bool) error {
	l := t.limits
	l.tree, l.pass = t, pass
	if reserve := l.Reserve; reserve != nil && len(t.blocks) > 1 {
		l.Reserve = func(bytes int) bool { return reserve(t.hold(b, bytes)) }
	}
	tables := b.program.ownTables(t.tables)
	again := func() (*selectRun, error) {
		t.truncatedBy = "" // its subqueries run again too
		return b.program.run(l, tables, b.inputs, b.after)
	}
	r, err := b.program.run(l, tables, b.inputs, b.after)
	for err == errProse {
		b.program = b.program.withProse(r.sql.counts)
		r, err = again()
	}
	if err == nil && r.out.dropped && !r.gaveUp() && r.result.TruncatedBy != "time" {
		b.after = &rehearsal{out: r.out, lateness: r.lateness}
		if r.firsts != nil {
			b.after.winners = r.firsts.winners
		}
		r, err = again()
	}
	b.last = r
	return err
}

// hold notes what a block holds, and returns what all of them do.
func (t *treeRun) hold(b *blockRun, bytes int) (all int) {
	b.heldBytes = bytes
	for _, other := range t.blocks {
		all += other.heldBytes
	}
	return all
}

func (t *treeRun) failed() bool { return t != nil && (t.err != nil || t.truncatedBy != "") }

// rowsOf yields the rows of one branch after the other. A join needs them numbered; for anything else it is more useful
// to know which message a row is of.
func (t *treeRun) rowsOf(branches []*blockRun, numbered bool) iter.Seq[*Message] {
	return func(yield func(*Message) bool) {
		var m Message
		var count uint64
		wanted := true
		pass := func(row []byte, of *Message) bool {
			m = Message{Partition: noPartition, Offset: count, Value: row}
			count++
			if of != nil && !numbered {
				m.Topic, m.TopicName = of.Topic, of.TopicName
				m.Partition, m.Offset = of.Partition, of.Offset
			}
			wanted = yield(&m)
			return wanted
		}
		for _, b := range branches {
			if !wanted || t.failed() {
				return
			}
			err := t.run(b, pass)
			t.err = cmp.Or(t.err, err)
			if err == nil && wanted {
				t.truncatedBy = cmp.Or(t.truncatedBy, b.last.result.TruncatedBy, b.last.out.cutBy)
			}
			b.heldBytes = 0
			if err == nil {
				b.last.groups = nil
			}
		}
	}
}
