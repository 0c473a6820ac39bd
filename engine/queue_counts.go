package engine

// QueueCounts say where the messages of a queue group are at one moment.
type QueueCounts struct {
	Waiting     uint64 // may be taken now or when their key is free, or are Unread
	InFlight    uint64
	Delayed     uint64
	DeadPending uint64 // given up, and not yet in the dead-letter topic
	DeadLetters uint64 // in that topic, and not given back

	SinceMs uint64    // when the oldest waiting job became due; 0 if none is waiting
	Unread  []Backlog // what no take has reached; only the messages themselves say when they are due
}

// Counts looks only at the jobs near one that is due or gone. The log's time is leadMs ahead of the wall's. Any
// goroutine may call it on a snapshot.
func (s *QueueState) Counts(e *Engine, nowMs, leadMs uint64) QueueCounts {
	c := QueueCounts{
		InFlight: uint64(s.counts[jobLeased]), Delayed: uint64(s.counts[jobWaiting]),
		DeadPending: uint64(s.counts[jobExhausted]),
	}
	for l := range s.allLanes {
		floor := e.floorOf(l.stream)
		c.DeadLetters += l.deadLetters(floor)
		c.countDue(&l.jobs, floor, nowMs, leadMs)
		from := l.skipForeign(max(l.next, floor))
		c.addUnread(Backlog{l.stream, Range{from, l.end}}, l.own(from, l.end))
	}
	if t := e.TopicByID(s.Topic); t != nil {
		for _, p := range t.partitions {
			st := p.Stats()
			if l := s.findLane(p.stream); l != nil {
				st.Floor = max(st.Floor, l.next)
			}
			passed := uint64(len(s.Passed(p.stream, st.Floor, st.Next)))
			c.addUnread(Backlog{p.stream, Range{st.Floor, st.Next}}, st.Next-min(st.Floor, st.Next)-passed)
		}
	}
	return c
}

func (c *QueueCounts) addUnread(u Backlog, messages uint64) {
	c.Waiting += messages
	if messages > 0 {
		c.Unread = append(c.Unread, u)
	}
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
