package main

import (
	"context"
	"encoding/binary"
	"errors"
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
	}, nil)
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
		t.Errorf("delivery %+v in %+v", r.Delivery.Percentiles, r)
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
