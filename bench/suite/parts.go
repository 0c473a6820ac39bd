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
		{"import", "Importing a file", importAbout, runImport, reportImport},
		{"restart", "Restart", restartAbout, runRestart, reportRestart},
		{"compaction", "Compaction by key", compactionAbout, runCompaction, reportCompaction},
		{"backup", "Continuous backup", backupAbout, runBackup, reportBackup},
		{"restore", "Restoring a continuous backup", restoreAbout, runRestore, reportRestore},
		{historyPart, "History", historyAbout, runHistory, reportHistory},
		{"cluster", "Clusters of three", clusterAbout, runCluster, reportCluster},
		{kafkaAlone.part, "Beside Kafka, one node", kafkaAbout, kafkaAlone.run, kafkaAlone.report},
		{kafkaCluster.part, "Beside Kafka, three nodes", kafka3About, kafkaCluster.run, kafkaCluster.report},
		{"iggy", "Beside Iggy, one node", iggyAbout, runIggy, reportIggy},
		{librariesPart, "Python and Node", librariesAbout, runLibraries, reportLibraries},
		{"fixed3", "The highest rate with p99 under 10 ms", fixedAbout, runFixed, reportFixed},
		{"pauses", "Clients in a failover", pausesAbout, runPauses, reportPauses},
		{"catchup", "Catching up and repair", catchupAbout, runCatchup, reportCatchup},
		{"routes", "Several clusters", routesAbout, runRoutes, reportRoutes},
	}, comparisons(), toolParts())
}

// step is a part with the number of its rounds.
type step struct {
	part   string
	rounds int
}

// pagePlan measures most rates of the page, in about 25 minutes on two cores.
var pagePlan = []step{
	{"produce", 3},
	{"cluster", 3},
	{"fixed3", 3},
	{"writes", 5},
	{"writes3", 5},
	{"pages", 5},
	{"cold", 5},
	{"tls", 5},
	{"keyed", 5},
	{"keyed3", 5},
	{"batches", 5},
	{"kafka", 3},
}

// alsoShown are the page's other parts, which seldom change or take long.
var alsoShown = []step{
	{"kafka3", 3},
	{"iggy", 3},
	{"pauses", 1},
	{"restart", 3},
	{"queues", 5},
	{"atomic", 5},
	{"appends", 3},
	{"compaction", 1},
	{"import", 1},
	{"backup", 8},
	{"restore", 1},
	{historyPart, 5},
	{"library", 5},
	{librariesPart, 5},
	{"links", 3},
	{"routes", 5},
}

// plan is the whole run, which takes about an hour. What the page shows comes first, in case it is cut short.
var plan = slices.Concat(pagePlan, alsoShown, []step{
	{"compare", 5},
	{"compare3", 5},
	{"tails", 5},
	{"tails3", 5},
	{"collector", 5},
	{"scale", 3},
	{"neighbours", 1},
	{"push", 5},
	{"backlog", 1},
	{"catchup", 1},
	{"clients", 3},
	{"readers", 1},
	{"streams", 1},
})

func namesOf(steps []step) (names []string) {
	for _, s := range steps {
		names = append(names, s.part)
	}
	return names
}

// expandParts reads a list of parts, in which two words stand for several.
func expandParts(list string) (names []string) {
	for _, name := range strings.Fields(list) {
		switch name {
		case "page":
			names = append(names, namesOf(pagePlan)...)
		case "limits":
			names = append(names, strings.Fields(limitNames)...)
		default:
			names = append(names, name)
		}
	}
	return names
}

// planned is a part's step, also if the plan lacks it.
func planned(name string) step {
	if i := slices.Index(namesOf(plan), name); i >= 0 {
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
