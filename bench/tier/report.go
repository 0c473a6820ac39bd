package main

import (
	"fmt"
	"strings"

	"ayder/bench/result"
)

var shown = []string{
	rate, p50, p99, p999, turnP50, turnP99, turnLag, underLoad, cpu, cpuShare, peak, files, fileSize, fileShare,
}

// print writes a Markdown table with a column for each server, and one for each ratio of medians to the first server.
func (c *config) print(servers []*server) {
	head := []string{fmt.Sprintf("%d × %v, %d events a request, %s", c.rounds, c.turn, c.batch, c.store)}
	for _, s := range servers {
		head = append(head, s.name)
	}
	for _, s := range servers[1:] {
		head = append(head, s.name+" / "+servers[0].name)
	}
	fmt.Fprintf(c.out, "| %s |\n|%s\n", strings.Join(head, " | "), strings.Repeat("---|", len(head)))
	for _, figure := range shown {
		cells := []string{figure}
		for _, s := range servers {
			cells = append(cells, list(c.facts[s.fact(figure)]))
		}
		for _, s := range servers[1:] {
			cells = append(cells, ratio(c.facts[s.fact(figure)], c.facts[servers[0].fact(figure)]))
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
	if len(values) == 0 || len(base) == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f", result.Median(values)/result.Median(base))
}
