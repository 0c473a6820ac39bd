package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/bench/result"
)

const (
	librariesPart  = "libraries"
	librariesBatch = 100
	// librariesMax ends a program that waits for a message which never comes.
	librariesMax = 5 * time.Minute
	// librariesWarmupMax bounds the time in which Kafka warms up for the backlog.
	librariesWarmupMax = time.Minute
)

const librariesAbout = "One program writes 64-byte messages to one partition, and waits until each batch of 100 is " +
	"synced. It then reads them in a group, checks that each comes once and in order, and waits for a commit after " +
	"every 100. NATS has `sync_interval: always`, but confirms an " +
	"acknowledgement before it is on disk. Its messages are published all at once, or as an atomic batch. All " +
	"clients but nats.py fetch ahead. CPU is the program's µs for a message."

// kafkaSyncing is a broker that syncs all topics, also that of the commits.
const kafkaSyncing = "kafka, syncing"

// libraryLoad is a run of a program in the directory libraries. Its arguments are the way, the server's address, a new
// topic, the size of a batch, and the seconds to warm up and to produce. It prints a libraryFigure for "produce" and
// one for "consume", and fails unless it has consumed exactly what it has produced. Those of
// backlogReaders have other arguments, and neither a way nor a size here.
type libraryLoad struct {
	name        string
	script      string // It finds its libraries beside itself.
	way, server string
	size        int
}

type libraryFigure struct {
	Load         string
	Messages     int64
	Seconds, CPU float64
}

var (
	loneProduce = libraryLoad{"Python, one message", "load.py", "ayder", uring, 1}
	// Ours is the first of each language.
	batchLoads = []libraryLoad{
		{"Python, ayder", "load.py", "ayder", uring, librariesBatch},
		{"Python, nats.py", "load.py", "nats", nats, librariesBatch},
		{"Python, nats.py, atomic", "load.py", "nats-atomic", nats, librariesBatch},
		{"Node, ayder", "load.mjs", "ayder", uring, librariesBatch},
		{"Node, nats.js", "load.mjs", "nats", nats, librariesBatch},
		{"Node, nats.js, atomic", "load.mjs", "nats-atomic", nats, librariesBatch},
	}
)

// runLibraries leaves Kafka out of the small batches. There the server's latency decides, and so few requests do not
// warm up a JVM.
func runLibraries(l *lab) error {
	for round := range l.rounds {
		for _, server := range []string{uring, nats} {
			if err := l.withFresh(server, func() error { return l.runLibrariesOn(server, round) }); err != nil {
				return err
			}
		}
	}
	if l.kafka == "" {
		return l.runBacklogs()
	}
	l.kafkaWarmup = min(l.kafkaWarmup, librariesWarmupMax)
	return withKafka(l, kafkaSyncing, l.runBacklogs)
}

// runLibrariesOn runs a server's loads, backwards in every other round.
func (l *lab) runLibrariesOn(server string, round int) error {
	loads := append([]libraryLoad{loneProduce}, batchLoads...)
	if round%2 == 1 {
		slices.Reverse(loads)
	}
	for _, c := range loads {
		if c.server != server {
			continue
		}
		if err := l.runLibrary(c, round); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

func (l *lab) runLibrary(c libraryLoad, round int) error {
	if !l.hasLibraryProgram(c) {
		return nil
	}
	if c.server == uring {
		if err := l.awaitIdleFiles(l.dirs[uring]); err != nil {
			return err
		}
	}
	l.starts++
	topic := fmt.Sprint("t", l.starts)
	args := words(c.way, l.firstAddr(c.server), topic, c.size, l.warmup.Seconds(), l.duration.Seconds())
	return l.runLibraryProgram(c, round, args...)
}

func (l *lab) libraryProgram(c libraryLoad) string {
	return filepath.Join(l.tools, "libraries", c.script)
}

// hasLibraryProgram says in the log if it has not.
func (l *lab) hasLibraryProgram(c libraryLoad) bool {
	_, err := os.Stat(l.libraryProgram(c))
	if err != nil {
		fmt.Fprintf(l.log, "%s is not here and is left out\n", c.name)
	}
	return err == nil
}

// runLibraryProgram keeps the figures that the program prints.
func (l *lab) runLibraryProgram(c libraryLoad, round int, args ...string) error {
	ctx, cancel := context.WithTimeout(l.ctx, librariesMax)
	defer cancel()
	interpreter := map[string][]string{".py": {"python3"}, ".mjs": {"node"}}[filepath.Ext(c.script)]
	argv := slices.Concat(interpreter, []string{l.libraryProgram(c)}, args)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%w: %s", err, &stderr)
	}
	for line := range bytes.Lines(out) {
		var f libraryFigure
		if err := json.Unmarshal(line, &f); err != nil {
			return fmt.Errorf("%w: %s", err, line)
		}
		l.addSample(librariesPart, cell{server: c.name, load: f.Load}, round, f.result())
	}
	return nil
}

// result counts each message as a request, so that the CPU time is that of one.
func (f libraryFigure) result() *result.Result {
	rate := ratio(float64(f.Messages), f.Seconds)
	return &result.Result{
		ElapsedS: f.Seconds, Requests: f.Messages, Messages: f.Messages, RequestsPerS: rate, MessagesPerS: rate,
		ClientCPU: result.CPU{PerMillionS: 1e6 * ratio(f.CPU, float64(f.Messages))},
	}
}

func reportLibraries(l *lab, b *strings.Builder) {
	find := func(c libraryLoad, load string) summary { return l.find(librariesPart, c.name, load) }
	var rows [][]string
	var ours libraryLoad
	for _, c := range batchLoads {
		if c.server == uring {
			ours = c
		}
		row := []string{c.name}
		for _, load := range []string{"produce", "consume"} {
			s := find(c, load)
			row = append(row, perSecond(s.messagesPerS), ratioText(find(ours, load).messagesPerS, s.messagesPerS),
				ratioText(s.clientCPU, 1))
		}
		rows = append(rows, row)
	}
	table(b, []string{"in batches", "produced/s", speedup, "CPU", "consumed/s", speedup, "CPU"}, rows)

	lone := find(loneProduce, "produce")
	table(b, []string{"a lone, blocking produce", "µs", "CPU"},
		[][]string{{"Python, ayder", whole(ratio(1e6, lone.messagesPerS)), whole(lone.clientCPU)}})
	reportBacklogs(l, b)
}
