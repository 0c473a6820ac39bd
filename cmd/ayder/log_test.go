package main

import (
	"encoding/json"
	"io"
	"testing"
	"time"

	"ayder/server/config"
	"ayder/test/testkit"
)

func TestDroppedLogLinesAreCounted(t *testing.T) {
	r, w := io.Pipe()
	defer r.Close()
	q := newLogQueue(&config.Config{LogFormat: "json"}, w)
	const lines = 2 * logLinesMax
	for range lines {
		q.logger.Info("one", "lines", 1)
	}
	defer time.AfterFunc(testkit.HangGuard, func() { r.Close() }).Stop()
	for in, seen := json.NewDecoder(r), 0; seen != lines; {
		var line struct{ Lines int }
		if err := in.Decode(&line); err != nil {
			t.Fatalf("%d of %d lines were written or counted: %v", seen, lines, err)
		}
		seen += line.Lines
	}
}
