package slow

import "testing"

func TestRefusalsAreAProblemOnlyWhileTheyGoOn(t *testing.T) {
	for name, c := range map[string]struct{ every, until, from, to int64 }{ // in seconds
		"steady":       {every: 1, until: 100, from: 60, to: 115},
		"now and then": {every: 10, until: 100, from: 60, to: 115},
		"a burst":      {every: 1, until: 50, from: -1, to: -1},
		"rare":         {every: 20, until: 200, from: -1, to: -1},
	} {
		n := newNode(false)
		for at := range int64(200) {
			n.now = (at + 1) * second * ms
			if at%c.every == 0 && at <= c.until {
				n.loops[at%2].Refused(n.now, "full")
			}
			r, is := n.Refusals()
			if is != (c.from <= at && at <= c.to) ||
				(is && (r.Count != min(at, c.until)/c.every+1 || r.Reason != "full")) {
				t.Fatalf("%s, at %d s: %v, %+v", name, at, is, r)
			}
		}
	}
}

func TestALeaderThatKeepsChangingIsAProblem(t *testing.T) {
	n := newNode(true)
	for at := range int64(120) {
		n.now = (at + 1) * second * ms
		if at%4 == 0 && at <= 80 {
			n.LeaderChanged()
		}
		if _, is := n.Elections(); is != (60 <= at && at <= 95) {
			t.Fatalf("at %d s: %v", at, is)
		}
	}
}
