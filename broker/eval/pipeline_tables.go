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
	name string
	tableLoader
}

// tableWork is how far an executor has come with its tables, before and after a step reads.
type tableWork struct {
	loading   bool // the messages of the last scan wait for the tables
	tablePage scanPage

	found     []byte                 // what the step's lookups found, as far as it is in no record yet
	foundSent int                    // bytes of it in the records before the step's own
	before    engine.PipelineSummary // of the step before
}

// TableReport describes a lookup's table as of the pipeline's last step.
type TableReport struct {
	Topic string
	query.LookupStats
	MemoryBytes int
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
		tables = append(tables, pipeTable{s.Topic, tableLoader{LookupTable: empty[i]}})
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
		if _, err := findTable(r.env.Engine, r.tables[i].name); err != nil {
			return err
		}
	}
	return nil
}

// keepTables spares a new definition loading what the old one has.
func keepTables(tables, old []pipeTable) {
	for i := range tables {
		for j := range old {
			if t, o := &tables[i], &old[j]; t.name == o.name && o.topic != nil && t.Adopt(o.LookupTable) {
				o.LookupTable = t.LookupTable
				t.tableLoader, o.topic = o.tableLoader, nil
				break
			}
		}
	}
}

// loadTables does a step's worth of reading the tables, and reports whether they have all that their topics had after
// the last scan. Their goals stay until then, so a table that keeps changing cannot starve the messages.
func (r *Executor) loadTables() (ready bool, err error) {
	for i := range r.tables {
		t := &r.tables[i]
		topic, err := findTable(r.env.Engine, t.name)
		if err != nil {
			return false, err
		}
		if t.Outdated() {
			t.restart()
		}
		if !r.loading || t.topic == nil || t.topic.ID() != topic.ID() {
			t.aim(r.env, topic)
		}
	}
	for i, left := 0, pipeTableBytes; i < len(r.tables); {
		done, err := r.tables[i].load(r.env, r.reader, &r.tablePage)
		if err != nil {
			return false, err
		}
		left -= r.tablePage.size()
		r.usedBytes += r.tablePage.size()
		if !r.fits() || (left <= 0 && !done) {
			r.loading = true
			r.waitsFor = timeWait{kind: waitTable, input: r.tables[i].name}
			return false, nil
		}
		if done {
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
	for i := range r.tables {
		r.tables[i].Record()
	}
	if err := work(); err != nil || r.foundBytes() == 0 {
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
			r.tables[i].Clear()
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

func (r *Executor) tablesBytes() (n int64) {
	for i := range r.tables {
		n += int64(r.tables[i].MemoryBytes())
	}
	return n
}

func (r *Executor) reportTables() (all []TableReport) {
	for i := range r.tables {
		t := &r.tables[i]
		all = append(all, TableReport{t.name, t.Stats(), t.MemoryBytes()})
	}
	return all
}
