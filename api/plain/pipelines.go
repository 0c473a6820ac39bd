package plain

import (
	"encoding/json"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
)

// CreatePipeline answers 201 when the pipeline is durable, or 200 if it was there already.
func CreatePipeline(r *Request) (any, error) {
	var q struct {
		Name          string          `json:"name"`
		Query         json.RawMessage `json:"query"`
		Join          json.RawMessage `json:"join"`
		Into          *string         `json:"into"`
		IntoPartition uint32          `json:"into_partition"`
	}
	type answer struct {
		OK   ok     `json:"ok"`
		Name string `json:"name"`
		ID   uint32 `json:"id"`
	}
	switch err := r.parseText(func() error { return wire.DecodeJSON(r.Body, &q) }); {
	case err != nil:
		return nil, err
	case !engine.ValidName(q.Name):
		return nil, wire.ErrBadPipeline
	case q.Into == nil:
		return nil, problem.BadQuery.With("into is required: the topic that receives the rows")
	case (q.Query == nil) == (q.Join == nil):
		return nil, problem.BadQuery.With("either query or join is required")
	}
	d := eval.Definition{Into: *q.Into, IntoPartition: q.IntoPartition, Query: q.Query, Join: q.Join}
	id, created, err := r.CreatePipeline(q.Name, d)
	return createdIf(created, answer{Name: q.Name, ID: id}), err
}

// DeletePipeline removes a pipeline.
func DeletePipeline(r *Request) (any, error) {
	type answer struct {
		OK      ok     `json:"ok"`
		Name    string `json:"name"`
		Deleted bool   `json:"deleted"`
	}
	return answer{Name: r.Path["pipeline"], Deleted: true}, r.DeletePipeline(r.Path["pipeline"])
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

	// Only the node that runs it knows these.
	Scanned           *uint64 `json:"scanned"`
	Skipped           *uint64 `json:"skipped"`
	Late              *uint64 `json:"late"`
	FirstSkipped      skip    `json:"first_skipped,omitzero"`
	LeftFirstSkipped  skip    `json:"left_first_skipped,omitzero"`
	RightFirstSkipped skip    `json:"right_first_skipped,omitzero"`

	Unusable      map[string]int `json:"unusable,omitempty"`
	LeftUnusable  map[string]int `json:"left_unusable,omitempty"`
	RightUnusable map[string]int `json:"right_unusable,omitempty"`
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
	}
	if c := p.Counts; c != nil {
		s.Scanned = &c.Scanned
		s.Skipped = &c.Skipped
		s.Late = &c.Late
		if len(p.Spec().Inputs) == 1 {
			s.FirstSkipped, s.Unusable = skip(c.FirstSkipped[0]), c.Unusable[0]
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

// DescribePipeline returns a pipeline's definition and progress.
func DescribePipeline(r *Request) (any, error) {
	type position struct {
		Side string `json:"side"`
		place
		Offset uint64 `json:"offset"`
		End    uint64 `json:"end"`
	}
	type answer struct {
		OK ok `json:"ok"`
		pipelineSummary
		StateBytes int             `json:"state_bytes"`
		Positions  []position      `json:"positions"`
		Spec       json.RawMessage `json:"spec"`
		role
	}
	p, err := r.Pipeline(r.Path["pipeline"])
	if err != nil {
		return nil, err
	}
	positions, sides := []position{}, eval.Sides(len(p.Spec().Inputs))
	for _, in := range p.Inputs {
		positions = append(positions, position{sides[in.Source], place{in.Topic, in.Partition}, in.Next, in.End})
	}
	return answer{ok{}, summarizePipeline(&p), len(p.Progress.State), positions, p.Spec().Text, r.role()}, nil
}
