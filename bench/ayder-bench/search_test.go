package main

import (
	"errors"
	"testing"
	"time"

	"ayder/bench/result"
)

func TestHighestRate(t *testing.T) {
	search := func(knee float64, errs map[string]int64) (*measurement, error) {
		return highestRate(10*time.Millisecond, func(rate float64) (*measurement, error) {
			r := &result.Result{RatePerS: rate, RequestsPerS: 64_000, Errors: errs}
			if rate > knee {
				r.Latency.P99 = 10_000
			}
			return &measurement{result: r}, nil
		})
	}
	for knee, want := range map[float64]float64{1500: 1000, 37_900: 37_000, 1e6: 63_000} {
		if m, err := search(knee, nil); err != nil || m.result.RatePerS != want {
			t.Errorf("quick up to %v: %+v, %v", knee, m, err)
		}
	}
	if _, err := search(10, nil); !errors.Is(err, result.ErrNoRate) {
		t.Errorf("a server that is never quick: %v", err)
	}
	if _, err := search(1e6, map[string]int64{"503": 1}); err == nil {
		t.Error("quick refusals count as a rate")
	}
}

func TestOneOddTryDoesNotMisleadTheSearch(t *testing.T) {
	for odd := range 2 * searchSteps {
		tries := 0
		m, err := highestRate(10*time.Millisecond, func(rate float64) (*measurement, error) {
			r := &result.Result{RatePerS: rate, RequestsPerS: 64_000}
			if (rate > 37_900) != (tries == 1+odd) {
				r.Latency.P99 = 10_000
			}
			tries++
			return &measurement{result: r}, nil
		})
		if err != nil || m.result.RatePerS != 37_000 {
			t.Errorf("try %d is the odd one: %+v, %v", odd, m, err)
		}
	}
}
