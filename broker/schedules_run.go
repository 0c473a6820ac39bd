package broker

import (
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
		t, err := r.broker.Topic([]byte(s.Topic))
		if err == nil {
			_, err = s.partitionIn(t.Spec())
		}
		switch now := time.UnixMilli(int64(r.broker.WallMs())); {
		case err != nil:
			return err
		case t.ID() != s.Into.Topic || t.Partition(s.Into.Partition) == nil: // a repair may have undone its growth
			return s.beginAgain(r, t)
		case at.ahead(now.UnixMilli()):
			return fmt.Errorf("the clock was set back, so the next tick is not until %s; "+
				"if the clock is right now, put the schedule again", next.Format(time.RFC3339))
		case next.After(now):
			r.Report(RunnerRunning, "")
			sleep, wake := context.WithTimeout(r.ctx, next.Sub(now))
			r.broker.options.Clock.Every(sleep, schedulePollInterval, func(time.Time) { wake() })
			wake()
		default:
			tick, missed := times.Due(done, now)
			move := Move{s.writer(), at.position, fmt.Sprintf(positionFormat, tick.UnixMilli(), s.SinceMs)}
			return s.append(r, t.Partition(s.Into.Partition), move, s.message(tick, missed))
		}
	}
	return nil
}

// beginAgain moves the schedule to a topic that was made anew. Its position went with the old one, so without a new
// beginning it would repeat its last tick.
func (s schedule) beginAgain(r *Runner, t *engine.Topic) error {
	if string(r.Engine.Owner([]byte(s.Topic))) != s.Topic { // the schedule's maker may not reach it
		return fmt.Errorf("topic %q now holds the dead letters of another topic", s.Topic)
	}
	_, _, err := r.Define(ScheduleKind, s.name, func(old *engine.Definition) (*engine.Definition, error) {
		if old != r.Definition {
			return old, nil
		}
		err := s.begin(r.broker, t)
		return s.definition(), err
	})
	return err
}

func (s *schedule) message(tick time.Time, missed int) *record.Record {
	headers := map[string]string{
		ScheduleHeader:             s.name,
		ScheduleHeader + "-tick":   tick.Format(time.RFC3339),
		ScheduleHeader + "-missed": strconv.Itoa(missed),
	}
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

func (s *schedule) append(r *Runner, p *engine.Partition, move Move, m *record.Record) error {
	err := r.write(s.Into, func(l *Loop) (command, error) {
		if r.ctx.Err() != nil { // the schedule may be deleted, and its position with it
			return command{}, errCancelled
		}
		if err := l.CheckMove(p, move); err != nil {
			return command{}, err
		}
		to, err := l.Reserve(1, m.Size()+MoveBytes, p)
		if err != nil {
			return command{}, err
		}
		m.TimeMs = to.TimeMs()
		if _, err = to.Append(p, m, engine.ProduceOptions{}); err == nil {
			to.Move(p, move)
		}
		return command{batch: to.Batch(), target: p}, err
	})
	if err == nil {
		r.Count(1, 0)
		r.Report(RunnerRunning, "")
	}
	return err
}
