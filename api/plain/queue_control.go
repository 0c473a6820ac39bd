package plain

import (
	"fmt"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

const (
	jobsPage   = 100        // how many jobs a list has unless asked otherwise
	jobsCursor = "%d-%d-%d" // a topic's id, a partition and an offset
)

type jobCount struct {
	OK    ok     `json:"ok"`
	Count uint64 `json:"count"`
}

// optionalBody decodes the body if there is one, so that no option in it is ignored.
func (r *Request) optionalBody(v any) error {
	if len(r.Body) == 0 {
		return nil
	}
	return wire.DecodeCommand(r.Body, v)
}

// PauseQueue is the handler that pauses a queue group, or the one that resumes it.
func PauseQueue(paused bool) func(*Request) (any, error) {
	return func(r *Request) (any, error) {
		if err := r.optionalBody(&struct{}{}); err != nil {
			return nil, err
		}
		s, err := r.Call.PauseQueue(r.Path["topic"], r.Path["group"], paused)
		return queueSet{Topic: r.Path["topic"], Group: r.Path["group"], Settings: queueSettings(s)}, err
	}
}

// PurgeQueue cancels all jobs of a queue group.
func PurgeQueue(r *Request) (any, error) {
	if err := r.optionalBody(&struct{}{}); err != nil {
		return nil, err
	}
	n, err := r.Call.PurgeQueue(r.Path["topic"], r.Path["group"])
	return jobCount{Count: n}, err
}

// jobPlace reads the body that names a job. Letters are always in a partition 0, so theirs may be left out.
func (r *Request) jobPlace(needsPartition bool) (at broker.JobPlace, err error) {
	var q struct {
		Topic     string  `json:"topic"`
		Partition *uint32 `json:"partition"`
		Offset    *uint64 `json:"offset"`
	}
	switch err = r.optionalBody(&q); {
	case err != nil:
		return at, err
	case q.Offset == nil:
		return at, problem.BadJSON.With("the body must give the offset of the message")
	case q.Partition == nil && needsPartition:
		return at, problem.BadJSON.With("the body must give the partition of the message")
	case q.Topic != "":
		err = r.CheckTopic([]byte(q.Topic))
	}
	at = broker.JobPlace{Topic: q.Topic, Offset: *q.Offset}
	setIfGiven(&at.Partition, q.Partition)
	return at, err
}

// CancelJob has a queue group forget one job or dead letter.
func CancelJob(r *Request) (any, error) {
	at, err := r.jobPlace(true)
	if err != nil {
		return nil, err
	}
	return jobCount{Count: 1}, r.Call.CancelJob(r.Path["topic"], r.Path["group"], at)
}

// RedriveQueue gives a queue group the dead letter back that the body names, or all if that has no field.
func RedriveQueue(r *Request) (any, error) {
	if r.optionalBody(&struct{}{}) == nil {
		n, err := r.Redrive(r.Path["topic"], r.Path["group"])
		return jobCount{Count: n}, err
	}
	at, err := r.jobPlace(false)
	if err != nil {
		return nil, err
	}
	return jobCount{Count: 1}, r.RedriveOne(r.Path["topic"], r.Path["group"], at)
}

// ListJobs lists a queue group's leased and delayed jobs, or its dead letters.
func ListJobs(r *Request) (any, error) {
	type job struct {
		State     string `json:"state"`
		Topic     string `json:"topic"`
		Partition uint32 `json:"partition"`
		Offset    uint64 `json:"offset"`
		Attempts  uint32 `json:"attempts"`
		UntilMs   uint64 `json:"until_ms,omitempty"`
		Reason    string `json:"reason,omitempty"`
	}
	type answer struct {
		OK        ok     `json:"ok"`
		Jobs      []job  `json:"jobs"`
		Count     int    `json:"count"`
		Truncated bool   `json:"truncated"`
		Next      string `json:"next,omitempty"`
		role
	}
	var from engine.QueueRef
	if after := r.Query["after"]; after != "" {
		_, err := fmt.Sscanf(after, jobsCursor+"\n", &from.Stream.Topic, &from.Stream.Partition, &from.Offset)
		if err != nil {
			return nil, wire.ErrBadParameter.With("after must be the field next of the previous page")
		}
	}
	page, err := r.Jobs(r.Path["topic"], r.Path["group"], r.Query["state"], from, r.number("limit", jobsPage))
	if err != nil {
		return nil, err
	}
	a := answer{Jobs: []job{}, Count: len(page.Jobs), Truncated: page.Next != engine.QueueRef{}, role: r.role()}
	if a.Truncated {
		a.Next = fmt.Sprintf(jobsCursor, page.Next.Stream.Topic, page.Next.Stream.Partition, page.Next.Offset)
	}
	for _, j := range page.Jobs {
		a.Jobs = append(a.Jobs, job{j.State, j.Topic, j.Stream.Partition, j.Offset, j.Attempts, j.UntilMs, j.Reason})
	}
	return a, nil
}
