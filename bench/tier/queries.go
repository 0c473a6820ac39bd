package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"ayder/bench/events"
	"ayder/bench/procfs"
)

// The figures of -queries, besides the seconds and the requests.
const (
	downloadedMB = "downloaded, MB"
	cpuSeconds   = "CPU seconds"
)

var shownWithQueries = []string{storeRequests, downloadedMB, replaySeconds, cpuSeconds}

// Each partition has a message for every millisecond from historyStart on.
var historyStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

type statement struct{ name, text string }

// statements are for partitions of so many messages. A range begins in their first quarter.
func statements(each int) []statement {
	const sum = "SELECT count(*), sum(properties.price_cents) FROM " + historyTopic
	from := each / 8
	at := func(ms int) string {
		return historyStart.Add(time.Duration(ms) * time.Millisecond).Format(time.RFC3339Nano)
	}
	times := func(n int) string { return fmt.Sprintf(" WHERE _time >= '%s' AND _time < '%s'", at(from), at(from+n)) }
	offsets := func(n int) string { return fmt.Sprintf(" WHERE _offset >= %d AND _offset < %d", from, from+n) }
	return []statement{
		{"fields and a header", "SELECT count(header('trace')), sum(properties.price_cents) FROM " + historyTopic},
		{"fields", sum},
		{"_key and _time", "SELECT max(_key), max(_time) FROM " + historyTopic},
		{"count(*)", "SELECT count(*) FROM " + historyTopic},
		{"one partition", sum + " WHERE _partition = 0"},
		{"1% by _time", sum + times(each/100)},
		{"25% by _time", sum + times(each/4)},
		{"1% by _offset", sum + offsets(each/100)},
		{"25% by _offset", sum + offsets(each/4)},
		{"LIMIT 10", "SELECT * FROM " + historyTopic + " LIMIT 10"},
	}
}

// eventLines are web events, each with a key and a tracing header.
func eventLines() func(body []byte, timeMs int) []byte {
	next := 0
	all, random := events.New(), rand.New(rand.NewPCG(1, 1))
	return func(body []byte, timeMs int) []byte {
		next++
		return fmt.Appendf(body, `{"ts_ms":%d,"key":"user-%d","headers":{"trace":"%016x%016x%016x"},"value":%s}`+"\n",
			timeMs, random.IntN(1e7), random.Uint64(), random.Uint64(), random.Uint64(), all[next%len(all)])
	}
}

func (d *downloads) measureQueries() error {
	for _, s := range statements(d.messages / d.partitions) {
		if err := d.measureQuery(s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

func (d *downloads) measureQuery(s statement) error {
	if err := d.restart(); err != nil {
		return err
	}
	requests, sent := d.bucket.reads.Load(), d.bucket.sent.Load()
	before, errBefore := procfs.RunTime(d.server.Pid())
	began := time.Now()
	var answer struct{ Rows []json.RawMessage }
	err := d.call("POST", "/broker/sql?timeout_ms=600000", s.text, into(&answer))
	seconds := time.Since(began).Seconds()
	time.Sleep(2 * d.latency) // reading ahead counts too
	after, errAfter := procfs.RunTime(d.server.Pid())
	if err = errors.Join(errBefore, err, errAfter); err != nil {
		return err
	} else if len(answer.Rows) == 0 {
		return errors.New("there are no rows")
	}
	d.printRow(s.name, shownWithQueries, map[string]float64{
		storeRequests: float64(d.bucket.reads.Load() - requests), replaySeconds: seconds,
		downloadedMB: float64(d.bucket.sent.Load()-sent) / 1e6, cpuSeconds: (after - before).Seconds(),
	})
	return nil
}
