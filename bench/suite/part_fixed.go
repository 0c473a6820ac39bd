package main

import (
	"errors"
	"fmt"
	"strings"

	"ayder/bench/result"
)

const fixedAbout = "Three nodes and 400 connections. Messages of 64 bytes are due at a fixed rate, and latency " +
	"counts from when each was due, as with wrk2. `ayder-bench -p99 10ms` searches the highest rate at which p99 " +
	"stays under 10 ms, in two of three tries of twice the usual length. A round that finds none counts as 0. " +
	"`bench/machines.sh` does the same on four machines."

const (
	fixedRateLoad = "p99 under 10 ms"

	// steadyLoad compares the servers even on a machine whose own stalls are near the limit of the search.
	steadyLoad = "10 k/s"
)

var fixedServers = []string{threePlain, floorThree}

func runFixed(l *lab) (err error) {
	l.duration *= 2
	for round := 0; round < l.rounds && l.ctx.Err() == nil; round++ {
		for _, server := range fixedServers {
			steady, c := closedCell(server, benchClient, 400), closedCell(server, benchClient, 400)
			steady.load, steady.args = steadyLoad, append(steady.args, "-rate", "10000")
			c.load, c.args = fixedRateLoad, append(c.args, "-p99", "10ms")
			err = errors.Join(err, l.withFresh(server, func() error {
				err := l.measureWhenIdle("fixed3", []cell{steady, c}, round)
				if err != nil && strings.Contains(err.Error(), result.ErrNoRate.Error()) {
					l.addSample("fixed3", c, round, &result.Result{Server: &result.Server{}})
					return nil
				}
				return err
			}))
		}
	}
	return err
}

func reportFixed(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, server := range fixedServers {
		for _, load := range []string{fixedRateLoad, steadyLoad} {
			if s := l.find("fixed3", server, load); s.rounds > 0 {
				row := []string{
					server, load, perSecond(s.requestsPerS), fmt.Sprintf("%.0f to %.0f", s.slowestPerS, s.fastestPerS),
				}
				rows = append(rows, append(row, percentileTexts(s.latency)...))
			}
		}
	}
	table(b, append([]string{"server", "load", "rate", "range"}, result.Columns...), rows)
	l.errorsNote(b, "fixed3")
}

func percentileTexts(p result.Percentiles) []string {
	var texts []string
	for _, v := range p.Row() {
		texts = append(texts, result.FormatMicros(v))
	}
	return texts
}
