package main

import (
	"errors"
	"os"
	"strings"

	"ayder/bench/result"
)

const shapesAbout = "JSON events through one node on the machine's own disk. CPU is µs per message, without the " +
	"JIT compilers. Disk and network are bytes per byte of payload."

const (
	shapesPart      = "shapes"
	shapesDurations = 3
)

// shapes with many partitions come last, because their topics stay.
var shapes = []struct{ name, args string }{
	{"20,000/s", "-rate 20000 -clients 4"},
	{"200/s to 50 groups", "-rate 200 -groups 50"},
	{"flat out, no keys", "-keyed=false -zstd"},
	{"flat out, 100 partitions, a header", "-partitions 100 -clients 4 -traced"},
	{"2,000/s, 50 clients, 100 partitions", "-rate 2000 -partitions 100 -clients 50"},
	{"2,000/s, 60 topics of 8 partitions", "-rate 2000 -topics 60 -partitions 8 -clients 4"},
}

// shapeCosts are the figures of which less is better.
var shapeCosts = []struct {
	name string
	of   func(*result.Result) float64
}{
	{"server CPU", func(r *result.Result) float64 {
		return r.Server.CPU.PerMillionS - 1e6*ratio(r.CompilerS, float64(r.Requests))
	}},
	{"client CPU", func(r *result.Result) float64 { return r.ClientCPU.PerMillionS }},
	{"disk", func(r *result.Result) float64 { return perByte(r.Server.WrittenBytes, r) }},
	{"network in", func(r *result.Result) float64 { return perByte(r.BytesSent, r) }},
	{"network out", func(r *result.Result) float64 { return perByte(r.BytesRecv, r) }},
}

func runShapes(l *lab) error {
	t, err := startTraffic(l, shapesPart, func() (string, error) { return os.MkdirTemp(l.work, shapesPart) })
	if err != nil {
		return err
	}
	for _, shape := range shapes {
		for round := range l.rounds {
			for _, system := range trafficSystems {
				err = errors.Join(err, t.turn(system, shape.name, shape.args, round, shapesDurations*l.duration))
			}
		}
	}
	return errors.Join(err, t.kill())
}

func reportShapes(l *lab, b *strings.Builder) {
	heading := []string{"workload", "system", "delivered/s"}
	for _, cost := range shapeCosts {
		heading = append(heading, cost.name)
	}
	var rows [][]string
	for _, shape := range shapes {
		title := shape.name
		for _, system := range trafficSystems {
			s, rounds := l.find(shapesPart, system, shape.name), l.results(shapesPart, system, shape.name)
			row := []string{title, system + s.dagger, whole(s.messagesPerS)}
			if isCompiling(rounds) {
				row[1] += " (JIT busy)"
			}
			for _, cost := range shapeCosts {
				row = append(row, number(middle(rounds, cost.of)))
			}
			rows, title = append(rows, row), ""
		}
	}
	table(b, heading, rows)
}
