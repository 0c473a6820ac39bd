package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// The survey of nodes in odd states is tested through its views, in cmd/ayder/cli.

func leading() Report {
	s := &Status{NodeID: "n1", Role: "leader", Leader: &Leader{"n1"}, DiskFree: 50 << 30, DiskSize: 100 << 30}
	for _, id := range []string{"n1", "n2"} {
		s.Peers = append(s.Peers,
			Member{NodeID: id, HTTPAddr: id, Voter: true, Connected: true, LastContactMs: new(int64)})
	}
	return Report{Status: s, Own: &List{}}
}

// The metric is made by LocalProblems, so a kind that it cannot find would always be 0 there.
func TestANodeAloneFindsEveryKind(t *testing.T) {
	plants := map[Kind]func(*Report){
		NoLeader: func(r *Report) {
			r.Status.Role = "follower"
			r.Status.Leader = nil
			r.NotReady = "no leader"
		},
		Unreachable: func(r *Report) { r.Status.Peers[1].LastContactMs = new(silenceMax.Milliseconds()) },
		LogStopped:  func(r *Report) { r.NotReady = "storage failed: EIO" },
		Damage:      func(r *Report) { r.Status.Damaged = 1 },
		DiskFull:    func(r *Report) { r.Status.DiskFull, r.Status.DiskFree = true, 0 },
		NotReady:    func(r *Report) { r.NotReady = "stopping" },
		Lagging:     func(r *Report) { r.Status.Peers[1].Lag = LagMax + 1 },
		DiskLow:     func(r *Report) { r.Status.DiskFree = 9 << 30 },
		Clock:       func(r *Report) { r.Status.Peers[1].ClockAhead = -time.Minute },
	}
	for _, k := range Kinds {
		r := leading()
		switch {
		case k.Severity == Notice:
			continue
		case !k.Surveyed:
			r.Own.Add(Problem{Kind: k.Kind, Reason: "r", Advice: "a"})
		case plants[k.Kind] != nil:
			plants[k.Kind](&r)
		}
		if l := LocalProblems(r); l.Wrong() != 1 || l.Counts[k.Kind] != 1 || l.Problems[0].Advice == "" {
			t.Errorf("%s: %+v", k.Kind, l)
		}
	}
}

func TestAHealthyNodeHasNoProblem(t *testing.T) {
	r := leading()
	r.Status.DiskFree, r.Status.DiskSize = 100<<30, 4<<40 // a small share of a large disk
	if l := LocalProblems(r); len(l.Problems) != 0 {
		t.Errorf("%+v", l)
	}
}

func TestALeaderWithAWrongClockBlamesItself(t *testing.T) {
	r := leading()
	r.Status.ClockCorrection, r.Status.Peers[1].ClockAhead = time.Hour.Milliseconds(), time.Hour
	if l := LocalProblems(r); len(l.Problems) != 1 || l.Problems[0].Node != "n1" {
		t.Errorf("%+v", l)
	}
}

func TestThousandsOfProblemsHideNoOther(t *testing.T) {
	r := leading()
	for i := range 5000 {
		r.Own.Add(Problem{Kind: Runner, Subject: fmt.Sprint(i), Reason: strings.Repeat("é", reasonBytesMax)})
	}
	r.Own.Add(Problem{Kind: Backup})
	l := LocalProblems(r)
	if len(l.Problems) != ListedMax+1 || l.Problems[0].Kind != Backup || l.Wrong() != 5001 ||
		len(l.Problems[1].Reason) > reasonBytesMax+len("…") {
		t.Errorf("%d are listed, and %d counted", len(l.Problems), l.Wrong())
	}
}

func TestNoticesAreNoFaultsHoweverMany(t *testing.T) {
	l := &List{}
	for range ListedMax + 1 {
		l.Add(Problem{Kind: GroupAtRisk})
	}
	if l.Omitted() != 1 || l.Wrong() != 0 {
		t.Errorf("%d are omitted, and %d wrong", l.Omitted(), l.Wrong())
	}
}

func TestNodesOnlyLeavesOutUnlistedAndUnknownProblemsToo(t *testing.T) {
	l := &List{Problems: []Problem{{Kind: "later", Severity: Warning}}, Counts: map[Kind]int{"later": 1}}
	for range ListedMax + 1 {
		l.Add(Problem{Kind: Runner})
	}
	l.Add(Problem{Kind: Stalled})
	l.KeepNodesOnly()
	if l.Wrong() != 1 || l.Problems[0].Kind != Stalled {
		t.Errorf("%+v", l)
	}
}

func TestASurveyOfANodeThatAnswersInPart(t *testing.T) {
	later := `{"problems":[{"kind":"later","severity":"warning","reason":"r"}],"counts":{"later":1}}`
	for want, c := range map[Kind]struct {
		list string
		err  error
	}{
		"later":     {list: later},
		Unchecked:   {err: &Refusal{Status: 404, Err: errors.New("a gateway")}},
		Unreachable: {err: &Refusal{Status: 503, Err: errors.New("overloaded")}},
	} {
		get := func(_ context.Context, at *url.URL, path string, _ url.Values) ([]byte, error) {
			if path == "/admin/problems" {
				return []byte(c.list), c.err
			}
			return json.Marshal(Status{NodeID: at.Host, Role: "follower", ClockMs: time.Now().UnixMilli()})
		}
		v := Survey{Get: get, Timeout: time.Minute}
		v.FromInside(t.Context(), leading(), "http")
		if l := v.Problems(); len(l.Problems) != 1 || l.Problems[0].Kind != want || l.Problems[0].Node != "n2" {
			t.Errorf("%s: %+v", want, l)
		}
	}
}

func TestTheGuideAndTheAlertHaveEveryKind(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	guide := read("docs/guide/problems.md")
	for _, k := range Kinds {
		if row := fmt.Sprintf("| `%s` | %s |", k.Kind, k.Severity); !strings.Contains(guide, row) {
			t.Errorf("the guide has no row %s", row)
		}
	}
	if rows := regexp.MustCompile(`\| (critical|warning|notice) \|`).FindAllString(guide, -1); len(rows) != len(Kinds) {
		t.Errorf("the guide has %d kinds, and there are %d", len(rows), len(Kinds))
	}
	if !strings.Contains(read("deploy/prometheus/alerts.yml"), "expr: ayder_problems > 0\n") {
		t.Error("no alert covers all kinds")
	}
}
