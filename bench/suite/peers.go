package main

import (
	"fmt"
	"slices"
	"strings"

	"ayder/bench/result"
)

// peer is another system as the page shows it. Its rates are compared only with ours of the same part.
type peer struct {
	Name, Nodes string

	part, server, suffix string // suffix ends the names of its loads
}

var allPeers = []peer{
	{"the floor", "one", "produce", floor, ""},
	{"Redis", "one", "produce", redis, ""},
	{"NATS", "one", "produce", nats, ""},
	{"Kafka", "one", "kafka", kafka, kafkaSynced},
	{"Iggy", "one", "iggy", iggySynced, ""},
	{"unsynced NATS", "one", "produce", nats + unsynced, ""},
	{"unsynced Kafka", "one", "kafka", kafka, kafkaDefaults},
	{"unsynced Iggy", "one", "iggy", iggyDefaults, ""},
	{"the floor", "three", "cluster", floorThree, ""},
	{"NATS", "three", "cluster", natsR3, ""},
	{"Kafka", "three", "kafka3", kafkaThree, kafkaSynced},
	{"unsynced NATS", "three", "cluster", natsR3 + unsynced, ""},
	{"unsynced Kafka", "three", "kafka3", kafkaThree, kafkaDefaults},
}

// percents are the peer's rate in percent of ours, for each round that has both.
func (p peer) percents(l *lab, load string) (list []float64) {
	server := uring
	if p.Nodes == "three" {
		server = threePlain
	}
	ours := l.ratesByRound(p.part, server, load)
	for round, theirs := range l.ratesByRound(p.part, p.server, load+p.suffix) {
		if ours[round] > 0 {
			list = append(list, 100*theirs/ours[round])
		}
	}
	return list
}

func (p peer) percent(l *lab, load string) float64 { return result.Median(p.percents(l, load)) }

// percentText has the median round, the lowest and the highest.
func (p peer) percentText(l *lab, load string) string {
	all := p.percents(l, load)
	if len(all) == 0 {
		return missing
	}
	return fmt.Sprintf("%.0f %% (%.0f–%.0f)", result.Median(all), slices.Min(all), slices.Max(all))
}

// measuredPeers are those with so many nodes that the run has.
func measuredPeers(l *lab, nodes string) []peer {
	return slices.DeleteFunc(slices.Clone(allPeers), func(p peer) bool {
		return p.Nodes != nodes || p.percent(l, "64") == 0
	})
}

// fasterPeers names the peers that have a higher rate than ours, each with the loads under which it has.
func fasterPeers(l *lab, nodes string) string {
	var texts []string
	for _, p := range measuredPeers(l, nodes) {
		if loads := p.fasterLoads(l); loads != "" {
			texts = append(texts, p.Name+" ("+loads+")")
		}
	}
	return inWords(texts)
}

func (p peer) fasterLoads(l *lab) string {
	isFaster := func(load string) bool { return p.percent(l, load) >= 100.5 } // the table rounds
	var loads []string
	switch counts := slices.DeleteFunc([]string{"1", "64", "400"}, func(n string) bool { return !isFaster(n) }); {
	case slices.Equal(counts, []string{"1"}):
		loads = append(loads, "1 connection")
	case len(counts) > 0:
		loads = append(loads, inWords(counts)+" connections")
	}
	if isFaster(smallBatches) {
		loads = append(loads, "batches")
	}
	return strings.Join(loads, ", ")
}

// inWords joins "a, b and c".
func inWords(list []string) string {
	if last := len(list) - 1; last > 0 {
		return strings.Join(list[:last], ", ") + " and " + list[last]
	}
	return strings.Join(list, "")
}
