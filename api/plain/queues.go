package plain

import (
	"cmp"
	"encoding/json"
	"errors"
	"math"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/metrics"
)

// queuesPage is how many queue groups a list has unless asked otherwise.
const queuesPage = 1000

// queueSettings is engine.QueueSettings with JSON names.
type queueSettings struct {
	LeaseMs      uint64          `json:"lease_ms"`
	BackoffMs    uint64          `json:"backoff_ms"`
	BackoffMaxMs uint64          `json:"backoff_max_ms"`
	MaxAttempts  uint32          `json:"max_attempts"`
	MaxInFlight  uint32          `json:"max_in_flight"`
	Ordered      bool            `json:"ordered"`
	DeadTopic    string          `json:"dead_letter_topic"`
	Paused       bool            `json:"paused"`
	Dispatch     engine.Dispatch `json:"dispatch"`
}

// queueTotals is engine.QueueTotals with JSON names.
type queueTotals struct {
	Delivered uint64 `json:"delivered"`
	Retried   uint64 `json:"retried"`
	Acked     uint64 `json:"acked"`
	Dead      uint64 `json:"dead"`
	Expired   uint64 `json:"expired"`
	Cancelled uint64 `json:"cancelled"`
}

type queueDescription struct {
	Topic           string        `json:"topic"`
	Group           string        `json:"group"`
	Waiting         uint64        `json:"waiting"`
	InFlight        uint64        `json:"in_flight"`
	Delayed         uint64        `json:"delayed"`
	OldestMs        *uint64       `json:"oldest_ms,omitempty"`
	DeadLetters     uint64        `json:"dead_letters"`
	DeadPending     uint64        `json:"dead_pending"`
	DeadLetterError string        `json:"dead_letter_error,omitempty"`
	Totals          queueTotals   `json:"totals"`
	Settings        queueSettings `json:"settings"`
	Limited         string        `json:"limited,omitempty"`
}

func describeQueue(s *broker.QueueStatus) queueDescription {
	d := queueDescription{
		Topic: s.Topic, Group: s.Group, Waiting: s.Waiting, InFlight: s.InFlight, Delayed: s.Delayed,
		OldestMs: s.OldestMs, DeadLetters: s.DeadLetters, DeadPending: s.DeadPending,
		Totals: queueTotals(s.Totals), Settings: queueSettings(s.Settings), Limited: s.Limit,
	}
	if s.DeadLetterErr != nil && s.DeadPending > 0 {
		d.DeadLetterError = s.DeadLetterErr.Error()
	}
	return d
}

// ListQueues describes the queue groups of the topics that the token reaches.
func ListQueues(r *Request) (any, error) {
	type answer struct {
		OK        ok                 `json:"ok"`
		Queues    []queueDescription `json:"queues"`
		Count     int                `json:"count"`
		Truncated bool               `json:"truncated"`
		role
	}
	all, more, err := r.Queues(r.Query["after"], r.number("limit", queuesPage))
	a := answer{Queues: []queueDescription{}, Count: len(all), Truncated: more > 0, role: r.role()}
	for _, s := range all {
		a.Queues = append(a.Queues, describeQueue(s))
	}
	return a, err
}

// DescribeQueue says where the messages of a queue group are.
func DescribeQueue(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
		queueDescription
		role
	}
	s, err := r.Queue(r.Path["topic"], r.Path["group"])
	if err != nil {
		return nil, err
	}
	return answer{queueDescription: describeQueue(s), role: r.role()}, nil
}

type queueRequest struct {
	LeaseMs      *uint64       `json:"lease_ms"`
	BackoffMs    *uint64       `json:"backoff_ms"`
	BackoffMaxMs *uint64       `json:"backoff_max_ms"`
	MaxAttempts  *uint32       `json:"max_attempts"`
	MaxInFlight  *uint32       `json:"max_in_flight"`
	Ordered      *bool         `json:"ordered"`
	DeadTopic    *string       `json:"dead_letter_topic"`
	Paused       *bool         `json:"paused"`
	Dispatch     *dispatchName `json:"dispatch"`
	Start        *string       `json:"start"`
}

// dispatchName is an engine.Dispatch in a request, where strictjson would take it for a number.
type dispatchName engine.Dispatch

// UnmarshalJSON implements json.Unmarshaler.
func (d *dispatchName) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, (*engine.Dispatch)(d)) != nil {
		return errors.New("must be batched, priority or fair")
	}
	return nil
}

func (q *queueRequest) edit(s *engine.QueueSettings) {
	setIfGiven(&s.LeaseMs, q.LeaseMs)
	setIfGiven(&s.BackoffMs, q.BackoffMs)
	s.BackoffMaxMs = max(s.BackoffMaxMs, s.BackoffMs) // a long backoff_ms raises the maximum, unless that is given
	setIfGiven(&s.BackoffMaxMs, q.BackoffMaxMs)
	setIfGiven(&s.MaxAttempts, q.MaxAttempts)
	setIfGiven(&s.MaxInFlight, q.MaxInFlight)
	setIfGiven(&s.Ordered, q.Ordered)
	setIfGiven(&s.DeadTopic, q.DeadTopic)
	setIfGiven(&s.Paused, q.Paused)
	setIfGiven(&s.Dispatch, (*engine.Dispatch)(q.Dispatch))
}

func setIfGiven[T any](field, given *T) {
	if given != nil {
		*field = *given
	}
}

type queueSet struct {
	OK       ok            `json:"ok"`
	Topic    string        `json:"topic"`
	Group    string        `json:"group"`
	Settings queueSettings `json:"settings"`
	Warning  string        `json:"warning,omitempty"`
}

// ConfigureQueue creates a queue group, or changes those of its settings that the body names.
func ConfigureQueue(r *Request) (any, error) {
	var q queueRequest
	if err := r.optionalBody(&q); err != nil {
		return nil, err
	}
	start := "earliest"
	setIfGiven(&start, q.Start)
	if start != "earliest" && start != "latest" {
		return nil, problem.BadJSON.With("start must be earliest or latest")
	}
	topic, group := r.Path["topic"], r.Path["group"]
	s, created, err := r.Call.ConfigureQueue(topic, group, start == "latest", q.edit)
	a := queueSet{Topic: topic, Group: group, Settings: queueSettings(s), Warning: unitWarning(r.Body, "lease_ms")}
	if q.DeadTopic != nil {
		a.Warning = cmp.Or(a.Warning, hintIfReadAgain(topic, *q.DeadTopic))
	}
	if q.Start != nil && !created { // not refused, because a program may send the same request at each start
		a.Warning = "the group exists, so start has no effect: purge it to skip its jobs, or delete it to start over"
	}
	return createdIf(created, a), err
}

// DeleteQueue forgets a queue group.
func DeleteQueue(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
	}
	return answer{}, r.Call.DeleteQueue(r.Path["topic"], r.Path["group"])
}

func observeQueues(r *Request, s *metrics.Sample) error {
	if r.flag("totals") {
		return nil
	}
	all, _, err := r.Queues("", math.MaxInt)
	worst := smallest[*broker.QueueStatus]{most: metrics.QueueGroupsMax, compare: byTrouble, pace: &r.pace}
	s.QueueTotals = new(metrics.QueueTotals)
	for _, q := range all {
		worst.add(q)
		s.QueueTotals.Add(queueMetrics(q))
	}
	for _, q := range worst.sorted() {
		s.QueueGroups = append(s.QueueGroups, queueMetrics(q))
	}
	s.QueueGroupsOmitted = len(all) - len(s.QueueGroups)
	return err
}

func queueMetrics(q *broker.QueueStatus) metrics.QueueGroup {
	t := q.Totals
	return metrics.QueueGroup{
		Topic: q.Topic, Group: q.Group, Waiting: q.Waiting, InFlight: q.InFlight, Delayed: q.Delayed,
		OldestMs: q.OldestMs, DeadLetters: q.DeadLetters, DeadPending: q.DeadPending,
		Delivered: t.Delivered, Retried: t.Retried, Acked: t.Acked, Dead: t.Dead, Expired: t.Expired,
		Cancelled: t.Cancelled, Paused: q.Settings.Paused, Limit: q.Limit,
	}
}

// byTrouble sorts the groups that an operator most needs to see first. Ages count in whole minutes and ties are broken
// by name, because a series that comes and goes would fire no alert.
func byTrouble(a, b *broker.QueueStatus) int {
	minutes := func(q *broker.QueueStatus) uint64 {
		if q.OldestMs == nil {
			return math.MaxUint64
		}
		return *q.OldestMs / 60_000
	}
	return cmp.Or(cmp.Compare(minutes(b), minutes(a)),
		cmp.Compare(b.DeadLetters+b.DeadPending, a.DeadLetters+a.DeadPending),
		cmp.Compare(b.Totals.Expired, a.Totals.Expired), cmp.Compare(b.Totals.Retried, a.Totals.Retried),
		cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group))
}
