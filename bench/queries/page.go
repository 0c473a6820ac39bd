package main

import (
	_ "embed"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"ayder/bench/result"
)

//go:embed page.tmpl
var pageText string

// head begins a table. The ratio follows the two columns that it compares.
func (c *comparison) head() string {
	names := []string{"Statement", "Rows"}
	for _, who := range c.contenders {
		names = append(names, who.name)
	}
	if c.python != "" {
		names = slices.Insert(names, 4, "Ratio")
	}
	return fmt.Sprintf("| %s |\n|---|%s\n", strings.Join(names, " | "), strings.Repeat("--:|", len(names)-1))
}

func (c *comparison) line(o outcome) string {
	return fmt.Sprintf("| `%s`: %s | %d | %s |\n", o.name, o.title, o.rows, c.figures(o.ms))
}

func (c *comparison) figures(ms map[string]float64) string {
	var cells []string
	for _, who := range c.contenders {
		cells = append(cells, strconv.FormatFloat(ms[who.name], 'f', bit(ms[who.name] < 10), 64))
	}
	if c.python != "" {
		cells = slices.Insert(cells, 2, fmt.Sprintf("%.2f", ms[variants[0].name]/ms[duckDBName]))
	}
	return strings.Join(cells, " | ")
}

func (c *comparison) meanLine(all []outcome) string {
	mean := map[string]float64{}
	for _, who := range c.contenders {
		var logs float64
		for _, o := range all {
			logs += math.Log(o.ms[who.name])
		}
		mean[who.name] = math.Exp(logs / float64(len(all)))
	}
	return fmt.Sprintf("| **Geometric mean** | | %s |\n", c.figures(mean))
}

func (c *comparison) table(tuned bool) string {
	set := slices.DeleteFunc(slices.Clone(c.outcomes), func(o outcome) bool { return o.tuned != tuned })
	if len(set) == 0 {
		return "None were run.\n"
	}
	text := c.head()
	for _, o := range set {
		text += c.line(o)
	}
	return text + c.meanLine(set)
}

func (c *comparison) writePage() error {
	if c.page == "" {
		return nil
	}
	origin := result.Origin(c.ayder, "DuckDB "+c.duckDB)
	page := strings.NewReplacer(
		"{origin}", origin, "{tuned}", c.table(true), "{untuned}", c.table(false), "{rounds}", strconv.Itoa(c.rounds),
		"{clicks}", result.WithCommas(clickCount/c.shrink), "{bytes}", strconv.Itoa(c.clickBytes),
		"{payments}", result.WithCommas(clickCount/c.shrink/payEvery),
	).Replace(pageText)
	return os.WriteFile(c.page, []byte(page), 0o644)
}
