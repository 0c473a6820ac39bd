package main

import (
	"errors"
	"slices"
	"strings"
)

const httpAbout = "Three nodes, 400 connections, and one 64-byte message per request, flat out and at fixed rates. " +
	"Each load gets a new cluster."

const (
	httpPart      = "http"
	httpDurations = 60
	flatOut       = "flat out"
)

// httpRates are requests a second, and 0 is a closed loop.
var httpRates = []int{10_000, 30_000, headlineRate, 0}

func offered(rate int) string {
	if rate == 0 {
		return flatOut
	}
	return whole(float64(rate))
}

func runHTTP(l *lab) (err error) {
	for round := range l.rounds {
		for _, rate := range slices.Backward(httpRates) { // Repeats are limited, so the headline figures go first.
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

// heldRate is the highest fixed rate that every round has kept, or else the lowest. Beyond it, latency only shows how
// long the run was.
func heldRate(l *lab) int {
	held := httpRates[0]
	for _, rate := range httpRates {
		if rate > held && l.find(httpPart, threePlain, offered(rate)).slowestPerS >= keptShare*float64(rate) {
			held = rate
		}
	}
	return held
}

func (s summary) latencyRow(name string) []string {
	return []string{name + s.dagger, whole(s.messagesPerS), millis(s.latency.P50), millis(s.latency.P99)}
}
