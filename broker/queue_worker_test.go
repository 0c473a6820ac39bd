package broker

import (
	"testing"

	"ayder/aof"
	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// Without its verdict, a job that has arrived would block its key until the lease ends, and then be sent again.
func TestStalledVerdictOutlivesItsRunner(t *testing.T) {
	runners := make(chan *Runner, 2)
	f := supervising(t, func(r *Runner) error {
		runners <- r
		return nil
	})
	p := f.create("t", 1).Partition(0)
	testkit.Must(t, <-f.append(p, "job"))
	testkit.Must(t, <-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
		_, err := l.OpenQueue(&Request{Access: LeaderOnly}, []byte("t"), []byte("g"), true)
		return nil, err
	}))
	_, err := f.define("n", []byte("1"))
	testkit.Must(t, err)
	r := <-runners
	id, _, err := r.FindQueue("t", "g")
	testkit.Must(t, err)
	w, err := r.NewWorker("t", "g", id)
	testkit.Must(t, err)
	defer w.Close()
	take := Take{Limit: 1, LeaseMs: 600_000, Fits: func(int) bool { return true }}
	jobs, err := w.Take(take, func() *budget.Claim { return nil })
	if err != nil || len(jobs) != 1 {
		t.Fatalf("took %d jobs: %v", len(jobs), err)
	}

	r.stop()
	f.log.Set(func(l *brokertest.Log) { l.Refusal = aof.ErrBusy })
	committed := make(chan error, 1)
	go func() {
		committed <- w.CommitVerdicts([]JobVerdict{{jobs[0].Receipt, engine.Verdict{Kind: engine.Ack}}})
	}()
	testkit.Eventually(t, "the verdict to stall", func() (stalled bool) {
		f.on(p.Stream(), func(l *Loop) { stalled = len(l.waits.retries) == 1 })
		return stalled || len(committed) > 0
	})
	f.on(p.Stream(), func(*Loop) { f.log.Set(func(l *brokertest.Log) { l.Refusal = nil }) })
	testkit.Must(t, <-committed)
}
