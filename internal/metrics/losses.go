package metrics

import "github.com/prometheus/client_golang/prometheus"

// GroupLoss is what a group has lost in a topic, and what it is about to lose.
type GroupLoss struct {
	Group, Topic string
	Lost, AtRisk uint64
	LostAtMs     uint64 // 0: unknown
}

// perGroupLoss has a series only where the value is not 0, since few groups ever lose anything.
func perGroupLoss(name, help string, kind prometheus.ValueType, read func(*GroupLoss) float64) family {
	return labelled(name, help, func(s *Sample, out *series) {
		for i := range s.GroupLosses[:min(len(s.GroupLosses), GroupsMax)] {
			if g := &s.GroupLosses[i]; read(g) != 0 {
				out.add(kind, read(g), g.Group, g.Topic)
			}
		}
	}, "group", "topic")
}
