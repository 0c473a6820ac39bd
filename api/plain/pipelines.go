package plain

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/query/sql"
)

// pipelineBody is the body of a creation or a replacement.
type pipelineBody struct {
	Name            string            `json:"name"`
	Query           json.RawMessage   `json:"query"`
	Join            json.RawMessage   `json:"join"`
	SQL             string            `json:"sql"`
	Params          []json.RawMessage `json:"params"`
	Into            *string           `json:"into"`
	IntoPartition   uint32            `json:"into_partition"`
	DeadLetterTopic string            `json:"dead_letter_topic"`
	OpenWindows     string            `json:"open_windows"` // only of a replacement

	statement *eval.Statement // of SQL
}

// readPipeline decodes the body. A CREATE PIPELINE in it gives the members that it lacks, and must agree with the rest.
func (r *Request) readPipeline() (q pipelineBody, err error) {
	err = r.parseText(func() error { return wire.DecodeJSON(r.Body, &q) })
	if err != nil || q.SQL == "" {
		return q, err
	}
	err = r.ParseSQL(len(r.Body), func(broker.Reader) error {
		r.Statement = (&sqlBody{q.SQL, q.Params}).parse(0)
		q.statement = r.Statement.parsed
		return r.Statement.err
	})
	s := q.statement
	if err != nil || s.Kind != sql.CreatePipeline {
		return q, err
	}
	q.Into = cmp.Or(q.Into, &s.Into)
	return q, cmp.Or(agree("name", &q.Name, s.Pipeline), agree("into", q.Into, s.Into),
		agree("into_partition", &q.IntoPartition, s.IntoPartition),
		agree("dead_letter_topic", &q.DeadLetterTopic, s.DeadLetterTopic))
}

func agree[T comparable](name string, member *T, stated T) error {
	if *member = cmp.Or(*member, stated); *member != stated {
		return problem.BadQuery.With("%s differs from what the statement in sql says; leave it out", name)
	}
	return nil
}

func (q *pipelineBody) definition() (none eval.Definition, _ error) {
	switch {
	case q.Into == nil:
		return none, problem.BadQuery.With("into is required: the topic that receives the rows")
	case q.SQL != "" && (q.Query != nil || q.Join != nil):
		return none, problem.BadQuery.With("sql cannot be combined with query or join")
	case q.SQL == "" && (q.Query == nil) == (q.Join == nil):
		return none, problem.BadQuery.With("either query or join is required, or sql")
	case q.SQL == "" && q.Params != nil:
		return none, problem.BadQuery.With("params applies only with sql")
	}
	return eval.Definition{
		Into: *q.Into, IntoPartition: q.IntoPartition, Query: q.Query, Join: q.Join, DeadLetterTopic: q.DeadLetterTopic,
		SQL: q.SQL, Params: q.Params,
	}, nil
}

// CreatePipeline answers 201 when the pipeline is durable, or 200 if it was there already.
func CreatePipeline(r *Request) (any, error) {
	q, err := r.readPipeline()
	switch {
	case err != nil:
		return nil, err
	case !engine.ValidName(q.Name):
		return nil, wire.ErrBadPipeline
	case q.OpenWindows != "":
		return nil, problem.UnknownField.With("open_windows applies only when a pipeline is replaced")
	}
	d, err := q.definition()
	if err != nil {
		return nil, err
	}
	answer, err := r.definePipeline(q.Name, d, q.statement != nil && q.statement.Replace)
	return answer, r.atTable(q.statement, err)
}

// definePipeline creates a pipeline, or with orReplace replaces the one that has its name.
func (r *Request) definePipeline(name string, d eval.Definition, orReplace bool) (any, error) {
	type answer struct {
		OK   ok     `json:"ok"`
		Name string `json:"name"`
		ID   uint32 `json:"id"`
	}
	for {
		var refusal error
		if orReplace {
			var p *engine.Pipeline
			p, refusal = r.ReplacePipeline(name, d, "")
			// One that has lost a topic cannot be replaced, but its creation can be repeated.
			if !errors.Is(refusal, problem.UnknownPipeline) && !errors.Is(refusal, problem.PipelineConflict) {
				return pipelineChanged(p, refusal)
			}
		}
		id, created, err := r.CreatePipeline(name, d)
		switch {
		case !orReplace || !errors.Is(err, problem.PipelineExists):
			return createdIf(created, answer{Name: name, ID: id}), err
		case errors.Is(refusal, problem.PipelineConflict):
			return nil, refusal
		} // another request has just created it
	}
}

// ReplacePipeline gives a pipeline another definition, with which it goes on from where it is.
func ReplacePipeline(r *Request) (any, error) {
	name := r.Path["pipeline"]
	q, err := r.readPipeline()
	switch {
	case err != nil:
		return nil, err
	case q.Name != "" && q.Name != name:
		return nil, problem.BadQuery.With("name differs from the one in the path; a pipeline cannot be renamed")
	case q.OpenWindows != "" && q.OpenWindows != "keep" && q.OpenWindows != "discard":
		return nil, problem.BadQuery.With(`open_windows must be "keep" or "discard"`)
	}
	d, err := q.definition()
	if err != nil {
		return nil, err
	}
	answer, err := pipelineChanged(r.ReplacePipeline(name, d, q.OpenWindows))
	return answer, r.atTable(q.statement, err)
}

// PausePipeline stops a pipeline until it is resumed.
func PausePipeline(r *Request) (any, error) {
	if err := r.optionalBody(&struct{}{}); err != nil {
		return nil, err
	}
	return pipelineChanged(r.PausePipeline(r.Path["pipeline"]))
}

// ResumePipeline lets a paused or failed pipeline go on.
func ResumePipeline(r *Request) (any, error) {
	var q struct {
		SkipMessage bool `json:"skip_message"`
	}
	if err := r.optionalBody(&q); err != nil {
		return nil, err
	}
	return pipelineChanged(r.ResumePipeline(r.Path["pipeline"], q.SkipMessage))
}

func pipelineChanged(p *engine.Pipeline, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return struct {
		OK       ok     `json:"ok"`
		Name     string `json:"name"`
		ID       uint32 `json:"id"`
		Revision uint32 `json:"revision"`
		Paused   bool   `json:"paused"`
	}{Name: p.Spec().Name, ID: p.ID(), Revision: p.Spec().Revision, Paused: p.Spec().Paused}, nil
}

// DeletePipeline removes a pipeline.
func DeletePipeline(r *Request) (any, error) { return r.deletePipeline(r.Path["pipeline"], false) }

func (r *Request) deletePipeline(name string, ifExists bool) (any, error) {
	type answer struct {
		OK      ok     `json:"ok"`
		Name    string `json:"name"`
		Deleted bool   `json:"deleted"`
	}
	err := r.DeletePipeline(name)
	if e, ok := errors.AsType[*problem.Error](err); ok && ifExists && e.Code == problem.UnknownPipeline.Code {
		return answer{Name: name}, nil
	}
	return answer{Name: name, Deleted: true}, err
}

type pipelineSummary struct {
	Name    string  `json:"name"`
	ID      uint32  `json:"id"`
	Created uint64  `json:"created_batch_id"`
	State   string  `json:"state"`
	Reason  *string `json:"reason"`
	Lag     uint64  `json:"lag"`
	Rows    uint64  `json:"rows"`
	Steps   uint64  `json:"steps"`
	Lost    uint64  `json:"lost"`

	LostPending uint64 `json:"lost_pending"`
	Revision    uint32 `json:"revision"`

	// Without a journal, only the node that runs it knows these.
	Scanned *uint64 `json:"scanned"`
	Skipped *uint64 `json:"skipped"`
	Late    *uint64 `json:"late"`

	// Only the node that runs it knows these.
	WaitingFor        *string `json:"waiting_for"`
	WatermarkMs       *int64  `json:"watermark_ms"`
	MemoryBytes       int64   `json:"memory_bytes"`
	CanSkip           bool    `json:"can_skip"`
	FirstSkipped      skip    `json:"first_skipped,omitzero"`
	LeftFirstSkipped  skip    `json:"left_first_skipped,omitzero"`
	RightFirstSkipped skip    `json:"right_first_skipped,omitzero"`

	Unusable      map[string]int `json:"unusable,omitempty"`
	LeftUnusable  map[string]int `json:"left_unusable,omitempty"`
	RightUnusable map[string]int `json:"right_unusable,omitempty"`
	Missing       map[string]int `json:"missing,omitempty"`
	Missed        map[string]int `json:"missed,omitempty"`
	Tombstones    uint64         `json:"tombstones,omitempty"`
	InputChanges  []string       `json:"input_changes,omitempty"`
}

// skip is the JSON form of a query.Skip.
type skip struct {
	Partition uint32 `json:"partition"`
	Offset    uint64 `json:"offset"`
	Reason    string `json:"reason"`
	Topic     string `json:"topic,omitempty"`
}

func summarizePipeline(p *broker.PipelineStatus) pipelineSummary {
	s := pipelineSummary{
		Name: p.Spec().Name, ID: p.ID(), Created: p.Created(), State: p.State, Reason: orNull(p.Reason),
		Lag: p.Lag, Rows: p.Progress.Rows, Steps: p.Progress.Steps, Lost: p.Progress.Lost,
		LostPending: p.Overtaken, Revision: p.Spec().Revision,
		WaitingFor: orNull(p.WaitingFor), WatermarkMs: p.WatermarkMs, MemoryBytes: p.Memory.Bytes, CanSkip: p.CanSkip,
	}
	if c := p.Counts; c != nil {
		s.Scanned = &c.Scanned
		s.Skipped = &c.Skipped
		s.Late = &c.Late
		s.Missing, s.Missed = c.Missing, c.Missed
		s.Tombstones, s.InputChanges = c.Tombstones, c.Changes
		if len(p.Spec().Inputs) != 2 {
			s.FirstSkipped, s.Unusable = skip(cmp.Or(c.FirstSkipped...)), c.Unusable[0]
		} else {
			s.LeftFirstSkipped, s.RightFirstSkipped = skip(c.FirstSkipped[0]), skip(c.FirstSkipped[1])
			s.LeftUnusable, s.RightUnusable = c.Unusable[0], c.Unusable[1]
		}
	}
	return s
}

// ListPipelines names the pipelines whose topics the token reaches.
func ListPipelines(r *Request) (any, error) {
	type answer struct {
		OK        ok                `json:"ok"`
		Pipelines []pipelineSummary `json:"pipelines"`
		Count     int               `json:"count"`
		role
	}
	all, err := r.Pipelines()
	list := []pipelineSummary{}
	for _, p := range all {
		list = append(list, summarizePipeline(&p))
	}
	return answer{Pipelines: list, Count: len(list), role: r.role()}, err
}

// patternListMax is how many partitions of a pattern a description lists, and how many ignored topics.
const patternListMax = 100

// DescribePipeline returns a pipeline's definition and progress.
func DescribePipeline(r *Request) (any, error) {
	type position struct {
		Side string `json:"side"`
		place
		Offset uint64 `json:"offset"`
		End    uint64 `json:"end"`
	}
	type ignored struct {
		Topic  string `json:"topic"`
		Reason string `json:"reason"`
	}
	type table struct {
		Topic        string `json:"topic"`
		Rows         int    `json:"rows"`
		MemoryBytes  int    `json:"memory_bytes"`
		Keyless      uint64 `json:"keyless"`
		Skipped      uint64 `json:"skipped"`
		FirstSkipped skip   `json:"first_skipped,omitzero"`
	}
	p, err := r.Pipeline(r.Path["pipeline"])
	if err != nil {
		return nil, err
	}
	a := struct {
		OK ok `json:"ok"`
		pipelineSummary
		StateBytes       uint64          `json:"state_bytes"`
		Positions        []position      `json:"positions"`
		PositionsOmitted int             `json:"positions_omitted"`
		Ignored          []ignored       `json:"ignored"`
		IgnoredOmitted   int             `json:"ignored_omitted"`
		Tables           []table         `json:"tables,omitempty"`
		Warnings         []string        `json:"warnings,omitempty"`
		Spec             json.RawMessage `json:"spec"`
		role
	}{pipelineSummary: summarizePipeline(&p), StateBytes: p.StateBytes, Spec: p.Spec().Text, role: r.role()}
	a.Positions, a.Ignored = []position{}, []ignored{}
	a.Warnings = describeWarnings(&p)
	sides := eval.Sides(len(p.Spec().Inputs))
	for _, in := range r.listedInputs(&p) {
		a.Positions = append(a.Positions, position{sides[in.Source], place{in.Topic, in.Partition}, in.Next, in.End})
	}
	for _, t := range p.Tables {
		a.Tables = append(a.Tables, table{t.Topic, t.Rows, t.MemoryBytes, t.Keyless, t.Skipped, skip(t.FirstSkipped)})
	}
	slices.SortFunc(p.Ignored, func(a, b broker.IgnoredTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	for _, t := range p.Ignored[:min(len(p.Ignored), patternListMax)] {
		a.Ignored = append(a.Ignored, ignored(t))
	}
	a.PositionsOmitted, a.IgnoredOmitted = len(p.Inputs)-len(a.Positions), len(p.Ignored)-len(a.Ignored)
	return a, nil
}

// describeWarnings are the changes of a pipeline's input, and the likely mistakes in its SQL.
func describeWarnings(p *broker.PipelineStatus) (all []string) {
	if p.Counts != nil {
		all = slices.Concat(p.Counts.Changes, p.Counts.Doubts)
	}
	if !eval.IsSQL(p.Spec().Text) {
		return all
	}
	for source, in := range p.Spec().Inputs {
		reads := func(s broker.InputStatus) bool { return s.Source == source }
		if in.Pattern != nil && !slices.ContainsFunc(p.Inputs, reads) {
			all = append(all, eval.NoTopicWarning(in.Pattern.Glob))
		}
	}
	if p.Counts != nil {
		all = append(all, p.Counts.Warnings...)
	}
	return all
}

// listedInputs are all partitions of a topic, and those of a pattern that have the most lag.
func (r *Request) listedInputs(p *broker.PipelineStatus) (listed []broker.InputStatus) {
	for source, input := range p.Spec().Inputs {
		worst := smallest[broker.InputStatus]{most: patternListMax, compare: byUnread, pace: &r.pace}
		for _, in := range p.Inputs {
			switch {
			case in.Source != source:
			case input.Pattern == nil:
				listed = append(listed, in)
			default:
				worst.add(in)
			}
		}
		listed = append(listed, worst.sorted()...)
	}
	return listed
}

func byUnread(a, b broker.InputStatus) int {
	return cmp.Or(cmp.Compare(b.End-min(b.Next, b.End), a.End-min(a.Next, a.End)), cmp.Compare(a.Topic, b.Topic),
		cmp.Compare(a.Partition, b.Partition))
}
