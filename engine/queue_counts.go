package engine

import (
	"iter"
	"math"
)

// QueueCounts say where the messages of a queue group are at one moment.
type QueueCounts struct {
	Waiting     uint64 // may be taken now or when their key is free, or are Unread
	InFlight    uint64
	Delayed     uint64
	DeadPending uint64 // given up, and not yet in the dead-letter topic
	DeadLetters uint64 // in that topic, and not given back
	Unreached   uint64 // of the Unread, those that no take has reached

	SinceMs uint64   // when the oldest waiting job became due; 0 if none is waiting
	Unread  []Unread // at most one for each partition
}

// Counts looks only at the jobs near one that is due or gone. The log's time is leadMs ahead of the wall's. Any
// goroutine may call it on a snapshot.
func (s *QueueState) Counts(e *Engine, nowMs, leadMs uint64) QueueCounts {
	c := QueueCounts{
		InFlight: uint64(s.counts[jobLeased]), Delayed: uint64(s.counts[jobWaiting]),
		DeadPending: uint64(s.counts[jobExhausted]),
	}
	dateMs := nowMs - min(nowMs, leadMs)
	for l := range s.allLanes {
		floor := e.floorOf(l.stream)
		c.DeadLetters += l.deadLetters(floor)
		c.countDue(&l.jobs, floor, nowMs, leadMs)
		if l.stream.Topic != s.Topic {
			c.addUnread(l, Range{floor, l.end}, dateMs)
		}
	}
	if t := e.TopicByID(s.Topic); t != nil {
		for _, p := range t.partitions {
			l, st := s.findLane(p.stream), p.Stats()
			if l == nil {
				l = &lane{stream: p.stream}
			}
			c.addUnread(l, Range{st.Floor, st.Next}, dateMs)
		}
	}
	return c
}

// addUnread counts those of a lane's kept messages that have no job.
func (c *QueueCounts) addUnread(l *lane, kept Range, dateMs uint64) {
	u := Unread{Backlog{l.stream, kept}, l, l.skipForeign(max(l.next, kept.First)), dateMs}
	waiting := l.own(u.cursor, kept.Next)
	c.Unreached += waiting
	for _, set := range [...]*deferredSet{&l.delayed, &l.blocked} {
		due := countIn(set.datedBy(dateMs, kept.First, math.MaxUint64))
		waiting += due
		c.Delayed += set.messages - due - countIn(set.blocks(0, kept.First))
	}
	if waiting > 0 {
		u.First = u.Skip(kept.First)
		c.Waiting += waiting
		c.Unread = append(c.Unread, u)
	}
}

func countIn(blocks iter.Seq[deferredBlock]) (messages uint64) {
	for b := range blocks {
		messages += b.count()
	}
	return messages
}

// countDue takes the jobs that are due or gone out of Delayed.
func (c *QueueCounts) countDue(t *jobTable, floor, nowMs, leadMs uint64) {
	if t.first >= floor && ^t.notAtMs > nowMs {
		return
	}
	for i := range t.children {
		c.countDue(&t.children[i], floor, nowMs, leadMs)
	}
	for i := range t.jobs {
		j := t.at(i)
		if j.awaitsFirstAttempt() {
			j.atMs += leadMs
		}
		switch {
		case j.state != jobWaiting:
		case j.offset < floor:
			c.Delayed--
		case j.atMs <= nowMs:
			c.Delayed--
			c.Waiting++
			if c.SinceMs == 0 || j.atMs < c.SinceMs {
				c.SinceMs = max(j.atMs, 1)
			}
		}
	}
}
