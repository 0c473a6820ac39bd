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

const smallBatches = "16, batches of 100"

// warmPercent is the share of a warm JVM's processor time that its compilers may still take.
const warmPercent = 3

// warmupFact has the lengths of all that a part has done only to warm Kafka up.
const warmupFact = " warm-up seconds"

// kafkaComparison measures a server of ours beside Kafka. It is a part of its own because the JVMs must run through all
// rounds to stay warm, and would disturb the other peers.
type kafkaComparison struct{ part, ours, theirs string }

var (
	kafkaAlone   = kafkaComparison{"kafka", uring, kafka}
	kafkaCluster = kafkaComparison{"kafka3", threePlain, kafkaThree}
)

// brokerCells are the loads under which another broker is compared with ours.
func brokerCells(server string) (cells []cell) {
	for _, n := range produceConnections {
		cells = append(cells, closedCell(server, benchClient, n))
	}
	return append(cells, batchesCell(server))
}

func batchesCell(server string) cell {
	return newCell(server, smallBatches, "-c 16 -workload ndjson -lines 100")
}

// theirCells are the same load on Kafka's two topics.
func (m kafkaComparison) theirCells(ours cell) []cell {
	const limited = "retention.bytes=1 file.delete.delay.ms=0" // to one segment, or warming up would fill the disk
	synced := []string{"-topic", "synced", "-kafka-config", limited + " flush.messages=1"}
	return []cell{
		{m.theirs, ours.load + kafkaSynced, slices.Concat(ours.args, synced)},
		{m.theirs, ours.load + kafkaDefaults, slices.Concat(ours.args, []string{"-kafka-config", limited})},
	}
}

func (m kafkaComparison) run(l *lab) error {
	theirs := func(round int) error {
		for _, ours := range brokerCells(m.ours) {
			for _, c := range m.theirCells(ours) {
				if err := l.measureAndRecord(m.part, c, round); err != nil {
					return err
				}
			}
			if err := l.writeDirtyPages(); err != nil {
				return err
			}
		}
		return nil
	}
	ours := func(round int) error {
		return l.withFresh(m.ours, func() error { return l.measureWhenIdle(m.part, brokerCells(m.ours), round) })
	}
	return withKafka(l, m.theirs, func() error { return warmRounds(l, m.part, m.theirs, theirs, ours) })
}

// withKafka is withFresh for Kafka.
func withKafka(l *lab, server string, use func() error) error {
	return l.withFresh(server, func() error {
		// Asked to stop, the last broker would wait minutes for controllers that are gone.
		return errors.Join(use(), peers.KillAll(l.groups[server].peers))
	})
}

// writeDirtyPages keeps one server's unsynced writes out of the next one's measurement.
func (l *lab) writeDirtyPages(otherDirs ...string) error {
	args := append([]string{"-f", l.work}, otherDirs...)
	for _, g := range l.groups {
		args = append(args, g.disks...)
	}
	if err := exec.CommandContext(l.ctx, "sync", args...).Run(); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	return nil
}

// warmRounds measures Kafka and then the rest in each round. Kafka's turn is repeated, and its figures dropped, until
// the JIT compilers took little of it or the time for warming up is spent. One quiet turn does not show that a JVM
// stays warm: a path that is seldom taken, such as a new segment, makes it compile its largest methods again.
// Without Kafka, only the rest is measured.
func warmRounds(l *lab, part, server string, theirs, rest func(round int) error) error {
	var spent time.Duration
	for round := range l.rounds {
		for l.isRunning(server) {
			begin, kept := time.Now(), len(l.runs)
			percent, err := compilerPercent(l.groups[server], func() error { return theirs(round) })
			if err != nil {
				return err
			}
			fmt.Fprintf(l.log, "%s: compilers took %.1f %% of its time\n", server, percent)
			if percent <= warmPercent || spent >= l.kafkaWarmup {
				l.fact(part+" compiler percent", percent)
				break
			}
			l.runs, spent = l.runs[:kept], spent+time.Since(begin)
		}
		if err := rest(round); err != nil {
			return err
		}
	}
	if spent > 0 {
		l.fact(part+warmupFact, spent.Seconds())
	}
	return nil
}

// compilerPercent is the share of the JVMs' processor time that their compilers take during load.
func compilerPercent(g *group, load func() error) (float64, error) {
	var compilers, all time.Duration
	add := func(sign time.Duration) (err error) {
		for _, p := range g.peers {
			part, partErr := procfs.RunTimeOf(p.Pid(), "Compiler")
			whole, wholeErr := procfs.RunTime(p.Pid())
			compilers = compilers + sign*part
			all = all + sign*whole
			err = errors.Join(err, partErr, wholeErr)
		}
		return err
	}
	err := errors.Join(add(-1), load(), add(+1))
	return 100 * ratio(compilers.Seconds(), all.Seconds()), err
}

// speedup heads a column of Ayder's rate divided by that of the row.
const speedup = "Ayder's speedup"

var brokerHeading = []string{"connections", "server", "messages/s", speedup, "p50", "p99", "CPU", "RSS MiB"}

func brokerRow(load, server string, s, ours summary) []string {
	return []string{
		load, server, perSecond(s.messagesPerS), ratioText(ours.messagesPerS, s.messagesPerS),
		result.FormatMicros(s.latency.P50), result.FormatMicros(s.latency.P99), cpuText(s), strconv.Itoa(int(s.rssMiB)),
	}
}

func (m kafkaComparison) report(l *lab, b *strings.Builder) {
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
	warmNote(l, b, m.part)
	l.errorsNote(b, m.part)
}

func (l *lab) warm(part string) bool { return l.median(part+" compiler percent") <= warmPercent }

func warmNote(l *lab, b *strings.Builder, part string) {
	if len(l.facts[part+" compiler percent"]) == 0 {
		return
	}
	fmt.Fprintf(b, "Kafka warmed up for %.0f s. In the median round its JIT compilers took %.1f %% of its "+
		"processor time", l.sum(part+warmupFact), l.median(part+" compiler percent"))
	if !l.warm(part) {
		b.WriteString(", so it was **not fully warm** and can do better than shown")
	}
	b.WriteString(".\n\n")
}
