package slow

import (
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
	"unsafe"
)

const second = 1000 // in the rig's milliseconds

// node is a rig with two loops.
type node struct {
	*rig
	loops [2]*Recorder
	usage Usage
}

func newNode(replicated bool) *node {
	n := &node{rig: &rig{now: 1}, usage: Usage{BusyUs: 500e6, StolenUs: 400e6}}
	n.Log = New(Options{
		After: AfterDefault, ProblemAfter: ProblemAfterDefault, Replicated: replicated,
		Now: func() int64 { return n.now }, Logger: slog.New(slog.DiscardHandler),
		Usage: func() Usage { return n.usage },
	})
	n.collections = func(int64, int64) []collection { return nil }
	n.loops = [2]*Recorder{n.NewRecorder(), n.NewRecorder()}
	return n
}

// serve answers a request that has spent its time in one stage, as a front end does.
func (n *node) serve(k Kind, st stage, from, to int64) {
	q, rec := spending(st, from, to), n.loops[0]
	q.Kind, n.now = k, max(n.now, q.Done)
	rec.Count(k, q.Done, q.life().length())
	if rec.IsSlow(q.life().length()) {
		rec.Record(&q)
		rec.EndTurn()
		n.judge(n.now)
	}
}

// write serves one that has waited for this node's disk.
func (n *node) write(from, to int64) {
	n.wrote(from, to)
	n.loops[0].CountCommit(to*ms, (to-from)*ms)
	n.serve(Write, commit, from, to)
}

func (n *node) flushAt(at int64) {
	n.now = max(n.now, at*ms)
	for _, rec := range n.loops {
		rec.Flush()
	}
}

func (n *node) ask(at int64, since, every time.Duration) History {
	n.flushAt(at)
	return n.History(since, every, n.now)
}

func (n *node) isSlow(at int64) (Slowness, bool) {
	n.flushAt(at)
	return n.Slowness()
}

func TestATimeFindsItsBucket(t *testing.T) {
	for i, bound := range boundsNs[:bucketCount-1] {
		var h histogram
		h.record(bound)
		h.record(bound + 1)
		if h.counts[i] != 1 || h.counts[i+1] != 1 {
			t.Errorf("around %d ns: %v", bound, h.counts)
		}
	}
	var h histogram
	h.record(-5)
	h.record(int64(time.Hour))
	if got := h.times(); got.P50Us != 10 || got.P99Us != 3600e6 {
		t.Errorf("%+v", got)
	}
}

func TestPackedTotalsComeBack(t *testing.T) {
	for _, oneIn := range []int{1, 2, 50, 1e6} {
		var want, got totals
		random := rand.New(rand.NewPCG(1, 2))
		want.numbers(func(n *int64) {
			if random.IntN(oneIn) == 0 {
				*n = random.Int64() >> random.IntN(64)
			}
		})
		got.pausedNs = 7
		got.unpack(want.appendPacked(nil))
		if got != want {
			t.Errorf("one in %d:\n%v\n%v", oneIn, got, want)
		}
	}
	visited := uintptr(0)
	new(totals).numbers(func(n *int64) { visited += unsafe.Sizeof(*n) })
	if size := reflect.TypeFor[totals]().Size(); visited != size {
		t.Errorf("%d of %d bytes are packed", visited, size)
	}
}

func TestHistorySaysWhichTimeItCovers(t *testing.T) {
	n := newNode(false)
	for at := int64(0); at < 600*second; at += 100 {
		n.write(at, at+1)
	}
	for at := int64(600 * second); at < 630*second; at += 3 * second {
		n.write(at, at+3*second-1)
	}
	for _, c := range []struct {
		since                  time.Duration
		coversMs, count, p50Us int64
	}{
		{20 * time.Second, 22 * second, 7, 2_999_000},
		{5 * time.Minute, 332 * second, 3010, 1000},
		{time.Hour, 632 * second, 6010, 1000},
	} {
		h := n.ask(632*second, c.since, time.Minute)
		got := h.Total.Writes
		if max(h.CoversMs-c.coversMs, c.coversMs-h.CoversMs) > 1 || got.Count != c.count || got.P50Us != c.p50Us ||
			got.MaxUs != 2_999_000 || h.Total.Disk != got || h.Total.Commits != got || h.Total.Reads.Count != 0 {
			t.Errorf("since %v: covers %d ms with %+v", c.since, h.CoversMs, h.Total)
		}
		count, to := int64(0), h.Total.FromMs
		for _, p := range h.Steps {
			if p.FromMs != to {
				t.Errorf("since %v: a gap at %d", c.since, to)
			}
			count, to = count+p.Writes.Count, p.ToMs
		}
		if count != c.count || to != h.NowMs || (h.Total.FromMs == h.StartedMs) != (c.since == time.Hour) {
			t.Errorf("since %v: the steps have %d writes until %d", c.since, count, to-h.NowMs)
		}
	}
	if h := n.ask(0, time.Hour, time.Second); h.StepMs != 60*second {
		t.Errorf("minutes are served in steps of %d ms", h.StepMs)
	}
	if h := n.ask(0, time.Minute, time.Second); h.StepMs != 5*second || len(h.Steps) != 13 {
		t.Errorf("%d steps of %d ms", len(h.Steps), h.StepMs)
	}
	if h := n.ask(26*3600*second, 48*time.Hour, 0); h.Total.Writes.Count != 0 || h.CoversMs > 1441*60*second {
		t.Errorf("a day later it covers %d ms with %+v", h.CoversMs, h.Total)
	}
}

func TestAnIdleLoopsTimesGoToTheirOwnMinute(t *testing.T) {
	n := newNode(false)
	n.loops[1].Count(Read, 70*second*ms, ms)
	for at := int64(80 * second); at < 400*second; at += second {
		n.write(at, at+1)
	}
	var reads []int64
	for _, p := range n.ask(400*second, time.Hour, time.Minute).Steps {
		reads = append(reads, p.Reads.Count)
	}
	if !slices.Equal(reads, []int64{0, 1, 0, 0, 0, 0, 0}) {
		t.Error(reads)
	}
}

func TestTheWorstRequestOutlivesTheSlowLog(t *testing.T) {
	n := newNode(false)
	n.write(second, 4*second)
	for i := range int64(2 * entriesMax) { // each a little quicker than the one before
		at := 10*second + i*3*second
		n.write(at, at+2*second-i)
	}
	for since, least := range map[time.Duration]int64{time.Hour: 3e6, 10 * time.Minute: 1e6} {
		c := n.ask(0, since, 0).Causes
		if len(c) != 1 || c[0].MaxUs < least || c[0].Worst.TotalUs < least || c[0].Worst.TotalUs > c[0].MaxUs {
			t.Errorf("since %v: %+v", since, c)
		}
	}
	if c := n.ask(0, time.Hour, 0).Causes[0]; c.Count != 2*entriesMax+1 || len(n.history.worst[Disk]) > worstKept {
		t.Errorf("%+v, and %d are kept", c, len(n.history.worst[Disk]))
	}
}

func TestTheCauseThatTookMostTimeComesFirst(t *testing.T) {
	n := newNode(false)
	for at := int64(0); at < 300*second; at += 5 * second {
		n.write(at, at+2*second)
		for i := range int64(10) {
			from := at + 3*second + 100*i
			n.serve(Write, recvParse, from, from+12)
		}
	}
	if c := n.ask(0, time.Hour, 0).Causes; len(c) != 2 || c[0].Cause != "disk" || c[0].Count >= c[1].Count {
		t.Errorf("%+v", c)
	}
}

func TestPausesAndUsageCountInTheirOwnTime(t *testing.T) {
	n := newNode(false)
	n.now = 62 * second * ms
	n.stall(59*second, 62*second, Paused)
	n.stall(59*second, 62*second, Paused) // as another loop has seen it
	n.stall(50*second, 51*second, BusyLoop)
	n.usage[BusyUs] += 60e6
	n.usage[StolenUs] += 6e6
	h := n.ask(3600*second, time.Hour, time.Minute)
	if h.Steps[0].PausedUs/1000 != second || h.Total.PausedUs != 3e6 || h.Total.Quota != nil {
		t.Errorf("%+v in the first minute, and %+v", h.Steps[0], h.Total)
	}
	if all, one := *h.Total.Steal, h.Steps[7].Steal; all != (Steal{60e6, 6e6}) || (one.StolenUs+5)/10 != 1e4 {
		t.Errorf("%+v, and %+v in a minute", all, one)
	}
}

func TestADayTakesLittleMemory(t *testing.T) {
	n := newNode(false)
	var busy totals // a hundred thousand requests of each kind in a minute, from 100 µs to 30 ms
	for k := range busy.times {
		for i := 6; i < 22; i++ {
			busy.times[k].counts[i] = 30_000 >> (max(i-9, 9-i) * 2 / 3)
		}
		busy.times[k].maxNs = 30 * ms
	}
	for _, c := range []Cause{Disk, CPU, Client} {
		busy.slow[c].count, busy.slow[c].maxNs = 200, 30*ms
		busy.slow[c].sumMs = 3000
	}
	busy.pausedNs, busy.usage = 50*ms, Usage{60e6, 1e5}
	for minute := range 2 * minutesKept {
		n.history.step(minute * stepsPerMinute).add(&busy)
	}
	h := &n.history
	size := int(unsafe.Sizeof(*h)) + cap(h.minutes)*int(unsafe.Sizeof(minute{}))
	for _, m := range h.minutes {
		size += cap(m.packed)
	}
	t.Logf("%d KiB, and %d KiB at the start", size>>10, unsafe.Sizeof(*h)>>10)
	if size > 450<<10 {
		t.Error("that is too much")
	}
}

func TestCountingAllocatesNothing(t *testing.T) {
	n := newNode(false)
	if allocs := testing.AllocsPerRun(100, func() { n.write(5, 6) }); allocs != 0 {
		t.Error(allocs)
	}
}

func BenchmarkCount(b *testing.B) {
	rec := newNode(false).loops[0]
	for i := int64(0); b.Loop(); i++ {
		rec.Count(Write, 5, 300_000+i&0xffff)
	}
}

func TestSlownessBeginsAfterAMinuteAndEndsWithinOne(t *testing.T) {
	for _, every := range []int64{second, 10 * second, 30 * second} {
		for _, goesOn := range []bool{true, false} {
			n := newNode(false)
			for at := int64(0); at < 300*second; at += second {
				took := int64(1)
				if at < 180*second {
					took = 900
				}
				if at%every == 0 && (took > 1 || goesOn) {
					n.write(at, at+took)
				}
				for range 5 {
					n.serve(Read, beforeCommit, at+901, at+902)
				}
				s, is := n.isSlow(at + 950)
				must, mustNot := at >= 66*second && at <= 180*second, at < 55*second || at >= 245*second
				if (must && !is) || (mustNot && is) || (is && (s.Cause != Disk || s.What != "writes")) {
					t.Fatalf("a write every %d ms, going on %v: at %d ms: %v, %+v", every, goesOn, at, is, s)
				}
			}
		}
	}
}

func TestWhatIsSlownessAndWhatIsNot(t *testing.T) {
	// Each function plays the two seconds from a time on.
	for name, c := range map[string]struct {
		play  func(n *node, at int64)
		what  string
		cause Cause
	}{
		"an SD card, whose stalls hold up many writes": {play: func(n *node, at int64) {
			if at%(10*second) == 0 {
				n.wrote(at, at+1990)
				for range 100 {
					n.serve(Write, commit, at, at+1990)
				}
				return
			}
			for i := range int64(10) {
				n.write(at+200*i, at+200*i+60)
			}
		}},
		"a stall of 40 s": {play: func(n *node, at int64) {
			if at == 40*second {
				n.write(0, at)
			} else if at > 40*second {
				n.write(at, at+1)
			}
		}},
		"slow uploads": {play: func(n *node, at int64) { n.serve(Write, recvParse, at, at+1900) }},
		"long queries on a busy machine": {play: func(n *node, at int64) {
			n.stall(at, at+1200, CPU)
			n.serve(Read, beforeCommit, at, at+1900)
		}},
		"pipelined reads": {play: func(n *node, at int64) { n.serve(Read, unread, at, at+1900) }},
		"scrapes":         {play: func(n *node, at int64) { n.serve(Other, commit, at, at+1900) }},

		"a crowded loop": {func(n *node, at int64) {
			n.stall(at, at+1800, Overload)
			n.serve(Read, unread, at, at+1900)
		}, "reads", Overload},
		"slow followers": {func(n *node, at int64) { n.serve(Write, commit, at, at+900) }, "writes", Follower},
		"a process that is mostly stopped, and quick in between": {func(n *node, at int64) {
			n.stall(at, at+1800, Paused)
			n.serve(Write, unread, at, at+1800)
			for i := range int64(20) {
				n.write(at+1800+i, at+1801+i)
			}
		}, "writes", Paused},
		"a follower's own disk": {func(n *node, at int64) { n.wrote(at, at+900) }, "disk writes", Disk},
		"commits without a client": {func(n *node, at int64) {
			n.loops[0].CountCommit((at+900)*ms, 900*ms)
		}, "commits", Follower},
	} {
		n := newNode(true)
		var found Slowness
		for at := int64(0); at < 130*second; at += 2 * second {
			c.play(n, at)
			if s, is := n.isSlow(at + 1999); is {
				found = s
			}
		}
		if found.What != c.what || found.Cause != c.cause {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestSlownessCanBeSwitchedOff(t *testing.T) {
	n := newNode(false)
	n.o.ProblemAfter = 0
	for at := int64(0); at < 90*second; at += second {
		n.write(at, at+900)
	}
	if s, is := n.isSlow(0); is {
		t.Errorf("%+v", s)
	}
}
