package broker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"ayder/broker/internal/cron"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// ScheduleKind is the kind of a schedule's definition.
const ScheduleKind = "schedule"

// ScheduleSpec is a schedule as its owner gives it.
type ScheduleSpec struct {
	Cron      string            `json:"cron"`
	Zone      string            `json:"zone"`
	Topic     string            `json:"topic"`
	Partition *uint32           `json:"partition,omitempty"`
	Key       *string           `json:"key,omitempty"`
	Headers   map[string]string `json:"headers,omitempty"`
	Value     string            `json:"value"`
	Paused    bool              `json:"paused"`

	SkipIfBusy string `json:"skip_if_busy,omitempty"` // a group of the topic, which must have finished the last message
}

// schedule is the body of a definition.
//
// Each tick is appended together with a writer's position, which names the tick and SinceMs. So a tick is written at
// most once, whoever leads. Positions belong to a partition, which is why Into stays when the topic grows.
type schedule struct {
	ScheduleSpec
	Into    record.Stream `json:"into"`
	SinceMs int64         `json:"since_ms"` // only later ticks count
	Creator Creator       `json:"creator,omitzero"`

	name string
}

// readSchedule returns an empty schedule if d is nil.
func readSchedule(d *engine.Definition) *schedule {
	s := &schedule{}
	if d != nil {
		s.name = d.Name
		_ = json.Unmarshal(d.Body, s) // one that cannot be read fails for its empty expression, and can be replaced
	}
	return s
}

// writer is no valid name, so no client can move it.
func (s *schedule) writer() string { return ScheduleKind + ":" + s.name }

// positionFormat has the fields of progress. Release 0.3.0 reads and writes only the first two numbers.
const positionFormat = "%d since %d wrote %d next %d"

// progress is how far a schedule has come.
type progress struct {
	position string
	tickMs   int64  // the last one that was written or skipped; 0: none
	wroteMs  int64  // the last one that was written; 0: none
	next     uint64 // the offset after the last message, which may have been asked for by hand; 0: unknown
	doneMs   int64  // no tick up to here is owed
}

func (p progress) skipped() bool { return p.tickMs != p.wroteMs }

// moveTo is the move from where p was read to what it says now.
func (s *schedule) moveTo(p progress) Move {
	return Move{s.writer(), p.position, fmt.Sprintf(positionFormat, p.tickMs, s.SinceMs, p.wroteMs, p.next)}
}

// ahead reports that the clock has been set far back since the last tick, or since the schedule was made.
func (p progress) ahead(nowMs int64) bool { return p.doneMs > nowMs+clockBackMsMax }

// progress reads the writer's position. One from before the schedule was changed counts too, because its tick may have
// been written during the change, unless it comes from a clock that was far ahead.
func (s *schedule) progress(c *Call) (progress, error) {
	var at progress
	if p := c.Engine.Partition(s.Into); p != nil {
		err := c.on(c.broker.owner(s.Into), func(*Loop) { at.position = p.Writer(s.writer()).Position })
		if err != nil {
			return progress{}, err
		}
	}
	var sinceMs int64
	if _, err := fmt.Sscanf(at.position, positionFormat, &at.tickMs, &sinceMs, &at.wroteMs, &at.next); err != nil {
		at.wroteMs = at.tickMs // it is empty, or of a release that skips nothing
	}
	if sinceMs != s.SinceMs && at.tickMs > s.SinceMs+clockBackMsMax {
		at.tickMs, at.wroteMs = 0, 0
	}
	at.doneMs = max(at.tickMs, s.SinceMs)
	return at, nil
}

// partitionIn chooses the partition, or says why the topic cannot take the schedule's messages.
func (s *schedule) partitionIn(t engine.TopicSpec) (uint32, error) {
	switch {
	case t.Mode == engine.Rocket:
		return 0, problem.NeedsSealed.With("topic: a schedule needs a sealed topic, and %q is a rocket topic", t.Name)
	case t.Compaction.On && s.Key == nil:
		return 0, problem.KeyRequired.With("key: topic %q is compacted, so a message needs a key", t.Name)
	case s.Partition != nil && *s.Partition >= t.Partitions:
		return 0, problem.UnknownPartition.With("partition: topic %q has %d partitions", t.Name, t.Partitions)
	case s.Partition != nil:
		return *s.Partition, nil
	case s.Key != nil:
		return PartitionOfKey([]byte(*s.Key), t.Partitions), nil
	}
	return 0, nil
}

// begin has the schedule start now, in t.
func (s *schedule) begin(b *Broker, t *engine.Topic) error {
	n, err := s.partitionIn(t.Spec())
	s.Into, s.SinceMs = record.Stream{Topic: t.ID(), Partition: n}, int64(b.WallMs())
	return err
}

func (s *schedule) definition() *engine.Definition {
	body, _ := json.Marshal(s) // it has only texts and numbers
	return &engine.Definition{Kind: ScheduleKind, Name: s.name, Topic: s.Topic, Paused: s.Paused, Body: body}
}

// PutSchedule creates or replaces a schedule. It goes on where it was if its times and its partition stay, so no tick
// is lost to a deployment that puts it again. Otherwise, or if the clock was set far back, it begins anew.
func (c *Call) PutSchedule(name string, spec ScheduleSpec) (is *engine.Definition, created bool, err error) {
	s := schedule{ScheduleSpec: spec, Creator: c.Creator(), name: name}
	s.Zone = cmp.Or(s.Zone, "UTC")
	seen := readSchedule(c.Engine.Definitions().Find(ScheduleKind, name))
	if err := s.check(c, seen); err != nil {
		return nil, false, err
	}
	at, err := seen.progress(c)
	if err != nil {
		return nil, false, err
	}
	was, is, err := c.Define(ScheduleKind, name, func(d *engine.Definition) (*engine.Definition, error) {
		if d != nil && !c.CanAccess(d.Topic) {
			return nil, errOthersSchedule
		}
		if d != nil && s.Paused && d.Topic == s.Topic && c.Engine.Topic([]byte(s.Topic)) == nil {
			return s.definition(), nil // pausing must not bring a deleted topic back; resuming places it
		}
		if err := c.placeSchedule(&s); err != nil {
			return nil, err
		}
		if old := readSchedule(d); old.Cron == s.Cron && old.Zone == s.Zone && old.Into == s.Into &&
			old.Paused == s.Paused && !at.ahead(s.SinceMs) {
			s.SinceMs = old.SinceMs
		}
		return s.definition(), nil
	})
	c.dropSchedulePosition(was)
	return is, was == nil, err
}

// check refuses what is wrong with s. What the stored schedule has already passes, so that it can be paused.
func (s *schedule) check(c *Call, stored *schedule) error {
	_, err := cron.Parse(s.Cron, s.Zone)
	if err == nil && s.Cron != stored.Cron {
		err = cron.Foreign(s.Cron)
	}
	switch {
	case err != nil:
		return problem.BadDefinition.With("%v", err)
	case s.SkipIfBusy == "" || s.SkipIfBusy == stored.SkipIfBusy:
		return nil
	case !engine.ValidGroup([]byte(s.SkipIfBusy)):
		return problem.BadDefinition.With("skip_if_busy: it must be the name of a group that reads the topic")
	}
	return nil
}

var errOthersSchedule = problem.Forbidden.With("the token has no access to the schedule's topic")

// placeSchedule begins s in its topic, on the catalogue's loop. A missing one is created as by a produce, unless s is
// refused.
func (c *Call) placeSchedule(s *schedule) error {
	l, name := c.broker.owner(Catalogue), []byte(s.Topic)
	if err := c.CheckTopic(name); err != nil { // here, because a queue group may take a free name any time
		return err
	}
	if t := c.Engine.Topic(name); t != nil {
		return s.begin(c.broker, t)
	}
	_, refusal := s.partitionIn(c.broker.DefaultSpec(s.Topic))
	return l.AutoCreate(&c.Request, name, 0, cmp.Or(refusal, l.mayDefine(&c.Request, s.definition())))
}

// DeleteSchedule removes a schedule. No tick is appended after it has returned.
func (c *Call) DeleteSchedule(name string) error {
	was, _, err := c.Define(ScheduleKind, name, func(*engine.Definition) (*engine.Definition, error) {
		_, err := c.FindSchedule(name)
		return nil, err
	})
	c.dropSchedulePosition(was)
	return err
}

// dropSchedulePosition deletes the writer of a former definition, unless the present one uses it. If that fails, only a
// few bytes stay behind, so the change as a whole has not failed.
func (c *Call) dropSchedulePosition(former *engine.Definition) {
	s := readSchedule(former)
	if p := c.Engine.Partition(s.Into); p != nil {
		_ = c.write(s.Into, func(l *Loop) (command, error) {
			if p.DeletedAt() != 0 || readSchedule(l.engine.Definitions().Find(ScheduleKind, s.name)).Into == s.Into {
				return command{}, nil
			}
			return l.deleteWriter(p, s.writer())
		})
	}
}

// FindSchedule returns a schedule's definition.
func (c *Call) FindSchedule(name string) (*engine.Definition, error) {
	switch d := c.Engine.Definitions().Find(ScheduleKind, name); {
	case d == nil:
		return nil, problem.UnknownSchedule.With("schedule %q does not exist", name)
	case !c.CanAccess(d.Topic):
		return nil, errOthersSchedule
	default:
		return d, nil
	}
}

// ScheduleStatus is a schedule and how it is doing. The ticks are in its zone.
type ScheduleStatus struct {
	Name string `json:"name"`
	ScheduleSpec
	RunnerStatus
	LastTick string `json:"last_tick,omitempty"`
	NextTick string `json:"next_tick,omitempty"` // in the past while it is owed

	SkippedTick string `json:"skipped_tick,omitempty"` // the latest tick, if that was skipped
	Warning     string `json:"warning,omitempty"`      // why it may not tick when its owner expects
}

// ScheduleStatus describes a schedule.
func (c *Call) ScheduleStatus(d *engine.Definition) (ScheduleStatus, error) {
	s := readSchedule(d)
	times, unusable := cron.Parse(s.Cron, s.Zone)
	status := ScheduleStatus{Name: d.Name, ScheduleSpec: s.ScheduleSpec, RunnerStatus: c.broker.RunnerStatus(d)}
	at, err := s.progress(c)
	if err != nil || unusable != nil { // of which the runner tells
		return status, err
	}
	next := times.Next(time.UnixMilli(at.doneMs))
	if at.wroteMs != 0 {
		status.LastTick = time.UnixMilli(at.wroteMs).In(next.Location()).Format(time.RFC3339)
	}
	if at.skipped() {
		status.SkippedTick = time.UnixMilli(at.tickMs).In(next.Location()).Format(time.RFC3339)
	}
	status.Warning = cmp.Or(times.Outdated, cron.Ambiguity(s.Cron))
	if !s.Paused {
		status.NextTick = next.Format(time.RFC3339)
	}
	return status, nil
}
