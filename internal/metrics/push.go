package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Push counts the requests of all push endpoints. Any goroutine may add to it.
type Push struct {
	Delivered, Failed, Unavailable atomic.Uint64
	Micros                         atomic.Uint64 // that those have taken
	Trips                          atomic.Uint64 // of breakers
	Interrupted                    atomic.Uint64 // requests that were late, to make room for others
	Open                           atomic.Int64
}

func pushFamily(name, help string, typ prometheus.ValueType, read func(*Push) float64) family {
	return labelled("push_"+name, help, func(s *Sample, out *series) {
		if s.Push != nil {
			out.add(typ, read(s.Push))
		}
	})
}

func collectPushRequests(s *Sample, out *series) {
	if p := s.Push; p != nil {
		out.add(prometheus.CounterValue, float64(p.Delivered.Load()), "delivered")
		out.add(prometheus.CounterValue, float64(p.Failed.Load()), "failed")
		out.add(prometheus.CounterValue, float64(p.Unavailable.Load()), "unavailable")
	}
}
