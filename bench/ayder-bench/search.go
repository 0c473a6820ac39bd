package main

import (
	"fmt"
	"time"

	"ayder/bench/result"
)

// searchSteps of a bisection find a rate to within a sixty-fourth of the closed loop's.
const searchSteps = 6

// highestRate returns the try with the highest fixed rate whose p99 is under limit. try(0) is the closed loop, which
// no fixed rate can pass. Latency counts from when a request was due, so a rate that is not kept fails by its backlog.
func highestRate(limit time.Duration, try func(rate float64) (*measurement, error)) (best *measurement, err error) {
	low, high, rate := 0.0, 0.0, 0.0
	for range 1 + searchSteps {
		m, err := try(rate)
		switch {
		case err != nil:
			return nil, err
		case m.result.ErrorCount() > 0: // the connections may be of no more use
			return nil, fmt.Errorf("requests failed in the search: %v", m.result.Errors)
		case rate == 0:
			high = m.result.RequestsPerS
		case m.result.Latency.P99 < float64(limit.Microseconds()):
			low, best = rate, m
		default:
			high = rate
		}
		rate = (low + high) / 2
	}
	if best == nil {
		return nil, fmt.Errorf("%w with p99 under %v, down to %.0f/s", result.ErrNoRate, limit, high)
	}
	return best, nil
}
