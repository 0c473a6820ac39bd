package broker

import (
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/broker/brokertest"
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/netpoll"
	"ayder/test/testkit"
)

// A member whose client has given up would hold its partitions for a whole session.
func TestStalledCallEndsWithItsClient(t *testing.T) {
	f := newFixture(t, 1)
	f.create("t", 1)
	f.log.Set(func(l *brokertest.Log) { l.Refusal = aof.ErrBusy })
	c, cancel := f.loops[0].NewCall(Request{Access: Coordinated})
	joined := make(chan error, 1)
	go func() { joined <- joinAs("m")(c) }()
	testkit.Eventually(f.t, "the join to stall", func() (stalled bool) {
		f.on(Catalogue, func(l *Loop) { stalled = len(l.waits.retries) == 1 })
		return stalled
	})
	f.on(Catalogue, func(*Loop) {
		cancel()
		f.log.Set(func(l *brokertest.Log) { l.Refusal = nil })
	})
	if err := <-joined; err == nil || f.isMember("m") {
		t.Error("a client that had gone has joined: ", err)
	}
}

func TestStartThatWaitsForAnotherLeavesItsTurn(t *testing.T) {
	f := newFixture(t, 1)
	b := f.loops[0].broker
	b.starting.Store("g", make(chan struct{}))
	lane, began := b.NewLane(), atomic.Int32{}
	for range b.parallel + 1 {
		c, cancel := f.loops[0].NewCall(Request{Access: Coordinated})
		defer cancel()
		go c.InTurn(lane, func() {
			began.Add(1)
			_ = c.StartGroup(Reset{Group: "g"})
		})
	}
	testkit.Eventually(t, "every call to get a turn", func() bool { return int(began.Load()) > b.parallel })
}

func TestWalkEndsWithItsClient(t *testing.T) {
	f := newFixture(t, 1)
	c, cancel := f.loops[0].NewCall(Request{Access: Local})
	defer cancel()
	visited := 0
	f.create("t", 4)
	err := c.walk(c.allPartitions, func(*engine.Partition) int {
		cancel()
		visited++
		return walkSteps
	})
	if err == nil || visited != 1 {
		t.Errorf("%d partitions were visited: %v", visited, err)
	}
}

// Metrics are needed most when a loop is swamped with forwarded requests.
func TestCallReachesAnOverloadedLoop(t *testing.T) {
	f := newFixture(t, 1)
	var over atomic.Bool
	defer over.Store(true)
	f.on(Catalogue, func(l *Loop) {
		var again func()
		again = func() {
			if !over.Load() {
				l.net.Post(again)
			}
		}
		for range 1 << 15 {
			again()
		}
	})
	for range 5 {
		testkit.Must(f.t, f.call().OnEachLoop(func(*Loop) {}))
	}
}

// deposableCluster is led by this node until the test says otherwise.
type deposableCluster struct {
	leadingCluster
	deposed atomic.Bool
}

func (c *deposableCluster) Leading() bool { return !c.deposed.Load() }

// Leadership is lost while the query waits to be parsed. The messages went with it, so "no rows" would be wrong.
func TestRocketQueryOnADeposedLeader(t *testing.T) {
	cluster := new(deposableCluster)
	f := newFixture(t, 1, func(o *Options) { o.Cluster = cluster })
	_, _, err := f.call().CreateTopic(engine.TopicSpec{Name: "t", Partitions: 1, Mode: engine.Rocket})
	testkit.Must(f.t, err)
	c, cancel := f.loops[0].NewCall(Request{Access: LocalOrConfirmed})
	defer cancel()
	cluster.deposed.Store(true)
	f.on(Catalogue, (*Loop).endTerm)

	q, err := eval.ParseQuery([]byte(`{"source":{"topic":"t"}}`))
	testkit.Must(f.t, err)
	task := &eval.Task{Evaluation: q, Began: netpoll.Now(), Timeout: testkit.HangGuard}
	task.Progress = func(_, _ uint64) {}
	if answer, err := c.Evaluate(task); err != ErrNotLeader {
		t.Errorf("%s, %v", answer, err)
	}
}
