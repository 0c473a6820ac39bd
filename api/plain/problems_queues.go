package plain

import (
	"fmt"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/health"
)

// fewerJobs is the advice for a group that keeps too many jobs in memory.
const fewerJobs = "have fewer jobs wait (ayder queue jobs lists them): mend what makes them fail, lower " +
	"max_attempts, or cancel some; if the group is ordered, give delayed jobs a topic of their own"

func (r *Request) addHeldQueues(l *health.List) {
	held := r.Server.checks.losses.queues.Load()
	if held == nil {
		return
	}
	for _, q := range *held {
		if !r.CanAccessGroup(q.Topic, q.Group) {
			continue
		}
		cause, advice := explainLimit(q)
		l.Add(health.Problem{
			Kind: health.QueueLimit, Subject: q.Name(), Advice: advice,
			Reason: fmt.Sprintf("the queue group %s holds back jobs of the topic %s at its limit %s: %s",
				q.Group, q.Topic, q.Limit, cause),
		})
	}
}

func explainLimit(q *broker.QueueStatus) (cause, advice string) {
	switch q.Limit {
	case engine.LimitInFlight:
		cause = fmt.Sprintf("dead letters that cannot be written take %d of its %d places: %v",
			q.DeadPending, q.Settings.MaxInFlight, q.DeadLetterErr)
		return cause, "remove the cause, or choose another topic for them (ayder queue set --dead-letter-topic)"
	case engine.LimitMemoryFull:
		return "memory is full, and it has many unfinished jobs", "free memory, raise --memory-limit, or " + fewerJobs
	case engine.LimitJobMemory:
		return "the memory for unfinished jobs is used up", "raise --memory-limit, or " + fewerJobs
	}
	return "too many jobs wait for a retry, their time or their key", fewerJobs
}
