package main

import (
	"strconv"
	"strings"
)

const (
	natsSynced   = "NATS, fsync on"
	natsDefaults = "NATS, defaults (no fsync)"
)

// system is a server with its name on the page.
type system struct{ name, server string }

// writeComparisons are the parts that send single writes to several systems. Ayder is the first of each.
var writeComparisons = []struct {
	part, nodes string
	systems     []system
}{
	{"produce", "one node", []system{
		{"Ayder", uring},
		{"minimal C server", floor},
		{"Redis, fsync on", redis},
		{natsSynced, nats},
		{natsDefaults, nats + unsynced},
	}},
	{"cluster", "three nodes", []system{
		{"Ayder", threePlain},
		{"minimal C server", floorThree},
		{natsSynced, natsR3},
		{natsDefaults, natsR3 + unsynced},
	}},
}

func reportPeers(l *lab, b *strings.Builder) {
	for _, c := range writeComparisons {
		row := func(name, server, client string) []string {
			cells := []string{name}
			for _, n := range produceConnections {
				s := l.find(c.part, server, closedLoad(client, n))
				cells = append(cells, withUnit(perSecond(s.requestsPerS),
					" ("+perSecond(s.slowestPerS)+" to "+perSecond(s.fastestPerS)+")"+s.dagger))
			}
			return cells
		}
		var rows [][]string
		for i, s := range c.systems {
			rows = append(rows, row(s.name, s.server, benchClient))
			if i == 0 {
				rows = append(rows, row(s.name+", with `wrk`", s.server, wrkClient))
			}
		}
		table(b, []string{"writes/s, " + c.nodes, connections(1), connections(64), connections(400)}, rows)
	}
}

func connections(n int) string {
	if n == 1 {
		return "1 connection"
	}
	return strconv.Itoa(n) + " connections"
}
