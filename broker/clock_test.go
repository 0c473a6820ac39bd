package broker

import (
	"testing"
	"time"
)

func TestStampsWaitForAClockThatWasSetBack(t *testing.T) {
	var by time.Duration
	c := logClock{correction: func() time.Duration { return by }}
	before := c.stamp()
	if by = -30 * time.Second; c.stamp() < before {
		t.Error("the time of messages fell")
	}
	next := logClock{correction: c.correction}
	next.reached(before)
	if next.resume(); next.stamp() < before {
		t.Error("it fell with a restart")
	}
	if by = -time.Hour; c.stamp() >= before {
		t.Error("a clock that was an hour ahead is waited for")
	}
}
