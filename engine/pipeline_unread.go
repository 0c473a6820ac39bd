package engine

import (
	"math"

	"ayder/internal/record"
)

// UnreadByPipelines is the first offset of a partition that some pipeline has yet to read, or the largest number. It
// leaves out patterns, which read no compacted topics. Any goroutine may ask.
func (e *Engine) UnreadByPipelines(s record.Stream) uint64 {
	first := uint64(math.MaxUint64)
	for _, p := range e.Pipelines() {
		for source := range p.spec.Inputs {
			in := &p.spec.Inputs[source]
			if in.Topic == s.Topic && in.reads(s.Partition) && !e.catalogue.deleted(p.spec.Into.Topic) {
				first = min(first, e.appliedPosition(p, uint8(source), s.Partition))
			}
		}
	}
	return first
}

func (e *Engine) appliedPosition(p *Pipeline, source uint8, partition uint32) uint64 {
	t := e.positionTable(p)
	if t == nil {
		return p.spec.Inputs[source].start(0, partition)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.offset(&p.spec, &PipelinePage{Source: source, Partition: partition})
}
