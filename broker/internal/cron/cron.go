// Package cron finds the ticks of a cron expression in a time zone.
package cron

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"

	"ayder/internal/units"
)

// MissedMax is where Due stops counting.
const MissedMax = 100_000

// Times is a series of ticks, each at a whole second.
//
// A time of day that daylight saving skips ticks at the end of the gap, and one that it repeats ticks the first time.
// An expression that matches every hour means an interval, so it keeps its pace through both.
type Times struct {
	every  int64              // seconds, for "@every"
	spec   *cron.SpecSchedule // otherwise. It sees local times as if they were UTC, which has no gaps
	hourly bool
	zone   *time.Location

	Outdated string // why the zone's rules are known to be wrong, if they are
}

var parser = cron.NewParser(
	cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)

// Parse reads an expression and the name of a zone. An error begins with "cron" or "zone".
func Parse(expression, zone string) (*Times, error) {
	at, outdated, err := loadZone(zone)
	if err != nil {
		return nil, err
	}
	t := &Times{zone: at, Outdated: outdated}
	if err := t.parse(strings.Fields(expression)); err != nil {
		return nil, fmt.Errorf("cron: %w", explain(strings.Fields(expression), err))
	}
	return t, nil
}

func (t *Times) parse(fields []string) error {
	switch {
	case len(fields) == 0:
		return errors.New(`an expression is required, such as "0 3 * * *"`)
	case strings.Contains(fields[0], "TZ="):
		return errors.New("give the time zone as zone")
	case fields[0] == "@every":
		d, ok := units.ParseDuration(strings.Join(fields[1:], " "))
		t.every = int64(d / time.Second)
		if !ok || d <= 0 || d%time.Second != 0 {
			return errors.New("@every needs a duration of whole seconds, such as 90s, 2h or 3d")
		}
		return nil
	case len(fields) == 5 || len(fields) == 6:
		if err := checkSteps(fields); err != nil {
			return err
		}
		fields[len(fields)-1] = sundayAsZero(fields[len(fields)-1])
		if err := checkFields(fields); err != nil {
			return err
		}
	case fields[0][0] != '@':
		return fmt.Errorf("an expression has five fields, or six with the second first, and this has %d", len(fields))
	}
	parsed, err := parser.Parse(strings.Join(fields, " "))
	if err != nil {
		return fmt.Errorf("%.40s is not @hourly, @daily, @weekly, @monthly, @yearly or @every", fields[0])
	}
	const allHours = 1<<24 - 1
	s := parsed.(*cron.SpecSchedule)
	t.spec = s
	t.hourly = s.Hour&allHours == allHours
	s.Location = time.UTC
	if s.Second == 0 || s.Minute == 0 || s.Next(time.Unix(0, 0)).IsZero() { // Next would try every second for years
		return errors.New("no date matches the expression")
	}
	return nil
}

// checkFields names the field that the parser refuses, which itself speaks of Go's functions.
func checkFields(fields []string) error {
	wanted := []string{
		"second (0-59)", "minute (0-59)", "hour (0-23)", "day of the month (1-31)", "month (1-12 or jan-dec)",
		"day of the week (0-7 or sun-sat)",
	}
	for i, what := range wanted[len(wanted)-len(fields):] {
		alone := slices.Repeat([]string{"*"}, len(fields))
		alone[i] = fields[i]
		if _, err := parser.Parse(strings.Join(alone, " ")); err != nil {
			return fmt.Errorf("%.40q is no %s, nor a list, a rising range or a step of those; "+
				"it is field %d of %d", fields[i], what, i+1, len(fields))
		}
	}
	return nil
}

// checkSteps refuses a step that is longer than its field, because "*/90" looks like 90 minutes and would tick hourly.
func checkSteps(fields []string) error {
	lengths := []int{60, 60, 24, 31, 12, 7}
	for i, length := range lengths[len(lengths)-len(fields):] {
		for part := range strings.SplitSeq(fields[i], ",") {
			if _, step := cutStep(part); step > length {
				return fmt.Errorf("the step of %s is above %d; for a longer interval, use @every", part, length)
			}
		}
	}
	return nil
}

// cutStep splits "1-5/2". A step that is no number is 0.
func cutStep(part string) (span string, step int) {
	span, text, found := strings.Cut(part, "/")
	if !found {
		return span, 1
	}
	step, _ = strconv.Atoi(text)
	return span, step
}

// sundayAsZero rewrites Sunday as the last day of the week, which crontabs allow and the parser does not.
func sundayAsZero(weekdays string) string {
	names := strings.Fields("0 1 2 3 4 5 6 sun mon tue wed thu fri sat")
	parts := strings.Split(strings.ToLower(weekdays), ",")
	for i, part := range parts {
		span, step := cutStep(part)
		from, to, _ := strings.Cut(span, "-")
		switch first := slices.Index(names, from) % 7; {
		case step < 1: // the parser says what is wrong
		case span == "7" || span == "7-7":
			parts[i] = "0"
		case to == "7" && first >= 0, to == "sun" && first > 0:
			parts[i] = fmt.Sprintf("%d-6/%d", first, step)
			if (7-first)%step == 0 {
				parts[i] += ",0"
			}
		}
	}
	return strings.Join(parts, ",")
}

// Zone returns the zone of the ticks.
func (t *Times) Zone() *time.Location { return t.zone }

// Next returns the first tick after a moment, in the series' zone.
func (t *Times) Next(after time.Time) time.Time {
	if t.every > 0 {
		return time.Unix((after.Unix()/t.every+1)*t.every, 0).In(t.zone)
	}
	at := after.In(t.zone)
	passed := local(at)
	if began, _ := at.ZoneBounds(); !t.hourly && !began.IsZero() {
		passed = max(passed, local(began.Add(-time.Second))) // the clocks may have been further before
	}
	for { // through the spans in which the zone keeps its offset
		tick := at.Unix() + max(t.nextLocal(passed)-local(at), 0)
		_, end := at.ZoneBounds()
		if !end.IsZero() && !end.After(at) { // ZoneBounds ends a leap year a day early
			end = at.Add(24 * time.Hour)
		}
		if end.IsZero() || tick < end.Unix() {
			return time.Unix(tick, 0).In(t.zone)
		}
		at = end
		if t.hourly {
			passed = local(at) - 1
		}
	}
}

// local is what the zone's clocks show at a moment, in seconds since they showed 1970.
func local(at time.Time) int64 {
	_, offset := at.Zone()
	return at.Unix() + int64(offset)
}

func (t *Times) nextLocal(after int64) int64 {
	for from := time.Unix(after, 0); ; from = from.AddDate(4, 0, 0) { // the parser looks only five years ahead
		if next := t.spec.Next(from); !next.IsZero() {
			return next.Unix()
		}
	}
}

// Due returns the latest tick that is after last and not after now, and how many others there are. There must be one.
func (t *Times) Due(last, now time.Time) (tick time.Time, missed int) {
	for tick = t.Next(last); missed < MissedMax; missed++ {
		next := t.Next(tick)
		if next.After(now) {
			return tick, missed
		}
		tick = next
	}
	second := func(n int) time.Time { return time.Unix(tick.Unix()+int64(n), 0).In(t.zone) }
	isLast := func(n int) bool { return t.Next(second(n)).After(now) }
	return second(sort.Search(int(now.Unix()-tick.Unix()), isLast)), missed
}
