package metrics

import (
	"strconv"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// kafkaCodes is how many of Kafka's error codes are told apart, from -1 on. Any other counts as -1, the unknown error.
const kafkaCodes = 128

// KafkaStats are the totals of one loop's Kafka clients. As with Counters, only that loop writes them.
type KafkaStats struct {
	_ [cacheLineBytes]byte

	BytesReceived, BytesSent atomic.Uint64  // without those of TLS
	Disconnects              atomic.Uint64  // connections that the server has ended, with a reason in its log
	Redirects                atomic.Uint64  // partitions of fetches that were sent to a follower
	Conns                    []atomic.Int64 // by listener

	FetchedPartitions           atomic.Uint64 // that fetches have looked at
	Sessions, SessionPartitions atomic.Int64  // of fetches
	SessionsRefused             atomic.Uint64 // for lack of memory

	listeners []string
	requests  []kafkaRequests

	_ [cacheLineBytes]byte
}

type kafkaRequests struct {
	name   string
	byCode [kafkaCodes]atomic.Uint64
	tookNs *Histogram
}

// NewKafkaStats returns the stats of a loop. Listeners and requests are numbered by their places in these lists.
func NewKafkaStats(listeners, requests []string) *KafkaStats {
	const us, ms = 1_000, 1_000_000
	s := &KafkaStats{
		Conns: make([]atomic.Int64, len(listeners)), listeners: listeners,
		requests: make([]kafkaRequests, len(requests)),
	}
	for i, name := range requests {
		s.requests[i].name = name
		s.requests[i].tookNs = newHistogram(250*us, 500*us, 1*ms, 2*ms, 5*ms, 10*ms, 25*ms, 100*ms, 250*ms, 1000*ms,
			5000*ms, 30_000*ms)
	}
	return s
}

// Observe counts a request that has been served. It does not block or allocate.
func (s *KafkaStats) Observe(request int, code int16, tookNs int64) {
	if code < -1 || code >= kafkaCodes-1 {
		code = -1
	}
	r := &s.requests[request]
	r.byCode[code+1].Add(1)
	r.tookNs.observe(uint64(max(tookNs, 0)))
}

// kafkaFamily is a family that only a server with a Kafka listener has.
func kafkaFamily(name, help string, collect func([]*KafkaStats, *series), labels ...string) family {
	return labelled("kafka_"+name, help, func(s *Sample, out *series) {
		if len(s.Kafka) > 0 {
			collect(s.Kafka, out)
		}
	}, labels...)
}

func kafkaCounter(name, help string, read func(*KafkaStats) uint64) family {
	return kafkaFamily(name, help, func(loops []*KafkaStats, out *series) {
		out.add(prometheus.CounterValue, kafkaSum(loops, read))
	})
}

func kafkaGauge(name, help string, read func(*KafkaStats) int64) family {
	return kafkaFamily(name, help, func(loops []*KafkaStats, out *series) {
		out.add(prometheus.GaugeValue, kafkaSum(loops, read))
	})
}

func kafkaSum[N int64 | uint64](loops []*KafkaStats, read func(*KafkaStats) N) (total float64) {
	for _, l := range loops {
		total += float64(read(l))
	}
	return total
}

func collectKafkaConns(loops []*KafkaStats, out *series) {
	for i, name := range loops[0].listeners {
		out.add(prometheus.GaugeValue, kafkaSum(loops, func(l *KafkaStats) int64 { return l.Conns[i].Load() }), name)
	}
}

func collectKafkaRequests(loops []*KafkaStats, out *series) {
	for r := range loops[0].requests {
		for c := range kafkaCodes {
			if n := kafkaSum(loops, func(l *KafkaStats) uint64 { return l.requests[r].byCode[c].Load() }); n > 0 {
				out.add(prometheus.CounterValue, n, loops[0].requests[r].name, strconv.Itoa(c-1))
			}
		}
	}
}

func collectKafkaDurations(loops []*KafkaStats, out *series) {
	for r := range loops[0].requests {
		var total histogramSnapshot
		for _, l := range loops {
			total.add(l.requests[r].tookNs.snapshot())
		}
		if count, buckets := total.cumulative(1e9); count > 0 {
			out.addHistogram(count, float64(total.Sum)/1e9, buckets, loops[0].requests[r].name)
		}
	}
}
