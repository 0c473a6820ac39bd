package raftlog

import (
	"testing"
	"time"
)

func TestLeaderHistory(t *testing.T) {
	var h leaderHistory
	see := func(second int64, term uint64, leader string) {
		at := time.Unix(second, 0)
		h.note(LeaderChange{At: at, Term: term, Leader: leader}, at)
	}
	see(1, 1, "a")
	see(5, 1, "a")
	see(6, 2, "a") // the new term, and still the old leader
	see(8, 2, "b")
	want := LeaderChange{At: time.Unix(8, 0), Term: 2, Leader: "b", Previous: "a", Gap: 3 * time.Second}
	if got := h.list(); len(got) != 2 || got[0] != want || got[1].Previous != "" {
		t.Errorf("%+v", got)
	}
	for term := range uint64(100) {
		see(9, 3+term, "c")
	}
	if got := h.list(); len(got) != leaderChangesMax || got[0].Term != 102 {
		t.Errorf("%+v", got)
	}
}
