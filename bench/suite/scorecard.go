package main

import (
	"slices"
	"strings"
)

// scorecard is the table of the targets for throughput. A row holds related targets, and is missed if one of them is.
func (l *lab) scorecard(b *strings.Builder) {
	one, three := l.produceTargets(), l.clusterTargets()
	rows := [][]string{
		targetRow("One node ÷ floor, wrk", one[:3]...),
		targetRow("One node ÷ floor, ayder-bench", one[3:6]...),
		targetRow("One node ÷ Redis", one[6:]...),
		targetRow("Three nodes ÷ floor, wrk", three[:3]...),
		targetRow("Three nodes ÷ floor, ayder-bench", three[3:6]...),
		targetRow("Three nodes ÷ NATS", three[6:]...),
	}
	b.WriteString("## Targets\n\nThree rates are at 1, 64 and 400 connections. Misses are bold.\n\n")
	targetsTable(b, rows)
}

const notMeasured = "not measured"

// targetsTable leaves out the rows of which nothing was measured.
func targetsTable(b *strings.Builder, rows [][]string) {
	rows = slices.DeleteFunc(rows, func(row []string) bool { return !strings.ContainsAny(row[2], "0123456789") })
	if len(rows) > 0 {
		table(b, []string{"target", "wanted", "measured", "result"}, rows)
	}
}

// toolTargets are those of the features that other programs measure.
func (l *lab) toolTargets() [][]string {
	atLeast := func(limit float64, a, b string) target {
		return target{value: ratio(l.median(a), l.median(b)), limit: limit, decimal: 2}
	}
	// The largest of several facts counts, and only if none is missing.
	atMost := func(limit float64, decimal int, names ...string) target {
		t := target{limit: limit, atMost: true, decimal: decimal}
		for _, name := range names {
			if len(l.facts["scale: full "+name]) == 0 {
				t.value = 0
				break
			}
			t.value = max(t.value, l.median("scale: full "+name))
		}
		return t
	}
	const (
		kafka = "clients: ayder, Kafka port: "
		http  = "clients: ayder, HTTP: "
	)
	single := func(load string) target { return atLeast(0.85, kafka+load, http+load) }
	return [][]string{
		targetRow("Longest wait beside any list, ms", atMost(2, 1, "GET /broker/topics",
			"GET /broker/topics?limit=1000", "GET /broker/groups", "GET /broker/groups/wide", "GET /metrics")),
		targetRow("Start, CPU seconds: topics, keys",
			atMost(1, 2, "start after a crash, topics", "start after a stop, topics"),
			atMost(1, 2, "start after a crash, keys", "start after a stop, keys")),
		targetRow("Upload memory returned, seconds", atMost(60, 0, "upload memory returned s")),
		targetRow("Take and ack ÷ produce", atLeast(0.5, "queues: Ayder, take and ack", "queues: Ayder, produce")),
		targetRow("Push ÷ a pulling worker",
			atLeast(0.7, "push: pushes a second", "push: a pulling worker's posts a second")),
		targetRow("Produce to arrival ÷ (two synced writes + 1 ms)", target{
			value: ratio(l.median("push: produce to arrival, p50 µs"), 2*l.median("push: synced write, p50 µs")+1000),
			limit: 1, atMost: true, decimal: 2,
		}),
		targetRow("Kafka protocol ÷ HTTP: batches, reads",
			atLeast(0.5, kafka+"franz-go produces", http+"NDJSON batches of franz-go's size"),
			atLeast(1, kafka+"fetches, not decoded", http+"pages of 1000, not decoded")),
		targetRow("The same, single records: 1, 64 connections",
			single("single records, 1 connection"), single("single records, 64 connections")),
	}
}

// targetRow takes targets that are all upper limits or all lower ones. Those that are missed are bold.
func targetRow(text string, list ...target) []string {
	var limits, values []string
	sign, verdict := "≥ ", "met"
	if slices.ContainsFunc(list, func(t target) bool { return !t.measured() }) {
		verdict = notMeasured
	}
	for _, t := range list {
		value := t.number(t.value)
		switch {
		case !t.measured():
			value = missing
		case !t.met():
			value, verdict = "**"+value+"**", "**missed**"
		}
		if t.atMost {
			sign = "≤ "
		}
		limits, values = append(limits, t.number(t.limit)), append(values, value)
	}
	if slices.Min(limits) == slices.Max(limits) {
		limits = limits[:1]
	}
	return []string{text, sign + strings.Join(limits, ", "), strings.Join(values, ", "), verdict}
}
