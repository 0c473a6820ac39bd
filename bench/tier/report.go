package main

import (
	"fmt"
	"strings"

	"ayder/bench/result"
)

var shown = []string{
	rate, p50, p99, p999, turnP50, turnP99, turnLag, underLoad, cpu, cpuShare, peak, files, fileSize, fileShare,
}

// print writes a Markdown table with these columns, and one for each ratio of medians to the first.
func (c *config) print(store string, columns, figures []string) {
	head := []string{fmt.Sprintf("%d × %v, %d events a request, %s", c.rounds, c.turn, c.batch, store)}
	head = append(head, columns...)
	for _, name := range columns[1:] {
		head = append(head, name+" / "+columns[0])
	}
	fmt.Fprintf(c.out, "| %s |\n|%s\n", strings.Join(head, " | "), strings.Repeat("---|", len(head)))
	for _, figure := range figures {
		cells := []string{figure}
		for _, name := range columns {
			cells = append(cells, list(c.facts[fact(figure, name)]))
		}
		for _, name := range columns[1:] {
			cells = append(cells, ratio(c.facts[fact(figure, name)], c.facts[fact(figure, columns[0])]))
		}
		fmt.Fprintf(c.out, "| %s |\n", strings.Join(cells, " | "))
	}
}

func list(values []float64) string {
	var texts []string
	for _, v := range values {
		texts = append(texts, strings.TrimSuffix(fmt.Sprintf("%.1f", v), ".0"))
	}
	return strings.Join(texts, ", ")
}

func ratio(values, base []float64) string {
	if len(values) == 0 || len(base) == 0 || result.Median(base) == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f", result.Median(values)/result.Median(base))
}
