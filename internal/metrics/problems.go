package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"ayder/internal/health"
)

// collectProblems has a series for every kind, so that an alert sees a problem end.
func collectProblems(s *Sample, out *series) {
	for _, k := range health.Kinds {
		if severity := k.MetricSeverity(); s.Problems != nil && severity != health.Notice {
			out.add(prometheus.GaugeValue, float64(s.Problems.Counts[k.Kind]), string(k.Kind), string(severity))
		}
	}
}
