package main

import (
	"slices"
	"strings"
	"time"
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
		{"live", "Live reads", liveAbout, runLive, reportLive},
		{"query", "Queries", queryAbout, runQuery, reportQuery},
		{"idle", "Idle server", idleAbout, runIdle, reportIdle},
		{"restart", "Restart", restartAbout, runRestart, reportRestart},
		{"cluster", "Clusters of three", clusterAbout, runCluster, reportCluster},
		{kafkaAlone.part, "Beside Kafka, one node", kafkaAbout, kafkaAlone.run, kafkaAlone.report},
		{kafkaCluster.part, "Beside Kafka, three nodes", kafka3About, kafkaCluster.run, kafkaCluster.report},
		{"leader", "A leader at a fixed rate", leaderAbout, runLeader, reportLeader},
		{"failover", "The leader is killed", failoverAbout, runFailover, reportFailover},
		{"rejoin", "Nodes come back", rejoinAbout, runRejoin, reportRejoin},
		{"idle3", "Idle cluster", idleClusterAbout, runIdleCluster, reportIdleCluster},
	}, comparisons(), toolParts())
}

// step is a part with the number and length of its rounds.
type step struct {
	part     string
	rounds   int
	duration time.Duration
}

// plan is the run that the page shows. It takes a little over half an hour on two cores, so only the rates with targets
// against peers get five rounds.
var plan = []step{
	{"produce", 5, 2 * time.Second},
	{"cluster", 5, 2 * time.Second},
	{"compare", 5, 2 * time.Second},
	{"compare3", 5, 2 * time.Second},
	{"queues", 5, 2 * time.Second},
	{"open", 3, 2 * time.Second},
	{"tails", 3, 2 * time.Second},
	{"tails3", 3, 2 * time.Second},
	{"async", 3, time.Second},
	{"ndjson", 3, time.Second},
	{"consume", 3, time.Second},
	{"loops", 3, time.Second},
	{"kafka", 3, time.Second},
	{"kafka3", 3, time.Second},
	{"clients", 3, time.Second},
	{"leader", 1, time.Second},
	{"failover", 1, time.Second},
	{"rejoin", 3, time.Second},
	{"restart", 3, time.Second},
	{"idle", 1, time.Second},
	{"idle3", 1, time.Second},
	{"scale", 3, time.Second},
	{"backlog", 1, time.Second},
	{"appends", 3, time.Second},
	{"readers", 1, time.Second},
	{"streams", 1, time.Second},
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
	return step{name, 3, 2 * time.Second}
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
