package eval

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/query"
	"ayder/query/schema"
	"ayder/query/sql"
)

// Definition is a pipeline's stored definition.
type Definition struct {
	Into          string          `json:"into"`
	IntoPartition uint32          `json:"into_partition"`
	Query         json.RawMessage `json:"query,omitempty"`
	Join          json.RawMessage `json:"join,omitempty"`

	SQL    string            `json:"sql,omitempty"` // a CREATE PIPELINE that agrees with the other members, or a SELECT
	Params []json.RawMessage `json:"params,omitempty"`

	DeadLetterTopic string `json:"dead_letter_topic,omitempty"`
}

// Outputs are the topics that the pipeline writes to.
func (d *Definition) Outputs() []string {
	if d.DeadLetterTopic == "" {
		return []string{d.Into}
	}
	return []string{d.Into, d.DeadLetterTopic}
}

// IsSQL reports whether the text of a pipeline has a statement.
func IsSQL(text []byte) bool {
	var d Definition
	return json.Unmarshal(text, &d) == nil && d.SQL != ""
}

// Plan is a definition that was parsed.
type Plan struct {
	Definition
	query     *query.QueryRequest // one of these three
	join      *query.JoinRequest
	statement *Statement
}

// NewPlan checks a definition by compiling it, which may take long. checkSchema refuses one that it may not name.
func NewPlan(env *Env, d Definition, checkSchema func(*engine.Schema) error) (*Plan, error) {
	p := &Plan{Definition: d}
	if err := p.parse(sql.Parse); err != nil {
		return nil, err
	}
	for _, s := range p.Sources() {
		const endless = "%s applies only to queries and joins: a pipeline has no end"
		switch {
		case s.ToOffset != nil:
			return nil, problem.BadQuery.With(endless, "to_offset")
		case s.ToTsMs != nil:
			return nil, problem.BadQuery.With(endless, "to_ts_ms")
		case s.Changes:
			return nil, problem.BadQuery.With("changes applies only to queries and joins: a pipeline always reads them")
		}
		if err := s.CheckUnits(); err != nil && p.SQL == "" { // a statement can say epoch_ms()
			return nil, queryError(err)
		}
	}
	for _, s := range p.Reads() {
		for _, d := range []*query.Decode{s.Decode, s.Keys} {
			if d == nil || d.SchemaID == nil {
				continue
			}
			if named := env.Engine.SchemaByID(*d.SchemaID); named != nil {
				if err := checkSchema(named); err != nil {
					return nil, err
				}
			}
		}
	}
	if p.statement != nil && !env.Upgraded() {
		program, err := p.statement.program(env.schemaByID)
		if err == nil && (p.statement.New || program.NamesKeyFormats()) {
			return nil, problem.NotUpgraded
		}
	}
	_, err := p.operator(env.schemaByID)
	return p, err
}

// ReadPlan reads the text of a pipeline.
func ReadPlan(text []byte) (*Plan, error) {
	p := new(Plan)
	if err := json.Unmarshal(text, &p.Definition); err != nil {
		return nil, problem.BadJSON.With("%v", err)
	}
	return p, p.parse(sql.ParseStored)
}

// ReadNames returns what the text of a pipeline writes to, and the topics of its Reads, where those of patterns mean
// nothing. Unlike ReadPlan it computes no constant of SQL, so its time is linear and a loop may call it.
func ReadNames(text []byte) (outputs, reads []string, ok bool) {
	p := new(Plan)
	if json.Unmarshal(text, &p.Definition) != nil {
		return nil, nil, false
	}
	if p.SQL != "" {
		reads = sql.Tables(p.SQL)
	} else if p.parse(sql.ParseStored) == nil {
		for _, s := range p.Reads() {
			reads = append(reads, s.Topic)
		}
	}
	return p.Outputs(), reads, reads != nil
}

// Respells reports whether the plan's statement is that of a pipeline's text in another spelling, and all else equal.
func (p *Plan) Respells(text []byte) bool {
	var old Definition
	if p.SQL == "" || json.Unmarshal(text, &old) != nil || !sql.Same(p.SQL, old.SQL) {
		return false
	}
	d := p.Definition
	d.SQL = old.SQL
	same, err := json.Marshal(&d)
	return err == nil && bytes.Equal(same, text)
}

// Discards reports whether the plan drops the open windows when it replaces a pipeline's text. openWindows is the
// request's choice, or "" for the statement's. That counts only for a change, since programs repeat their statements.
func (p *Plan) Discards(openWindows string, text []byte) bool {
	if openWindows != "" {
		return openWindows == "discard"
	}
	return p.statement != nil && p.statement.DiscardWindows && !p.Respells(text)
}

// parse reads the query, join or statement.
func (p *Plan) parse(statement parser) (err error) {
	switch {
	case p.SQL != "":
		p.statement, err = parsePipeline(statement, &p.Definition)
	case p.Query != nil:
		p.query, err = query.ParseQuery(p.Query)
	default:
		p.join, err = query.ParseJoin(p.Join)
	}
	return queryError(err)
}

// Sides returns the names that requests and answers use for a query's one source, or a join's two. A statement may have
// more.
func Sides(sources int) (names []string) {
	switch sources {
	case 1:
		return []string{"source"}
	case 2:
		return []string{"left", "right"}
	}
	for i := range sources {
		names = append(names, "source"+strconv.Itoa(i+1))
	}
	return names
}

// Reads are the pipeline's Sources, and then its Lookups.
func (p *Plan) Reads() []*query.Source {
	switch {
	case p.statement != nil:
		return p.statement.Sources()
	case p.query != nil:
		return []*query.Source{&p.query.Source}
	}
	return []*query.Source{&p.join.Left, &p.join.Right}
}

// Sources are the pipeline's inputs, whose messages make rows.
func (p *Plan) Sources() []*query.Source {
	all := p.Reads()
	return all[:len(all)-len(p.Lookups())]
}

// Lookups are the topics of JOIN TABLE.
func (p *Plan) Lookups() []*query.Source {
	if p.statement == nil {
		return nil
	}
	return p.Reads()[len(p.statement.Select.Streams()):]
}

// CheckLookup refuses the i-th of Lookups if it is not compacted.
func (p *Plan) CheckLookup(i int, in *Input) error { return p.statement.checkLookup(i, in) }

// Remembers reports whether the pipeline's state holds parts of messages: a join's rows, groups or partitions.
func (p *Plan) Remembers() bool {
	if s := p.statement; s != nil {
		return s.Select.Remembers()
	}
	return p.join != nil || p.query.Window != nil
}

// hasWindows reports whether the pipeline aggregates.
func (p *Plan) hasWindows() bool {
	if s := p.statement; s != nil {
		return s.Select.HasWindows()
	}
	return p.query != nil && len(p.query.Aggregate.Measures) > 0
}

// Keyless reports whether no row can have a key.
func (p *Plan) Keyless() bool {
	if p.statement != nil {
		return !p.statement.Select.HasKeys()
	}
	return p.query != nil && len(p.query.Aggregate.Measures) > 0 && len(p.query.Aggregate.GroupBy) == 0
}

// CanContinue refuses a plan that cannot go on from the positions of old.
func (p *Plan) CanContinue(old *Plan) error {
	const stays = "%s cannot be changed; create another pipeline, or delete this one first"
	switch {
	case p.Into != old.Into || p.IntoPartition != old.IntoPartition:
		return problem.PipelineConflict.With(stays, "the output")
	case !slices.EqualFunc(p.Sources(), old.Sources(), readsSame):
		return problem.PipelineConflict.With(stays, "the input")
	case !slices.EqualFunc(p.Sources(), old.Sources(), keepsStart):
		return problem.PipelineConflict.With(stays, "where reading starts")
	case p.Live() != old.Live():
		return problem.PipelineConflict.With(stays, "whether it updates a table")
	}
	return nil
}

func readsSame(s, old *query.Source) bool {
	return s.Topic == old.Topic && s.Pattern == old.Pattern && reflect.DeepEqual(s.Partition, old.Partition)
}

// keepsStart reports whether s names the same start as old, or none.
func keepsStart(s, old *query.Source) bool {
	start := func(s *query.Source) query.Source {
		return query.Source{Group: s.Group, Offset: s.Offset, Offsets: s.Offsets, FromTsMs: s.FromTsMs, Start: s.Start}
	}
	return reflect.ValueOf(start(s)).IsZero() || reflect.DeepEqual(start(s), start(old))
}

// Keeps reports whether the open windows of old mean the same in the plan. If not, they are rebuilt from the log, but
// only if the same rows are due: others might be missing or repeated. It compiles both plans.
func (p *Plan) Keeps(env *Env, old *Plan) (bool, error) {
	if !old.Remembers() {
		return true, nil
	}
	op, err := p.operator(env.schemaByID)
	if err != nil {
		return false, err
	}
	before, err := old.operator(env.schemaByID)
	if err == nil {
		if err = op.CanAdopt(before); err == nil {
			return true, nil
		}
		if p.Live() {
			return false, errTableStays(err)
		}
		if env.Upgraded() && hasSameTiming(op, before) {
			return false, nil
		}
		if query.HoldsRows(before) {
			return false, errOverStays
		}
	}
	how := `set open_windows to "discard" (--discard-windows)`
	if p.statement != nil && p.statement.shift == 0 { // a bare SELECT has no place for the option
		how = "write CREATE OR REPLACE PIPELINE, and add WITH (open_windows = 'discard') after INTO and its topic"
	}
	return false, problem.PipelineConflict.With(
		"the open windows cannot be kept: %v; to drop them, and build the new ones from the log, %s",
		err, how)
}

func hasSameTiming(op, old query.Operator) bool {
	now, was := query.AsWindowed(op), query.AsWindowed(old)
	return now != nil && was != nil && now.Timing() == was.Timing()
}

// errOverStays refuses to drop the rows that wait for OVER. Their messages are read, and by another timing a rebuild
// cannot tell them from those that have had their rows.
var errOverStays = problem.PipelineConflict.With("the rows that wait for OVER would be lost: a replacement cannot " +
	"add or remove an OVER, or change its time, whether ties matter to it, or a window or a join's interval " +
	"beside it; create another pipeline into a new topic, or delete this one and its topic first")

// CheckDiscard refuses to discard what old has and no rebuild brings back: the groups of a table, or rows that wait.
func (p *Plan) CheckDiscard(env *Env, old *Plan) error {
	if p.Live() {
		return errTableStays("open_windows would discard them")
	}
	// If old no longer compiles, a discard is the way out.
	before, err := old.operator(env.schemaByID)
	if err != nil || !query.HoldsRows(before) {
		return nil
	}
	op, err := p.operator(env.schemaByID)
	if err == nil && !hasSameTiming(op, before) {
		return errOverStays
	}
	return err
}

// operator makes what runs it.
func (p *Plan) operator(lookup schema.Lookup) (query.Operator, error) {
	if p.statement != nil {
		op, _, err := p.operatorWithTables(lookup)
		return op, err
	}
	var formats [2]query.Format
	for i, s := range p.Sources() {
		f, err := schema.Compile(s.Decode, lookup)
		if err != nil {
			return nil, problem.BadQuery.With("%s.%s",
				Sides(len(p.Sources()))[i], strings.ToValidUTF8(err.Error(), "\uFFFD"))
		}
		formats[i] = f
	}
	if p.query != nil {
		q, err := p.query.Compile(formats[0])
		if err != nil {
			return nil, queryError(err)
		}
		op, err := q.Operator()
		return op, queryError(err)
	}
	j, err := p.join.Compile(formats[0], formats[1])
	if err != nil {
		return nil, queryError(err)
	}
	op, err := j.Operator()
	return op, queryError(err)
}
