package main

import (
	"fmt"
	"strconv"
	"strings"

	"ayder/bench/result"
)

var backends = []string{uring, evio}

const (
	healthLoad = "GET /health"
	asyncLoad  = "timeout_ms=0"
	pageLoad   = "pages"
)

const asyncAbout = "`timeout_ms=0` answers before the sync; `GET /health` is what the same loop can do at most. 64 " +
	"connections."

func runAsync(l *lab) error {
	if err := l.start(l.wanted(backends)...); err != nil {
		return err
	}
	var cells []cell
	for _, server := range backends {
		cells = append(
			cells,
			cell{server, healthLoad, []string{"-workload", "health"}},
			cell{server, asyncLoad, []string{"-query", "timeout_ms=0"}},
		)
	}
	return l.interleave("async", cells)
}

func reportAsync(l *lab, b *strings.Builder) {
	l.flowTable(b, "async", backends, []string{healthLoad, asyncLoad}, false)
	targets(b, l.asyncTargets())
}

func (l *lab) asyncTargets() []target {
	health, async := l.find("async", uring, healthLoad), l.find("async", uring, asyncLoad)
	return []target{{
		text: "timeout_ms=0 ÷ GET /health", limit: 0.7, unit: " ×", decimal: 2,
		value: ratio(async.requestsPerS, health.requestsPerS),
	}}
}

// ndjsonLines are the batch sizes.
var ndjsonLines = []int{10, 100, 1000}

func linesLoad(n int) string { return fmt.Sprintf("%d lines", n) }

const ndjsonAbout = "Lines of 64 bytes, one request = one atomic batch, synced; 16 connections."

func runNDJSON(l *lab) error {
	if err := l.start(l.wanted(backends)...); err != nil {
		return err
	}
	var cells []cell
	for _, n := range ndjsonLines {
		for _, server := range backends {
			cells = append(cells, cell{
				server, linesLoad(n), []string{"-workload", "ndjson", "-c", "16", "-lines", strconv.Itoa(n)},
			})
		}
	}
	return l.interleave("ndjson", cells)
}

func reportNDJSON(l *lab, b *strings.Builder) {
	var loads []string
	for _, n := range ndjsonLines {
		loads = append(loads, linesLoad(n))
	}
	l.flowTable(b, "ndjson", backends, loads, true)
}

var pageServers = []string{uring, evio, netHTTP}

// pagePrefill is how many messages the pages are spread over.
const pagePrefill = 100_000

const consumeAbout = "Pages of 100 messages of 64 bytes, values in base64, 64 connections, 64 different pages. " +
	"`nethttp` is the same page served from memory by net/http and encoding/json."

func runConsume(l *lab) error {
	if err := l.start(l.wanted(pageServers)...); err != nil {
		return err
	}
	var cells []cell
	for _, server := range pageServers {
		cells = append(cells, cell{
			server, pageLoad, []string{"-workload", "consume", "-prefill", strconv.Itoa(pagePrefill)},
		})
	}
	return l.interleave("consume", cells)
}

func reportConsume(l *lab, b *strings.Builder) {
	l.flowTable(b, "consume", pageServers, []string{pageLoad}, true)
	targets(b, l.consumeTargets())
}

func (l *lab) consumeTargets() []target {
	ours, theirs := l.find("consume", uring, pageLoad), l.find("consume", netHTTP, pageLoad)
	return []target{
		{
			text: "pages/s ÷ nethttp", limit: 5, unit: " ×", decimal: 2,
			value: ratio(ours.requestsPerS, theirs.requestsPerS),
		},
	}
}

// flowTable has one row per server and load.
func (l *lab) flowTable(b *strings.Builder, partName string, servers, loads []string, messages bool) {
	heading := []string{"server", "load", "requests/s"}
	if messages {
		heading = append(heading, "messages/s")
	}
	heading = append(heading, "p50", "p99", "p99.9", "CPU s/M (client)", "RSS MiB")
	var rows [][]string
	for _, load := range loads {
		for _, server := range servers {
			if s := l.find(partName, server, load); s.rounds > 0 {
				rows = append(rows, flowRow(server, load, s, messages))
			}
		}
	}
	table(b, heading, rows)
	l.errorsNote(b, partName)
}

func flowRow(server, load string, s summary, messages bool) []string {
	row := []string{server, load, perSecond(s.requestsPerS)}
	if messages {
		row = append(row, perSecond(s.messagesPerS))
	}
	return append(
		row, result.FormatMicros(s.latency.P50), result.FormatMicros(s.latency.P99),
		result.FormatMicros(s.latency.P999),
		fmt.Sprintf("%.1f (%.1f)", s.serverCPU, s.clientCPU), fmt.Sprintf("%.0f", s.rssMiB),
	)
}
