package plain

import (
	"encoding/json"
	"strings"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

const schedulesPerPage = 1000

// PutSchedule creates or replaces a schedule.
func PutSchedule(r *Request) (any, error) {
	var q struct {
		Cron      string            `json:"cron"`
		Zone      string            `json:"zone"`
		Topic     string            `json:"topic"`
		Partition *uint32           `json:"partition"`
		Key       *string           `json:"key"`
		Headers   map[string]string `json:"headers"`
		Paused    bool              `json:"paused"`
		Value     json.RawMessage   `json:"value"`

		SkipIfBusy string `json:"skip_if_busy"`
	}
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	if err := checkScheduleHeaders(q.Headers); err != nil {
		return nil, err
	}
	spec := broker.ScheduleSpec{
		Cron: q.Cron, Zone: q.Zone, Paused: q.Paused, SkipIfBusy: q.SkipIfBusy,
		Topic: q.Topic, Partition: q.Partition, Key: q.Key, Headers: q.Headers,
	}
	if json.Unmarshal(q.Value, &spec.Value) != nil { // as in an envelope, other JSON than a string stands for itself
		spec.Value = string(q.Value)
	}
	d, created, err := r.PutSchedule(r.Path["schedule"], spec)
	if err != nil {
		return nil, err
	}
	answer, err := describeSchedule(r, d)
	return createdIf(created, answer), err
}

// checkScheduleHeaders makes sure that a schedule's message could also be produced.
func checkScheduleHeaders(headers map[string]string) error {
	if most := wire.HeadersMax - broker.ScheduleHeaders; len(headers) > most {
		return problem.BadDefinition.With("headers: a schedule has at most %d", most)
	}
	seen := map[string]bool{}
	for name := range headers {
		lower := strings.ToLower(name)
		switch {
		case name == "" || len(name) > record.HeaderNameMax:
			return problem.BadDefinition.With("headers: a name must be 1 to %d bytes long", record.HeaderNameMax)
		case strings.HasPrefix(lower, broker.ScheduleHeader):
			return problem.BadDefinition.With("headers: %q is for the server to set", name)
		case seen[lower]:
			return problem.BadDefinition.With("headers: %q occurs twice", lower)
		}
		seen[lower] = true
	}
	return nil
}

// DescribeSchedule shows a schedule with its status and its next tick.
func DescribeSchedule(r *Request) (any, error) {
	d, err := r.FindSchedule(r.Path["schedule"])
	if err != nil {
		return nil, err
	}
	return describeSchedule(r, d)
}

func describeSchedule(r *Request, d *engine.Definition) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
		broker.ScheduleStatus
	}
	status, err := r.ScheduleStatus(d)
	return answer{ScheduleStatus: status}, err
}

// ListSchedules shows a page of the schedules that the token reaches, by name.
func ListSchedules(r *Request) (any, error) {
	type answer struct {
		OK        ok                      `json:"ok"`
		Schedules []broker.ScheduleStatus `json:"schedules"`
		pageEnd
	}
	l, err := newListing(r, schedulesPerPage, func(d *engine.Definition) string { return d.Name }, nil)
	if err != nil {
		return nil, err
	}
	for _, d := range r.Definitions() {
		if d.Kind == broker.ScheduleKind && l.takes(d.Name) {
			l.first.add(d)
		}
	}
	page, end := l.page()
	list := make([]broker.ScheduleStatus, len(page))
	for i, d := range page {
		if list[i], err = r.ScheduleStatus(d); err != nil {
			return nil, err
		}
	}
	return answer{Schedules: list, pageEnd: end}, nil
}

// RunSchedule writes a schedule's message now.
func RunSchedule(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
		broker.ScheduleRun
	}
	if err := wire.DecodeCommand(r.Body, new(struct{})); err != nil && len(r.Body) > 0 {
		return nil, err
	}
	run, err := r.RunScheduleNow(r.Path["schedule"])
	return answer{ScheduleRun: run}, err
}

// DeleteSchedule removes a schedule. Its messages stay.
func DeleteSchedule(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
	}
	return answer{}, r.DeleteSchedule(r.Path["schedule"])
}
