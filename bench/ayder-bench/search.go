package main

import (
	"fmt"
	"time"

	"ayder/bench/result"
)

const (
	// searchSteps of a bisection find a rate to within a sixty-fourth of the closed loop's.
	searchSteps = 6

	// agreeingTries decide about a rate. One stall of the machine fails a try at any rate, and a bisection that
	// believed it would never look at a higher rate again.
	agreeingTries = 2
)

// highestRate returns a try at the highest fixed rate whose p99 is under limit. try(0) is the closed loop, which
// no fixed rate can pass. Latency counts from when a request was due, so a rate that is not kept fails by its backlog.
func highestRate(limit time.Duration, try func(rate float64) (*measurement, error)) (best *measurement, err error) {
	closed, err := withoutErrors(try(0))
	if err != nil {
		return nil, err
	}
	low, high := 0.0, closed.result.RequestsPerS
	for range searchSteps {
		rate := (low + high) / 2
		switch m, err := mostlyUnder(limit, rate, try); {
		case err != nil:
			return nil, err
		case m != nil:
			low, best = rate, m
		default:
			high = rate
		}
	}
	if best == nil {
		return nil, fmt.Errorf("%w with p99 under %v, down to %.0f/s", result.ErrNoRate, limit, high)
	}
	return best, nil
}

// mostlyUnder tries a rate until agreeingTries are on one side of the limit. If that is under it, it returns the last.
func mostlyUnder(limit time.Duration, rate float64, try func(float64) (*measurement, error)) (*measurement, error) {
	for under, over := 0, 0; over < agreeingTries; {
		m, err := withoutErrors(try(rate))
		if err != nil {
			return nil, err
		}
		if m.result.Latency.P99 >= float64(limit.Microseconds()) {
			over++
			continue
		}
		under++
		if under == agreeingTries {
			return m, nil
		}
	}
	return nil, nil
}

// withoutErrors ends the search at a try in which requests failed, since its connections may be of no more use.
func withoutErrors(m *measurement, err error) (*measurement, error) {
	if err == nil && m.result.ErrorCount() > 0 {
		return nil, fmt.Errorf("requests failed in the search: %v", m.result.Errors)
	}
	return m, err
}
