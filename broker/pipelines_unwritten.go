package broker

import (
	"sync/atomic"

	"ayder/broker/eval"
)

// unwrittenSteps bounds the steps that workers have made, and that wait for a batch of this loop. Workers can be much
// faster than the disk, and each of a thousand pipelines may have a step of a megabyte or more.
type unwrittenSteps struct {
	bytes     atomic.Int64         // workers add to it, and the loop takes away
	postponed []func(*eval.Worker) // in the order of their turns
}

func (r *pipelines) tooManyUnwritten() bool {
	b := r.loop.broker
	return r.unwritten.bytes.Load() > int64(b.options.Memory.Share(unwrittenStepsBytesMax)/len(b.owners))
}

// work has a worker run an executor once there is room for its step, and then calls done on the loop, with the bytes
// that were counted for the result. It returns false if the workers' queue is full.
func (r *pipelines) work(executor *eval.Executor, done func(eval.Result, int64)) bool {
	l, u := r.loop, &r.unwritten
	var job func(*eval.Worker)
	job = func(w *eval.Worker) {
		if r.tooManyUnwritten() {
			l.net.Post(func() { u.postponed = append(u.postponed, job) })
			return
		}
		executor.Work(w, func(result eval.Result) {
			bytes := int64(result.Bytes())
			u.bytes.Add(bytes)
			l.net.Post(func() { done(result, bytes) })
		})
	}
	if len(u.postponed) > 0 { // or those that have just written a step would always be ahead
		u.postponed = append(u.postponed, job)
		return true
	}
	return l.broker.pipelineWorkers.Add(job)
}

// resumePostponed gives the workers the jobs that have waited for room.
func (r *pipelines) resumePostponed() {
	u := &r.unwritten
	for len(u.postponed) > 0 && !r.tooManyUnwritten() && r.loop.broker.pipelineWorkers.Add(u.postponed[0]) {
		u.postponed[0], u.postponed = nil, u.postponed[1:]
	}
}

// uncount is called when the pipeline's step and dead letters are written or given up. So it is when they wait for
// something that concerns only this pipeline, which must not stop the others.
func (p *pipeline) uncount() {
	p.loop.pipelines.unwritten.bytes.Add(-p.unwrittenBytes)
	p.unwrittenBytes = 0
}
