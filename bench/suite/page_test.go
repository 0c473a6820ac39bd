package main

import (
	"errors"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ayder/bench/result"
)

// pageOf returns the page, followed by the report.
func pageOf(t *testing.T, r *record) string {
	t.Helper()
	var b strings.Builder
	if err := errors.Join(r.render(&b), r.writeReport(&b)); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// madeUpRun has every part, and figures for the page. Only the floor, and Kafka's fetch, are faster than Ayder.
func madeUpRun() *record {
	const server = "ayder 0.4.0 (0123456789012345678901234567890123456789)"
	r := &record{Date: "2001-02-03", Parts: map[string]partRecord{}, Host: map[string]string{
		"ayder": server, "ayder A": "`ayder`, " + server, "processor": "Z80, 2 cores", "kernel": "6.1.0",
		"file system": "ext4", "redis": "v=7.0.15", "nats": "v2.15.2", "kafka": "4.4.0",
	}}
	l := &lab{log: io.Discard, facts: result.Facts{}}
	addMadeUpDeliveries(l)
	add := func(part, server, load string, rate float64) {
		l.addSample(part, cell{server: server, load: load}, 0, &result.Result{MessagesPerS: rate, MessageBytes: kib})
	}
	for _, p := range allPeers {
		ours := map[string]string{"one": uring, "three": threePlain}[p.Nodes]
		share := 0.5
		if p.Name == "the floor" {
			share = 1.2
		}
		for i, load := range []string{"1", "64", "400", smallBatches} {
			rate := []float64{4000, 60_000, 80_000, 1e6}[i]
			if p.part != "iggy" {
				add(p.part, ours, load, rate)
				add(p.part, p.server, load+p.suffix, rate*share)
			}
		}
	}
	for _, load := range []string{batchesLoad, fetchLoad, perfLoad} {
		add("batches", "ayder A", load, 400_000)
	}
	add("batches", kafka, fetchLoad, 500_000)
	add("writes", "ayder A", largeLoad, 250_000)
	l.fact("writes"+diskWrites, 274)
	for _, client := range pausesClients {
		l.fact(pauseFact("kill", client), 212)
		l.fact(pauseFact("cut", client), 1205)
	}
	l.facts.Add("pauses lost", 0, 0, 0)
	for _, name := range namesOf(releasePlan) {
		p := partRecord{Rounds: 1, ElapsedS: 120, Facts: result.Facts{}}
		p.Runs = slices.DeleteFunc(slices.Clone(l.runs), func(s sample) bool { return s.Part != name })
		r.Parts[name] = p
	}
	maps.Copy(r.Parts["pauses"].Facts, l.facts)
	return r
}

func checkText(t *testing.T, text string, has bool, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if strings.Contains(text, want) != has {
			t.Errorf("has %q: want %t, in\n%s", want, has, text)
		}
	}
}

func TestPageOfAWholeRun(t *testing.T) {
	files, err := madeUpRun().files()
	if err != nil {
		t.Fatal(err)
	}
	page := string(files[pageFile])
	checkText(t, page, true,
		"- On three nodes, throughput is higher with the floor (1, 64 and 400 connections, batches).",
		"took 40 minutes",
		"| Redis | 50 % (50–50) |",
		"- Kafka serves fetches faster.", "a node lacked afterwards: 0.", "Ayder 0.4.0 (01234567)")
	checkText(t, page, false, "| Iggy", "our library", "not fully warm", "no work", "not kept", "large batches",
		"wrk")
	if words := len(strings.Fields(regexp.MustCompile(`(?m)^\|.*`).ReplaceAllString(page, ""))); words > 1050 {
		t.Errorf("the page has %d words beside its tables; move some to the report", words)
	}
}

func TestPageShowsSlowerLibraries(t *testing.T) {
	consumes := func(name string, rate float64) sample {
		return sample{librariesPart, name, "consume", 0, &result.Result{MessagesPerS: rate}}
	}
	text := pageOf(t, &record{Parts: map[string]partRecord{librariesPart: {Runs: []sample{
		consumes("Python, ayder", 10), consumes("Python, nats.py", 20),
		consumes("Node, ayder", 50), consumes("Node, kafkajs", 40),
	}}}})
	checkText(t, text, true, "- Consuming small batches is faster with nats.py in Python than with [our library]")
	checkText(t, text, false, "Producing is", "a backlog")
}

func TestBacklogsAreComparedInEachLanguage(t *testing.T) {
	reads := func(name string, rate float64) sample {
		return sample{librariesPart, name, backlogLoad, 0, &result.Result{MessagesPerS: rate}}
	}
	r := &record{Parts: map[string]partRecord{librariesPart: {
		Facts: result.Facts{backlogFacts + " " + uring: {1000}},
		Runs: []sample{
			reads("Go, ayder", 100), reads("Go, nats.go", 50), reads("Go, franz-go", 200),
			reads("Node, ayder", 30), reads("Node, kafkajs", 10), reads("Node, nats.js", 30.1),
		},
	}}}
	checkText(t, pageOf(t, r), true, "- Consuming a backlog is faster with franz-go in Go than with")
	checkText(t, r.figures().report(), true,
		"| Go, nats.go | 50 | – | – | 2.00 |", "| Go, franz-go | 200 | – | – | 0.50 |",
		"| Python, nats.py | – | – | – | – |", "| Node, nats.js | 30 | – | – | 1.00 |",
		"| Node, kafkajs | 10 | – | – | 3.00 |")
}

func TestPageWithoutFiguresClaimsNothing(t *testing.T) {
	text := pageOf(t, &record{})
	for _, claim := range []string{"NaN", "Inf", "<no value>", "is higher", "es faster", "## Delivery"} {
		if strings.Contains(text, claim) {
			t.Errorf("%q in\n%s", claim, text)
		}
	}
}

func TestPageShowsLosses(t *testing.T) {
	run := func(part, server, load string, rate float64, errs map[string]int64) sample {
		return sample{part, server, load, 0, &result.Result{RequestsPerS: rate, MessagesPerS: rate, Errors: errs}}
	}
	r := &record{
		Host: map[string]string{
			"wrk": "4", "ayder": "ayder v0.3.0 (abc)", "ayder A": "`ayder`, ayder v0.3.0 (abc)",
		},
		Parts: map[string]partRecord{
			"produce": {Runs: []sample{run("produce", uring, "64", 1000, nil)}},
			"kafka": {Facts: result.Facts{"kafka compiler percent": {20}}, Runs: []sample{
				run("kafka", uring, "1", 100, map[string]int64{"503": 7}), run("kafka", uring, "64", 1000, nil),
				run("kafka", kafka, "1"+kafkaDefaults, 150, nil), run("kafka", kafka, "64"+kafkaDefaults, 500, nil),
			}},
		},
	}
	text := pageOf(t, r)
	for _, want := range []string{
		"| unsynced Kafka | 150 % (150–150) | 50 % (50–50) | – | – |", "7 requests to ayder uring **failed**",
		"higher with unsynced Kafka (1 connection).", "`kafka`, Kafka's JVM was **not fully warm**",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestThroughputIsComparedInTheSameRound(t *testing.T) {
	l := &lab{log: io.Discard}
	rates := map[string][]float64{threePlain: {300, 100, 1000, 10}, natsR3: {0, 50, 400, 9}} // 0: it has failed
	for server, rounds := range rates {
		for round, rate := range rounds {
			if rate > 0 {
				l.addSample("cluster", cell{server: server, load: "64"}, round, &result.Result{MessagesPerS: rate})
			}
		}
	}
	checkText(t, measuredPeers(l, "three")[0].percentText(l, "64"), true, "50 % (40–90)")
}

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{0: missing, 0.364: "0.36", 1.72: "1.7", 9.96: "10", 1234567: "1,234,567"} {
		if got := number(v); got != want {
			t.Errorf("%v prints as %q, want %q", v, got, want)
		}
	}
}
