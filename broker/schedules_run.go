package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"ayder/broker/internal/cron"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// ScheduleHeader begins the names of the ScheduleHeaders headers that a schedule adds to its messages.
const ScheduleHeader, ScheduleHeaders = "ayder-schedule", 3

// schedulePollInterval is the longest that a schedule sleeps, because nothing tells it that the clock was set.
const schedulePollInterval = 30 * time.Second

// RunSchedule is the RunFunc of schedules.
func RunSchedule(r *Runner) error {
	s := readSchedule(r.Definition)
	times, err := cron.Parse(s.Cron, s.Zone)
	if err == nil && !s.Paused {
		mistake := times.Outdated
		if cron.Foreign(s.Cron) != nil {
			mistake = cron.Ambiguity(s.Cron)
		}
		r.change(func(status *RunnerStatus) { status.Mistake = mistake })
	}
	for err == nil && !s.Paused && r.ctx.Err() == nil {
		if err = s.tick(r, times); errors.Is(err, problem.PositionMismatch) {
			err = nil // an earlier try has written it
		}
	}
	return err
}

// tick waits until a tick is due, and writes the latest that is.
func (s *schedule) tick(r *Runner, times *cron.Times) error {
	at, err := s.progress(r.Call)
	if err != nil {
		return err
	}
	done := time.UnixMilli(at.doneMs)
	for next := times.Next(done); r.ctx.Err() == nil; {
		t, err := s.topic(r.broker)
		switch now := time.UnixMilli(int64(r.broker.WallMs())); {
		case err != nil:
			return err
		case !s.placedIn(t):
			return s.beginAgain(r.Call, r.Definition, t)
		case at.ahead(now.UnixMilli()):
			return fmt.Errorf("the clock was set back, so the next tick is not until %s; "+
				"if the clock is right now, put the schedule again", next.Format(time.RFC3339))
		case next.After(now):
			if err := s.reportWaiting(r, t, at); err != nil {
				return err
			}
			sleep, wake := context.WithTimeout(r.ctx, next.Sub(now))
			r.broker.options.Clock.Every(sleep, schedulePollInterval, func(time.Time) { wake() })
			wake()
		default:
			return s.writeOrSkip(r, t, times, at, now)
		}
	}
	return nil
}

// topic returns the schedule's topic, if that can take its messages.
func (s *schedule) topic(b *Broker) (*engine.Topic, error) {
	t, err := b.Topic([]byte(s.Topic))
	if err == nil {
		_, err = s.partitionIn(t.Spec())
	}
	return t, err
}

// placedIn is false if the topic was made anew, or a repair has undone its growth.
func (s *schedule) placedIn(t *engine.Topic) bool {
	return t.ID() == s.Into.Topic && t.Partition(s.Into.Partition) != nil
}

// writeOrSkip deals with the latest tick that is due. A skip is stored too, or the next leader would make up for it.
func (s *schedule) writeOrSkip(r *Runner, t *engine.Topic, times *cron.Times, at progress, now time.Time) error {
	busy, _, err := s.busy(r.Call, t, at)
	if err != nil {
		return err
	}
	var m *record.Record
	tick, missed := times.Due(time.UnixMilli(at.doneMs), now)
	if !busy {
		if at.skipped() {
			_, missed = times.Due(time.UnixMilli(max(at.wroteMs, s.SinceMs)), now)
		}
		m, at.wroteMs = s.message(tick, missed, nil), tick.UnixMilli()
	}
	at.tickMs = tick.UnixMilli()
	switch _, err = s.append(r.Call, r.Definition, t, at, m); {
	case err != nil:
	case busy:
		r.change(func(status *RunnerStatus) { status.Skipped++ })
	default:
		r.Count(1, 0)
		r.Report(RunnerRunning, "")
	}
	return err
}

// busy reports whether the schedule's group has yet to finish the last message, and whether there is such a group. One
// that is missing counts as busy, because its workers may not have started yet.
func (s *schedule) busy(c *Call, t *engine.Topic, at progress) (busy, exists bool, err error) {
	p, last := t.Partition(s.Into.Partition), engine.QueueRef{Stream: s.Into, Offset: at.next - 1}
	if s.SkipIfBusy == "" || at.next <= p.Floor() || at.next > p.Stats().Next ||
		c.Engine.SkipGaps(s.Into, last.Offset) != last.Offset { // retention or a repair has taken it
		return false, false, nil
	}
	busy = true
	err = c.Visit([]*engine.Partition{t.Partition(0)}, func(host *engine.Partition) {
		if q := host.Queue([]byte(s.SkipIfBusy)); q != nil && q.Exists() {
			busy, exists = !q.Finished(last), true
		}
	})
	if err != nil || exists {
		return busy, exists, err
	}
	err = c.Visit([]*engine.Partition{p}, func(p *engine.Partition) {
		p.EachGroup(func(name string, committed uint64) {
			if name == s.SkipIfBusy {
				busy, exists = committed < at.next, true
			}
		})
	})
	return busy, exists, err
}

// reportWaiting says between ticks why the last one was skipped. A misspelt group would have all of them skipped.
func (s *schedule) reportWaiting(r *Runner, t *engine.Topic, at progress) error {
	if !at.skipped() {
		r.Report(RunnerRunning, "")
		return nil
	}
	switch busy, exists, err := s.busy(r.Call, t, at); {
	case err != nil:
		return err
	case !busy:
		r.Report(RunnerRunning, "")
	case exists:
		r.Report(RunnerRunning, fmt.Sprintf("it skips ticks until group %q finishes the last message", s.SkipIfBusy))
	default:
		r.Report(RunnerFailing, fmt.Sprintf("it skips all ticks, because no group %q reads its topic", s.SkipIfBusy))
	}
	return nil
}

// ScheduleRun says where the message is that a schedule was asked for.
type ScheduleRun struct {
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Offset    uint64 `json:"offset"`
}

// RunScheduleNow writes a schedule's message between its ticks, which stay as they are. It may be paused.
func (c *Call) RunScheduleNow(name string) (ScheduleRun, error) {
	for {
		d, err := c.FindSchedule(name)
		if err != nil {
			return ScheduleRun{}, err
		}
		s := readSchedule(d)
		offset, err := s.runNow(c, d)
		if errors.Is(err, problem.PositionMismatch) { // a tick or a change has come between
			continue
		}
		if r := c.broker.supervisor.find(d); r != nil && err == nil {
			r.Count(1, 0)
		}
		return ScheduleRun{s.Topic, s.Into.Partition, offset}, err
	}
}

func (s *schedule) runNow(c *Call, d *engine.Definition) (offset uint64, err error) {
	times, err := cron.Parse(s.Cron, s.Zone)
	if err != nil {
		return 0, problem.BadDefinition.With("%v", err)
	}
	t, err := find(c, func() (*engine.Topic, error) { return s.topic(c.broker) })
	if err != nil {
		return 0, err
	}
	if !s.placedIn(t) {
		return 0, cmp.Or(s.beginAgain(c, d, t), error(problem.PositionMismatch))
	}
	at, err := s.progress(c)
	if err != nil {
		return 0, err
	}
	if busy, _, err := s.busy(c, t, at); err != nil || busy {
		return 0, cmp.Or(err, error(problem.ScheduleBusy.With(
			"group %q has not finished offset %d of partition %d; wait for that, or cancel the job",
			s.SkipIfBusy, at.next-1, s.Into.Partition)))
	}
	now := time.UnixMilli(int64(c.broker.WallMs())).In(times.Zone())
	return s.append(c, d, t, at, s.message(now, 0, map[string]string{ScheduleHeader + "-manual": "true"}))
}

// beginAgain moves the schedule to a topic that was made anew. Its position went with the old one, so without a new
// beginning it would repeat its last tick.
func (s schedule) beginAgain(c *Call, d *engine.Definition, t *engine.Topic) error {
	if string(c.Engine.Owner([]byte(s.Topic))) != s.Topic { // the schedule's maker may not reach it
		return fmt.Errorf("topic %q now holds the dead letters of another topic", s.Topic)
	}
	_, _, err := c.Define(ScheduleKind, s.name, func(old *engine.Definition) (*engine.Definition, error) {
		if old != d {
			return old, nil
		}
		err := s.begin(c.broker, t)
		return s.definition(), err
	})
	return err
}

func (s *schedule) message(tick time.Time, missed int, more map[string]string) *record.Record {
	headers := map[string]string{
		ScheduleHeader:             s.name,
		ScheduleHeader + "-tick":   tick.Format(time.RFC3339),
		ScheduleHeader + "-missed": strconv.Itoa(missed),
	}
	maps.Copy(headers, more)
	maps.Copy(headers, s.Headers)
	m := &record.Record{Value: []byte(s.Value)}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		m.Headers = record.AppendHeader(m.Headers, []byte(name), []byte(headers[name]))
	}
	if s.Key != nil {
		m.HasKey, m.Key = true, []byte(*s.Key)
	}
	return m
}

// append moves the schedule's writer to at, together with m unless that is nil. It returns the offset of m.
func (s *schedule) append(
	c *Call, d *engine.Definition, t *engine.Topic, at progress, m *record.Record,
) (offset uint64, err error) {
	p := t.Partition(s.Into.Partition)
	err = c.write(s.Into, func(l *Loop) (command, error) {
		switch {
		case c.ctx.Err() != nil:
			return command{}, errCancelled
		case l.engine.Definitions().Find(ScheduleKind, s.name) != d: // its position may have been deleted
			return command{}, problem.PositionMismatch
		}
		if err := l.CheckMove(p, s.moveTo(at)); err != nil {
			return command{}, err
		}
		size, after := MoveBytes, at
		if m != nil {
			size += m.Size()
		}
		to, err := l.Appender(1, size, p)
		if err != nil {
			return command{}, err
		}
		if m != nil {
			to.Stamp(m)
			got, err := to.Append(p, m, engine.ProduceOptions{})
			if err != nil {
				return command{}, err
			}
			offset, after.next = got.Offset, got.Offset+1
		}
		to.Move(p, s.moveTo(after))
		return command{batch: to.Batch(), target: p, concern: l.CommandConcern()}, nil
	})
	return offset, err
}
