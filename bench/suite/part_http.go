package main

import (
	"errors"
	"slices"
	"strings"

	"ayder/bench/result"
)

const httpAbout = "Three nodes, 400 connections, and one 64-byte message per request, at fixed rates. " +
	"Each rate gets a new cluster."

const (
	httpPart      = "http"
	httpDurations = 60
	flatOut       = "flat out"

	// heldP99Micros is far above a commit's time. Beyond it, requests have queued because the cores were full.
	heldP99Micros = 100_000
)

// httpRates are requests a second. The part cluster has the closed loop.
var httpRates = []int{10_000, 30_000, headlineRate}

func offered(rate int) string { return whole(float64(rate)) }

func runHTTP(l *lab) (err error) {
	for round := range l.rounds {
		for _, rate := range httpRates {
			c := closedCell(threePlain, benchClient, 400)
			c.load, c.args = offered(rate), append(c.args, words("-rate", rate, "-d", httpDurations*l.duration)...)
			measure := func() error { return l.measureWhenIdle(httpPart, []cell{c}, round) }
			err = errors.Join(err, l.withFresh(threePlain, measure))
		}
	}
	return err
}

func reportHTTP(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, rate := range httpRates {
		s := l.find(httpPart, threePlain, offered(rate))
		rows = append(rows, append(s.latencyRow(offered(rate)),
			millis(s.latency.P999), millis(s.latency.Max), number(s.totalCPU()),
			withUnit(perSecond(s.slowestPerS), " to "+perSecond(s.fastestPerS))))
	}
	table(b, []string{
		"offered/s", "achieved/s", "p50 ms", "p99 ms", "p99.9 ms", "max ms", "CPU µs per write", "range of achieved/s",
	}, rows)
}

// heldRate is the highest fixed rate that every round has kept without a backlog, or else the lowest. Beyond it,
// latency shows the machine's limit, and how long the run was.
func heldRate(l *lab) int {
	held := httpRates[0]
	for _, rate := range httpRates {
		rounds := l.results(httpPart, threePlain, offered(rate))
		behind := func(r *result.Result) bool {
			return r.RequestsPerS < keptShare*float64(rate) || r.Latency.P99 > heldP99Micros
		}
		if len(rounds) > 0 && !slices.ContainsFunc(rounds, behind) {
			held = rate
		}
	}
	return held
}

func (s summary) latencyRow(name string) []string {
	return []string{name + s.dagger, whole(s.messagesPerS), millis(s.latency.P50), millis(s.latency.P99)}
}
