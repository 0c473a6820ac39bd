//go:build sim

package simulation

import (
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
)

// Small commits land on zeros that were written ahead. Each cut comes in a segment that has got its zeros as a spare,
// either long before the roll or while a burst was filling the segment before it.
func TestAPowerCutAfterARollLosesNoDurableWrite(t *testing.T) {
	const valueBytes, valuesPerSegment = 60 << 10, ballastPerSegment * ballastBytes / (60 << 10)
	w := newWorld(t, setup{nodes: 1, disk: aoftest.Speed{Latency: time.Millisecond, Journal: true}})
	s := w.main
	s.createTopic("t", 1)
	written := uint64(0)
	for _, pause := range []time.Duration{100 * time.Millisecond, time.Millisecond, 0} {
		c := s.members[0].direct()
		for range 7 * valuesPerSegment / 2 {
			at, err := c.Produce(ctx, "t", client.Message{Value: []byte(w.ballast(deletedBallast)[:valueBytes])})
			w.must("a write", err)
			if at.Offset != written {
				w.found("a write gets offset %d after %d durable ones", at.Offset, written)
			}
			written++
			time.Sleep(pause)
		}
		w.made["power"]++
		s.members[0].crash(true, 0)
		s.awaitReady()
	}
	at, err := s.members[0].direct().Produce(ctx, "t", client.Message{Value: []byte("last")})
	if err != nil || at.Offset != written {
		w.found("the last write gets offset %d after %d durable ones: %v", at.Offset, written, err)
	}
}
