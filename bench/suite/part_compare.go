package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"ayder/bench/result"
)

const (
	compareAbout = "Synced produce of 64 bytes to one partition, closed loop. The builds take turns, one at a time " +
		"on fresh data, in reverse order every other round. Ratios are to build A. CPU is that of all nodes together."
	tailsAbout = "Open loop by `ayder-bench`, 64 connections, synced messages of 64 bytes, alone and beside two " +
		"clients that run queries over 100,000 messages without a pause. The builds take turns. Ratios are to build A."
)

// tailRates are requests per second.
var tailRates = []int{5_000, 20_000, 50_000}

func rateLoad(rate int) string { return fmt.Sprintf("%d k/s", rate/1000) }

// comparison measures the builds of -compare against the first of them.
type comparison struct {
	part   string
	suffix string // of the servers' names: timesThree for clusters
}

// comparisons are the parts that need -compare.
func comparisons() []part {
	one, three := comparison{"compare", ""}, comparison{"compare3", timesThree}
	tails, tails3 := comparison{"tails", ""}, comparison{"tails3", timesThree}
	return append([]part{
		{one.part, "Builds compared, one node", compareAbout, one.runRates, one.reportRates},
		{three.part, "Builds compared, three nodes", compareAbout, three.runRates, three.reportRates},
		{tails.part, "Tail latency of builds, one node", tailsAbout, tails.runTails, tails.reportTails},
		{tails3.part, "Tail latency of builds, three nodes", tailsAbout, tails3.runTails, tails3.reportTails},
		{costs.part, "What a write on three nodes costs", costsAbout, runCosts, reportCosts},
	}, slices.Concat(bytesParts(), housekeepingParts())...)
}

// buildName gives builds letters, since their files often have the same name.
func buildName(i int) string { return fmt.Sprintf("ayder %c", 'A'+i) }

// build is the program that buildName calls so, "" for any other server.
func (l *lab) build(name string) string {
	for i, program := range l.builds {
		if name == buildName(i) {
			return program
		}
	}
	return ""
}

// current is the last of the builds, which the page shows.
func (l *lab) current() string { return buildName(max(len(l.builds)-1, 0)) }

// describeBuild tells what stands behind a letter.
func describeBuild(program string) string {
	return fmt.Sprintf("`%s`, %s", filepath.Base(program), firstLine(output(program, "version")))
}

func (c comparison) servers(l *lab) (names []string) {
	for i := range l.builds {
		names = append(names, buildName(i)+c.suffix)
	}
	return names
}

// turns gives every build a turn in every round. Reversing the order keeps a machine that is getting slower or faster
// from favouring one of them.
func (c comparison) turns(l *lab, turn func(server string, round int) error) (err error) {
	for round := 0; round < l.rounds && l.ctx.Err() == nil; round++ {
		err = errors.Join(err, c.round(l, round, turn))
	}
	return err
}

func (c comparison) round(l *lab, round int, turn func(server string, round int) error) (err error) {
	servers := c.servers(l)
	if round%2 == 1 {
		slices.Reverse(servers)
	}
	for _, server := range servers {
		err = errors.Join(err, turn(server, round))
	}
	return err
}

// alternate is turns with servers on fresh data.
func (c comparison) alternate(l *lab, turn func(server string, round int) error) error {
	return c.turns(l, func(server string, round int) error {
		return l.withFresh(server, func() error { return turn(server, round) })
	})
}

// compareClient is the ordinary client, if it is installed.
func (l *lab) compareClient() string {
	if l.wrk == "" {
		return benchClient
	}
	return wrkClient
}

func (c comparison) runRates(l *lab) error {
	return c.alternate(l, func(server string, round int) error {
		var cells []cell
		for _, n := range produceConnections {
			cells = append(cells, closedCell(server, l.compareClient(), n))
		}
		return c.measureAfterFirstWrite(l, cells, round)
	})
}

// measureAfterFirstWrite is for cells of one fresh server. Its first write has the next segment prepared, which beside
// a producer takes seconds, and would be most of a short measurement.
func (c comparison) measureAfterFirstWrite(l *lab, cells []cell, round int) error {
	if err := l.runUnmeasured(l.target(cells[0].server), "-c 1 -n 1"); err != nil {
		return err
	}
	return l.measureWhenIdle(c.part, cells, round)
}

func (c comparison) reportRates(l *lab, b *strings.Builder) {
	servers, client := c.servers(l), l.compareClient()
	var rows [][]string
	for _, n := range produceConnections {
		load := closedLoad(client, n)
		for _, server := range servers {
			s := l.find(c.part, server, load)
			a := l.find(c.part, servers[0], load)
			if s.rounds > 0 {
				rows = append(rows, []string{
					strconv.Itoa(n), server, perSecond(s.requestsPerS), ratioText(s.requestsPerS, a.requestsPerS),
					perSecond(s.slowestPerS) + " to " + perSecond(s.fastestPerS),
					fmt.Sprintf("%.1f", s.totalCPU()), ratioText(s.totalCPU(), a.totalCPU()),
					result.FormatMicros(s.latency.P50), result.FormatMicros(s.latency.P99),
				})
			}
		}
	}
	table(b, []string{
		"connections of " + client, "build", "messages/s", "ratio", "range", "CPU µs/message", "ratio", "p50", "p99",
	}, rows)
	l.errorsNote(b, c.part)
}

func (c comparison) runTails(l *lab) error {
	return c.alternate(l, func(server string, round int) error {
		node, err := l.leaderOf(server)
		if err != nil {
			return err
		}
		if err := errors.Join(fillOrders(node.Addr), l.awaitIdleFiles(l.dirs[server])); err != nil {
			return err
		}
		for _, rate := range tailRates {
			load := cell{server, rateLoad(rate), []string{"-c", "64", "-rate", strconv.Itoa(rate)}}
			if err := l.measureAndRecord(c.part, load, round); err != nil {
				return err
			}
			if err := l.onceBesideQueries(c.part, node.Addr, load, round); err != nil {
				return err
			}
		}
		return nil
	})
}

// buildEnv keeps a build from busy-polling, which some do by default.
var buildEnv = []string{"AYDER_BUSY_POLL_MS=0"}

func (c comparison) reportTails(l *lab, b *strings.Builder) {
	servers := c.servers(l)
	var rows [][]string
	for _, rate := range tailRates {
		for _, load := range []string{rateLoad(rate), rateLoad(rate) + besideQueries} {
			for _, server := range servers {
				s, a := l.find(c.part, server, load), l.find(c.part, servers[0], load).latency
				if s.rounds == 0 {
					continue
				}
				rows = append(rows, []string{
					load, server, perSecond(s.requestsPerS), l.queriesPerS(c.part, server, load),
					result.FormatMicros(s.latency.P50),
					result.FormatMicros(s.latency.P99), ratioText(s.latency.P99, a.P99),
					result.FormatMicros(s.latency.P999), ratioText(s.latency.P999, a.P999),
				})
			}
		}
	}
	table(b, []string{"load", "build", "answered/s", "queries/s", "p50", "p99", "ratio", "p99.9", "ratio"}, rows)
	l.errorsNote(b, c.part)
}
