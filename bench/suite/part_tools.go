package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"ayder/bench/result"
)

// tool is a part that another program of bench measures, with servers of its own. Its tables go into the report as they
// are, and its figures become facts named "PART: NAME".
type tool struct {
	part, title string
	command     string
	args        func(l *lab) []string
}

func toolParts() (list []part) {
	for _, t := range []tool{
		{"scale", "Lists, uploads and starts", "scale", func(l *lab) []string {
			return words("-rounds", l.rounds, "-topics", max(100_000/l.shrink, 1000), l.ayder)
		}},
		{"neighbours", "Beside greedy clients", "scale -neighbours", func(l *lab) []string {
			return words("-clients", max(1000/l.shrink, 10), "-jobs", 1_000_000/l.shrink, l.ayder)
		}},
		{"queues", "Work queues", "queues rate", func(l *lab) []string {
			return words("-rounds", l.rounds, "-d", l.duration, "-jobs", 120_000/l.shrink,
				"-ayder", l.ayder, "-nats", l.nats, "-redis", l.redis)
		}},
		{"push", "Push", "queues push", func(l *lab) []string {
			return words("-rounds", l.rounds, "-jobs", 50_000/l.shrink, "-ayder", l.ayder)
		}},
		{"links", "Links", "links", func(l *lab) []string {
			return words("-rounds", l.rounds, "-readings", 10_000_000/l.shrink, "-edges", 1000/l.shrink,
				"-ayder", l.ayder, "-bench", l.bench, "-nats", l.nats)
		}},
		{"backlog", "A large backlog", "queues scale", func(l *lab) []string {
			return words("-jobs", 10_000_000/l.shrink, "-ayder", l.ayder)
		}},
		{"appends", "Appends to durable streams", "streams -parts appends", (*lab).streamsArgs},
		{"readers", "Readers of durable streams", "streams -parts readers", (*lab).streamsArgs},
		{"streams", "Many durable streams", "streams -parts many", (*lab).streamsArgs},
		{"library", "The Go client", "kafka-clients -library", func(l *lab) []string {
			return append(l.clientsArgs(), "-wrk", l.wrk, "-warmup", "1")
		}},
		{"atomic", "Atomic writes", "kafka-clients -atomic", func(l *lab) []string {
			return append(l.clientsArgs(), "-warmup", "1")
		}},
		{"clients", "Kafka clients, one node", "kafka-clients -nodes 1", (*lab).clientsArgs},
		{"clients3", "Kafka clients, three nodes", "kafka-clients -nodes 3", (*lab).clientsArgs},
	} {
		list = append(list, part{t.part, t.title, "Printed by `" + t.command + "`.", t.run, t.report})
	}
	return list
}

func (l *lab) streamsArgs() []string {
	return words("-rounds", l.rounds, "-d", l.duration, "-readers", 10_000/l.shrink, "-streams", 1_000_000/l.shrink,
		"-reference", l.reference, l.ayder)
}

func (l *lab) clientsArgs() []string {
	return words("-rounds", l.rounds, "-d", l.duration, "-records", 1_000_000/l.shrink,
		"-ayder", l.ayder, "-bench", l.bench, "-kafka", l.kafka)
}

func words(values ...any) (list []string) {
	for _, v := range values {
		list = append(list, fmt.Sprint(v))
	}
	return list
}

// run keeps the figures of a tool that fails halfway, too.
func (t tool) run(l *lab) error {
	file, command := filepath.Join(l.work, t.part+".json"), strings.Fields(t.command)
	args := slices.Concat(command[1:], []string{"-json", file}, t.args(l))
	cmd := exec.CommandContext(l.ctx, filepath.Join(l.tools, command[0]), args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = io.MultiWriter(&stdout, l.log), &stderr
	cmd.Env = append(os.Environ(), "TMPDIR="+l.work) // the same disk as the other parts
	err := cmd.Run()
	l.printed[t.part] = stdout.String()
	var facts result.Facts
	unread := json.Unmarshal([]byte(contents(file)), &facts)
	for name, values := range facts {
		l.facts.Add(t.part+": "+name, values...)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", t.command, err, stderr.Bytes())
	}
	return unread
}

func (t tool) report(l *lab, b *strings.Builder) {
	fmt.Fprintf(b, "```text\n%s\n```\n\n", strings.TrimSpace(l.printed[t.part]))
}
