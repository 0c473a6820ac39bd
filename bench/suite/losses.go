package main

import (
	"fmt"
	"slices"
	"strings"

	"ayder/bench/result"
)

// lossFactor is how much better another system must be to be listed.
const lossFactor = 1.1

// losses are the rows of a table: a measure, who is better at it, and where.
type losses [][]string

// add takes two figures, of which the first is the larger one if Ayder loses. If one is missing, nobody does.
func (rows *losses) add(measure, winner, where string, larger, smaller float64) {
	if ratio(larger, smaller) < lossFactor {
		return
	}
	where += fmt.Sprintf(" (%.1f×)", larger/smaller)
	if i := slices.IndexFunc(*rows, func(row []string) bool { return row[0] == measure && row[1] == winner }); i >= 0 {
		(*rows)[i][2] += "; " + where
	} else {
		*rows = append(*rows, []string{measure, winner, where})
	}
}

func (rows *losses) addLatency(measure, winner, where string, ours, theirs result.Percentiles) {
	rows.add("p50 "+measure, winner, where, ours.P50, theirs.P50)
	rows.add("p99 "+measure, winner, where, ours.P99, theirs.P99)
}

func reportLosses(l *lab, b *strings.Builder) {
	var rows losses
	rows.addWrites(l)
	rows.addTraffic(l, ayderNative)
	rows.addTraffic(l, ayderFranz)
	for _, d := range []delivery{threeZones, distantZones} {
		ours := d.find(l, threePlain)
		for _, s := range d.systems() {
			rows.addLatency("end-to-end latency", s.name, d.name, ours.delivery, d.find(l, s.server).delivery)
			rows.addLatency("produce latency", s.name, d.name, ours.latency, d.find(l, s.server).latency)
		}
	}
	rows.addLibraries(l, batchLoads, "produce")
	rows.addLibraries(l, batchLoads, "consume")
	rows.addLibraries(l, backlogReaders, backlogLoad)
	b.WriteString("| measure | better | where, and by what factor |\n| --- | --- | --- |\n")
	for _, row := range rows {
		writeRow(b, row)
	}
}

func (rows *losses) addWrites(l *lab) {
	for _, c := range writeComparisons {
		for _, n := range produceConnections {
			rate := func(s system) float64 { return l.find(c.part, s.server, closedLoad(benchClient, n)).requestsPerS }
			for _, s := range c.systems {
				rows.add("single writes, "+c.nodes, s.name, connections(n), rate(s), rate(c.systems[0]))
			}
		}
	}
}

func (rows *losses) addTraffic(l *lab, ours string) {
	const winner = "Kafka (no fsync)"
	with := strings.TrimPrefix(ours, "Ayder")
	for _, rate := range loadRates {
		rows.addLatency("latency"+with, winner, offered(rate)+"/s", // A loss to a cold JVM is a loss all the more.
			loadPoint(l, ours, rate).latency, l.find(loadPart, kafkaFranz, offered(rate)).latency)
	}
	rows.add("throughput"+with, winner, "cloud disk", peakRate(l, kafkaFranz), peakRate(l, ours))
	for _, shape := range shapes {
		a, k := l.results(shapesPart, ours, shape.name), l.results(shapesPart, kafkaFranz, shape.name)
		if strings.HasPrefix(shape.name, flatOut) {
			rate := func(r *result.Result) float64 { return r.MessagesPerS }
			rows.add("throughput"+with, winner, shape.name, middle(k, rate), middle(a, rate))
		}
		for _, cost := range shapeCosts {
			rows.add(cost.name+with, winner, shape.name, middle(a, cost.of), middle(k, cost.of))
		}
	}
}

// addLibraries compares each client with ours of the same language, which comes before it.
func (rows *losses) addLibraries(l *lab, clients []libraryLoad, load string) {
	ours := 0.0
	for _, c := range clients {
		rate := l.find(librariesPart, c.name, load).messagesPerS
		if c.server == uring {
			ours = rate
		}
		rows.add("[library throughput](bench/features.md#libraries-beside-their-peers)", c.name, load, rate, ours)
	}
}
