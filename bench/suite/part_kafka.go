package main

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/bench/peers"
	"ayder/bench/procfs"
	"ayder/bench/result"
)

const (
	kafkaAbout = "64-byte messages to one partition, closed loop, sent by `ayder-bench`. Kafka runs in KRaft mode " +
		"and is asked for `acks=all`. With its **defaults** it answers without syncing. **Synced** is a topic with " +
		"`flush.messages=1`, which syncs each request on its own. Ayder syncs in every row. Kafka's own producers " +
		"collect messages into batches, so the last rows have batches. CPU is µs of the server per request, of the " +
		"client in brackets."
	kafka3About = "The same with three nodes and three replicas. `acks=all` waits for every replica that is in " +
		"sync, normally all three; ayder waits for two disks of three. CPU is the leader's + a follower's."
)

// What ends the names of Kafka's loads.
const (
	kafkaSynced   = ", synced"
	kafkaDefaults = ", defaults (no sync)"
)

// warmPercent is the share of a warm JVM's processor time that its compilers may still take.
const warmPercent = 3

// kafkaMatch measures a server of ours beside Kafka. It is a part of its own because the JVMs must run through all
// rounds to stay warm, and would disturb the other peers.
type kafkaMatch struct{ part, ours, theirs string }

var (
	kafkaAlone   = kafkaMatch{"kafka", uring, kafka}
	kafkaCluster = kafkaMatch{"kafka3", threePlain, kafkaThree}
)

// brokerCells are the loads under which another broker is compared with ours.
func brokerCells(server string) (cells []cell) {
	for _, n := range produceConnections {
		cells = append(cells, closedCell(server, benchClient, n))
	}
	return append(cells, cell{server, "16, batches of 100", strings.Fields("-c 16 -workload ndjson -lines 100")})
}

// theirCells are the same load on Kafka's two topics.
func (m kafkaMatch) theirCells(ours cell) []cell {
	synced := []string{"-topic", "synced", "-kafka-config", "flush.messages=1"}
	return []cell{
		{m.theirs, ours.load + kafkaSynced, slices.Concat(ours.args, synced)},
		{m.theirs, ours.load + kafkaDefaults, ours.args},
	}
}

func (m kafkaMatch) run(l *lab) error {
	return l.withFresh(m.theirs, func() error {
		err := l.withFresh(m.ours, func() error { return m.measure(l) })
		// Asked to stop, the last broker would wait minutes for controllers that are gone.
		return errors.Join(err, peers.KillAll(l.groups[m.theirs].peers))
	})
}

func (m kafkaMatch) measure(l *lab) error {
	if err := m.warmUp(l); err != nil {
		return fmt.Errorf("warming up: %w", err)
	}
	for round := range l.rounds {
		percent, err := compilerPercent(l.groups[m.theirs], func() error { return m.round(l, round) })
		if err != nil {
			return err
		}
		l.fact(m.part+" compiler percent", percent)
	}
	return nil
}

// round lets each server finish writing before the other is measured: Kafka leaves dirty pages, ayder makes spares.
func (m kafkaMatch) round(l *lab, round int) error {
	for _, ours := range brokerCells(m.ours) {
		if err := l.writeDirtyPages(); err != nil {
			return err
		}
		if err := errors.Join(l.once(m.part, ours, round), l.settle(l.dirs[m.ours])); err != nil {
			return err
		}
		for _, theirs := range m.theirCells(ours) {
			if err := l.once(m.part, theirs, round); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeDirtyPages keeps one server's unsynced writes out of the next one's measurement.
func (l *lab) writeDirtyPages() error {
	if err := exec.CommandContext(l.ctx, "sync", "-f", l.work).Run(); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	return nil
}

// warmUp repeats Kafka's loads until its JIT compilers have little left to do, or time is up.
func (m kafkaMatch) warmUp(l *lab) error {
	pass := func() error {
		for _, ours := range brokerCells(m.ours) {
			for _, c := range m.theirCells(ours) {
				if _, err := l.measure(c, 0); err != nil {
					return err
				}
			}
		}
		return nil
	}
	begin := time.Now()
	for warm := false; !warm && time.Since(begin) < l.kafkaWarmup; {
		percent, err := compilerPercent(l.groups[m.theirs], pass)
		if err != nil {
			return err
		}
		fmt.Fprintf(l.log, "%s warms up: compilers take %.0f %% of its time\n", m.theirs, percent)
		warm = percent <= warmPercent
	}
	l.fact(m.part+" warm-up seconds", time.Since(begin).Seconds())
	return nil
}

// compilerPercent is the share of the JVMs' processor time that their compilers take during load.
func compilerPercent(g *group, load func() error) (float64, error) {
	var compilers, all time.Duration
	add := func(sign time.Duration) (err error) {
		for _, p := range g.peers {
			part, partErr := procfs.RunTimeOf(p.Pid(), "Compiler")
			whole, wholeErr := procfs.RunTime(p.Pid())
			compilers, all, err = compilers+sign*part, all+sign*whole, errors.Join(err, partErr, wholeErr)
		}
		return err
	}
	err := errors.Join(add(-1), load(), add(+1))
	return 100 * ratio(compilers.Seconds(), all.Seconds()), err
}

var brokerHeading = []string{"connections", "server", "messages/s", "ayder ÷ it", "p50", "p99", "CPU", "RSS MiB"}

func brokerRow(load, server string, s, ours summary) []string {
	return []string{
		load, server, perSecond(s.messagesPerS), ratioText(ours.messagesPerS, s.messagesPerS),
		result.FormatMicros(s.latency.P50), result.FormatMicros(s.latency.P99), cpuText(s), strconv.Itoa(int(s.rssMiB)),
	}
}

func (m kafkaMatch) report(l *lab, b *strings.Builder) {
	var rows [][]string
	for _, ours := range brokerCells(m.ours) {
		for _, c := range append([]cell{ours}, m.theirCells(ours)...) {
			if s := l.find(m.part, c.server, c.load); s.rounds > 0 {
				name := c.server + strings.TrimPrefix(c.load, ours.load)
				rows = append(rows, brokerRow(ours.load, name, s, l.find(m.part, m.ours, ours.load)))
			}
		}
	}
	if len(rows) == 0 {
		b.WriteString("Kafka was not measured.\n\n")
		return
	}
	table(b, brokerHeading, rows)
	percent := l.median(m.part + " compiler percent")
	fmt.Fprintf(b, "Kafka first ran these loads for %.0f s. In the median round its JIT compilers took %.1f %% of its "+
		"processor time", l.median(m.part+" warm-up seconds"), percent)
	if percent > warmPercent {
		b.WriteString(", so it was **not fully warm** and can do better than shown")
	}
	b.WriteString(".\n\n")
	l.errorsNote(b, m.part)
}
