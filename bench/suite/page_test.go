package main

import (
	"errors"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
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

// madeUpRun has every part, and figures for the page.
func madeUpRun() *record {
	const server = "ayder 0.4.0 (0123456789012345678901234567890123456789)"
	r := &record{Date: "2001-02-03", Parts: map[string]partRecord{}, Host: map[string]string{
		"ayder": server, "ayder A": "`ayder`, " + server, "processor": "Z80, 2 cores", "kernel": "6.1.0",
		"file system": "ext4", "redis": "v=7.0.15", "nats": "v2.15.2", "kafka": "4.4.0",
	}}
	l := &lab{log: io.Discard, facts: result.Facts{}}
	add := func(part, server, load string, rate, micros float64) {
		l.addSample(part, cell{server: server, load: load}, 0, &result.Result{
			Requests: 1e6, Messages: 1e6, MessageBytes: 100, ElapsedS: 10, BytesSent: 25e6,
			RequestsPerS: rate, MessagesPerS: rate, Latency: result.Percentiles{Count: 1, P50: micros, P99: 9000},
			Server: &result.Server{CPU: result.CPU{PerMillionS: 8}},
		})
	}
	add(httpPart, threePlain, offered(10_000), 10_000, 6000)
	add("cluster", threePlain, "400", 60_000, 6000)
	for server, rate := range map[string]float64{uring: 1000, floor: 1200, redis: 1050, nats: 500} {
		add("produce", server, "64", rate, 0)
	}
	for system, micros := range map[string]float64{ayderNative: 2000, ayderFranz: 6000, kafkaFranz: 4000} {
		add(loadPart, system, offered(headlineRate), headlineRate, micros)
		add(shapesPart, system, shapes[0].name, 20_000, micros)
	}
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
		"| 10,000 | 10,000 | 6.0 | 9.0 |", "took 30 minutes", "a node lacked afterwards: 0.",
		"| Go | 212 (212) | 1,205 (1,205) |",
		"Ayder 0.4.0 (01234567)", "| 20,000/s | Ayder, Go library | 20,000 | 8.0 | – | – | 0.25 |",
		"--- |\n| single writes, one node | minimal C server | 64 connections (1.2×) |\n"+
			"| p50 latency, franz-go | Kafka (no fsync) | 50,000/s (1.5×) |\n\n")
	if words := len(strings.Fields(regexp.MustCompile(`(?m)^\|.*`).ReplaceAllString(page, ""))); words > 1050 {
		t.Errorf("the page has %d words beside its tables; move some to the report", words)
	}
}

func TestSingleWritesShowTheirMedianAndRange(t *testing.T) {
	l := &lab{log: io.Discard}
	for round, rate := range []float64{60_000, 35_000, 40_000} {
		l.addSample(httpPart, cell{server: threePlain, load: offered(50_000)}, round,
			&result.Result{RequestsPerS: rate, MessagesPerS: rate})
	}
	var b strings.Builder
	reportHTTP(l, &b)
	checkText(t, b.String(), true, "| 50,000 | 40,000 |", "| 35 k to 60 k |")
	checkText(t, b.String(), false, missing+" to")
}

func TestTheHeadlineHasARateThatEveryRoundHeld(t *testing.T) {
	l := &lab{log: io.Discard}
	for rate, rounds := range map[int][]float64{10_000: {10_000}, 30_000: {29_990}, 50_000: {50_000, 50_000, 40_000}} {
		for round, achieved := range rounds {
			l.addSample(httpPart, cell{server: threePlain, load: offered(rate)}, round,
				&result.Result{RequestsPerS: achieved})
		}
	}
	if got := heldRate(l); got != 30_000 {
		t.Error(got)
	}
	l.addSample(httpPart, cell{server: threePlain, load: offered(30_000)}, 1,
		&result.Result{RequestsPerS: 30_000, Latency: result.Percentiles{P99: 500_000}})
	if got := heldRate(l); got != 10_000 {
		t.Error("with a backlog in one round:", got)
	}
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
	checkText(t, pageOf(t, r), true, "| Go, franz-go | backlog (2.0×) |\n\n")
	checkText(t, r.figures().report(), true,
		"| Go, nats.go | 50 | – | – | 2.00 |", "| Go, franz-go | 200 | – | – | 0.50 |",
		"| Python, nats.py | – | – | – | – |", "| Node, nats.js | 30 | – | – | 1.00 |",
		"| Node, kafkajs | 10 | – | – | 3.00 |")

	r.Parts[librariesPart].Facts.Add(backlogFacts+" compiler percent", 50)
	checkText(t, pageOf(t, r), true, "| Go, franz-go | backlog (2.0×) |\n\n")
	checkText(t, r.figures().report(), true, "Kafka is left out")
	checkText(t, r.figures().report(), false, "| Node, kafkajs |")
}

func TestPageWithoutFiguresClaimsNothing(t *testing.T) {
	text := pageOf(t, &record{})
	for _, claim := range []string{"NaN", "Inf", "<no value>", "×)", "† |"} {
		if strings.Contains(text, claim) {
			t.Errorf("%q in\n%s", claim, text)
		}
	}
}

func TestPageShowsDoubtfulFigures(t *testing.T) {
	r := madeUpRun()
	http := r.Parts[httpPart].Runs[0].Result
	http.StolenPercent, http.Repeats = 50, 2
	http.LeaderMoved = true
	r.Parts[librariesPart] = partRecord{Error: "no npm"}
	r.Parts["pauses"] = partRecord{Stolen: 21}
	http.Errors = map[string]int64{"503": 7, "socket": 0, "unanswered": 3}
	checkText(t, pageOf(t, r), false, "(socket;")
	r.figures().results(loadPart, kafkaFranz, offered(headlineRate))[0].CompilerS = 5
	r.figures().results(shapesPart, kafkaFranz, shapes[0].name)[0].CompilerS = 4
	checkText(t, pageOf(t, r), true,
		"| 10,000 † |", "| `http` | 1 | 1 | 1 | 1 |", "7 requests to ayder ×3 **failed** (503; load: 10,000)",
		kafkaFranz+" (JIT busy) | 20,000 | 4.0 |", "**leader changed** (load: 10,000)", "`libraries` **failed**",
		"| p50 latency, franz-go | Kafka (no fsync) | 50,000/s (1.5×) |", "**disturbed** part `pauses`: 21%",
		"at 10,000/s, the cluster left 3 requests **unanswered**.",
		kafkaFranz+" | 50,000 | – | – |", "| server CPU, franz-go | Kafka (no fsync) | 20,000/s (2.0×) |")
	if dots := strings.Count(string(loadChart(r.figures())), "<circle"); dots != 4 {
		t.Errorf("the chart has %d dots, want Ayder's four", dots)
	}
}

func TestOnlyStealTimeSelectsAnAttempt(t *testing.T) {
	for _, c := range []struct {
		repeatFor time.Duration
		steal     []float64 // of each attempt that must be made
		kept      int64
	}{
		{time.Hour, []float64{1}, 1},
		{time.Hour, []float64{20, 1}, 2},
		{time.Hour, []float64{30, 20, 40}, 2},
		{0, []float64{20}, 1},
	} {
		l, made := &lab{log: io.Discard, settings: settings{repeatFor: c.repeatFor}}, int64(0)
		r, err := l.undisturbed(httpPart, func() (*result.Result, error) {
			made++
			return &result.Result{Requests: made, StolenPercent: c.steal[made-1], Errors: map[string]int64{"": 1}}, nil
		})
		if err != nil || r.Requests != c.kept || r.Repeats != len(c.steal)-1 || r.ErrorCount() != made {
			t.Errorf("%+v: kept %+v, %v", c, r, err)
		}
	}
}

func TestAServersOwnSyncsAreNoDisturbance(t *testing.T) {
	if isDisturbed(httpPart, 5) || !isDisturbed(loadPart, 5) || !isDisturbed(httpPart, 10) {
		t.Error("5% of steal time must count only with emulated disks, and 10% everywhere")
	}
}

func TestEachPartHasTimeForRepeats(t *testing.T) {
	l, attempts := testLab(t, settings{repeatFor: time.Nanosecond}), 0
	disturbed := func() (*result.Result, error) {
		attempts++
		time.Sleep(time.Microsecond)
		return &result.Result{StolenPercent: 50}, nil
	}
	for _, name := range []string{httpPart, loadPart} {
		l.recordPart(part{name: name, run: func(l *lab) error { _, err := l.undisturbed(name, disturbed); return err }})
	}
	if attempts != 4 {
		t.Errorf("%d attempts, want two in each part", attempts)
	}
}

func TestThePublishedLatencyFollowsTheFormula(t *testing.T) {
	const workMaxMs = 4 // On two cores that nodes, clients and emulators share, CPU time adds about half of this.
	r, err := readRecord("../results/" + recordFile)
	testkit.Must(t, err)
	for _, d := range []delivery{threeZones, distantZones} {
		s, least := d.find(r.figures(), threePlain), d.lowerBoundMs(r.figures())
		for _, ms := range []float64{s.latency.P50 / 1000, s.delivery.P50 / 1000} {
			if ms <= 0.9*least || ms > least+workMaxMs {
				t.Errorf("%s: %.2f ms, where docs/guide/machines.md gives %.2f", d.name, ms, least)
			}
		}
	}
}

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{0: missing, 0.364: "0.36", 1.72: "1.7", 9.96: "10", 1234567: "1,234,567"} {
		if got := number(v); got != want {
			t.Errorf("%v prints as %q, want %q", v, got, want)
		}
	}
}

func TestRepeatsKeepTheCausesOfFailures(t *testing.T) {
	attempts := []*result.Result{{StolenPercent: 9, Errors: map[string]int64{"503": 7}}, {}}
	l := &lab{log: io.Discard, settings: settings{repeatFor: time.Hour}}
	kept, err := l.undisturbed(httpPart, func() (r *result.Result, _ error) {
		r, attempts = attempts[0], attempts[1:]
		return r, nil
	})
	testkit.Must(t, err)
	r := record{Parts: map[string]partRecord{httpPart: {Runs: []sample{{httpPart, threePlain, flatOut, 0, kept}}}}}
	if got := strings.Join(r.problems(), "\n"); !strings.Contains(got, "503") {
		t.Errorf("the cause is missing: %s", got)
	}
}
