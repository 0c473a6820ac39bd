package push

import "testing"

// fill has new endpoints of a pace ask for a place each, and returns them with the places that they have got.
func fill(p *places, at pace, endpoints int) (ushers []*usher, got []place) {
	for range endpoints {
		u := &usher{places: p, pace: at, wake: func() {}}
		ushers = append(ushers, u)
		if u.reserve(1) {
			u.assign()
			got = append(got, u.endTake(1)...)
		}
	}
	return ushers, got
}

func TestEachPaceLeavesPlacesForTheBetterOnes(t *testing.T) {
	p := newPlaces(64)
	var all []*usher
	var held []place
	for _, at := range []pace{hanging, slow, prompt} {
		ushers, got := fill(&p, at, 100)
		want := [paces]int{hanging: 16, slow: 16, prompt: 32}[at]
		if reason := ushers[99].waitReason(); len(got) != want || reason != waitReasons[at] {
			t.Errorf("pace %d has %d places, and the last says %q", at, len(got), reason)
		}
		all = append(all, ushers...)
		held = append(held, got...)
	}
	for _, one := range held {
		one.release()
	}
	for _, u := range all {
		u.release()
	}
	for at, semaphore := range p {
		if s := semaphore.Stats(); s.Used != 0 || s.Waiting != 0 {
			t.Errorf("pace %d: %+v", at, s)
		}
	}
}

func TestAnEndpointThatHasRecoveredLeavesTheLine(t *testing.T) {
	p := newPlaces(4)
	ushers, _ := fill(&p, hanging, 2)
	last := ushers[1]
	last.setPace(prompt)
	if last.waits.Load() || p[hanging].Stats().Waiting != 0 || !last.reserve(1) {
		t.Error("it still waits")
	}
}

func TestAFailedTakeGivesItsPlacesBack(t *testing.T) {
	p := newPlaces(64)
	u := usher{places: &p, pace: hanging}
	u.reserve(1)
	u.assign()
	u.endTake(0)
	for at, semaphore := range p {
		if s := semaphore.Stats(); s.Used != 0 {
			t.Errorf("pace %d: %+v", at, s)
		}
	}
}

func TestPlacesAreCloggedOnlyIfLateRequestsKeepAnEndpointWaiting(t *testing.T) {
	p := newPlaces(4)
	ushers, got := fill(&p, prompt, 4)
	for i := range 3 {
		ushers[i].countAsSlow(&got[i])
	}
	if p.clogged() {
		t.Error("although nobody waits")
	}
	fill(&p, prompt, 1)
	if !p.clogged() {
		t.Error("not with three late requests of four")
	}
	got[0][slow].Release()
	if p.clogged() {
		t.Error("although they have only their half")
	}
}
