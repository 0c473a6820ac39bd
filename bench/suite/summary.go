package main

import (
	"slices"

	"ayder/bench/result"
)

// summary is the median of one cell's rounds, every figure on its own, so a row of a table need not be any round that
// really happened; run.json has those. A mean was rejected: one round in which something else used the machine would
// shift it.
type summary struct {
	rounds       int
	errors       int64 // of all rounds together
	requestsPerS float64
	slowestPerS  float64 // requests, of any round
	fastestPerS  float64
	messagesPerS float64
	mbPerS       float64 // of messages
	written      float64 // bytes that the server wrote to disk, for each byte of messages
	read         float64
	latency      result.Percentiles
	delivery     result.Percentiles // end to end
	dagger       string             // if the host disturbed it
	serverCPU    float64            // s per million requests; of a cluster, the leader's
	followerCPU  float64            // of a follower on average; 0: there is none
	clientCPU    float64
	rssMiB       float64
	switches     float64 // of all nodes' threads, for a request
}

// totalCPU is that of all nodes together.
func (s summary) totalCPU() float64 { return s.serverCPU + (clusterNodes-1)*s.followerCPU }

// results are all rounds of a cell.
func (l *lab) results(partName, server, load string) (list []*result.Result) {
	for _, r := range l.runs {
		if r.Part == partName && r.Server == server && r.Load == load {
			list = append(list, r.Result)
		}
	}
	return list
}

// find takes the median of what was measured for a cell; rounds is 0 if nothing was.
func (l *lab) find(partName, server, load string) summary {
	list := l.results(partName, server, load)
	var rates []float64
	s := summary{dagger: dagger(partName, list)}
	for _, r := range list {
		rates = append(rates, r.RequestsPerS)
		s.errors += r.ErrorCount()
	}
	s.rounds = len(list)
	if s.rounds > 0 {
		s.slowestPerS = slices.Min(rates)
		s.requestsPerS = result.Median(rates)
		s.fastestPerS = slices.Max(rates)
	}
	s.messagesPerS = middle(list, func(r *result.Result) float64 { return r.MessagesPerS })
	s.mbPerS = middle(list, func(r *result.Result) float64 { return r.MessagesPerS * float64(r.MessageBytes) / 1e6 })
	s.clientCPU = middle(list, func(r *result.Result) float64 { return r.ClientCPU.PerMillionS })
	s.latency = medianPercentiles(list, func(r *result.Result) result.Percentiles { return r.Latency })
	if s.rounds > 0 && list[0].Delivery != nil {
		s.delivery = medianPercentiles(list, func(r *result.Result) result.Percentiles { return *r.Delivery })
	}
	if s.rounds > 0 && list[0].Server != nil {
		s.serverCPU = middle(list, func(r *result.Result) float64 { return r.Server.CPU.PerMillionS })
		s.written = middle(list, func(r *result.Result) float64 { return perByte(r.Server.WrittenBytes, r) })
		s.read = middle(list, func(r *result.Result) float64 { return perByte(r.Server.ReadBytes, r) })
		s.switches = middle(list, switchesPerRequest)
		s.followerCPU = middle(list, followerCPU)
		s.rssMiB = middle(list, func(r *result.Result) float64 { return float64(r.Server.RSSBytes) / (1 << 20) })
	}
	return s
}

func perByte(bytes int64, r *result.Result) float64 {
	return ratio(float64(bytes), float64(r.Messages)*float64(r.MessageBytes))
}

// followerCPU is what a follower used on average.
func followerCPU(r *result.Result) float64 {
	sum := 0.0
	for _, f := range r.Followers {
		sum += f.CPU.PerMillionS
	}
	return sum / float64(max(len(r.Followers), 1))
}

// middle is the median of one figure.
func middle[T any](list []T, of func(T) float64) float64 {
	values := make([]float64, len(list))
	for i, v := range list {
		values[i] = of(v)
	}
	return result.Median(values)
}

// medianPercentiles takes the median of each percentile.
func medianPercentiles[T any](list []T, of func(T) result.Percentiles) result.Percentiles {
	at := func(pick func(result.Percentiles) float64) float64 {
		return middle(list, func(v T) float64 { return pick(of(v)) })
	}
	return result.Percentiles{
		Count:  int64(at(func(p result.Percentiles) float64 { return float64(p.Count) })),
		Mean:   at(func(p result.Percentiles) float64 { return p.Mean }),
		P50:    at(func(p result.Percentiles) float64 { return p.P50 }),
		P90:    at(func(p result.Percentiles) float64 { return p.P90 }),
		P99:    at(func(p result.Percentiles) float64 { return p.P99 }),
		P999:   at(func(p result.Percentiles) float64 { return p.P999 }),
		P9999:  at(func(p result.Percentiles) float64 { return p.P9999 }),
		P99999: at(func(p result.Percentiles) float64 { return p.P99999 }),
		Max:    at(func(p result.Percentiles) float64 { return p.Max }),
	}
}

// fact keeps a figure that is not a run of ayder-bench.
func (l *lab) fact(name string, value float64) { l.facts.Add(name, value) }

// noteIncrease keeps as facts how much each of some counters grows until end is called.
func (l *lab) noteIncrease(prefix string, counters func() map[string]float64) (end func()) {
	before := counters()
	return func() {
		for name, count := range counters() {
			l.fact(prefix+name, count-before[name])
		}
	}
}

// median is the median of a fact, 0 if there is none.
func (l *lab) median(name string) float64 { return result.Median(l.facts[name]) }

func (l *lab) sum(name string) (sum float64) {
	for _, v := range l.facts[name] {
		sum += v
	}
	return sum
}

// most is the largest value of a fact, 0 of none.
func (l *lab) most(name string) float64 {
	if len(l.facts[name]) == 0 {
		return 0
	}
	return slices.Max(l.facts[name])
}
