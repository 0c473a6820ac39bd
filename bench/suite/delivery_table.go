package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"ayder/bench/chart"
	"ayder/bench/result"
)

const (
	deliveryChartFile = "delivery.svg"
	busyRow           = "Ayder with housekeeping"
	twoCommitsRow     = "Ayder, `--commits-in-flight 2`"
	leastRow          = "the least wait"

	// pausedPercentMax is the share of time that the host may take before the page counts a turn as paused.
	pausedPercentMax = 2

	// keptShare of a rate counts as all of it. A turn also lasts for its last message's wait.
	keptShare = 0.97

	// A difference counts if it has the same sign in this share of the rounds, rounded up. In nine rounds, and in
	// twelve, chance does that once in 26 times.
	// The spreads cannot decide that, because they also hold the machine's drift, which the turns of a round share.
	clearRounds, ofRounds = 5, 6
)

// deliveryTable is a delivery as the page shows it. Ayder is its first row.
type deliveryTable struct {
	delivery
	Delays delays
	Rows   []deliveryRow
	Notes  []string // what a reader has to know about the rows

	coldTurns int // in which Kafka's JVM was not warm
}

type deliveryRow struct {
	Name   string
	server string
	turns  []*result.Result
}

// The indexes of the first deliveryColumns.
const (
	consumerP50 = iota
	consumerP99
	producerP50
)

// deliveryColumns are the figures that each turn has, in ms. The chart shows the first two.
var deliveryColumns = []struct {
	name string
	of   func(*result.Result) float64
}{
	{"consumer p50", func(r *result.Result) float64 { return r.Delivery.P50 / 1000 }},
	{"consumer p99", func(r *result.Result) float64 { return r.Delivery.P99 / 1000 }},
	{"producer p50", func(r *result.Result) float64 { return r.Latency.P50 / 1000 }},
	{"producer p99", func(r *result.Result) float64 { return r.Latency.P99 / 1000 }},
}

// Spreads has an element for each of deliveryColumns, in ms.
func (r deliveryRow) Spreads() (spreads []result.Spread) {
	for _, column := range deliveryColumns {
		spreads = append(spreads, result.SpreadOf(r.values(column.of)))
	}
	return spreads
}

// writesPerS are those of the busiest disk.
func (r deliveryRow) writesPerS() float64 {
	return middle(r.turns, func(turn *result.Result) float64 { return float64(turn.DiskWrites) / turn.ElapsedS })
}

// iops shows 0 as such, since a server that does not sync may write nothing during a turn.
func (r deliveryRow) iops() string {
	if r.writesPerS() == 0 {
		return "0"
	}
	return whole(r.writesPerS())
}

func (r deliveryRow) values(of func(*result.Result) float64) (values []float64) {
	for _, turn := range r.turns {
		values = append(values, of(turn))
	}
	return values
}

func stolenPercent(r *result.Result) float64 { return r.StolenPercent }

func countAbove(values []float64, limit float64) (count int) {
	for _, v := range values {
		if v > limit {
			count++
		}
	}
	return count
}

func (r deliveryRow) fellBehind() bool {
	return middle(r.turns, func(turn *result.Result) float64 { return turn.RequestsPerS / turn.RatePerS }) < keptShare
}

// Rate is the messages a second.
func (t deliveryTable) Rate() string { return whole(t.Rows[0].turns[0].RatePerS) }

// Load describes the turns that alternate.
func (t deliveryTable) Load() string {
	turns := t.Rows[0].turns
	return fmt.Sprintf("%s messages a second, in %d turns of %g s", t.Rate(), len(turns),
		float64(turns[0].Messages)/turns[0].RatePerS)
}

// ClearRounds says when a difference counts.
func (t deliveryTable) ClearRounds() string {
	rounds := len(t.Rows[0].turns)
	return fmt.Sprint((rounds*clearRounds+ofRounds-1)/ofRounds, " rounds of ", rounds)
}

// Medians are Ayder's, for the producer and for the consumer.
func (t deliveryTable) Medians() []float64 {
	s := t.Rows[0].Spreads()
	return []float64{s[producerP50].Median, s[consumerP50].Median}
}

// deliveryTables leaves out those in which Ayder was not measured.
func deliveryTables(l *lab) (tables []deliveryTable) {
	for _, d := range deliveries {
		if t := d.table(l); len(t.Rows) > 0 && t.Rows[0].Name == "Ayder" {
			tables = append(tables, t)
		}
	}
	return tables
}

func (d delivery) systems(l *lab) []deliveryRow {
	if d == overlap {
		return []deliveryRow{{Name: "Ayder", server: threePlain}, {Name: twoCommitsRow, server: threeTwoCommits}}
	}
	if d.Emulated() {
		return []deliveryRow{
			{Name: "Ayder", server: threePlain},
			{Name: "NATS", server: natsR3},
			{Name: "Kafka", server: kafkaThree},
			{Name: "unsynced NATS", server: natsR3 + unsynced},
			{Name: "unsynced Kafka", server: kafkaThree + unsynced},
		}
	}
	return []deliveryRow{
		{Name: "Ayder", server: uring},
		{Name: busyRow, server: l.current()},
		{Name: "NATS", server: nats},
		{Name: "Redis", server: redis},
		{Name: "Kafka", server: kafka},
		{Name: "the floor", server: floor},
		{Name: "unsynced NATS", server: nats + unsynced},
		{Name: "unsynced Kafka", server: kafka + unsynced},
	}
}

func (d delivery) table(l *lab) deliveryTable {
	t := deliveryTable{delivery: d, Delays: d.delays(l)}
	t.coldTurns = countAbove(l.facts[d.part+" compiler percent"], warmPercent)
	var paused []string
	for _, row := range d.systems(l) {
		row.turns = l.results(d.part, row.server, d.load)
		if len(row.turns) == 0 {
			t.Notes = append(t.Notes, "There are **no figures** for "+row.Name+".")
			continue
		}
		t.Rows = append(t.Rows, row)
		t.Notes = append(t.Notes, t.notes(l, row)...)
		if turns := countAbove(row.values(stolenPercent), pausedPercentMax); turns > 0 {
			paused = append(paused, fmt.Sprint(row.Name, " ", turns, " of ", len(row.turns)))
		}
	}
	if len(paused) > 0 {
		const format = "Turns in which the host **paused** the machine for over %d %% of the time: %s."
		t.Notes = append(t.Notes, fmt.Sprintf(format, pausedPercentMax, strings.Join(paused, ", ")))
	}
	return t
}

func (t deliveryTable) notes(l *lab, row deliveryRow) (notes []string) {
	if causes := t.causesText(l, row.server, t.load); causes != "" {
		notes = append(notes, "Slow requests of "+row.Name+": "+causes+".")
	}
	if idle := idleTasks(l, t.part); row.Name == busyRow && len(idle) > 0 {
		notes = append(notes, "Ayder's "+inWords(idle)+" **found no work**.")
	}
	if t.coldTurns > 0 && row.server == kafka+t.suffix {
		notes = append(notes, fmt.Sprintf("In %d of its turns, %s", t.coldTurns, coldJVM))
	}
	if row.fellBehind() {
		notes = append(notes, "The rate was **not kept** by "+row.Name+".")
	}
	return notes
}

// compare returns -1 if a row's wait in a column is clearly shorter than Ayder's, +1 if it is clearly longer, and
// otherwise 0. The turns of a row that has not alternated with Ayder's cannot be paired.
func (t deliveryTable) compare(row deliveryRow, column int) int {
	of := deliveryColumns[column].of
	ours, theirs := t.Rows[0].values(of), row.values(of)
	if len(theirs) != len(ours) {
		return 0
	}
	rounds := map[int]int{}
	for round := range ours {
		rounds[cmp.Compare(theirs[round], ours[round])]++
	}
	for sign, count := range rounds {
		if count*ofRounds >= len(ours)*clearRounds {
			return sign
		}
	}
	return 0
}

// Cells are a row's spreads as text, with an arrow where they clearly differ from Ayder's. Two more are of all turns
// together, and show what a median hides. The zones have too few messages for a p99.9, and disks of their own instead.
func (t deliveryTable) Cells(row deliveryRow) (cells []string, err error) {
	for i, s := range row.Spreads() {
		arrow := map[int]string{-1: "↓", +1: "↑"}[t.compare(row, i)]
		cells = append(cells, fmt.Sprintf("%s%s (%s–%s)", number(s.Median), arrow, number(s.Low), number(s.High)))
	}
	all, err := result.MergeDeliveries(row.turns)
	if t.Emulated() {
		return append(cells, number(all.Max/1000), row.iops()), err
	}
	if !all.Supports(0.999) {
		all.P999 = 0
	}
	return append(cells, number(all.P999/1000), number(all.Max/1000)), err
}

// FewerWrites names the systems that need fewer IOPS than ours.
func (t deliveryTable) FewerWrites() string {
	var names []string
	for _, row := range t.Rows {
		if math.Round(row.writesPerS()) < math.Round(t.Rows[0].writesPerS()) {
			names = append(names, row.Name)
		}
	}
	return inWords(names)
}

// Shorter names the systems whose waits are clearly below ours, each with those columns.
func (t deliveryTable) Shorter() string {
	var texts []string
	for _, row := range t.Rows {
		var columns []string
		for i, column := range deliveryColumns {
			if t.compare(row, i) < 0 {
				columns = append(columns, column.name)
			}
		}
		if len(columns) == len(deliveryColumns) {
			columns = []string{"every p50 and p99"}
		}
		if len(columns) > 0 {
			texts = append(texts, row.Name+" ("+strings.Join(columns, ", ")+")")
		}
	}
	return inWords(texts)
}

// deliveryChart has room for the first two tables. It is nil for a run without deliveries.
func deliveryChart(l *lab) []byte {
	var panels []chart.Panel
	tables := deliveryTables(l)
	for _, t := range tables[:min(len(tables), 2)] {
		panel := chart.Panel{Title: t.Name + ", " + t.Rate() + " a second"}
		if t.Emulated() {
			panel.Title += ", emulated"
		}
		if ms := t.Delays.Least(); ms > 0 {
			panel.Rows = []chart.Row{{Name: leastRow, Spreads: []result.Spread{{Low: ms, Median: ms, High: ms}}}}
		}
		for _, row := range t.Rows {
			panel.Rows = append(panel.Rows, chart.Row{Name: row.Name, Spreads: row.Spreads()[:2]})
		}
		panels = append(panels, panel)
	}
	if len(panels) == 0 {
		return nil
	}
	const title = "From producer to consumer, synced to disk unless called unsynced"
	return []byte(chart.Spreads(title, []string{"p50", "p99"}, panels))
}

// report has what the page leaves out.
func (d delivery) report(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, row := range d.table(l).Rows {
		s := l.find(d.part, row.server, d.load)
		p99s := row.values(deliveryColumns[consumerP99].of)
		rows = append(rows, []string{
			row.Name, fmt.Sprint(s.rounds),
			number(middle(row.turns, func(r *result.Result) float64 { return r.Delivery.P90 / 1000 })),
			number(slices.Min(p99s)), number(slices.Max(p99s)),
			number(middle(row.turns, func(r *result.Result) float64 { return r.SendLag.P50 / 1000 })),
			whole(s.totalCPU()), whole(s.clientCPU), fmt.Sprintf("%.1f %%", middle(row.turns, stolenPercent)),
		})
	}
	table(b, []string{
		d.Name + ", ms", "turns", "consumer p90", "best p99", "worst p99", "sent late, p50", "CPU of all nodes",
		"of the producer", "paused",
	}, rows)
}
