package main

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ayder/bench/chart"
	"ayder/bench/result"
	"ayder/internal/hgrm"
)

// Each server has one unbroken turn. In slices it would do its housekeeping during the others' turns, and disturb them.

const (
	latencyAbout = "Synced messages of 1 KiB by the clock, on 64 connections to three partitions, each with an " +
		"idempotency key. The server remembers a million such keys, keeps 32 MiB of two of the partitions, " +
		"compresses after 20 s, has a continuous backup on the same disk, and is scraped every 15 s. A tenth as many " +
		"messages again go unmeasured to a compacted topic, under 10,000 keys. *Paused* is the share of the cores' " +
		"time that the host took. The messages are all alike, so they compress well."
	peersAbout = "The same messages by the clock, to one partition or stream of servers that do nothing else."
)

const (
	latencyLoad = "by the clock"

	// A million writes have ten beyond p99.999. With a few to spare, a failed one does not cost that percentile.
	ourWrites, theirWrites = 1_001_000, 100_100

	// Writes a second. Above them, the host of the machine that the page is measured on begins to pause it.
	oneNodeRate, threeNodesRate = 2000, 1000

	// pausedPercentMax is the share of time that the host may take before the page warns of a row.
	pausedPercentMax = 2

	// Warm-ups, in multiples of the usual one. Kafka has yet to compile the paths of a broker that is often idle, and
	// gets some tries for that.
	latencyWarmups      = 10
	kafkaLatencyWarmups = 40
	kafkaLatencyTries   = 3
)

func latencyParts() []part {
	one, three := comparison{"latency", ""}, comparison{"latency3", timesThree}
	peers := func(name, title string, servers ...string) part {
		run := func(l *lab) error { return runPeersLatency(l, name, servers) }
		return part{name, title, peersAbout, run, comparison{part: name}.reportLatency}
	}
	return []part{
		{one.part, "Latency, one node", latencyAbout, one.runLatency, one.reportLatency},
		peers("peers", "Latency of others, one node", floor, nats, redis),
		{three.part, "Latency, three nodes", latencyAbout, three.runLatency, three.reportLatency},
		peers("peers3", "Latency of others, three nodes", floorThree, natsR3),
	}
}

// rateOf gives NATS and Kafka half the rate, because they sync each write on its own. At the whole, one node of theirs
// is nearly saturated, and three use so much CPU that the host pauses the machine.
func rateOf(server string) int {
	switch {
	case server == nats || server == kafka:
		return oneNodeRate / 2
	case server == natsR3 || server == kafkaThree:
		return threeNodesRate / 2
	case strings.HasSuffix(server, timesThree):
		return threeNodesRate
	}
	return oneNodeRate
}

// fixedCell is so many writes at a rate. Further arguments override the usual ones.
func (l *lab) fixedCell(server string, rate, writes int, more ...string) cell {
	args := words("-size", kib, "-rate", rate, "-n", max(writes/l.shrink, 1), "-warmup", latencyWarmups*l.warmup)
	return cell{server, latencyLoad, slices.Concat(closedCell(server, benchClient, 64).args, args, more)}
}

// measureLatency keeps the whole distribution.
func (l *lab) measureLatency(partName string, c cell) error {
	file := filepath.Join(l.work, "latency.hgrm")
	c.args = append(c.args, "-hgrm", file)
	if err := l.measureAndRecord(partName, c, 0); err != nil {
		return err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	l.runs[len(l.runs)-1].Result.Distribution, err = hgrm.Read(bytes.NewReader(text))
	return err
}

func (c comparison) runLatency(l *lab) error {
	server := l.current() + c.suffix
	rate := rateOf(server)
	measured := l.fixedCell(server, rate, ourWrites, "-partitions", "3", "-idempotent")
	keyed := l.fixedCell(server, rate/10, ourWrites/10, "-topic", "state", "-spread", "keys", "-keys", "10000")
	return withBusy(l, server, func() error {
		if err := l.awaitIdleFiles(l.dirs[server]); err != nil {
			return err
		}
		before := housekeepingCounts(l, server)
		err := c.besideLoad(l, keyed, func() error { return l.measureLatency(c.part, measured) })
		for name, count := range housekeepingCounts(l, server) {
			l.fact(c.part+name, count-before[name])
		}
		return err
	})
}

// housekeepingCounts adds up the bytes of the nodes' messages, those that their tasks have moved, and the scans of
// compaction, which moves none if it finds its messages in memory.
func housekeepingCounts(l *lab, server string) map[string]float64 {
	counts, nodes := map[string]float64{}, float64(len(l.addrs(server)))
	for _, addr := range l.addrs(server) {
		metrics, _ := scrape(addr) // a task without a figure counts as idle, and the page says so
		counts[" scans"] += metrics["ayder_cleaner_scans_total"]
		counts[" message bytes"] += metrics["ayder_appended_bytes_total"] * nodes // only the leader counts them
		for name, count := range metrics {
			if task, ok := strings.CutPrefix(name, `ayder_housekeeping_bytes_total{task="`); ok {
				counts[" task "+strings.TrimSuffix(task, `"}`)] += count
			}
		}
	}
	return counts
}

// idleTasks names the housekeeping that was switched on, but found nothing to do during a part.
func idleTasks(l *lab, partName string) (idle []string) {
	moved := func(task string) float64 { return l.median(partName + " task " + task) }
	if moved("delete")+moved("rewrite") == 0 {
		idle = append(idle, "retention")
	}
	if l.median(partName+" scans") == 0 {
		idle = append(idle, "compaction")
	}
	for _, task := range []string{"compression", "backup"} {
		if moved(task) == 0 {
			idle = append(idle, task)
		}
	}
	return idle
}

func runPeersLatency(l *lab, partName string, servers []string) (err error) {
	for _, server := range servers {
		err = errors.Join(err, l.withFresh(server, func() error {
			if err := errors.Join(l.writeDirtyPages(), l.awaitIdleFiles(l.dirs[server])); err != nil {
				return err
			}
			return l.measureLatency(partName, l.fixedCell(server, rateOf(server), theirWrites))
		}))
	}
	return err
}

// measureKafkaLatency is for a broker that the rounds of throughput have warmed up. Its topic is new, and has no
// retention to do.
func measureKafkaLatency(l *lab, partName, server string) error {
	topic := []string{"-topic", "latency", "-kafka-config", "flush.messages=1"}
	warmup := l.fixedCell(server, rateOf(server), 1, topic...)
	warmup.args = append(warmup.args, words("-warmup", kafkaLatencyWarmups*l.warmup)...)
	for range kafkaLatencyTries {
		percent, err := compilerPercent(l.groups[server], func() error {
			_, err := l.measure(warmup)
			return err
		})
		if err != nil {
			return err
		}
		if percent <= warmPercent {
			break
		}
	}
	percent, err := compilerPercent(l.groups[server], func() error {
		return l.measureLatency(partName, l.fixedCell(server, rateOf(server), theirWrites, topic...))
	})
	l.fact(partName+" latency compiler percent", percent)
	return err
}

func (c comparison) reportLatency(l *lab, b *strings.Builder) {
	latencyTable(l, b, c.part)
	if causes := c.causesText(l, l.current()+c.suffix, latencyLoad); causes != "" {
		fmt.Fprintf(b, "Requests over 10 ms, by the slow log's causes: %s.\n\n", causes)
	}
	var tasks []string
	moved := 0.0
	for _, name := range slices.Sorted(maps.Keys(l.facts)) {
		if task, ok := strings.CutPrefix(name, c.part+" task "); ok {
			tasks = append(tasks, fmt.Sprintf("%s %.0f", task, l.median(name)/mib))
			moved += l.median(name)
		}
	}
	if len(tasks) > 0 {
		fmt.Fprintf(b, "MiB that housekeeping read, wrote or freed on all nodes: %s. ", strings.Join(tasks, ", "))
		fmt.Fprintf(b, "Scans of the compacted topic: %.0f.\n\n", l.median(c.part+" scans"))
	}
	if sent := l.median(c.part + " message bytes"); sent > 0 {
		const text = "bytes that housekeeping moves for each byte of messages"
		targets(b, []target{{text: text, value: moved / sent, limit: 4, atMost: true, decimal: 2}})
	}
	l.errorsNote(b, c.part)
}

func latencyTable(l *lab, b *strings.Builder, partName string) {
	var rows [][]string
	for _, s := range l.runs {
		if s.Part != partName || s.Load != latencyLoad {
			continue
		}
		r := s.Result
		row := []string{s.Server, whole(r.RatePerS), whole(float64(r.Latency.Count))}
		for _, micros := range r.Latency.Supported() {
			row = append(row, number(micros/1000))
		}
		late := missing
		if r.SendLag != nil {
			late = number(r.SendLag.P99 / 1000)
		}
		rows = append(rows, append(row, late, fmt.Sprintf("%.1f %%", r.StolenPercent)))
	}
	if len(rows) > 0 {
		table(b, slices.Concat([]string{"latency, ms", "rate", "writes"}, result.Columns,
			[]string{"sent late, p99", "paused"}), rows)
	}
}

// latencySetup is one node or three, as the page shows it. Ayder is its first row.
type latencySetup struct {
	Nodes, Chart string
	Rows         []latencyRow
	Notes        []string // what a reader has to know about the rows
}

type latencyRow struct {
	Name string
	*result.Result
}

// pageColumns are those of result.Columns that the page shows.
var pageColumns = []int{0, 2, 3, 4, 5, 6}

// Figures are the row's cells on the page, in µs. One with too few samples is 0.
func (r latencyRow) Figures() (figures []float64) {
	supported := r.Latency.Supported()
	for _, column := range pageColumns {
		figures = append(figures, supported[column])
	}
	return figures
}

// Writes is a float for the template's functions.
func (r latencyRow) Writes() float64 { return float64(r.Latency.Count) }

// measuredSetups leaves out one in which Ayder was not measured.
func measuredSetups(l *lab) (setups []latencySetup) {
	for _, of := range []struct{ nodes, suffix, three, nats string }{
		{"one node", "", "", nats},
		{"three nodes", "3", timesThree, natsR3},
	} {
		s := latencySetup{Nodes: of.nodes, Chart: "latency" + of.suffix + ".svg"}
		if !s.add(l, "Ayder", l.current()+of.three) {
			continue
		}
		ours := comparison{"latency" + of.suffix, of.three}
		if causes := ours.causesText(l, l.current()+of.three, latencyLoad); causes != "" {
			const intro = "Requests that spent over 10 ms in Ayder, by [cause](docs/guide/latency.md#causes): "
			s.Notes = append(s.Notes, intro+causes+".", "Others waited in the client behind them.")
		}
		if idle := idleTasks(l, ours.part); len(idle) > 0 {
			s.Notes = append(s.Notes, "Ayder's "+inWords(idle)+" **found no work**.")
		}
		s.add(l, "the floor", floor+of.three)
		s.add(l, "NATS", of.nats)
		if s.add(l, "Kafka", kafka+of.three) && !l.warm("kafka"+of.suffix+" latency") {
			share := l.median("kafka" + of.suffix + " latency compiler percent")
			s.Notes = append(s.Notes, coldJVM,
				fmt.Sprintf("Its compilers took %.1f %% of its CPU time; %d %% counts as warm.", share, warmPercent))
		}
		s.add(l, "Redis", redis+of.three)
		s.noteRows()
		setups = append(setups, s)
	}
	return setups
}

// add appends a server's row, and reports whether the run has one.
func (s *latencySetup) add(l *lab, name, server string) bool {
	i := slices.IndexFunc(l.runs, func(r sample) bool { return r.Server == server && r.Load == latencyLoad })
	if i < 0 {
		return false
	}
	s.Rows = append(s.Rows, latencyRow{name, l.runs[i].Result})
	return true
}

func (s *latencySetup) noteRows() {
	note := func(format string, applies func(latencyRow) bool) {
		var names []string
		for _, row := range s.Rows {
			if applies(row) {
				names = append(names, row.Name)
			}
		}
		if len(names) > 0 {
			s.Notes = append(s.Notes, fmt.Sprintf(format, inWords(names)))
		}
	}
	note("The rate is lower for %s, to saturate neither them nor the machine.",
		func(r latencyRow) bool { return r.RatePerS < s.Rows[0].RatePerS })
	note("The machine was **often paused** for %s.",
		func(r latencyRow) bool { return r.StolenPercent > pausedPercentMax })
	note("The rate was **not kept** by %s.", func(r latencyRow) bool { return r.RequestsPerS < 0.99*r.RatePerS })
	note("The leader of %s **changed**.", func(r latencyRow) bool { return r.LeaderMoved })
}

// lowerLatencies names the others whose latency is below ours, each with the percentiles at which it is.
func (s latencySetup) lowerLatencies() string {
	var texts []string
	ours := s.Rows[0].Figures()
	for _, row := range s.Rows[1:] {
		var columns []string
		for i, theirs := range row.Figures()[:len(ours)-1] { // a longer run has a larger maximum
			if ratio(ours[i], theirs) > 1 && number(ours[i]/1000) != number(theirs/1000) {
				columns = append(columns, result.Columns[pageColumns[i]])
			}
		}
		if len(columns) > 0 {
			texts = append(texts, row.Name+" ("+strings.Join(columns, ", ")+")")
		}
	}
	return inWords(texts)
}

// latencyCharts are the page's pictures, by name.
func latencyCharts(l *lab) map[string][]byte {
	files := map[string][]byte{}
	for _, s := range measuredSetups(l) {
		var lines []chart.Line
		for _, row := range s.Rows {
			name := row.Name + ", " + whole(row.RatePerS) + "/s"
			lines = append(lines, chart.Line{Name: name, Points: row.supportedPoints()})
		}
		files[s.Chart] = []byte(chart.SVG("Latency of a synced write, "+s.Nodes, lines, false))
	}
	return files
}

// supportedPoints end at the last percentile that the table shows.
func (r latencyRow) supportedPoints() (points []hgrm.Point) {
	var last hgrm.Point
	for i, fraction := range result.Fractions {
		if r.Latency.Supports(fraction) {
			last = hgrm.Point{Value: r.Latency.Row()[i] / 1000, Percentile: fraction}
		}
	}
	for _, p := range r.Distribution {
		if p.Percentile < last.Percentile {
			points = append(points, p)
		}
	}
	return append(points, last)
}
