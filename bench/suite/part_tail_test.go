package main

import (
	"strings"
	"testing"

	"ayder/bench/result"
)

func TestTheTailCountsOnlyRoundsOfAQuietHost(t *testing.T) {
	l := &lab{settings: settings{builds: []string{"ayder"}}}
	for round, p99 := range [][2]float64{{1000, 1500}, {9000, 9000}, {9000, 9000}} {
		for i, server := range []string{floor, buildName(0)} {
			r := &result.Result{Latency: result.Percentiles{P99: p99[i]}}
			l.runs = append(l.runs, sample{tailPart, server, offered(tailCases[0].rate), round, r})
		}
	}
	var b strings.Builder
	reportTail(l, &b)
	if want := "Ayder | 1 of 3 | – | – | 1.5 | – | – | 1.50 |"; !strings.Contains(b.String(), want) {
		t.Errorf("no %q in\n%s", want, b.String())
	}
}
