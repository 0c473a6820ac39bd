package api

import "time"

// Pace: while producers are at work, an evaluation rests between pages, and a worker between steps of pipelines, several times as long as
// it has worked: a pipeline less, because it must not fall behind for good.
//
// The rests are what protects producers: the workers' threads have the same weight as any other, or they would starve
// beside busy programs (docs/decisions/0015-queries-beside-producers.md). Without producers nobody rests.

// pace is what an evaluation remembers between pauses.
type pace struct {
	worker   *worker
	resumed  int64  // when the last pause ended
	produced uint64 // producers are at work if they have brought more messages than this
}

// pause is called on the worker every few hundred messages. It reports progress, rests, and lets other evaluations run.
func (t *task) pause() {
	s, p, at := t.home.server, &t.pace, now()
	if at-p.resumed < int64(paceEvery) {
		return
	}
	if at >= t.reportAt {
		t.reportAt = at + int64(queryProgressEvery)
		t.report(at)
	}
	before := s.produced()
	s.rest(queryRest*(at-p.resumed), p.produced)
	// Producers who were busy during this rest get the next one in any case: if they bring nothing while we work, it may
	// be because we have their processor.
	if p.produced = s.produced(); p.produced >= before+queryRest {
		p.produced = before
	}
	s.workers.share(p.worker)
	p.resumed = now()
}

// rest has a worker rest if producers have brought anything since they had brought so many messages.
func (s *Server) rest(ns int64, produced uint64) {
	if s.produced() != produced {
		time.Sleep(min(time.Duration(ns), paceRestMax))
	}
}

// produced is how many messages producers have brought; what pipelines write is not counted, or they would hold themselves up.
func (s *Server) produced() (n uint64) {
	for _, l := range s.loops {
		n += l.counters.MessagesAppended.Load() - l.counters.MessagesPiped.Load()
	}
	return n
}
