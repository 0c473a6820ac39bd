package eval

import (
	"encoding/json"
	"strings"

	"ayder/broker/problem"
	"ayder/query"
	"ayder/query/schema"
)

// Definition is a pipeline's stored definition.
type Definition struct {
	Into          string          `json:"into"`
	IntoPartition uint32          `json:"into_partition"`
	Query         json.RawMessage `json:"query,omitempty"`
	Join          json.RawMessage `json:"join,omitempty"`
}

// Plan is a definition that was parsed.
type Plan struct {
	Definition
	query *query.QueryRequest // one of these two
	join  *query.JoinRequest
}

// NewPlan checks a definition by compiling it, which may take long.
func NewPlan(env *Env, d Definition) (*Plan, error) {
	p := &Plan{Definition: d}
	if err := p.parse(); err != nil {
		return nil, err
	}
	for _, s := range p.Sources() {
		if s.ToOffset != nil {
			return nil, problem.BadQuery.With("to_offset applies only to queries and joins: a pipeline has no end")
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
	return p, p.parse()
}

// parse reads the query or join.
func (p *Plan) parse() (err error) {
	if p.Query != nil {
		p.query, err = query.ParseQuery(p.Query)
	} else {
		p.join, err = query.ParseJoin(p.Join)
	}
	return queryError(err)
}

// Sides returns the names that requests use for a query's one source or a join's two.
func Sides(sources int) []string {
	if sources == 1 {
		return []string{"source"}
	}
	return []string{"left", "right"}
}

// Sources are what the pipeline reads.
func (p *Plan) Sources() []*query.Source {
	if p.query != nil {
		return []*query.Source{&p.query.Source}
	}
	return []*query.Source{&p.join.Left, &p.join.Right}
}

// Remembers reports whether the pipeline's state holds parts of messages: a join's rows, or the groups of windows.
func (p *Plan) Remembers() bool { return p.join != nil || p.query.Window != nil }

// Keyless reports whether no row can have a key.
func (p *Plan) Keyless() bool {
	return p.query != nil && len(p.query.Aggregate.Measures) > 0 && len(p.query.Aggregate.GroupBy) == 0
}

// IgnoresCase reports whether the plan has a condition with ignore_case.
func (p *Plan) IgnoresCase() bool { return p.query != nil && p.query.Filter.IgnoresCase() }

// NewOption names an option of the plan that was introduced in the same version as pieces, or returns "". An older
// leader could not run such a pipeline.
func (p *Plan) NewOption() string {
	if p.query != nil && p.query.Filter.ReadsParts() {
		return "a condition on a part or a header"
	}
	for _, s := range p.Sources() {
		switch d := s.Decode; {
		case s.FromOffset != nil:
			return "from_offset"
		case s.GivenPartition != nil && s.Partition == nil:
			return "partition -1"
		case d == nil:
		case d.TimeFields != nil:
			return "time_fields"
		case d.Encoding == "container", d.Encoding == "confluent" && (d.Type == "" || d.Type == "json"):
			return "this encoding"
		}
	}
	return ""
}

// operator makes what runs it.
func (p *Plan) operator(lookup schema.Lookup) (query.Operator, error) {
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
