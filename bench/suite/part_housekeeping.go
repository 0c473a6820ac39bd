package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
)

const housekeepingAbout = "Synced messages of 4 KiB by the clock, 1,000 a second to one node and 500 to three. " +
	"Three quarters are measured, and go to three partitions. The others go to a second topic, " +
	"under 10,000 keys. The server that only *appends* does nothing else. The *busy* one keeps 32 MiB of two of the " +
	"partitions, compacts the second topic, compresses after 20 s, has a continuous backup on the same disk, " +
	"remembers a million idempotency keys and gets a new one with each measured write, and is scraped every 15 s. " +
	"Each turn is on fresh data. The last build's busy turn is three times as long as the others, which it is held " +
	"against. Ratios are to the last build when it only appends."

const (
	housekeepingKeys    = 1_000_000
	housekeepingScrapes = 15 * time.Second

	appending, busy = "appends", "busy"
)

// housekeepingParts compare what a server's own work costs its producers.
func housekeepingParts() []part {
	one, three := comparison{"housekeeping", ""}, comparison{"housekeeping3", timesThree}
	return []part{
		{one.part, "Housekeeping, one node", housekeepingAbout, one.runHousekeeping, one.reportHousekeeping},
		{three.part, "Housekeeping, three nodes", housekeepingAbout, three.runHousekeeping, three.reportHousekeeping},
		{retention.part, "The highest rate with retention", retentionAbout, runRetention, reportRetention},
	}
}

func (c comparison) runHousekeeping(l *lab) error {
	return c.turns(l, func(server string, round int) error {
		if server == l.current()+c.suffix {
			err := l.withFresh(server, func() error { return c.produceSteadily(l, server, appending, round) })
			if err != nil {
				return err
			}
		}
		return c.busyTurn(l, server, round)
	})
}

func (c comparison) busyTurn(l *lab, server string, round int) error {
	return withBusy(l, server, func() error { return c.produceSteadily(l, server, busy, round) })
}

// withBusy is withFresh for a build that has every kind of housekeeping to do.
func withBusy(l *lab, server string, use func() error) error {
	backups, err := os.MkdirTemp(l.work, "backup")
	if err != nil {
		return err
	}
	defer os.RemoveAll(backups)
	usual := l.nodeFlags
	defer func() { l.nodeFlags = usual }()
	l.nodeFlags = slices.Concat(usual, words("--compress-after", "20s", "--backup-to", backups,
		"--idempotency-window", "24h", "--idempotency-keys", fmt.Sprint(housekeepingKeys/3)))
	return l.withFresh(server, func() error {
		if err := makeBusy(l, server); err != nil {
			return err
		}
		defer every(housekeepingScrapes, func() { scrapeAll(l, server) })()
		return use()
	})
}

// makeBusy creates the topics, and fills the memory of idempotency keys.
func makeBusy(l *lab, server string) error {
	for _, call := range [][2]string{
		{"/broker/topics", `{"name":"bench","partitions":3}`},
		{"/broker/topics", `{"name":"state","partitions":1,"compact":true}`},
		{"/broker/retention", `{"topic":"bench","partition":0,"max_bytes":33554432}`},
		{"/broker/retention", `{"topic":"bench","partition":1,"max_bytes":33554432}`},
	} {
		if err := testkit.Succeeded(testkit.Ask(l.firstAddr(server), "POST", call[0], []byte(call[1]))); err != nil {
			return err
		}
	}
	keys := housekeepingKeys / max(l.shrink, 1)
	_, err := l.measure(newCell(server, busy, fmt.Sprint("-partitions 3 -idempotent -size 8 -pipeline 16 -n ", keys)))
	return err
}

// every calls f once in each period, until stop is called.
func every(period time.Duration, f func()) (stop func()) {
	over := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for ticks := time.Tick(period); ; f() {
			select {
			case <-over:
				return
			case <-ticks:
			}
		}
	})
	return func() {
		close(over)
		running.Wait()
	}
}

// addrs are those of a server, or of all nodes of a cluster.
func (l *lab) addrs(server string) []string {
	if g := l.groups[server]; g != nil {
		return g.Addrs()
	}
	return []string{l.firstAddr(server)}
}

func scrapeAll(l *lab, server string) {
	for _, addr := range l.addrs(server) {
		_, _ = testkit.Ask(addr, "GET", "/metrics", nil) // only its cost matters
	}
}

// produceSteadily measures a turn.
func (c comparison) produceSteadily(l *lab, server, load string, round int) error {
	rate := 1000
	if c.suffix == timesThree {
		rate /= 2
	}
	measured := fmt.Sprint("-size 4096 -partitions 3 -rate ", rate*3/4)
	keyed := fmt.Sprint("-size 4096 -topic state -spread keys -keys 10000 -rate ", rate/4)
	if load == busy {
		measured += " -idempotent"
	}
	if load != busy || server != l.current()+c.suffix {
		brief := fmt.Sprint(" -d ", l.duration/3)
		measured, keyed = measured+brief, keyed+brief
	}
	if err := l.awaitIdleFiles(l.dirs[server]); err != nil {
		return err
	}
	return c.besideLoad(l, newCell(server, load, keyed), func() error {
		return l.measureAndRecord(c.part, newCell(server, load, measured), round)
	})
}

// besideLoad measures while a second load runs, and notes the causes of the slow requests of both.
func (c comparison) besideLoad(l *lab, second cell, measure func() error) error {
	server, load := second.server, second.load
	before, beside := slowCauses(l, server), make(chan error, 1)
	go func() {
		_, err := l.measure(second)
		beside <- err
	}()
	err := errors.Join(measure(), <-beside)
	for cause, count := range slowCauses(l, server) {
		l.fact(c.causesFact(server, load)+cause, count-before[cause])
	}
	return err
}

func (c comparison) causesFact(server, load string) string {
	return fmt.Sprintf("%s %s %s cause ", c.part, server, load)
}

// slowCauses adds up the nodes' counts of slow requests. A release without a slow log has none.
func slowCauses(l *lab, server string) map[string]float64 {
	counts := map[string]float64{}
	for _, addr := range l.addrs(server) {
		var log struct {
			Causes []struct {
				Cause string
				Count float64
			}
		}
		if r, err := testkit.Ask(addr, "GET", "/admin/slow", nil); err != nil || r.JSON(&log) != nil {
			continue
		}
		for _, c := range log.Causes {
			counts[c.Cause] += c.Count
		}
	}
	return counts
}

func (c comparison) causesText(l *lab, server, load string) string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(l.facts)) {
		cause, ok := strings.CutPrefix(name, c.causesFact(server, load))
		sum := 0.0
		for _, count := range l.facts[name] {
			sum += count
		}
		if ok && sum > 0 {
			texts = append(texts, cause+" "+whole(sum))
		}
	}
	return strings.Join(texts, ", ")
}

func (c comparison) reportHousekeeping(l *lab, b *strings.Builder) {
	ours := l.current() + c.suffix
	alone := l.find(c.part, ours, appending).latency
	var rows [][]string
	for _, server := range c.servers(l) {
		for _, load := range []string{appending, busy} {
			if s := l.find(c.part, server, load); s.rounds > 0 {
				rows = append(rows, []string{
					server, load, result.FormatMicros(s.latency.P50),
					result.FormatMicros(s.latency.P99), ratioText(s.latency.P99, alone.P99),
					result.FormatMicros(s.latency.P999), ratioText(s.latency.P999, alone.P999),
					c.causesText(l, server, load),
				})
			}
		}
	}
	table(b, []string{"build", "server", "p50", "p99", "ratio", "p99.9", "ratio", "requests over 10 ms"}, rows)
	s := l.find(c.part, ours, busy).latency
	targets(b, []target{
		{text: "p99, busy ÷ appends", value: ratio(s.P99, alone.P99), limit: 1.5, atMost: true, decimal: 2},
		{text: "p99.9, busy ÷ appends", value: ratio(s.P999, alone.P999), limit: 1.5, atMost: true, decimal: 2},
	})
	l.errorsNote(b, c.part)
}
