package main

import "strings"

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
	return append([]part{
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
	}, comparisons()...)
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
