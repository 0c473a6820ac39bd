package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// restful holds the upper bounds of metrics on an idle server, whose only connection is the scrape. The bounds for heap
// and goroutines only catch unbounded growth, because a server that was busy holds on to free memory.
var restful = map[string]float64{
	"ayder_http_connections":         1,
	"ayder_long_polls_waiting":       0,
	"ayder_requests_held":            0,
	"ayder_streams_open":             0,
	"ayder_queue_depth":              0,
	"ayder_queries_running":          0,
	"ayder_response_room_used_bytes": 0,
	"ayder_response_room_waiting":    0,
	"ayder_queries_waiting":          0,
	"ayder_push_open_requests":       0,
	"go_goroutines":                  100,
	"go_memstats_heap_inuse_bytes":   1 << 30,
}

// awaitMetrics waits until judge has nothing against the metrics of a server without clients.
func awaitMetrics(s *proc.Server, judge func(text string) error) error {
	var held, err error
	if !testkit.Within(restWait, func() bool {
		var text string
		text, err = metrics(s)
		held = judge(text)
		return err != nil || held == nil
	}) {
		return fmt.Errorf("after %v without clients: %w", restWait, held)
	}
	return err
}

func metrics(s *proc.Server) (string, error) {
	c, err := testkit.Dial(s.Addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	r, err := c.Get("/metrics")
	if err == nil && r.Status != 200 {
		err = errors.New(r.String())
	}
	return string(r.Body), err
}

// checkIdleMetrics returns an error with the metrics that an idle server would not show.
func checkIdleMetrics(text string) error {
	var held []error
	for line := range strings.Lines(text) {
		series, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, _, _ := strings.Cut(series, "{")
		most, ok := restful[name]
		if value, err := strconv.ParseFloat(number, 64); ok && (err != nil || value > most) {
			held = append(held, errors.New(strings.TrimSpace(line)))
		}
	}
	return errors.Join(held...)
}
