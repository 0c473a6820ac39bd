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
		{httpPart, "Single HTTP writes", httpAbout, runHTTP, reportHTTP},
		{tailPart, "The tail beside a minimal server", tailAbout, runTail, reportTail},
		{loadPart, "Latency under load", loadAbout, runLoad, reportLoad},
		{shapesPart, "Shapes of traffic", shapesAbout, runShapes, reportShapes},
		{threeZones.part, "Delivery, three emulated zones", deliveryAbout, runZones, reportZones},
		{overlap.part, "What overlapping commits cost", overlapAbout, runOverlap, overlap.report},
		{oneNode.part, "Delivery, one node", deliveryAbout, runOneNode, oneNode.report},
		{"produce", "Synced produce", produceAbout, runProduce, reportProduce},
		{"restart", "Restart", restartAbout, runRestart, reportRestart},
		{"backup", "Continuous backup", backupAbout, runBackup, reportBackup},
		{"cluster", "Clusters of three", clusterAbout, runCluster, reportCluster},
		{kafkaAlone.part, "Beside Kafka, one node", kafkaAbout, kafkaAlone.run, kafkaAlone.report},
		{kafkaCluster.part, "Beside Kafka, three nodes", kafka3About, kafkaCluster.run, kafkaCluster.report},
		{librariesPart, "Libraries beside their peers", librariesAbout, runLibraries, reportLibraries},
		{"pauses", "Clients in a failover", pausesAbout, runPauses, reportPauses},
	}, comparisons(), toolParts())
}

// step is a part with the number of its rounds.
type step struct {
	part   string
	rounds int
}

// pagePlan measures BENCHMARKS.md.
var pagePlan = []step{
	{httpPart, 3},
	{tailPart, 13},
	{loadPart, 1},
	{shapesPart, 3},
	{threeZones.part, 3},
	{"produce", 3},
	{"cluster", 3},
	{"pauses", 1},
}

// featurePlan has the sections of bench/features.md, in their order.
var featurePlan = []step{
	{librariesPart, 3},
	{"queues", 3},
	{"push", 3},
	{"links", 3},
	{"backup", 2},
	{"restart", 3},
	{"scale", 3},
}

// releasePlan is what a run measures by default, and what it must have to be published.
var releasePlan = slices.Concat(pagePlan, featurePlan)

// plan gives parts their rounds.
var plan = slices.Concat(releasePlan, []step{
	{oneNode.part, 9},
	{"compare", 5},
	{"compare3", 5},
	{"tails", 5},
	{"tails3", 5},
})

func namesOf(steps []step) (names []string) {
	for _, s := range steps {
		names = append(names, s.part)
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
