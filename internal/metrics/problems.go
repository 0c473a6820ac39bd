package metrics

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ayder/internal/health"
)

// collectProblems has a series for every kind, so that an alert sees a problem end.
func collectProblems(s *Sample, out *series) {
	for _, k := range health.Kinds {
		if s.Problems != nil && k.Severity != health.Notice {
			out.add(prometheus.GaugeValue, float64(s.Problems.Counts[k.Kind]), string(k.Kind), string(k.Severity))
		}
	}
}

// SyncTimes sums up how long commits have taken. A time is the upper bound of a bucket; that of the last one is the
// longest Duration.
type SyncTimes struct {
	Count       uint64
	Median, P99 time.Duration
}

// SyncTimes covers the commits of all loops since the start.
func (s *Sample) SyncTimes() (t SyncTimes) {
	var total histogramSnapshot
	for _, c := range s.Commits {
		total.add(c.SyncNs.snapshot())
	}
	t.Count, _ = total.cumulative(1)
	percentile := func(p uint64) time.Duration {
		below := uint64(0)
		for i, bound := range total.Bounds {
			below += total.Counts[i]
			if 100*below >= p*t.Count {
				return time.Duration(bound)
			}
		}
		return math.MaxInt64
	}
	t.Median, t.P99 = percentile(50), percentile(99)
	return t
}
