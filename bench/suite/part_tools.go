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

// toolAbouts are the methods of the tools' parts.
var toolAbouts = map[string]string{
	"scale": "Every topic has eight partitions, a message and a group. *cpu* is the server's processor time. " +
		"*wait* is the longest wait of a producer that does not sync, in the median round and in the " +
		"worst one.",
	"queues": "Workers take and acknowledge one job at a time. With `take?ack=`, one request acknowledges a job and " +
		"takes the next. The servers take turns.",
	"push": "The server posts jobs to a receiver on loopback, in turns with a worker that pulls and posts " +
		"them.",
	"links": "An edge's backlog of sensor readings goes to a centre, by a link or by a NATS leaf node. A proxy " +
		"between them counts bytes and can add a round trip of 100 ms.",
}

func toolParts() (list []part) {
	for _, t := range []tool{
		{"scale", "Lists, uploads and starts", "scale", func(l *lab) []string {
			return words("-rounds", l.rounds, "-topics", max(100_000/l.shrink, 1000), l.ayder)
		}},
		{"queues", "Work queues", "queues rate", func(l *lab) []string {
			return words("-rounds", l.rounds, "-d", l.duration, "-jobs", 120_000/l.shrink,
				"-ayder", l.ayder, "-nats", l.nats, "-redis", l.redis)
		}},
		{"push", "Push", "queues push", func(l *lab) []string {
			return words("-rounds", l.rounds, "-jobs", 50_000/l.shrink, "-ayder", l.ayder)
		}},
		{"links", "Links", "links", func(l *lab) []string {
			return words("-rounds", l.rounds, "-readings", 3_000_000/l.shrink, "-edges", 1000/l.shrink,
				"-ayder", l.ayder, "-bench", l.bench, "-nats", l.nats)
		}},
	} {
		list = append(list, part{t.part, t.title, toolAbouts[t.part], t.run, t.report})
	}
	return list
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
	format := "```text\n%s\n```\n\n"
	if strings.Contains(l.printed[t.part], "|--") { // it is Markdown already
		format = "%s\n\n"
	}
	fmt.Fprintf(b, format, strings.TrimSpace(l.printed[t.part]))
}
