package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Tiering is how the uploads of topics are doing. Only the leader knows.
type Tiering struct {
	Topics  []TieredTopic  // those that are shown, at most TieredTopicsMax
	ByState map[string]int // with those that are not shown
	Omitted int

	Files, Bytes uint64 // in the store, with those of deleted topics

	Work *TierWork // nil for a tenant
}

// TierWork counts what this node has done to the store. It is tier.Stats.
type TierWork struct {
	Uploads, UploadedBytes, Deleted, Requests, Failures, Evictions, Scrubbed uint64
}

// TieredTopic is how far a topic has been uploaded.
type TieredTopic struct {
	Topic string
	Late  bool

	LagMessages, LagMs, Skipped, Bytes uint64
}

func tierGauge(name, help string, read func(*Tiering) float64) family {
	return labelled("tier_"+name, help, func(s *Sample, out *series) {
		if s.Tiering != nil {
			out.add(prometheus.GaugeValue, read(s.Tiering))
		}
	})
}

func tierCounter(name, help string, read func(*TierWork) uint64) family {
	return labelled("tier_"+name, help, func(s *Sample, out *series) {
		if s.Tiering != nil && s.Tiering.Work != nil {
			out.add(prometheus.CounterValue, float64(read(s.Tiering.Work)))
		}
	})
}

func perTieredTopic(name, help string, read func(*TieredTopic) float64) family {
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return labelled("tier_"+name, help, func(s *Sample, out *series) {
		for i := 0; s.Tiering != nil && i < len(s.Tiering.Topics); i++ {
			out.add(kind, read(&s.Tiering.Topics[i]), s.Tiering.Topics[i].Topic)
		}
	}, "topic")
}

func collectTierStates(s *Sample, out *series) {
	if s.Tiering != nil {
		for state, n := range s.Tiering.ByState {
			out.add(prometheus.GaugeValue, float64(n), state)
		}
	}
}
