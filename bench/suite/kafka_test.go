package main

import (
	"strings"
	"testing"

	"ayder/bench/result"
)

func TestKafkaReport(t *testing.T) {
	l := testLab(t, settings{parts: []string{"kafka", "kafka3"}})
	if err := kafkaCluster.run(l); err != nil {
		t.Errorf("without Kafka: %v", err)
	}
	ours := closedCell(uring, benchClient, 64)
	l.addSample("kafka", ours, 0, &result.Result{MessagesPerS: 20_000})
	for _, c := range kafkaAlone.theirCells(ours) {
		r := &result.Result{MessagesPerS: 40_000}
		if strings.Contains(strings.Join(c.args, " "), "flush.messages=1") {
			r.MessagesPerS = 2000
		}
		l.addSample("kafka", c, 0, r)
	}
	l.fact("kafka compiler percent", 20)
	text := l.report()
	for _, want := range []string{
		"| 64 | kafka, synced | 2.0 k | 10.00 |", "| 64 | kafka, defaults (no sync) | 40 k | 0.50 |",
		"**not fully warm**", "Kafka was not measured.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
