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

// TierReads counts this node's reads of evicted messages.
type TierReads struct {
	Requests, Bytes, Failures, Hits, Misses, Damaged uint64

	Waiting int
}

// TieredTopic is how far a topic has been uploaded and evicted.
type TieredTopic struct {
	Topic string

	Late, EvictionHeld bool

	LagMessages, LagMs, Skipped, Bytes  uint64
	LocalBytes, EvictedBytes, LostFiles uint64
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

func kindByName(name string) prometheus.ValueType {
	if strings.HasSuffix(name, "_total") {
		return prometheus.CounterValue
	}
	return prometheus.GaugeValue
}

func tierReadFamily(name, help string, read func(*TierReads) uint64) family {
	return labelled("tier_read_"+name, help, func(s *Sample, out *series) {
		if s.TierReads != nil {
			out.add(kindByName(name), float64(read(s.TierReads)))
		}
	})
}

func perTieredTopic(name, help string, read func(*TieredTopic) float64) family {
	kind := kindByName(name)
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
