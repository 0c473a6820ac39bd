package main

import (
	"slices"
	"strings"
)

// part is one chapter of the report. A part starts what it needs and leaves its figures in the lab; what is still
// running afterwards is ended for it. Its report is made later, from those figures alone, so that it is
// the same for a part that failed half way: what is missing is missing there.
type part struct {
	name   string
	title  string
	about  string // what was done, in the report's words
	run    func(l *lab) error
	report func(l *lab, b *strings.Builder)
}

// parts lists all of them in the report's order.
func parts() []part {
	return slices.Concat([]part{
		{"produce", "Synced produce", produceAbout, runProduce, reportProduce},
		{"async", "Produce without waiting", asyncAbout, runAsync, reportAsync},
		{"open", "Latency at a fixed rate", openAbout, runOpen, reportOpen},
		{"ndjson", "NDJSON", ndjsonAbout, runNDJSON, reportNDJSON},
		{"consume", "Consume", consumeAbout, runConsume, reportConsume},
		{"loops", "Many loops", loopsAbout, runLoops, reportLoops},
		{"idle", "Idle server", idleAbout, runIdle, reportIdle},
		{"restart", "Restart", restartAbout, runRestart, reportRestart},
		{"cluster", "Clusters of three", clusterAbout, runCluster, reportCluster},
		{kafkaAlone.part, "Beside Kafka, one node", kafkaAbout, kafkaAlone.run, kafkaAlone.report},
		{kafkaCluster.part, "Beside Kafka, three nodes", kafka3About, kafkaCluster.run, kafkaCluster.report},
		{"iggy", "Beside Iggy, one node", iggyAbout, runIggy, reportIggy},
		{"leader", "A leader at a fixed rate", leaderAbout, runLeader, reportLeader},
		{"failover", "The leader is killed", failoverAbout, runFailover, reportFailover},
		{"pauses", "Clients in a failover", pausesAbout, runPauses, reportPauses},
		{"catchup", "Catching up and repair", catchupAbout, runCatchup, reportCatchup},
		{"rejoin", "Nodes come back", rejoinAbout, runRejoin, reportRejoin},
		{"idle3", "Idle cluster", idleClusterAbout, runIdleCluster, reportIdleCluster},
	}, comparisons(), toolParts())
}

// step is a part with the number of its rounds.
type step struct {
	part   string
	rounds int
}

// plan is the run that the page shows. It takes about 45 minutes on two cores, so only the rates and tails
// with the main targets get five rounds. They come first, in case a run is cut short.
var plan = []step{
	{"produce", 5},
	{"cluster", 5},
	{"compare", 5},
	{"compare3", 5},
	{"writes", 5},
	{"writes3", 5},
	{"pages", 5},
	{"cold", 5},
	{"tls", 5},
	{"keyed", 5},
	{"keyed3", 5},
	{"batches", 5},
	{"queues", 5},
	{"tails", 5},
	{"tails3", 5},
	{"collector", 5},
	{"scale", 3},
	{"neighbours", 1},
	{"backlog", 1},
	{"open", 3},
	{"kafka", 3},
	{"kafka3", 3},
	{"iggy", 3},
	{"failover", 1},
	{"pauses", 1},
	{"catchup", 1},
	{"restart", 3},
	{"rejoin", 3},
	{"leader", 1},
	{"async", 3},
	{"ndjson", 3},
	{"consume", 3},
	{"loops", 3},
	{"idle", 1},
	{"idle3", 1},
	{"clients", 3},
	{"appends", 3},
	{"readers", 1},
	{"streams", 1},
}

func pageParts() (names []string) {
	for _, s := range plan {
		names = append(names, s.part)
	}
	return names
}

// planned is a part's step, also if the page does not show it.
func planned(name string) step {
	if i := slices.Index(pageParts(), name); i >= 0 {
		return plan[i]
	}
	return step{name, 3}
}

// findPart looks a part up by name.
func findPart(name string) (part, bool) {
	for _, p := range parts() {
		if p.name == name {
			return p, true
		}
	}
	return part{}, false
}

func partNames() []string {
	var names []string
	for _, p := range parts() {
		names = append(names, p.name)
	}
	return names
}
