package main

import (
	"slices"
	"testing"
	"time"
)

func TestPlansFollowFromTheSeed(t *testing.T) {
	const length = 10 * time.Minute
	a := newPlan(7, allFaults, length)
	if !slices.Equal(a, newPlan(7, allFaults, length)) || slices.Equal(a, newPlan(8, allFaults, length)) {
		t.Error("the same seed makes another plan, or another seed the same")
	}
	end, kinds := warmUp, map[faultKind]bool{}
	for _, s := range a {
		if s.at < end+quietMin || s.at > end+quietMax || s.hold < holdMin || s.hold > holdMax {
			t.Errorf("%+v, after one that ended at %v", s, end)
		}
		end, kinds[s.kind] = s.at+s.hold, true
	}
	if end >= length || len(kinds) != len(allFaults) {
		t.Errorf("it ends at %v, and has %v", end, kinds)
	}
	if steps := newPlan(7, nil, length); steps != nil {
		t.Error("faults without kinds:", steps)
	}
}
