package api

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/test/testkit"
)

// roundSteps are the loops that a round over three shards visits, until all are released.
var roundSteps = []int{0, 1, 2, 1, 0, 1, 2}

// stepper stops the loops, and lets one at a time run what was posted to it.
type stepper struct {
	f      *clusterFixture
	resume [3]chan struct{}
}

func (s *stepper) step(i int) {
	l := s.f.server.loops[i]
	stopped := make(chan struct{})
	resume := make(chan struct{})
	l.net.Post(func() {
		l.broker.EndTurn()
		close(stopped)
		<-resume
	})
	if s.resume[i] != nil {
		close(s.resume[i])
	}
	<-stopped
	s.resume[i] = resume
}

func (s *stepper) end() {
	for _, resume := range s.resume {
		close(resume)
	}
}

// betweenSteps runs a test for each step of a round, with the loops stopped before it. finish lets them go, and returns
// the status of the request, which puts "new" into a key of each shard.
func betweenSteps(t *testing.T, test func(t *testing.T, f *clusterFixture, s *stepper, finish func() int)) {
	for steps := range len(roundSteps) + 1 {
		subtest(t, fmt.Sprint("after ", steps), func(t *testing.T) {
			f := newClusterFixture(t, "auto", func(o *settings) { o.Loops = 3 })
			f.lead()
			f.create(3)
			body := withKey("k", opsOf(ackOp(f.takeJob()), produceOp(0, ""), produceOp(1, ""), produceOp(2, ""),
				putOp(ns0, "new", ""), putOp(ns1, "new", ""), putOp(ns2, "new", "")))
			f.rep.with(func() { f.rep.manual = true })
			f.rep.Set(func(l *memLog) { l.Busy = 1 }) // so that no round begins
			status := make(chan int, 1)
			go func() { got, _ := f.call("POST", "/broker/atomic", body); status <- got }()
			waitFor(t, "the request", func() bool { return f.heldBack() == 1 })
			s := &stepper{f: f}
			for i := range s.resume {
				s.step(i)
			}
			f.rep.Set(func(l *memLog) { l.Busy = 0 })
			for _, i := range roundSteps[:steps] {
				s.step(i)
			}
			if placed := f.rep.proposed() == 1; placed != (steps >= 5) {
				t.Errorf("the round has other steps than this test: placed is %v", placed)
			}
			test(t, f, s, func() int {
				s.end()
				f.wakeLoops()
				f.rep.with(func() { f.rep.manual = false })
				return <-status
			})
		})
	}
}

// replayed is the state of a node that restores a checkpoint, if there is one, and replays the log.
func (f *clusterFixture) replayed(checkpoint []byte) []byte {
	e := engine.New(engine.Config{Shards: 2})
	if checkpoint != nil {
		testkit.Must(f.t, e.Restore(checkpoint))
	}
	var frames [][]byte
	f.rep.Set(func(l *memLog) { frames = slices.Clone(l.Frames) })
	for _, b := range frames {
		frame, err := record.ReadFrame(b, 1)
		testkit.Must(f.t, err)
		testkit.Must(f.t, e.ApplyReplay(frame))
	}
	return e.AppendState(nil)
}

// Each shard is captured during the round, or when it is over.
func TestCheckpointBetweenTheStepsOfARound(t *testing.T) {
	betweenSteps(t, func(t *testing.T, f *clusterFixture, _ *stepper, finish func() int) {
		var mixes [1 << 3][3]*engine.Capture // a capture can be encoded only once
		for i := range 3 {
			for mix := range mixes {
				if mix>>i&1 == 0 {
					mixes[mix][i] = f.broker.Engine().Shard(i).Capture()
				}
			}
		}
		if status := finish(); status != 200 {
			t.Fatal(status)
		}
		f.onLoops(func(l *loop) {
			for mix := range mixes {
				if mix>>l.index&1 == 1 {
					mixes[mix][l.index] = l.broker.Shard().Capture()
				}
			}
		})
		for mix, captures := range mixes {
			if !bytes.Equal(f.replayed(engine.EncodeCaptures(captures[:])), f.replayed(nil)) {
				t.Errorf("another state with the late captures of shards %03b", mix)
			}
		}
	})
}

// The loops learn of a lost term, and of the next, at their own pace. Whatever was proposed is committed after all.
func TestTermEndsBetweenTheStepsOfARound(t *testing.T) {
	testkit.Slow(t)
	for first := range 3 {
		t.Run(fmt.Sprint("first on loop ", first), func(t *testing.T) {
			betweenSteps(t, func(t *testing.T, f *clusterFixture, s *stepper, finish func() int) {
				f.rep.with(func() { f.rep.accepting = false })
				proposed := f.rep.take(-1)
				for _, p := range proposed {
					p.fail(raftlog.ErrLeadershipLost)
				}
				f.broker.EndTerm()
				s.step(first)
				var next sync.WaitGroup
				next.Go(func() {
					for _, p := range proposed {
						f.foreign(p.frame)
					}
					f.lead()
				})
				time.Sleep(time.Millisecond) // which makes it likely that this loop is in the next term first
				s.step(first)
				status := finish()
				next.Wait()
				want := ""
				if status == 200 || len(proposed) > 0 {
					want = "new"
				}
				for _, namespace := range []string{ns0, ns1, ns2} {
					f.mustHaveValue(namespace, want)
				}
				// No loop is left held, without a term, or with offsets of the lost round.
				body := opsOf(produceOp(1, ""), produceOp(2, ""), produceOp(0, ""))
				m := f.expect(200, "POST", "/broker/atomic", body)
				mustBeJSON(t, m["results"], fmt.Sprintf(`[{"partition":1,"offset":%d},{"partition":2,"offset":%[1]d},`+
					`{"partition":0,"offset":%d}]`, len(want)/3, len(want)/3+1))
				f.replayed(nil)
			})
		})
	}
}
