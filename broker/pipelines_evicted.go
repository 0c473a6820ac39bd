package broker

import (
	"ayder/broker/eval"
	"ayder/broker/problem"
)

// awaitStore has the pipeline wait until an evicted message can be read again.
func (p *pipeline) awaitStore(e *eval.Unreadable) {
	if p.unreadable == nil {
		p.loop.broker.options.Logger.Warn("pipeline waits for the tier store", "pipeline", p.Spec().Name, "error", e)
	}
	p.unreadable, p.startAfter = e, p.loop.net.Now()+int64(reconcileEvery/2)
	p.wait(problem.From(e).Message)
}

// storeIsBack reports whether the message that has stopped the pipeline is at hand. An executor that began before that
// would load its whole state in vain, once a second.
func (p *pipeline) storeIsBack() bool {
	l, e := p.loop, p.unreadable
	if e == nil {
		return true
	}
	if needed, kept := l.engine.NeededFrom(e.Stream); !kept || e.Offset < needed {
		return true
	}
	p.startAfter = l.net.Now() + int64(reconcileEvery/2)
	ready, err := l.broker.Prefetch(e.Stream, e.Offset, func() {
		l.net.Post(func() {
			if l.pipelines.running[p.ID()] == p && p.unreadable == e && p.executor == nil {
				p.startAfter = 0
				p.notify()
			}
		})
	})
	if err != nil {
		p.reason = problem.From(ReadProblem(err)).Message
	}
	return ready
}
