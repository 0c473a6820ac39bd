package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/bench/result"
)

const tailAbout = "One 64-byte message per request, on 400 connections, at a fixed rate. The builds and the floor " +
	"take turns, and keep their data. Each of Ayder's turns includes the roll to a new segment."

const (
	tailPart      = "tail"
	tailDurations = 4

	// quietP99Micros is the most for the floor on one node. Beyond it, the tail of every server is the host's.
	quietP99Micros = 2500

	tailMessageBytes = 64
	// fillerBytes are too few to count as a large commit, after which the server would write no zeros.
	fillerBytes = 60_000
)

// tailCase is a number of nodes under a rate.
type tailCase struct {
	comparison
	name, floor string
	rate        int
}

var tailCases = []tailCase{
	{comparison{tailPart, ""}, "one node", floor, 20_000},
	{comparison{tailPart, timesThree}, "three nodes", floorThree, 10_000},
}

func runTail(l *lab) error {
	var cells []cell
	rates := map[string]int{}
	for _, c := range tailCases {
		for _, server := range append(c.servers(l), c.floor) {
			if err := l.start(server); err != nil {
				return err
			}
			if l.isRunning(server) {
				load := closedCell(server, benchClient, 400)
				load.load = offered(c.rate)
				load.args = append(load.args, words("-rate", c.rate, "-d", tailDurations*l.duration)...)
				cells, rates[server] = append(cells, load), c.rate
			}
		}
	}
	for round := range l.rounds {
		for _, c := range cells {
			prepare := func() error {
				return errors.Join(l.approachRoll(c.server, rates[c.server]), l.awaitIdleFiles(l.work))
			}
			if err := l.measureAfter(prepare, tailPart, c, round); err != nil {
				return err
			}
		}
		slices.Reverse(cells)
	}
	return nil
}

// approachRoll fills Ayder's segment until the warm-up and half a turn at that rate would end it. Small commits are
// padded, so the roll comes sooner than that.
func (l *lab) approachRoll(server string, rate int) error {
	if strings.HasPrefix(server, floor) {
		return nil
	}
	const capacity = aof.SegmentBytesDefault - aof.BlockBytes
	left := int64((l.warmup + tailDurations*l.duration/2).Seconds() * float64(rate*tailMessageBytes))
	for {
		node, err := l.leaderOf(server)
		if err != nil {
			return err
		}
		metrics, err := scrape(node.Addr)
		if err != nil {
			return err
		}
		free := capacity - int64(metrics["ayder_log_appended_bytes_total"])%capacity
		n := (free - left) / (fillerBytes + aof.BlockBytes)
		if n <= 0 {
			return nil
		}
		if err := l.runUnmeasured(l.target(server), "-topic filler -c 1 -size %d -n %d", fillerBytes, n); err != nil {
			return err
		}
	}
}

// quietTurns are a server's turns in those rounds in which the floor's tail on one node shows a quiet host.
func (l *lab) quietTurns(server string) (turns []*result.Result) {
	quiet := map[int]bool{}
	for _, r := range l.runs {
		if r.Part == tailPart && r.Server == floor {
			quiet[r.Round] = r.Result.Latency.P99 < quietP99Micros
		}
	}
	for _, r := range l.runs {
		if r.Part == tailPart && r.Server == server && quiet[r.Round] {
			turns = append(turns, r.Result)
		}
	}
	return turns
}

func reportTail(l *lab, b *strings.Builder) {
	latency := func(r *result.Result) result.Percentiles { return r.Latency }
	var rows [][]string
	for _, c := range tailCases {
		least := medianPercentiles(l.quietTurns(c.floor), latency)
		for _, server := range append(c.servers(l), c.floor) {
			name, turns := strings.TrimSuffix(server, timesThree), l.quietTurns(server)
			if server == c.floor {
				name = "minimal C server"
			} else if len(l.builds) == 1 {
				name = "Ayder"
			}
			p := medianPercentiles(turns, latency)
			rows = append(rows, []string{
				fmt.Sprintf("%s, %s/s: %s", c.name, offered(c.rate), name),
				fmt.Sprintf("%d of %d", len(turns), len(l.results(tailPart, server, offered(c.rate)))),
				millis(p.P50), millis(p.P90), millis(p.P99), millis(p.P999), millis(p.P9999),
				ratioText(p.P99, least.P99),
			})
		}
	}
	table(b, []string{"", "turns counted", "p50 ms", "p90", "p99", "p99.9", "p99.99", "p99 ÷ the C server's"}, rows)
	l.errorsNote(b, tailPart)
}
