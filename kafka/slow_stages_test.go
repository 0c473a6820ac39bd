package kafka

import (
	"testing"

	"ayder/internal/slow"
)

func TestWaitToBePlacedIsNoCommit(t *testing.T) {
	p := produce{timings: slow.Request{Started: 1, Appended: 2}}
	p.writes = []write{{placedAt: 3}, {placedAt: 90}, {placedAt: 4}}
	if got := *p.finalTimings(); got != (slow.Request{Started: 1, Appended: 2}) {
		t.Errorf("without a wait: %+v", got)
	}
	p.writes[1].Keep(nil)
	if got := *p.finalTimings(); got != (slow.Request{Queued: slow.ForLog, Started: 90, Appended: 90}) {
		t.Errorf("after a wait: %+v", got)
	}
}
