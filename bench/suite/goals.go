package main

import "strings"

// goal is a ratio that every build should reach, on any machine.
type goal struct {
	text   string
	limit  float64
	atMost bool
	value  func(build string) float64
}

func goals(l *lab) []goal {
	type figure = func(build string) float64
	of := func(part, load string, pick func(summary) float64) figure {
		return func(build string) float64 {
			if strings.HasSuffix(part, "3") {
				build += timesThree
			}
			return pick(l.find(part, build, load))
		}
	}
	mb := func(part, load string) figure { return of(part, load, func(s summary) float64 { return s.mbPerS }) }
	fixed := func(v float64) figure { return func(string) float64 { return v } }
	theirs := func(load string) figure { return fixed(l.find("batches", kafka, load).mbPerS) }
	over := func(a, b figure) figure { return func(build string) float64 { return ratio(a(build), b(build)) } }
	written := of("writes", largeLoad, func(s summary) float64 { return s.written })
	limit := func(fact string) figure { return fixed(l.median(fact)) }
	third := fixed(l.median("writes3"+diskWrites) / clusterNodes)
	batches := over(mb("batches", batchesLoad), theirs(batchesLoad+kafkaDefaults))
	const atMost, atLeast = true, false
	return []goal{
		{"bytes to the disk ÷ bytes of large messages", 1.1, atMost, written},
		{"1 MiB writes ÷ the disk", 0.6, atLeast, over(mb("writes", largeLoad), limit("writes"+diskWrites))},
		{"on three nodes ÷ a third of it", 0.4, atLeast, over(mb("writes3", largeLoad), third)},
		{"`kafka-consumer-perf-test` ÷ real Kafka", 1, atLeast, over(mb("batches", perfLoad), theirs(perfLoad))},
		{"ready-made batches, synced ÷ Kafka unsynced", 1, atLeast, batches},
	}
}

// goalsTable shows the first build beside the last, which is the one that is judged.
func goalsTable(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, g := range goals(l) {
		row := targetRow(g.text, target{value: g.value(l.current()), limit: g.limit, atMost: g.atMost, decimal: 2})
		reference := missing
		if len(l.builds) > 1 {
			reference = ratioText(g.value(buildName(0)), 1)
		}
		if row[3] != notMeasured {
			rows = append(rows, []string{g.text, reference, row[2], row[1], row[3]})
		}
	}
	if len(rows) > 0 {
		table(b, []string{"ratio of medians", "reference (build A)", "current", "wanted", "result"}, rows)
	}
}
