package main

import (
	"fmt"
	"slices"
	"strings"

	"ayder/bench/peers"
)

const (
	iggySynced   = "iggy synced"
	iggyDefaults = "iggy defaults (no sync)"
)

const iggyAbout = "64-byte messages to one partition, closed loop, sent by `ayder-bench` in Iggy's binary TCP " +
	"protocol. With its **defaults** Iggy answers from memory. **Synced** sets `enforce_fsync` and " +
	"`messages_required_to_save = 1`: each request syncs the messages and then the index. " +
	"CPU is µs of the server per request, of the client in brackets."

var iggyServers = []string{uring, iggySynced, iggyDefaults}

// runIggy gives each server fresh data in every round, because an unsynced Iggy leaves many dirty pages.
func runIggy(l *lab) error {
	if l.iggy == "" {
		fmt.Fprintln(l.log, "iggy is not here and is left out")
		return nil
	}
	l.printed["iggy"] = firstLine(output(l.iggy, "--version"))
	for round := range l.rounds {
		for _, server := range iggyServers {
			if err := l.writeDirtyPages(); err != nil {
				return err
			}
			measure := func() error { return l.measureWhenIdle("iggy", iggyCells(server), round) }
			if err := l.withFresh(server, measure); err != nil {
				return err
			}
		}
	}
	return nil
}

func iggyCells(server string) []cell {
	cells := brokerCells(server)
	for i, c := range cells {
		if server != uring {
			cells[i].args = slices.Concat(c.args, []string{"-target", "iggy", "-token", peers.IggyToken})
		}
	}
	return cells
}

func reportIggy(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, ours := range brokerCells(uring) {
		for _, server := range iggyServers {
			if s := l.find("iggy", server, ours.load); s.rounds > 0 {
				rows = append(rows, brokerRow(ours.load, server, s, l.find("iggy", uring, ours.load)))
			}
		}
	}
	if len(rows) == 0 {
		b.WriteString("Iggy was not measured.\n\n")
		return
	}
	fmt.Fprintf(b, "Version: %s.\n\n", l.printed["iggy"])
	table(b, brokerHeading, rows)
	l.errorsNote(b, "iggy")
}
