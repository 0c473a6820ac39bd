package main

import (
	"fmt"
	"slices"
	"strings"
)

// peer is another system as the page shows it. Its rates are compared only with ours of the same part.
type peer struct {
	Name, Nodes string
	Synced      bool

	part, server, suffix string // suffix ends the names of its loads
}

var allPeers = []peer{
	{"Redis", "one", true, "produce", redis, ""},
	{"NATS JetStream", "one", true, "produce", nats, ""},
	{"Kafka, made to sync", "one", true, "kafka", kafka, kafkaSynced},
	{"Apache Iggy, made to sync", "one", true, "iggy", iggySynced, ""},
	{"Kafka, unsynced", "one", false, "kafka", kafka, kafkaDefaults},
	{"Apache Iggy, unsynced", "one", false, "iggy", iggyDefaults, ""},
	{"NATS JetStream", "three", true, "cluster", natsR3, ""},
	{"etcd", "three", true, "cluster", etcdThree, ""},
	{"Kafka, made to sync", "three", true, "kafka3", kafkaThree, kafkaSynced},
	{"Kafka, unsynced", "three", false, "kafka3", kafkaThree, kafkaDefaults},
}

// percent is the peer's rate in percent of ours.
func (p peer) percent(l *lab, load string) float64 {
	ours := uring
	if p.Nodes == "three" {
		ours = threePlain
	}
	return 100 * ratio(l.find(p.part, p.server, load+p.suffix).messagesPerS, l.find(p.part, ours, load).messagesPerS)
}

func measuredPeers(l *lab) []peer {
	return slices.DeleteFunc(slices.Clone(allPeers), func(p peer) bool { return p.percent(l, "64") == 0 })
}

// Subject is the name as it starts a sentence.
func (p peer) Subject() string {
	if strings.Contains(p.Name, ",") {
		return p.Name + ","
	}
	return p.Name
}

// fasterLoads says in words under which loads the peer has the higher rate, "" if under none.
func (p peer) fasterLoads(l *lab) string {
	var list []string
	for _, load := range [][2]string{
		{"1", "on one connection"},
		{"64", "on 64 connections"},
		{"400", "on 400 connections"},
		{smallBatches, "with batches"},
	} {
		if p.percent(l, load[0]) >= 100.5 { // the table rounds
			list = append(list, load[1])
		}
	}
	return inWords(list)
}

// inWords joins "a, b and c".
func inWords(list []string) string {
	if last := len(list) - 1; last > 0 {
		return strings.Join(list[:last], ", ") + " and " + list[last]
	}
	return strings.Join(list, "")
}

const chartFile = "peers.svg"

// chartHead has the colours of bench/plot, and follows the reader's light or dark mode as that does.
const chartHead = `<svg xmlns="http://www.w3.org/2000/svg" role="img"
  viewBox="0 0 720 %[1]d" width="720" height="%[1]d">
<title>%[2]s</title>
<style>
  .ground { fill: #ffffff }
  text { font: 13px system-ui, sans-serif; fill: #24292f }
  .title { font-weight: 600 }
  @media (prefers-color-scheme: dark) { .ground { fill: #0d1117 } text { fill: #e6edf3 } }
</style>
<rect class="ground" width="720" height="%[1]d"/>
<text class="title" x="10" y="22">%[2]s</text>
`

// chart draws a bar for each peer, below one for us.
func chart(l *lab) string {
	const left, longest, step = 200, 455.0, 22
	const ours, synced, unsynced = "#0072b2", "#d55e00", "#999999"
	peers, most := measuredPeers(l), 100.0
	for _, p := range peers {
		most = max(most, p.percent(l, "64"))
	}
	var b strings.Builder
	y, nodes := 28, ""
	bar := func(name, colour string, percent float64) {
		y += step
		length := int(longest*percent/most + 0.5)
		fmt.Fprintf(&b, `<text text-anchor="end" x="%d" y="%d">%s</text>`, left-8, y, name)
		fmt.Fprintf(&b, `<rect fill="%s" x="%d" y="%d" width="%d" height="16"/>`, colour, left, y-13, length)
		fmt.Fprintf(&b, `<text x="%d" y="%d">%.0f %%</text>`+"\n", left+length+6, y, percent)
	}
	for _, p := range peers {
		if p.Nodes != nodes {
			y, nodes = y+step+6, p.Nodes
			title := map[string]string{"one": "One node", "three": "Three nodes"}[nodes]
			fmt.Fprintf(&b, `<text class="title" x="%d" y="%d">%s</text>`+"\n", left, y, title)
			bar("Ayder", ours, 100)
		}
		bar(p.Name, map[bool]string{true: synced, false: unsynced}[p.Synced], p.percent(l, "64"))
	}
	const title = "Messages a second, one per request on 64 connections, in percent of Ayder's"
	return fmt.Sprintf(chartHead, y+16, title) + b.String() + "</svg>\n"
}
