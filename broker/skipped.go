package broker

import (
	"ayder/broker/problem"
	"ayder/internal/record"
)

// NewReset describes a reader's step from one offset of a partition to another.
func (b *Broker) NewReset(s record.Stream, reason string, from, to uint64) problem.Reset {
	reset := problem.Reset{Partition: s.Partition, Reason: reason, From: from, To: to}
	if t := b.Engine().TopicByID(s.Topic); t != nil {
		reset.Topic = t.Name()
	}
	return reset
}

// AppendSkipped appends what a reader skips between two offsets: the messages below the floor, and those in the gaps
// that a repair has left. Compaction loses nothing, so it does not count. Any goroutine may call it.
func (b *Broker) AppendSkipped(dst []problem.Reset, s record.Stream, from, floor, to uint64) []problem.Reset {
	if from < floor {
		dst, from = append(dst, b.NewReset(s, problem.ReasonDeleted, from, floor)), floor
	}
	for _, g := range b.Engine().Gaps(s, from) {
		if first := max(g.First, from); first < to {
			dst = append(dst, b.NewReset(s, problem.ReasonRepaired, first, min(g.Next, to)))
		}
	}
	return dst
}
