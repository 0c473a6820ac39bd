package plain

import (
	"testing"

	"ayder/broker"
)

// Without headroom the loop would copy a list of any size.
func TestAnswersToReadsHaveHeadroom(t *testing.T) {
	list := Handler(func(*Request) (any, error) { return []int{1}, nil })
	for commitNs, want := range map[int64]int{0: headroomBytes, 1: 0} {
		r, err := list.Serve(&Request{Call: &broker.Call{CommitNs: commitNs}})
		if err != nil || r.Headroom != want || string(r.Body[want:]) != "[1]\n" {
			t.Errorf("after commits of %d ns: headroom %d, body %q, %v", commitNs, r.Headroom, r.Body, err)
		}
	}
}
