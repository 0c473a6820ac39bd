package console_test

import (
	"testing"
	"time"
)

func TestRunners(t *testing.T) {
	p, s := newTab(t), server(t)
	c := s.Connect(t)
	c.MustDo(t, "PUT", "/broker/schedules/nightly", `{"cron":"0 3 * * *","zone":"Asia/Tokyo","topic":"jobs","key":"k"}`)
	p.open(s.Addr, "dev", "#/runners")
	p.column("Runners", 2, "running")
	c.MustDo(t, "DELETE", "/broker/topics/jobs", "")
	s.Pass(time.Minute)
	p.column("Runners", 2, "failing")
	p.sees("does not exist")
	p.press("nightly")
	p.sees("T03:00:00+09:00")
	p.press("Pause")
	p.press("Pause the schedule")
	p.sees("Resume")
	mustSay(t, s, "/broker/schedules/nightly", `"key":"k","value":"","paused":true`)
	p.press("Delete")
	p.fill("Type nightly to confirm", "nightly")
	p.press("Delete the schedule")
	p.sees("There is no schedule or push yet.")
}
