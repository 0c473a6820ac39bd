package main

import (
	"bytes"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"ayder/server/config"
)

// The server's log lines go through a queue, because a write to stderr blocks while nobody reads it, and neither a loop
// nor Raft may wait for that. Lines are dropped if the queue is full, and a later line reports how many. Code that
// exits the process flushes the queue first.

const (
	logLinesMax  = 4096            // that wait to be written
	logFlushWait = 2 * time.Second // for the last lines, before the process ends
)

// logQueue is a writer that never blocks, and the logger that writes to it.
type logQueue struct {
	logger  *slog.Logger
	entries chan logEntry
	dropped atomic.Int64 // lines since the last report; counted by whoever logs
}

// logEntry is a line, or a channel to close when everything before it is written.
type logEntry struct {
	line    []byte
	flushed chan struct{}
}

// newLogQueue starts the goroutine that writes to out for as long as the process lives.
func newLogQueue(c *config.Config, out io.Writer) *logQueue {
	q := &logQueue{entries: make(chan logEntry, logLinesMax)}
	q.logger = newLogger(c, q)
	go q.run(out, newLogger(c, out))
	return q
}

func (q *logQueue) run(out io.Writer, direct *slog.Logger) {
	for e := range q.entries {
		if e.flushed != nil {
			close(e.flushed)
			continue
		}
		_, _ = out.Write(e.line) // there is nobody else to tell
		if n := q.dropped.Swap(0); n > 0 {
			direct.Error("log lines were dropped: stderr was not read in time", "lines", n)
		}
	}
}

// Write queues a copy of one line.
func (q *logQueue) Write(p []byte) (int, error) {
	select {
	case q.entries <- logEntry{line: bytes.Clone(p)}:
	default:
		q.dropped.Add(1)
	}
	return len(p), nil
}

// flush waits until what is queued has been written, at most logFlushWait.
func (q *logQueue) flush() {
	flushed, late := make(chan struct{}), time.After(logFlushWait)
	select {
	case q.entries <- logEntry{flushed: flushed}:
	case <-late:
		return
	}
	select {
	case <-flushed:
	case <-late:
	}
}

func newLogger(c *config.Config, out io.Writer) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.LogLevel)); err != nil {
		level = slog.LevelInfo
	}
	o := &slog.HandlerOptions{Level: level}
	if c.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(out, o))
	}
	return slog.New(slog.NewTextHandler(out, o))
}
