package engine

// The limits that keep a queue group from handing out new messages.
const (
	LimitPaused     = "paused"
	LimitInFlight   = "max_in_flight"
	LimitDelayed    = "max_delayed"
	LimitMemoryFull = "memory_full"
	LimitJobMemory  = "job_memory"
)

// Limit names the limit that keeps the group from handing out new messages, or is empty.
func (d *Dispatcher) Limit() string { return d.queue.limit(&d.state) }

// Limit is Dispatcher.Limit for the applied state, so a follower knows it too.
func (q *Queue) Limit() string { return q.limit(&q.state) }

func (q *Queue) limit(s *QueueState) string {
	switch {
	case s.Settings.Paused:
		return LimitPaused
	case s.full():
		return LimitInFlight
	case s.counts[jobWaiting] >= queueWaitingMax:
		return LimitDelayed
	case s.counts[jobWaiting]+s.counts[jobLeased] >= queueJobsFew && q.host.owner.engine.memoryFull():
		return LimitMemoryFull
	case q.overMemoryShare(s.entries()):
		return LimitJobMemory
	}
	return ""
}

func (e *Engine) memoryFull() bool { return e.config.MemoryFull != nil && e.config.MemoryFull() }

// Stopped reports whether not even the jobs that are due are handed out.
func (d *Dispatcher) Stopped() bool { return d.state.Settings.Paused || d.state.full() }

// full reports whether max_in_flight is reached. Exhausted jobs count too, so a group that cannot write its dead
// letters stops instead of growing.
func (s *QueueState) full() bool {
	return s.counts[jobLeased]+s.counts[jobExhausted] >= int(s.Settings.MaxInFlight)
}
