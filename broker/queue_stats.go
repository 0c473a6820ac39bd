package broker

import (
	"cmp"
	"context"

	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
)

// fillQueueStats fills in the figures of captured statuses. It gives up on messages that it cannot read in time: a
// scrape that times out would lose all metrics, just when the disk is in trouble. The next call goes on from there.
func (c *Call) fillQueueStats(all ...*QueueStatus) error {
	e, delays := c.broker.Engine(), map[record.Stream][]engine.Range{}
	nowMs, leadMs := c.broker.clock.nowAndLead()
	var unread []*engine.Partition
	var pace Pacer
	for _, s := range all {
		pace.Step()
		s.Settings = s.state.Settings
		s.Totals = s.state.Totals
		s.QueueCounts = s.state.Counts(e, nowMs, leadMs)
		for _, u := range s.Unread {
			_, listed := delays[u.Stream]
			if p := e.Partition(u.Stream); p != nil && !listed {
				unread, delays[u.Stream] = append(unread, p), nil
			}
		}
	}
	if err := c.Visit(unread, func(p *engine.Partition) { delays[p.Stream()] = p.Delays() }); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, queueCountWait)
	defer cancel()
	for _, s := range all {
		if len(s.Unread) == 0 || c.countUnread(ctx, s, delays) {
			s.OldestMs = new(nowMs - min(nowMs, cmp.Or(s.SinceMs, nowMs)))
		}
		s.state = nil
	}
	return nil
}

// countUnread takes the delayed messages out of Waiting, lowers SinceMs, and reports whether it has seen enough.
func (c *Call) countUnread(ctx context.Context, s *QueueStatus, delays map[record.Stream][]engine.Range) (whole bool) {
	cs, clock := s.backlog, &c.broker.clock
	if !cs.lock(ctx) {
		return false
	}
	defer cs.unlock()
	nowMs, leadMs := clock.nowAndLead()
	old := cs.begin(clock.notes.Load(), leadMs)
	cover := func(r Reader) {
		whole = true
		for _, u := range s.Unread {
			w := tallier{ctx: ctx, reader: r, engine: c.broker.Engine(), stream: u.Stream, nowMs: nowMs, leadMs: leadMs}
			w.unread = &u
			if u.Stream.Topic == s.state.Topic {
				w.delays = delays[u.Stream]
			}
			w.dueMs = func(m *record.Record, frameMs uint64) (ms uint64, isJob bool) {
				if isJob = u.Stream.Topic == s.state.Topic; !isJob {
					_, isJob = readLetter(m, s.state.ID, false)
					isJob = isJob && m.DeliverAtMs == 0 // no letter has a delay, but a copy may
				}
				return clock.deliveryMs(m, frameMs, nowMs, leadMs), isJob
			}
			whole = w.cover(u.Range, old[u.Stream]) && whole
			cs.tallies[u.Stream] = w.tallies
		}
	}
	cover(nil)
	if !whole { // if no worker is free in time, what is known must do
		_ = c.broker.readers.Do(ctx, c.Scope, func(w *eval.Worker) error {
			cover(w.Reader())
			return nil
		})
	}
	for _, tallies := range cs.tallies {
		for _, t := range tallies {
			delayed, _ := t.delayed(nowMs)
			s.Waiting, s.Delayed = s.Waiting-delayed, s.Delayed+delayed
			if t.firstMs <= nowMs {
				s.SinceMs = min(cmp.Or(s.SinceMs, nowMs), max(t.firstMs, 1))
			}
		}
	}
	return whole
}
