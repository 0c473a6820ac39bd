package plain

import (
	"ayder/broker"
	"ayder/internal/metrics"
)

// ListRunners shows the status of every runner that the token reaches, by kind and name.
func ListRunners(r *Request) (any, error) {
	type runner struct {
		Kind  string `json:"kind"`
		Name  string `json:"name"`
		Topic string `json:"topic"`
		broker.RunnerStatus
	}
	type answer struct {
		OK      ok       `json:"ok"`
		Runners []runner `json:"runners"`
		Count   int      `json:"count"`
	}
	var list []runner
	for _, d := range r.Definitions() {
		list = append(list, runner{d.Kind, d.Name, d.Topic, r.Server.Broker.RunnerStatus(d)})
	}
	return withItems(r, answer{Runners: []runner{}, Count: len(list)}, list)
}

func observeRunners(r *Request, s *metrics.Sample) {
	b := r.Server.Broker
	if cluster := b.Options().Cluster; cluster != nil && !cluster.Leading() {
		return
	}
	observeEdges(r, s)
	for _, l := range r.links() {
		s.Links = append(s.Links, metrics.Link{
			Name: l.Name, Lag: l.Lag, Lost: l.Lost, LastContactMs: l.LastContactMs, Warning: l.Warning != "",
		})
	}
	for _, d := range r.Definitions() {
		is := b.RunnerStatus(d)
		s.Runners = append(s.Runners, metrics.Runner{
			Kind: d.Kind, Name: d.Name,
			Failing: is.State == broker.RunnerFailing, Paused: is.State == broker.RunnerPaused,
			Successes: is.Successes, Failures: is.Failures, LastSuccessMs: is.LastSuccessMs, Skipped: is.Skipped,
		})
	}
}
