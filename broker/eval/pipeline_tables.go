package eval

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"ayder/engine"
	"ayder/internal/codec"
	"ayder/query"
	"ayder/query/schema"
)

// pipeTable is the table of one of a pipeline's lookups.
//
// It is no part of the state, but a cache of the topic that has its name now. A step's record holds the rows that its
// lookups found, so a replay needs nothing of the topic, and a change that no message looks up costs no write.
type pipeTable struct {
	*query.LookupTable
	source *query.Source
	open   *openTable // nil until it is loaded
}

func (t *pipeTable) close() {
	if t.open != nil {
		t.open.close()
		t.open = nil
	}
}

// tableWork is how far an executor has come with its tables, before and after a step reads.
type tableWork struct {
	loading bool // the messages of the last scan wait for the tables

	found     []byte                 // what the step's lookups found, as far as it is in no record yet
	foundSent int                    // bytes of it in the records before the step's own
	before    engine.PipelineSummary // of the step before
}

// TableReport describes a lookup's table as of the pipeline's last step.
type TableReport struct {
	Topic string
	query.LookupStats
	MemoryBytes int // of its index, which it may share
}

// operatorWithTables makes what runs a plan, and the empty tables that it reads.
func (p *Plan) operatorWithTables(lookup schema.Lookup) (op query.Operator, tables []pipeTable, err error) {
	if p.statement == nil {
		op, err = p.operator(lookup)
		return op, nil, err
	}
	program, err := p.statement.program(lookup)
	if err != nil {
		return nil, nil, err
	}
	empty := program.NewTables()
	for i, s := range p.Lookups() {
		tables = append(tables, pipeTable{LookupTable: empty[i], source: s})
	}
	op, err = program.Operator(empty)
	return op, tables, p.statement.located(err)
}

// LooksUp reports whether a topic is one of the plan's tables.
func (p *Plan) LooksUp(topic string) bool {
	return slices.ContainsFunc(p.Lookups(), func(s *query.Source) bool { return s.Topic == topic })
}

// findTable finds the topic that a pipeline's lookup reads.
func findTable(e *engine.Engine, name string) (*engine.Topic, error) {
	switch t := e.Topic([]byte(name)); {
	case t == nil:
		return nil, &MissingTable{name, "does not exist"}
	case t.Mode() == engine.Rocket: // a restart would empty it, and every lookup would fail without an error
		return nil, &MissingTable{name, "is a rocket topic"}
	default:
		return t, nil
	}
}

// MissingTable ends the executor of a pipeline until its table can be read again. Its state is in the log.
type MissingTable struct{ topic, why string }

// Error says what it waits for.
func (e *MissingTable) Error() string {
	return fmt.Sprintf("topic %q, which it joins as a table, %s", e.topic, e.why)
}

// checkTables returns a *MissingTable, or nil.
func (r *Executor) checkTables() error {
	for i := range r.tables {
		if _, err := findTable(r.env.Engine, r.tables[i].source.Topic); err != nil {
			return err
		}
	}
	return nil
}

func (r *Executor) closeTables() {
	for i := range r.tables {
		r.tables[i].close()
	}
}

// loadTables does a step's worth of reading the tables, and reports whether they have all that their topics had after
// the last scan. Their goals stay until then, so a table that keeps changing cannot starve the messages.
func (r *Executor) loadTables() (ready bool, err error) {
	for i := range r.tables {
		t := &r.tables[i]
		topic, err := findTable(r.env.Engine, t.source.Topic)
		if err != nil {
			return false, err
		}
		if t.open == nil || t.open.topic.ID() != topic.ID() {
			t.close()
			r.trimClaim() // what it has reserved on its return may be meant for the index
			t.open = newOpenTable(r.env, topic, t.source, indexUser{true, r.claim.tenant})
			t.open.aim()
		} else if !r.loading {
			t.open.aim()
		}
		t.open.reader = r.reader
	}
	for i, left := 0, pipeTableBytes; i < len(r.tables); {
		t := r.tables[i].open
		if err := t.load(); err != nil {
			return false, err
		}
		left -= t.page.size()
		r.usedBytes += t.page.size()
		if !t.fits() || (left <= 0 && t.keys == nil) {
			r.loading = true
			r.waitsFor = timeWait{kind: waitTable, input: t.topic.Name()}
			return false, nil
		}
		if t.keys != nil {
			i++
		}
	}
	r.loading = false
	return true, nil
}

// flushWithTables adds pending rows once the tables are ready: a subquery's windows may close into a lookup.
func (r *Executor) flushWithTables() error {
	if ready, err := r.loadTables(); !ready {
		return cmp.Or(err, r.checkMemory())
	}
	return r.withTables(r.flush)
}

// withTables does work that may look rows up. It leaves what that has found in r.found.
func (r *Executor) withTables(work func() error) error {
	r.before = r.summary()
	for _, t := range r.tables {
		t.Begin(t.open, r.env.Memory.Share(tableAnswersBytes))
		t.Record()
	}
	err := work()
	for _, t := range r.tables {
		err = cmp.Or(t.Err(), err)
		t.open.keys = nil // so that it keeps none alive that have started over
	}
	if err != nil || r.foundBytes() == 0 {
		return err
	}
	for i := range r.tables {
		found := r.tables[i].Found()
		r.found = append(binary.AppendUvarint(r.found, uint64(len(found))), found...)
		r.tables[i].Record()
	}
	r.unsavedBytes += len(r.found)
	r.mustSave = r.mustSave || !r.remembers // that is the shorter record, and leaves no copy of a row to erase
	return nil
}

func (r *Executor) foundBytes() (n int) {
	for i := range r.tables {
		n += len(r.tables[i].Found())
	}
	return n
}

// foundStep returns a step that only has a piece of the rows found, while they are too large for the step that found
// them. That one waits in the draft.
func (r *Executor) foundStep() *Step {
	n := r.pieceBytes()
	if len(r.found) <= n || r.savesAtOnce() {
		return nil
	}
	s := &Step{}
	s.Pipeline, s.Number = r.pipe.ID(), r.steps
	s.RecordsMs = r.clockMs
	s.Summary = r.before
	r.addRecord(s, append([]byte{recordFound}, r.found[:n]...))
	r.found, r.foundSent = r.found[n:], r.foundSent+n
	r.steps++
	s.Size = s.BytesMax()
	return s
}

// appendFound appends the part of a recordStep that stepFound announces.
func (r *Executor) appendFound(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(r.foundSent))
	return append(binary.AppendUvarint(b, uint64(len(r.found))), r.found...)
}

// replayFound gives the tables the rows that a step has found, and no others.
func (r *Executor) replayFound(d *codec.Reader, flags byte) {
	found := r.recovery.found // the first of these may be of a step that was never written
	r.recovery.found = nil
	if flags&stepFound == 0 {
		for i := range r.tables {
			r.tables[i].Replay(nil)
		}
		return
	}
	sent := d.Uvarint()
	if sent > uint64(len(found)) {
		d.Fail()
		return
	}
	all := codec.NewReader(append(found[len(found)-int(sent):], d.Prefixed()...))
	r.unsavedBytes += all.Len()
	r.takenBytes += all.Len()
	for i := range r.tables {
		d.Require(r.tables[i].Replay(all.Prefixed()))
	}
	d.Require(all.Done())
}

// chargeTables returns the size of their indexes, and whether those fit the budget.
func (r *Executor) chargeTables() (n int64, fit bool) {
	fit = true
	for i, t := range r.tables {
		same := func(other pipeTable) bool { return other.open != nil && other.open.index == t.open.index }
		if t.open != nil && !slices.ContainsFunc(r.tables[:i], same) {
			fit = t.open.fits() && fit
			n += int64(t.open.bytes)
		}
	}
	return n, fit
}

func (r *Executor) reportTables() (all []TableReport) {
	for _, t := range r.tables {
		report := TableReport{Topic: t.source.Topic, LookupStats: t.Stats()}
		if t.open != nil {
			report.MemoryBytes = t.open.bytes
		}
		all = append(all, report)
	}
	return all
}
