package broker

import (
	"slices"

	"ayder/broker/eval"
)

// wakePipeline has a pipeline work soon. Any goroutine may call it.
func (b *Broker) wakePipeline(id uint32) {
	of := b.Engine().PipelineByID(id)
	if of == nil {
		return
	}
	l := b.owner(of.Spec().Into)
	l.net.Post(func() {
		if p := l.pipelines.running[id]; p != nil {
			p.notify()
		}
	})
}

// holdFrontier keeps a frontier until its steps are applied, since readers cannot see their rows before.
func (p *pipeline) holdFrontier(f *eval.Frontier) {
	r := &p.loop.pipelines
	if len(p.frontiers) == 0 {
		r.publishing = append(r.publishing, p)
	}
	earlier := func(held *eval.Frontier) bool { return held.Steps == f.Steps }
	p.frontiers = append(slices.DeleteFunc(p.frontiers, earlier), f)
}

// publishFrontiers reports whether the pipeline holds none any more.
func (p *pipeline) publishFrontiers() (done bool) {
	l := p.loop
	into := l.engine.Partition(p.Spec().Into)
	if into == nil {
		p.frontiers = nil
	}
	for ; len(p.frontiers) > 0; p.frontiers = p.frontiers[1:] {
		if p.visibleSteps(into) < p.frontiers[0].Steps {
			return false
		}
		l.broker.env.Chains.Publish(p.ID(), p.frontiers[0])
	}
	return true
}
