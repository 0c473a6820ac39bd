package engine

import "ayder/internal/record"

// ReserveForPipelines is like ReserveForQueues, for the offsets that pipelines have read or started after. Positions
// are stored with the output and start offsets with the catalogue, so in a checkpoint either may be ahead of the input.
func (v *Salvager) ReserveForPipelines(index uint64) error {
	v.reservePipelineIDs(index)
	for _, p := range v.Pipelines() {
		for _, at := range v.passed(p) {
			s := record.Stream{Topic: p.spec.Inputs[at.Source].Topic, Partition: at.Partition}
			if err := v.Reserve(s, at.Offset, index); err != nil {
				return err
			}
		}
	}
	return nil
}

// reservePipelineIDs counts a pipeline as deleted if its progress is known and its creation is missing. Otherwise the
// next new pipeline would get its id, and go on from its positions.
func (v *Salvager) reservePipelineIDs(index uint64) {
	ps := &v.pipelines
	for _, s := range v.shards {
		for id := range s.steps.pipelines {
			if list := ps.now(); id > list.last {
				ps.list.Store(&pipelineList{all: list.all, last: id, bytes: list.bytes})
				ps.asOf = index - 1
			}
		}
	}
}

// passed lists where a pipeline began, and where it is.
func (v *Salvager) passed(p *Pipeline) (all []PipelinePosition) {
	for source, in := range p.spec.Inputs {
		for i, offset := range in.Start {
			all = append(all, PipelinePosition{uint8(source), in.Partition + uint32(i), offset})
		}
	}
	if st := v.shards[v.ShardOf(p.spec.Into)].steps.pipelines[p.id]; st != nil {
		all = append(all, st.applied.Positions...)
	}
	return all
}
