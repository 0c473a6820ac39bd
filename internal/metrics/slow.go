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
