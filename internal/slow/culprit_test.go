package slow

import (
	"strings"
	"testing"
	"time"
)

func TestAStallIsBlamedOnlyForWhatItAdded(t *testing.T) {
	throttled := func(r *rig) {
		for at := int64(105); at < 1000; at += 40 {
			r.stall(at, at+30, Paused)
		}
	}
	starved := func(r *rig) { // the loop wakes late from each of its short sleeps
		for at := int64(103); at < 900; at += 67 {
			r.stall(at, at+65, CPU)
		}
	}
	quickWrite := func(r *rig) { r.wrote(100, 101) }
	for _, c := range []struct {
		name       string
		request    Request
		replicated bool
		happens    []func(*rig)
		want       Cause
	}{
		{"pauses and followers", spending(commit, 100, 1000), true, []func(*rig){quickWrite, throttled}, Follower},
		{"the pauses alone", spending(commit, 100, 220), true, []func(*rig){quickWrite, throttled}, Paused},
		{"pauses beside a slow client", spending(recvParse, 100, 1000), false, []func(*rig){throttled}, Client},
		{"pauses during its own work", spending(beforeCommit, 100, 1000), false, []func(*rig){throttled}, Paused},
		{"pauses with no slow write", spending(commit, 100, 1000), false, []func(*rig){throttled}, Paused},
		{"pauses beside a slow disk", spending(commit, 100, 1000), false, []func(*rig){
			throttled, func(r *rig) { r.wrote(100, 1000) },
		}, Disk},
		{"a busy machine and a slow disk", spending(commit, 100, 910), false, []func(*rig){
			starved, func(r *rig) { r.wrote(100, 910) },
		}, Disk},
		{"a busy machine and followers", spending(commit, 100, 910), true, []func(*rig){quickWrite, starved}, Follower},
		{"a busy machine and a slow client", spending(recvParse, 100, 910), false, []func(*rig){starved}, Client},
		{"a busy machine alone", spending(commit, 100, 370), true, []func(*rig){quickWrite, starved}, CPU},
		{"a quota beside slow followers", spending(commit, 100, 1000), true, []func(*rig){
			quickWrite, func(r *rig) { r.throttled = 675 * time.Millisecond },
		}, Follower},
		{"a pause that ends before the followers answer", spending(commit, 100, 1000), true, []func(*rig){
			quickWrite, func(r *rig) { r.stall(150, 800, Paused) },
		}, Follower},
		{"a pause before the entry is written", spending(commit, 100, 400), true, []func(*rig){
			func(r *rig) { r.stall(110, 350, Paused) }, func(r *rig) { r.wrote(350, 400) },
		}, Paused},
		{"a pause beyond the end of the write before its own", spending(commit, 100, 400), false, []func(*rig){
			func(r *rig) { r.stall(110, 350, Paused) },
			func(r *rig) { r.wrote(99, 350) }, func(r *rig) { r.wrote(350, 400) },
		}, Paused},
	} {
		r := newRig(c.replicated)
		for _, happen := range c.happens {
			happen(r)
		}
		r.answer(c.request)
		if got := r.report().Slow[0].Cause; got != c.want.String() {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestTheAwaitedFollowerIsNamed(t *testing.T) {
	type acked struct {
		follower string
		from, to int64
	}
	for name, c := range map[string]struct {
		acks []acked
		want string
	}{
		"it completes the majority":       {[]acked{{"n3", 0, 1}, {"n2", 101, 899}}, "n2"},
		"all are waited for":              {[]acked{{"n2", 101, 400}, {"n3", 101, 899}}, "n3"},
		"the other acks earlier entries":  {[]acked{{"n3", 10, 890}, {"n2", 101, 899}}, "n2"},
		"it never answers":                {[]acked{{"old", 0, 1}, {"n3", 50, 51}, {"n2", 101, 110}}, "n3"},
		"both were quick, so neither was": {[]acked{{"n2", 101, 102}, {"n3", 101, 110}}, ""},
	} {
		r := newRig(true)
		r.wrote(100, 101)
		for _, a := range c.acks {
			r.now = a.to * ms
			r.Acked(a.follower, (a.to-a.from)*ms)
		}
		r.answer(spending(commit, 100, 900))
		if e := r.report().Slow[0]; e.Follower != c.want || e.Cause != "follower" {
			t.Errorf("%s: %+v, want %q", name, e, c.want)
		}
	}
}

func TestTheTopicThatFilledTheCommitsIsNamed(t *testing.T) {
	r := newRig(false)
	rec := r.NewRecorder()
	if rec.WantsFill(0, ms, 1<<20) || rec.WantsFill(0, 50*ms, 1000) || !rec.WantsFill(0, 50*ms, 1<<20) {
		t.Error("only a large batch that took long is worth a look while no request is slow")
	}
	r.wrote(10, 50)
	r.answer(spending(commit, 10, 50))
	r.report()
	rec.Filled(60*ms, 99*ms, Fill{"earlier", 9 << 20})
	rec.Filled(90*ms, 150*ms, Fill{"imports", 1 << 20})
	rec.Filled(120*ms, 160*ms, Fill{"other", 1 << 19})
	rec.Filled(150*ms, 200*ms, Fill{"imports", 1 << 20})
	r.wrote(100, 200)
	r.answer(spending(commit, 100, 200), spending(recvParse, 100, 200))
	for _, e := range r.report().Slow {
		want := Fill{}
		if e.Cause == "disk" && e.TotalUs == 100_000 {
			want = Fill{"imports", 2 << 20}
		}
		if e.FilledBy != want {
			t.Errorf("%+v, want %v", e, want)
		}
	}
	if !strings.Contains(r.lines.String(), "filled_by=imports") {
		t.Errorf("an earlier line of the same cause has kept it out of the server's log:\n%s", &r.lines)
	}
}

func TestSendingCountsOnlyIfItIsSlowForItsSize(t *testing.T) {
	r := newRig(false)
	rec := r.NewRecorder()
	for _, sentAt := range []int64{190, 6101} {
		q := spending(beforeCommit, 100, 101)
		q.ResponseBytes, r.now = 1<<20, sentAt*ms
		rec.Sent(&q, r.now)
		rec.EndTurn()
	}
	got := r.report().Slow
	if len(got) != 1 || got[0].Cause != "client" || got[0].Stages != (Stages{ServerUs: 1000, SendUs: 6000_000}) {
		t.Errorf("got %+v", got)
	}
}
