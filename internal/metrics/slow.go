package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"ayder/internal/slow"
)

// collectSlow gives every cause a series from the start, so that a rate sees its first request.
func collectSlow(s *Sample, out *series) {
	for cause, count := range s.Slow {
		out.add(prometheus.CounterValue, float64(count), slow.Cause(cause).String())
	}
}

func collectHousekeeping(count func(TaskBytes) uint64) func(*Sample, *series) {
	return func(s *Sample, out *series) {
		for task := range slow.Urgent { // which is no work of its own
			out.add(prometheus.CounterValue, float64(count(s.Log.Housekeeping[task])), task.String())
		}
	}
}
