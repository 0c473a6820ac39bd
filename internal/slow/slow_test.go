package slow

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const ms = int64(time.Millisecond)

// rig is a log with a clock that the test sets. Its times are milliseconds.
type rig struct {
	*Log
	now       int64
	hangsFrom int64 // when a write began that has not ended; 0: there is none
	throttled time.Duration
	collected []collection
	lines     bytes.Buffer
}

func newRig(replicated bool) *rig {
	r := &rig{now: 1}
	r.Log = New(Options{
		After: AfterDefault, Replicated: replicated, Now: func() int64 { return r.now },
		Logger:     slog.New(slog.NewTextHandler(&r.lines, nil)),
		WritingFor: r.writingFor, Throttled: func() time.Duration { return r.throttled },
	})
	r.collections = func(int64, int64) []collection { return r.collected }
	return r
}

func (r *rig) writingFor() time.Duration {
	if r.hangsFrom == 0 {
		return 0
	}
	return time.Duration(r.now - r.hangsFrom)
}

func (r *rig) stall(from, to int64, c Cause) { r.Stall(from*ms, to*ms, c) }

func (r *rig) wrote(from, to int64) {
	r.now = to * ms
	r.Wrote((to - from) * ms)
}

func (r *rig) elected(at int64) {
	r.now = at * ms
	r.LeaderChanged()
}

// answer records the requests as those of one turn.
func (r *rig) answer(requests ...Request) {
	rec := r.NewRecorder()
	for _, q := range requests {
		r.now = max(r.now, q.Done)
		rec.Record(&q)
	}
	rec.EndTurn()
}

func (r *rig) report() Report { return r.Report(r.now) }

// spending returns a request that spends the time from one moment to another in one stage.
func spending(st stage, from, to int64) Request {
	q := Request{Route: "POST /x", Arrived: from * ms, Done: to * ms}
	for i, stamp := range []*int64{&q.Read, &q.Complete, &q.Started, &q.Appended, &q.Committed} {
		*stamp = from * ms
		if stage(i) >= st {
			*stamp = to * ms
		}
	}
	return q
}

func TestCauses(t *testing.T) {
	in := func(st stage) Request { return spending(st, 100, 200) }
	queued := func(w Wait) Request { q := in(queue); q.Queued = w; return q }
	forwarded := in(commit)
	forwarded.Forwarded = true
	collected := func(r *rig, pauseMs int64) { r.collected = []collection{{span{100 * ms, 200 * ms}, pauseMs * ms}} }
	for _, c := range []struct {
		name       string
		request    Request
		happens    func(r *rig)
		one, three Cause
	}{
		{"a pause before it is read", in(unread), func(r *rig) { r.stall(100, 200, Paused) }, Paused, Paused},
		{"a pause makes a write seem slow", in(commit), func(r *rig) {
			r.wrote(100, 200)
			r.stall(103, 200, Paused)
		}, Paused, Paused},
		{"a short pause beside a slow write", in(commit), func(r *rig) {
			r.wrote(100, 200)
			r.stall(120, 140, Paused)
		}, Disk, Disk},
		{"two loops see the same pause", in(commit), func(r *rig) {
			r.wrote(100, 200)
			r.stall(100, 130, Paused)
			r.stall(100, 130, Paused)
		}, Disk, Disk},
		{"a pause at another time", in(recvParse), func(r *rig) { r.stall(0, 99, Paused) }, Client, Client},
		{"a write that still hangs", in(commit), func(r *rig) { r.hangsFrom = 1 }, Disk, Disk},
		{"one that hangs while later ones end", in(commit), func(r *rig) {
			r.hangsFrom = 1
			r.wrote(198, 199)
		}, Disk, Disk},
		{"quick writes", in(commit), func(r *rig) { r.wrote(100, 101) }, Overload, Follower},
		{"a slow write after its own", in(commit), func(r *rig) {
			r.wrote(100, 101)
			r.wrote(101, 200)
		}, Disk, Follower},
		{"a slow write beside a query", in(beforeCommit), func(r *rig) { r.wrote(100, 200) }, Work, Work},
		{"a quota stops only the writing thread", in(commit), func(r *rig) {
			r.wrote(100, 200)
			r.throttled = 95 * time.Millisecond
		}, CPU, CPU},
		{"a quota has stopped it an hour before", spending(commit, 3600_100, 3600_200), func(r *rig) {
			r.throttled = 5 * time.Minute
			r.wrote(3600_100, 3600_200)
		}, Disk, Disk},
		{"a quota stops it after a quiet hour", spending(commit, 3600_100, 3600_200), func(r *rig) {
			r.throttled = 95 * time.Millisecond
			r.wrote(3600_100, 3600_200)
		}, CPU, CPU},
		{"a long turn", in(unread), func(r *rig) { r.stall(90, 200, BusyLoop) }, BusyLoop, BusyLoop},
		{"a blocked loop", in(commit), func(r *rig) { r.stall(100, 200, Unknown) }, Unknown, Unknown},
		{"the collector has the cores", in(commit), func(r *rig) {
			r.stall(100, 200, CPU)
			collected(r, 0)
		}, GC, GC},
		{"the collector stops the world", in(unread), func(r *rig) {
			r.stall(100, 200, Paused)
			collected(r, 90)
		}, GC, GC},
		{"a pause during a collection", in(unread), func(r *rig) {
			r.stall(100, 200, Paused)
			collected(r, 0)
		}, Paused, Paused},
		{"a collection beside a slow write", in(commit), func(r *rig) {
			r.wrote(100, 200)
			collected(r, 0)
		}, Disk, Disk},
		{"behind its connection's requests", in(unread), func(*rig) {}, Overload, Overload},
		{"no space in a batch", queued(ForLog), func(r *rig) { r.wrote(50, 200) }, Disk, Disk},
		{"no memory", queued(ForMemory), func(r *rig) { r.wrote(50, 200) }, Overload, Overload},
		{"no leader", queued(ForLeader), func(*rig) {}, Election, Election},
		{"forwarded", forwarded, func(r *rig) { r.wrote(100, 200) }, Leader, Leader},
		{"forwarded to a leader that is replaced", forwarded, func(r *rig) { r.elected(190) }, Election, Election},
		{"the leader gives up on its followers", in(commit), func(r *rig) {
			r.wrote(100, 101)
			r.elected(200)
		}, Overload, Follower},
		{"it gives up before this one's batch", in(commit), func(r *rig) { r.elected(200) }, Overload, Follower},
		{"it waits for a new leader to serve", queued(ForLog), func(r *rig) { r.elected(195) }, Election, Election},
	} {
		for replicated, want := range map[bool]Cause{false: c.one, true: c.three} {
			r := newRig(replicated)
			c.happens(r)
			r.answer(c.request)
			if got := r.report().Slow[0].Cause; got != want.String() || r.Counts()[want] != 1 {
				t.Errorf("%s, replicated %v: %s, want %s", c.name, replicated, got, want)
			}
		}
	}
}

func TestCommitIsSplitInACluster(t *testing.T) {
	for _, c := range []struct {
		name    string
		happens func(r *rig)
		want    *Replication
	}{
		{"behind another write", func(r *rig) {
			r.wrote(90, 110)
			r.wrote(110, 140)
		}, &Replication{10_000, 30_000, 60_000}},
		{"its write hangs", func(r *rig) { r.hangsFrom = 1 }, &Replication{0, 100_000, 0}},
		{"its write overlaps others", func(r *rig) {
			r.wrote(95, 120)
			r.wrote(104, 125)
			r.wrote(101, 130)
			r.wrote(90, 135)
		}, &Replication{1000, 29_000, 70_000}},
		{"it was never written", func(r *rig) { r.wrote(90, 91) }, &Replication{100_000, 0, 0}},
		{"its write is forgotten", func(r *rig) {
			for at := range int64(writesKept + 1) {
				r.wrote(100+at, 101+at)
			}
		}, nil},
	} {
		r := newRig(true)
		c.happens(r)
		r.answer(spending(commit, 100, 200))
		if got := r.report().Slow[0].Stages; got.CommitUs != 100_000 || !reflect.DeepEqual(got.Replication, c.want) {
			t.Errorf("%s: %+v, split into %+v", c.name, got, got.Replication)
		}
	}
}

func TestRequestsOfOneStallShareAnEntry(t *testing.T) {
	r := newRig(false)
	r.stall(100, 200, Paused)
	r.stall(205, 300, Paused)
	other := spending(unread, 150, 200)
	other.Route = "GET /y"
	r.answer(spending(unread, 150, 200), spending(unread, 120, 200), other)
	r.answer(spending(commit, 100, 201), spending(recvParse, 10, 201))
	r.answer(spending(unread, 205, 300))
	var got []string
	for _, e := range r.report().Slow {
		got = append(got, e.Route+" "+e.Cause+" "+strings.Repeat("I", int(e.Count))+" "+
			(time.Duration(e.TotalUs)*time.Microsecond).String())
	}
	slices.Sort(got)
	want := []string{"GET /y paused I 50ms", "POST /x paused I 95ms", "POST /x paused IIII 191ms"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHousekeepingIsNamed(t *testing.T) {
	r := newRig(false)
	for task, period := range map[Task]span{Scrub: {10, 90}, Checkpoint: {50, 110}, Delete: {210, 220}} {
		r.now = period.from * ms
		running := r.Begin(task)
		r.now = period.to * ms
		running.End()
	}
	r.now = 150 * ms
	defer r.Begin(Backup).End()
	r.answer(spending(commit, 100, 200))
	if got := r.report().Slow[0].Housekeeping; !slices.Equal(got, []string{"checkpoint", "backup"}) {
		t.Errorf("got %q", got)
	}
}

// However much goes wrong, the log's memory and its lines are bounded, and every request is counted.
func TestEverythingIsBounded(t *testing.T) {
	const requests = 2 * pendingMax
	r := newRig(true)
	for i := range int64(requests) {
		r.stall(20*i, 20*i+15, Paused)
		r.wrote(20*i, 20*i+15)
		r.Begin(Index).End()
		r.answer(spending(unread, 20*i, 20*i+15))
	}
	report, counted := r.report(), uint64(0)
	for _, c := range report.Causes {
		counted += c.Count
	}
	if len(report.Slow) != entriesMax || len(r.events.values) != eventsMax || counted != requests {
		t.Errorf("%d entries, %d events, %d requests", len(report.Slow), len(r.events.values), counted)
	}
	if n := strings.Count(r.lines.String(), "\n"); n != 1 {
		t.Errorf("%d lines in 41 seconds:\n%s", n, &r.lines)
	}
}

func TestAWorseStallIsLoggedAtOnce(t *testing.T) {
	r := newRig(false)
	for _, s := range []span{{100, 112}, {200, 230}, {300, 800}, {900, 1400}, {70_000, 70_020}} {
		r.stall(s.from, s.to, Paused)
		r.answer(spending(unread, s.from, s.to))
		r.report()
	}
	var got []string
	for line := range strings.Lines(r.lines.String()) {
		_, end, _ := strings.Cut(line, `msg="slow requests" cause=paused route="POST /x" `)
		got = append(got, strings.TrimSpace(end))
	}
	want := []string{"took=12ms requests=1", "took=500ms requests=2", "took=20ms requests=2"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLoopsAllocateNothing(t *testing.T) {
	r := newRig(true)
	rec, q := r.NewRecorder(), spending(commit, 100, 200)
	turn := func() {
		r.stall(100, 200, Paused)
		r.wrote(100, 200)
		rec.Record(&q)
		rec.EndTurn()
	}
	for range eventsMax {
		turn()
	}
	r.report()
	if n := testing.AllocsPerRun(100, turn); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// A stall that is reported after its requests still explains them, and afterwards nothing wakes.
func TestRunJudgesLaterAndThenSleeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, looks := time.Now().Add(-time.Second), make(chan struct{}, 100)
		l := New(Options{
			After: AfterDefault, Now: func() int64 { return int64(time.Since(began)) },
			Logger:    slog.New(slog.DiscardHandler),
			Throttled: func() time.Duration { looks <- struct{}{}; return 0 },
		})
		l.collections = func(int64, int64) []collection { return nil }
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go l.Run(ctx)
		rec, q := l.NewRecorder(), spending(unread, 500, 1000)
		rec.Record(&q)
		rec.EndTurn()
		time.Sleep(50 * time.Millisecond)
		l.Stall(500*ms, 1000*ms, Paused)
		time.Sleep(time.Second)
		before := len(looks)
		time.Sleep(time.Hour)
		if l.Counts()[Paused] != 1 || len(looks) != before {
			t.Errorf("counts %v, and %d wake-ups in an idle hour", l.Counts(), len(looks)-before)
		}
	})
}

func TestCollectorFindsACollection(t *testing.T) {
	var c collector
	began := time.Now()
	runtime.GC()
	now := int64(time.Since(began))
	if found := c.since(0, now); len(found) == 0 || found[0].length() <= 0 || found[0].to > now {
		t.Errorf("found %v in %d ns", found, now)
	}
}

func TestManualHasEveryCauseAndTask(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guide/latency.md")
	if err != nil {
		t.Fatal(err)
	}
	api, err := os.ReadFile("../../docs/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, c := range causes {
		names = append(names, c.name)
		if row := "| `" + c.name + "` | " + c.meaning + " |"; !bytes.Contains(guide, []byte(row)) {
			t.Errorf("the guide lacks %s", row)
		}
	}
	for _, name := range taskNames {
		if !bytes.Contains(guide, []byte("`"+name+"`")) {
			t.Errorf("the guide lacks %s", name)
		}
	}
	for _, list := range [][]string{names, taskNames[:]} {
		if enum := "enum: [" + strings.Join(list, ", ") + "]"; !bytes.Contains(api, []byte(enum)) {
			t.Errorf("the OpenAPI document lacks %s", enum)
		}
	}
}

// Only the check of the host knows whether there is a quota, and it has its own advice.
func TestTheAdviceOnCPUPresumesNoQuota(t *testing.T) {
	if advice := causes[CPU].advice; strings.Contains(advice, "quota") {
		t.Error(advice)
	}
}
