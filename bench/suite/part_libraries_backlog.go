package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	backlogLoad  = "backlog" // also the name of its topic, and of the Go program
	backlogFacts = librariesPart + " " + backlogLoad
	// backlogDurations is how many times the length of a measurement a reader may take before it stops.
	backlogDurations = 3
)

const backlogAbout = "**With a backlog**, each program reads %s such messages (from NATS %s) as the member of a new " +
	"group, and checks them in the same way. The time runs from the first message to the last, and a slow reader " +
	"stops early. Ayder's libraries use their plain loops and defaults. The others read from NATS or Kafka, in their " +
	"fastest usual way. Kafka clients take whole batches, uncompressed, and commit as they do by default; " +
	"confluent-kafka has `fetch.queue.backoff.ms=10`. NATS clients have a callback, get at least 10,000 " +
	"messages ahead, and send one acknowledgement for 1,000 without waiting for it.\n\n"

// backlogSizes last each server's fastest reader about a second or more.
var backlogSizes = map[string]int{uring: 6_000_000, kafkaSyncing: 6_000_000, nats: 1_000_000}

// backlogWays tell the programs which client to use.
var backlogWays = map[string]string{uring: "ayder", kafkaSyncing: "kafka", nats: "nats"}

// backlogReaders are bench/goclients/backlog and its twins. Ours is the first of each language.
var backlogReaders = []libraryLoad{
	{name: "Go, ayder", script: backlogLoad, server: uring},
	{name: "Go, nats.go", script: backlogLoad, server: nats},
	{name: "Go, franz-go", script: backlogLoad, server: kafkaSyncing},
	{name: "Python, ayder", script: "backlog.py", server: uring},
	{name: "Python, nats.py", script: "backlog.py", server: nats},
	{name: "Python, confluent-kafka", script: "backlog.py", server: kafkaSyncing},
	{name: "Node, ayder", script: "backlog.mjs", server: uring},
	{name: "Node, nats.js", script: "backlog.mjs", server: nats},
	{name: "Node, kafkajs", script: "backlog.mjs", server: kafkaSyncing},
}

// runBacklogs fills each server once. They all run through all rounds, so that none is read just after its start.
func (l *lab) runBacklogs() error {
	if !l.hasLibraryProgram(backlogReaders[0]) {
		return nil
	}
	if err := l.start(uring, nats); err != nil {
		return err
	}
	for _, c := range backlogReaders {
		if c.script != backlogLoad || !l.isRunning(c.server) {
			continue
		}
		l.fact(backlogFacts+" "+c.server, float64(l.backlogSize(c.server)))
		if err := l.runLibraryProgram(c, 0, l.backlogArgs(c.server)...); err != nil {
			return fmt.Errorf("fill %s: %w", c.server, err)
		}
	}
	if err := errors.Join(l.writeDirtyPages(), l.awaitIdleFiles(l.dirs[uring])); err != nil {
		return err
	}
	theirs := func(round int) error { return l.readBacklog(kafkaSyncing, round) }
	return warmRounds(l, backlogFacts, kafkaSyncing, theirs, func(round int) error {
		return errors.Join(l.readBacklog(uring, round), l.readBacklog(nats, round))
	})
}

func (l *lab) backlogSize(server string) int { return backlogSizes[server] / max(l.shrink, 1) }

func (l *lab) backlogArgs(server string) []string {
	return words(backlogWays[server], l.firstAddr(server), backlogLoad, l.backlogSize(server))
}

func (l *lab) readBacklog(server string, round int) error {
	for _, c := range backlogReaders {
		if c.server != server || !l.isRunning(server) || !l.hasLibraryProgram(c) {
			continue
		}
		l.starts++
		reading := words(fmt.Sprint("g", l.starts), backlogDurations*l.duration.Seconds())
		if err := l.runLibraryProgram(c, round, slices.Concat(l.backlogArgs(server), reading)...); err != nil {
			return fmt.Errorf("%s, %s: %w", c.name, backlogLoad, err)
		}
	}
	return nil
}

// reportBacklogs writes nothing for a run without them.
func reportBacklogs(l *lab, b *strings.Builder) {
	size := func(server string) float64 { return l.median(backlogFacts + " " + server) }
	if size(uring) == 0 {
		return
	}
	var rows [][]string
	var ours summary
	for _, c := range backlogReaders {
		s := l.find(librariesPart, c.name, backlogLoad)
		if c.server == uring {
			ours = s
		} else if c.server == kafkaSyncing && !l.warm(backlogFacts) {
			continue
		}
		rows = append(rows, []string{
			c.name, perSecond(s.messagesPerS), perSecond(s.slowestPerS), perSecond(s.fastestPerS),
			ratioText(ours.messagesPerS, s.messagesPerS), ratioText(s.clientCPU, 1),
		})
	}
	fmt.Fprintf(b, backlogAbout, whole(size(uring)), whole(size(nats)))
	table(b, []string{"with a backlog", "consumed/s", "lowest", "highest", speedup, "CPU"}, rows)
	if !l.warm(backlogFacts) {
		b.WriteString("Kafka is left out, because its JVM did not warm up.\n\n")
	}
}
