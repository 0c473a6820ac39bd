package engine

import "ayder/internal/record"

// preparePipeline also creates the topics that the pipeline names, or their ids would go to the next new topics.
func (v *Salvager) preparePipeline(sec *section) error {
	list := v.pipelines.now()
	p, err := readPipeline(sec.Base, v.index, sec.Body)
	if err != nil || p.id <= list.last {
		return err
	}
	if old := list.named(p.spec.Name); old != nil { // its deletion is missing
		list = list.without(old)
		v.deletions.Add(1)
	}
	v.pipelines.list.Store(&pipelineList{all: list.all, last: p.id - 1, bytes: list.bytes})
	for _, in := range p.spec.Inputs {
		if _, err := v.partition(record.Stream{Topic: in.Topic, Partition: in.Partition}, Sealed); err != nil {
			return err
		}
	}
	_, err = v.partition(p.spec.Into, Sealed)
	return err
}

// reserveForPipelines is like reserveForQueues, for the offsets that pipelines have read or started after. Positions
// are stored with the output and start offsets with the catalogue, so in a checkpoint either may be ahead of the input.
func (v *Salvager) reserveForPipelines() error {
	for _, p := range v.Pipelines() {
		for _, at := range v.passed(p) {
			s := record.Stream{Topic: p.spec.Inputs[at.Source].Topic, Partition: at.Partition}
			if err := v.reserve(s, at.Offset); err != nil {
				return err
			}
		}
	}
	return nil
}

// reservePipelineIDs counts a pipeline as deleted if its progress is known and its creation is missing. Otherwise the
// next new pipeline would get its id, and continue from its positions.
func (v *Salvager) reservePipelineIDs() error {
	ps := &v.pipelines
	for _, s := range v.shards {
		for id := range s.steps.pipelines {
			if list := ps.now(); id > list.last {
				ps.list.Store(&pipelineList{all: list.all, last: id, bytes: list.bytes})
				ps.asOf = v.index - 1
			}
		}
	}
	return nil
}

// passed lists where a pipeline began, and where it is.
func (v *Salvager) passed(p *Pipeline) (all []PipelinePosition) {
	for source, in := range p.spec.Inputs {
		for i, offset := range in.Start {
			at := PipelinePosition{Source: uint8(source), Partition: in.Partition + uint32(i), Offset: offset}
			all = append(all, at)
		}
	}
	if st := v.shards[v.ShardOf(p.spec.Into)].steps.pipelines[p.id]; st != nil {
		all = append(all, st.applied.Positions...)
	}
	return all
}
