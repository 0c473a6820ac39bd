package kafka

import (
	"math"
	"strconv"

	"ayder/engine"
	"ayder/internal/recordbatch"
)

// rules is what a topic's configs demand of a producer's batch.
type rules struct{ bytes, disks, beforeMs, afterMs int64 }

// rulesOf does not allocate.
func rulesOf(configs engine.Configs) rules {
	r := rules{bytes: math.MaxInt64, beforeMs: math.MaxInt64, afterMs: math.MaxInt64}
	number := func(s string) int64 {
		n, _ := strconv.ParseInt(s, 10, 64)
		return n
	}
	for name, value := range configs.All {
		switch name {
		case maxMessageBytes:
			r.bytes = number(value)
		case minInSync:
			r.disks = number(value)
		case timeBeforeMs:
			r.beforeMs = min(r.beforeMs, number(value))
		case timeAfterMs:
			r.afterMs = min(r.afterMs, number(value))
		case timeEitherMs:
			r.beforeMs, r.afterMs = min(r.beforeMs, number(value)), min(r.afterMs, number(value))
		}
	}
	return r
}

// check is for a batch that has passed its own Check.
func (r rules) check(b *recordbatch.Batch, nowMs int64) error {
	switch {
	case int64(b.SentBytes) > r.bytes:
		return refuse(messageTooLarge, "the batch has %d bytes, but %s is %d", b.SentBytes, maxMessageBytes, r.bytes)
	case nowMs-b.OldestMs > r.beforeMs:
		return refuse(invalidTimestamp, "timestamp %d is more than %d ms in the past", b.OldestMs, r.beforeMs)
	case b.NewestMs-nowMs > r.afterMs:
		return refuse(invalidTimestamp, "timestamp %d is more than %d ms in the future", b.NewestMs, r.afterMs)
	}
	return nil
}
