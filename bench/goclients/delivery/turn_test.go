package main

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/bench/result"
)

// memorySystem passes messages on at once, except that tenth decides what becomes of message 10.
type memorySystem struct {
	messages chan []byte
	tenth    func(value []byte, got func([]byte)) error
}

func (s memorySystem) produce(_ context.Context, value []byte) error {
	s.messages <- value
	return nil
}

func (s memorySystem) consume(ctx context.Context, got func([]byte)) error {
	got(make([]byte, messageBytes)) // of an earlier turn
	for {
		select {
		case <-ctx.Done():
			return nil
		case value := <-s.messages:
			if binary.LittleEndian.Uint64(value[8:]) != 10 {
				got(value)
			} else if err := s.tenth(value, got); err != nil {
				return err
			}
		}
	}
}

func (s memorySystem) measure(consumerTimeout time.Duration) (*result.Result, error) {
	t := turn{id: 1, rate: 1000, warmup: 5 * time.Millisecond, duration: 100 * time.Millisecond, timeout: time.Minute}
	s.messages = make(chan []byte, 10_000)
	return t.measure(s, func(ctx context.Context, joined func()) ([]time.Duration, error) {
		ctx, cancel := context.WithTimeout(ctx, consumerTimeout)
		defer cancel()
		return t.consume(ctx, s, joined)
	}, watched{})
}

func TestAStallShowsInTheWaitsAndTheRate(t *testing.T) {
	stall := func(value []byte, got func([]byte)) error {
		time.Sleep(300 * time.Millisecond)
		got(value)
		return nil
	}
	r, err := memorySystem{tenth: stall}.measure(time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if r.Delivery.Count != 100 || r.Latency.Count != 100 || r.Delivery.Max < 300_000 || r.RequestsPerS > 400 {
		t.Errorf("delivery %+v in %+v", *r.Delivery, r)
	}
}

func TestTimesAreRandomAndFollowFromTheSeed(t *testing.T) {
	first := turn{seed: 1, rate: 1000, warmup: time.Second, duration: 9 * time.Second}
	second := first
	second.seed++
	times := first.schedule()
	if !slices.Equal(times, first.schedule()) || slices.Equal(times, second.schedule()) {
		t.Error("the seed does not decide the times")
	}
	if times[999] >= time.Second || times[1000] < time.Second || times[9999] >= 10*time.Second {
		t.Errorf("the warm-up ends between %v and %v, and the turn at %v", times[999], times[1000], times[9999])
	}
	long := 0
	for i := range len(times) - 1 {
		if times[i+1]-times[i] > 2*time.Millisecond {
			long++
		}
	}
	if long < 1250 || long > 1450 { // In a Poisson process, one of e² gaps is over twice the mean.
		t.Errorf("%d of 10,000 gaps are over twice the mean", long)
	}
}

func TestFaultsEndATurn(t *testing.T) {
	for _, c := range []struct {
		want    string
		timeout time.Duration
		tenth   func([]byte, func([]byte)) error
	}{
		{"of 105 messages were not delivered", time.Second / 4, func([]byte, func([]byte)) error { return nil }},
		{"it broke", time.Minute, func([]byte, func([]byte)) error { return errors.New("it broke") }},
		{"message 10 came twice", time.Minute, func(value []byte, got func([]byte)) error {
			got(value)
			got(value)
			return nil
		}},
	} {
		_, err := memorySystem{tenth: c.tenth}.measure(c.timeout)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}
