package main

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"ayder/bench/result"
)

const batchesAbout = "One node of each, in Kafka's protocol with JSON messages of 1 KiB. Ready-made batches have " +
	"500, and come on 8 connections with `acks=all`. One connection fetches a topic of 600 MB without decoding it. " +
	"Then `kafka-consumer-perf-test` reads the same; its figure leaves out the time for joining the group. Nothing " +
	"is dropped from the page cache."

const (
	batchesLoad = "ready-made batches"
	perfLoad    = "kafka-consumer-perf-test"
	fetchLoad   = "fetch"

	batchRecords = 500
	batchArgs    = "-workload ndjson -objects -size 1024 -lines 500 -c 8"
)

func (s *settings) perfRecords() int { return max(1200/s.shrink, 1) * batchRecords }

// runBatches keeps one Kafka through all rounds, and starts each build anew.
func (c comparison) runBatches(l *lab) error {
	addr, err := l.listenAlso("--kafka-listen")
	if err != nil {
		return err
	}
	return withKafka(l, kafka, func() error {
		broker := l.groups[kafka].peers[0]
		if err := fillForReaders(l, l.target(kafka)); err != nil {
			return err
		}
		// A consumer group's first requests make the JVM throw compiled code away, so they come before the warm-up.
		if err := perfTest(l, c.part, kafka, broker.Addr, 0); err != nil {
			return err
		}
		l.runs = nil
		// Small batches make the same methods hot far sooner than large ones.
		for _, small := range kafkaAlone.theirCells(newCell(kafka, "", "-workload ndjson -lines 10 -c 8")) {
			args := slices.Concat(l.target(kafka), small.args, []string{"-d", (l.kafkaWarmup / 12).String()})
			if _, err := l.runBench(args); err != nil {
				return err
			}
		}
		writes := func(round int) error {
			for _, theirs := range kafkaAlone.theirCells(newCell(kafka, batchesLoad, batchArgs)) {
				if err := errors.Join(l.measureAndRecord(c.part, theirs, round), l.writeDirtyPages()); err != nil {
					return err
				}
			}
			return nil
		}
		warm := func(round int) error {
			return errors.Join(writes(round), fetchTopic(l, c.part, kafka, broker.Addr, broker.Pid(), round))
		}
		return warmRounds(l, c.part, kafka, warm, func(round int) error {
			return errors.Join(perfTest(l, c.part, kafka, broker.Addr, round),
				c.round(l, round, func(server string, round int) error { return c.ourBatches(l, server, addr, round) }))
		})
	})
}

func (c comparison) ourBatches(l *lab, server, addr string, round int) error {
	target := []string{"-target", "kafka", "-addr", addr}
	return l.withKept(server, round, func() error { return fillForReaders(l, target) }, func() error {
		writes := cell{server, batchesLoad, append(strings.Fields(batchArgs), target...)} // the later -addr counts
		return errors.Join(fetchTopic(l, c.part, server, addr, l.servers[server].Pid(), round),
			perfTest(l, c.part, server, addr, round), warmForLarge(l, l.target(server)),
			l.measureAndRecord(c.part, writes, round))
	})
}

func fillForReaders(l *lab, target []string) error {
	return l.runUnmeasured(target, "%s -topic read -n %d", batchArgs, l.perfRecords()/batchRecords)
}

func fetchTopic(l *lab, part, server, addr string, pid, round int) error {
	r, err := fetchAll(addr, pid, "read")
	if err == nil {
		l.addSample(part, cell{server: server, load: fetchLoad}, round, r)
	}
	return err
}

// perfTest runs the class behind kafka-consumer-perf-test.sh, with that script's heap.
func perfTest(l *lab, part, server, addr string, round int) error {
	text, err := exec.CommandContext(l.ctx, "java", "-Xmx512M", "-XX:+UseG1GC", "-cp", filepath.Join(l.kafka, "*"),
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "org.apache.kafka.tools.ConsumerPerformance",
		"--bootstrap-server", addr, "--topic", "read", "--num-records", strconv.Itoa(l.perfRecords()),
		"--timeout", "60000").CombinedOutput()
	r, unread := parsePerfTest(string(text), l.perfRecords())
	if err = errors.Join(err, unread); err != nil {
		return fmt.Errorf("%s of %s: %w: %s", perfLoad, server, err, text)
	}
	l.addSample(part, cell{server: server, load: perfLoad}, round, r)
	return nil
}

// parsePerfTest reads the tool's two lines, of names and of values.
func parsePerfTest(text string, records int) (*result.Result, error) {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	columns := map[string]float64{}
	_, names, _ := strings.Cut(text, "start.time")
	values := strings.Split(lines[len(lines)-1], ", ")
	for i, name := range strings.Split(firstLine(names), ", ") {
		if i < len(values) {
			columns[name], _ = strconv.ParseFloat(values[i], 64)
		}
	}
	messages, seconds := columns["data.consumed.in.nMsg"], columns["fetch.time.ms"]/1000
	if messages < float64(records) || seconds <= 0 {
		return nil, fmt.Errorf("%.0f of %d records in %v s", messages, records, seconds)
	}
	return &result.Result{
		Workload: perfLoad, MessageBytes: kib, Messages: int64(messages), ElapsedS: seconds,
		MessagesPerS: messages / seconds,
	}, nil
}
