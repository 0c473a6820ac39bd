package main

import (
	"fmt"
	"strconv"
	"time"

	"ayder/test/testkit"
)

// scheduleClient keeps changing the value of a schedule that ticks every second. Through that and through restarts,
// each second must have one message, or be counted as missed by the next.
type scheduleClient struct {
	*client
	puts int
	next uint64    // offset
	last time.Time // tick of the message before it
}

func newScheduleClient(c *client) workload { return &scheduleClient{client: c} }

func (s *scheduleClient) step() error {
	s.puts++
	q := post("/broker/schedules/"+s.name, `{"cron":"* * * * * *","topic":%q,"value":%d}`, s.name, s.puts)
	q.method = "PUT"
	if _, err := s.do(q, 200, 201); err != nil {
		return err
	}
	return s.read(1 + s.random.IntN(200))
}

func (s *scheduleClient) read(waitMs int) error {
	page, err := s.page(get("/broker/consume/%s/s/0?limit=1000&offset=%d&wait_ms=%d", s.name, s.next, waitMs))
	for _, m := range page.Messages {
		tick, badTick := time.Parse(time.RFC3339, m.Headers["ayder-schedule-tick"])
		missed, badCount := strconv.Atoi(m.Headers["ayder-schedule-missed"])
		if badTick != nil || badCount != nil ||
			(s.next > 0 && tick.Sub(s.last) != time.Duration(missed+1)*time.Second) {
			return fmt.Errorf("%s, offset %d: after the tick %v comes %v", s.name, m.Offset, s.last, m.Headers)
		}
		s.next, s.last = m.Offset+1, tick
	}
	return err
}

// audit reads all ticks again, up to that of the present second.
func (s *scheduleClient) audit() (err error) {
	now := time.Now().Truncate(time.Second)
	s.next, s.last = 0, time.Time{}
	if s.puts > 0 && !testkit.Within(busyWait, func() bool {
		err = s.read(100)
		return err != nil || !s.last.Before(now)
	}) {
		return fmt.Errorf("%s has had no tick since %v", s.name, s.last)
	}
	return err
}
