package main

import (
	"errors"
	"fmt"
	"strings"

	"ayder/bench/chart"
	"ayder/bench/result"
)

const loadAbout = "JSON events with keys, from two producers through 16 partitions to two consumers. " +
	"Each server is one node on an emulated cloud disk. The rate rises until the system falls behind."

const (
	loadPart      = "load"
	loadChartFile = "load.svg"
	loadDurations = 15
	headlineRate  = 50_000

	// keptShare of an offered rate counts as all of it, since messages come at random times and the last ones late.
	keptShare = 0.97

	// compilingPercentMax is the share of one core that a warm JVM's compilers may take.
	compilingPercentMax = 10
)

var loadRates = []int{10_000, headlineRate, 100_000, 150_000, 225_000, 350_000, 500_000, 750_000}

func runLoad(l *lab) error {
	return l.withZones(func() error {
		t, err := startTraffic(l, loadPart, l.zones.newDisk)
		if err != nil {
			return err
		}
		for _, rate := range loadRates {
			for _, system := range trafficSystems {
				for round := range l.rounds {
					shape := fmt.Sprint("-clients 2 -rate ", rate)
					err = errors.Join(err, t.turn(system, offered(rate), shape, round, loadDurations*l.duration))
				}
				if l.find(loadPart, system, offered(rate)).messagesPerS < keptShare*float64(rate) {
					delete(t.targets, system)
				}
			}
		}
		return errors.Join(err, t.kill())
	})
}

func isCompiling(rounds []*result.Result) bool {
	percent := func(r *result.Result) float64 { return 100 * ratio(r.CompilerS, r.ElapsedS) }
	return middle(rounds, percent) > compilingPercentMax
}

// loadPoint has no latency if the JVM was still compiling, because on few cores that delays its requests.
func loadPoint(l *lab, system string, rate int) summary {
	s := l.find(loadPart, system, offered(rate))
	if isCompiling(l.results(loadPart, system, offered(rate))) {
		s.latency = result.Percentiles{}
	}
	return s
}

func peakRate(l *lab, system string) (peak float64) {
	for _, rate := range loadRates {
		peak = max(peak, loadPoint(l, system, rate).messagesPerS)
	}
	return peak
}

func reportLoad(l *lab, b *strings.Builder) {
	written := func(r *result.Result) float64 { return ratio(float64(r.Server.WrittenBytes)/1e6, r.ElapsedS) }
	var rows [][]string
	for _, rate := range loadRates {
		for _, system := range trafficSystems {
			if s := loadPoint(l, system, rate); s.rounds > 0 {
				rows = append(rows, append(s.latencyRow(offered(rate)+": "+system), millis(s.latency.Max),
					whole(middle(l.results(loadPart, system, offered(rate)), written)),
					number(s.serverCPU*s.requestsPerS/1e6), number(s.clientCPU*s.requestsPerS/1e6)))
			}
		}
	}
	table(b, []string{
		"offered/s", "delivered/s", "p50 ms", "p99 ms", "max ms", "disk MB/s", "server cores", "client cores",
	}, rows)
}

func loadChart(l *lab) []byte {
	var curves []chart.Curve
	for _, system := range trafficSystems {
		c := chart.Curve{Name: system}
		for _, rate := range loadRates {
			if s := loadPoint(l, system, rate); s.latency.Count > 0 {
				ms := [2]float64{s.latency.P50 / 1000, s.latency.P99 / 1000}
				c.Points = append(c.Points, chart.Load{PerS: s.messagesPerS, Ms: ms})
			}
		}
		curves = append(curves, c)
	}
	return []byte(chart.Curves("End-to-end latency against throughput: one node, emulated cloud disk", curves))
}
