package kafka

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyGroupsThatAreDueAreChecked(t *testing.T) {
	const groups = 100
	s := newScene(t)
	s.joinDelay = 0
	for i := range groups {
		req := joining("", "t")
		req.Group = fmt.Sprint("g", i)
		req.SessionTimeoutMillis += int32(i%2) * 600_000
		m := ready(t, s.enter(req))
		sync := &kmsg.SyncGroupRequest{Group: req.Group, MemberID: m.member, Generation: m.generation}
		want(t, "the assignment", ready(t, s.sync(sync, tenant{})).err, nil)
	}
	checked := func(after time.Duration) uint64 {
		before := s.changes.Load()
		s.after(after)
		return s.changes.Load() - before
	}
	want(t, "groups checked while all sessions last", checked(time.Minute), 0)
	want(t, "groups checked when half of them have ended", checked(15*time.Minute), groups/2)
	want(t, "sessions that have ended", s.expired, groups/2)
	want(t, "groups checked after that", checked(15*time.Minute), 0)
	s.after(time.Hour)
	want(t, "groups and deadlines that are left", s.count+len(s.deadlines), 0)
}
