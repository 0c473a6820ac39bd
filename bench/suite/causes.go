package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ayder/test/testkit"
)

// noteCauses keeps the causes of a server's slow requests until end is called.
func (c comparison) noteCauses(l *lab, server, load string) (end func()) {
	return l.noteIncrease(c.causesFact(server, load), func() map[string]float64 { return slowCauses(l, server) })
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
		r, err := testkit.Ask(addr, "GET", "/admin/slow", nil)
		if err != nil || r.JSON(&log) != nil {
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
		if sum := l.sum(name); ok && sum > 0 {
			texts = append(texts, cause+" "+whole(sum))
		}
	}
	return strings.Join(texts, ", ")
}
