package broker

import (
	"math"
	"strconv"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// ListedJob is a job or a dead letter, and the topic that has its message.
type ListedJob struct {
	engine.ListedJob
	Topic  string
	Reason string // of a dead letter
}

// JobPage is a part of a queue group's jobs, in the order of their places.
type JobPage struct {
	Jobs []ListedJob
	Next engine.QueueRef // where the next page begins; zero if this is the last

	limit int
	bytes int // of the messages that were searched
}

// admits ends the page before ref if it is full, or has searched enough.
func (p *JobPage) admits(ref engine.QueueRef) bool {
	if len(p.Jobs) == p.limit || p.bytes >= queueListBytes {
		p.Next = ref
	}
	return p.Next == engine.QueueRef{}
}

// Jobs lists up to limit messages of a queue group that are in a state; by default, the leased and the delayed. Dead
// letters, and delayed messages without a job, are searched in the log. So a page may be short or empty.
func (c *Call) Jobs(topic, group, state string, from engine.QueueRef, limit int) (*JobPage, error) {
	s, err := c.queueState(topic, group)
	if err != nil {
		return nil, err
	}
	nowMs, leadMs := c.broker.clock.nowAndLead()
	page := &JobPage{limit: limit}
	for _, b := range s.Backlogs(c.broker.Engine()) {
		at, t := engine.QueueRef{Stream: b.Stream}, c.broker.Engine().TopicByID(b.Stream.Topic)
		if b.Stream == from.Stream {
			at = from
		}
		if t == nil || at.Compare(from) < 0 {
			continue
		}
		// listJobs goes on to before an offset, so that jobs and deferred messages stay in order.
		listJobs := func(end uint64) bool {
			for j := range s.Jobs(at, end, state, nowMs, leadMs) {
				if !page.admits(j.QueueRef) {
					return false
				}
				page.Jobs = append(page.Jobs, ListedJob{ListedJob: j, Topic: t.Name()})
			}
			at.Offset = end
			return true
		}
		dead := t.ID() != s.Topic
		visit := func(ref engine.QueueRef, m *record.Record, frameMs uint64) bool {
			if !listJobs(ref.Offset) || !page.admits(ref) {
				return false
			}
			page.bytes += m.Size()
			j := ListedJob{ListedJob: engine.ListedJob{QueueRef: ref}, Topic: t.Name()}
			if dead {
				j.describeLetter(m, s)
			} else if dueMs := c.broker.clock.deliveryMs(m, frameMs, nowMs, leadMs); dueMs > nowMs {
				j.State, j.UntilMs = engine.Delayed, dueMs-leadMs
			}
			if j.State != "" && s.AwaitsJob(ref) {
				page.Jobs = append(page.Jobs, j)
			}
			return true
		}
		first := engine.QueueRef{Stream: b.Stream, Offset: max(at.Offset, b.First)}
		switch {
		case dead && state == engine.Dead && c.CanAccess(t.Name()):
			err = c.scanMessages(first, b.Next, visit)
		case !dead && state != engine.Dead && state != engine.Leased:
			floor, _ := c.broker.Engine().FloorOf(b.Stream)
			deferred := s.NextDeferred(engine.QueueRef{Stream: b.Stream, Offset: max(at.Offset, floor)})
			first.Offset = min(first.Offset, deferred)
			err = c.scanDelayed(first, b.Next, visit)
		}
		if err != nil || page.Next != (engine.QueueRef{}) || !listJobs(math.MaxUint64) {
			return page, err
		}
	}
	return page, nil
}

// describeLetter does nothing unless m is a letter of the group.
func (j *ListedJob) describeLetter(m *record.Record, s *engine.QueueState) {
	if _, ok := readLetter(m, s.ID, s.NeedsFlag(j.QueueRef)); !ok {
		return
	}
	j.State = engine.Dead
	for name, value := range headersOf(m) {
		switch string(name) {
		case deadReason:
			j.Reason = string(value)
		case deadAttempts:
			n, _ := strconv.ParseUint(string(value), 10, 32)
			j.Attempts = uint32(n)
		}
	}
}

// queueState returns a snapshot of a queue group.
func (c *Call) queueState(topic, group string) (s *engine.QueueState, err error) {
	t, err := c.Topic(topic)
	if err != nil {
		return nil, err
	}
	err = c.write(t.Partition(0).Stream(), func(l *Loop) (command, error) {
		q := t.Partition(0).Queue([]byte(group))
		if q == nil || !q.Exists() {
			return command{}, &problem.Absent{Err: unknownQueue([]byte(topic), []byte(group)), Shard: l.index}
		}
		s = q.Snapshot()
		return command{}, nil
	})
	return s, err
}

// messageVisit ends a scan by returning false.
type messageVisit func(ref engine.QueueRef, m *record.Record, frameMs uint64) bool

// scanDelayed is scanMessages for only those ranges that have delayed messages.
func (c *Call) scanDelayed(from engine.QueueRef, end uint64, visit messageVisit) error {
	p := c.broker.Engine().Partition(from.Stream)
	if p == nil || from.Offset >= end {
		return nil
	}
	var delays []engine.Range
	err := c.Visit([]*engine.Partition{p}, func(p *engine.Partition) { delays = p.Delays() })
	for more := true; err == nil && more && len(delays) > 0; delays = delays[1:] {
		from.Offset = max(from.Offset, delays[0].First)
		to := min(end, delays[0].Next)
		err = c.scanMessages(from, to, func(ref engine.QueueRef, m *record.Record, frameMs uint64) bool {
			more = visit(ref, m, frameMs)
			return more
		})
	}
	return err
}

// scanMessages visits those from a place to before offset end.
func (c *Call) scanMessages(from engine.QueueRef, end uint64, visit messageVisit) (err error) {
	if from.Offset >= end {
		return nil
	}
	scan := func(r Reader) error {
		next, err := r.Read(from.Stream, from.Offset, end, true, func(sec record.Section) bool {
			var m record.Record
			ref := engine.QueueRef{Stream: from.Stream, Offset: sec.Base}
			for it := sec.Records(); ref.Offset < end && it.Read(&m); ref.Offset++ {
				if ref.Offset >= from.Offset && !visit(ref, &m, sec.FrameMs) {
					return false
				}
			}
			return true
		})
		if err != nil {
			return c.broker.unreadable(engine.QueueRef{Stream: from.Stream, Offset: next}, err)
		}
		return nil
	}
	if !c.broker.IsEvicted(from.Stream, from.Offset, end) {
		return c.Offload(scan)
	}
	c.YieldTurn(func() { err = c.Offload(scan) }) // Other calls of its lane must not wait for the tier store.
	return err
}
