package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ayder/bench/chart"
	"ayder/bench/result"
)

const (
	deliveryChartFile = "delivery.svg"
	busyRow           = "Ayder with housekeeping"

	// pausedPercentMax is the share of time that the host may take before the page counts a turn as paused.
	pausedPercentMax = 2

	// A difference counts if it has the same sign in so many of twelve rounds, which chance does once in 26 times.
	// The spreads cannot decide that, because they also hold the machine's drift, which the turns of a round share.
	clearRounds, ofRounds = 10, 12
)

// deliveryTable is one node or three, as the page shows it. Ayder is its first row.
type deliveryTable struct {
	Nodes string
	Rows  []deliveryRow
	Notes []string // what a reader has to know about the rows
}

type deliveryRow struct {
	Name   string
	server string
	turns  []*result.Result
}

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

// Tail is the consumer's p99.9 and longest wait in all turns together, in µs. They show what a median of turns hides.
func (r deliveryRow) Tail() ([]float64, error) {
	all, err := result.MergeDeliveries(r.turns)
	if !all.Supports(0.999) {
		all.P999 = 0
	}
	return []float64{all.P999, all.Max}, err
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
	return middle(r.turns, func(turn *result.Result) float64 { return turn.RequestsPerS / turn.RatePerS }) < 0.99
}

// Rate is the messages a second.
func (t deliveryTable) Rate() string { return whole(t.Rows[0].turns[0].RatePerS) }

// Load describes the turns that alternate.
func (t deliveryTable) Load() string {
	turns := t.Rows[0].turns
	return fmt.Sprintf("%s messages a second, in %d turns of %g s", t.Rate(), len(turns),
		float64(turns[0].Messages)/turns[0].RatePerS)
}

// deliveryTables leaves out a part in which Ayder was not measured.
func deliveryTables(l *lab) (tables []deliveryTable) {
	for _, d := range deliveries {
		if t := d.table(l); len(t.Rows) > 0 && t.Rows[0].server == d.ayder {
			tables = append(tables, t)
		}
	}
	return tables
}

func (d deliveryPart) table(l *lab) deliveryTable {
	t := deliveryTable{Nodes: d.nodes}
	var paused []string
	for _, row := range []deliveryRow{
		{Name: "Ayder", server: d.ayder},
		{Name: busyRow, server: d.busyServer(l)},
		{Name: "NATS", server: d.nats},
		{Name: "Redis", server: d.redis},
		{Name: "Kafka", server: kafka + d.suffix},
		{Name: "the floor", server: floor + d.suffix},
		{Name: "unsynced NATS", server: d.nats + unsynced},
	} {
		if row.server == "" {
			continue
		}
		row.turns = l.results(d.part, row.server, deliveryLoad)
		if len(row.turns) == 0 {
			t.Notes = append(t.Notes, "There are **no figures** for "+row.Name+".")
			continue
		}
		t.Rows = append(t.Rows, row)
		t.Notes = append(t.Notes, d.notes(l, row)...)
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

// serverNotes name work that a peer does and Ayder does not.
var serverNotes = map[string]string{
	natsR3: "NATS also replicates and syncs its consumer's state for each message; with that state in memory, it " +
		"delivers sooner.",
	kafkaThree: "Kafka waits for all three replicas, and the others for two.",
}

func (d deliveryPart) notes(l *lab, row deliveryRow) (notes []string) {
	if causes := d.causesText(l, row.server, deliveryLoad); causes != "" {
		notes = append(notes, "Slow requests of "+row.Name+": "+causes+".")
	}
	if idle := idleTasks(l, d.part); row.Name == busyRow && len(idle) > 0 {
		notes = append(notes, "Ayder's "+inWords(idle)+" **found no work**.")
	}
	if note := serverNotes[row.server]; note != "" {
		notes = append(notes, note)
	}
	if cold := countAbove(l.facts[d.part+" compiler percent"], warmPercent); cold > 0 && row.server == kafka+d.suffix {
		notes = append(notes, fmt.Sprintf("In %d of its turns, %s", cold, coldJVM))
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

// Cells are a row's spreads as text, with an arrow where they clearly differ from Ayder's.
func (t deliveryTable) Cells(row deliveryRow) (cells []string) {
	for i, s := range row.Spreads() {
		arrow := map[int]string{-1: "↓", +1: "↑"}[t.compare(row, i)]
		cells = append(cells, fmt.Sprintf("%s%s (%s–%s)", number(s.Median), arrow, number(s.Low), number(s.High)))
	}
	return cells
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

// deliveryChart is nil for a run without deliveries.
func deliveryChart(l *lab) []byte {
	var panels []chart.Panel
	for _, t := range deliveryTables(l) {
		panel := chart.Panel{Title: t.Nodes + ", " + t.Rate() + " a second"}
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
func (d deliveryPart) report(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, row := range d.table(l).Rows {
		s := l.find(d.part, row.server, deliveryLoad)
		p99s := row.values(deliveryColumns[1].of)
		rows = append(rows, []string{
			row.Name, fmt.Sprint(s.rounds),
			number(middle(row.turns, func(r *result.Result) float64 { return r.Delivery.P90 / 1000 })),
			number(slices.Min(p99s)), number(slices.Max(p99s)),
			number(middle(row.turns, func(r *result.Result) float64 { return r.SendLag.P50 / 1000 })),
			whole(s.totalCPU()), whole(s.clientCPU), fmt.Sprintf("%.1f %%", middle(row.turns, stolenPercent)),
		})
	}
	table(b, []string{
		"consumer, ms", "turns", "p90", "best p99", "worst p99", "sent late, p50", "CPU of all nodes",
		"of the producer", "paused",
	}, rows)
	warmNote(l, b, d.part)
	reportMovedBytes(l, b, d.part)
}
