//go:build sim

package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/test/testkit"
)

const ms = time.Millisecond

// The places of bench/cloud.
var (
	slowDiskAlone = setup{nodes: 1, roundTrip: ms, disk: aoftest.Speed{Latency: 8 * ms}}
	slowDisks     = setup{nodes: 3, roundTrip: 2 * ms, disk: aoftest.Speed{Latency: 8 * ms}}
	farApart      = setup{nodes: 3, roundTrip: 10 * ms, disk: aoftest.Speed{Latency: ms}}
)

var severalShards = []string{"--loops=4", "--shards=3"}

func (s setup) with(flags ...string) setup {
	s.flags = flags
	return s
}

func TestLoadAddsNoWaitOnASlowDisk(t *testing.T) { checkLoadAddsNoWait(t, slowDiskAlone, produceOne) }
func TestLoadAddsNoWaitOnSlowDisks(t *testing.T) { checkLoadAddsNoWait(t, slowDisks, produceOne) }
func TestLoadAddsNoWaitFarApart(t *testing.T)    { checkLoadAddsNoWait(t, farApart, produceOne) }
func TestLoadAddsNoWaitWithShards(t *testing.T) {
	checkLoadAddsNoWait(t, slowDisks.with(severalShards...), produceOne)
}

func TestLoadAddsNoWaitWithShardsAlone(t *testing.T) {
	checkLoadAddsNoWait(t, slowDiskAlone.with(severalShards...), produceOne)
}

func TestLoadAddsNoWaitToAtomicRequests(t *testing.T) {
	checkLoadAddsNoWait(t, slowDisks.with(severalShards...), func(c *client.Client) error {
		op := func(p int) client.Op {
			return client.ProduceOp("t", client.Message{Value: []byte("x")}, client.ToPartition(p))
		}
		_, err := c.Atomic(ctx, []client.Op{op(0), op(1), op(2)})
		return err
	})
}

// Such writes pass the window. The load is so high that no commit is alone by chance, so the window has to drain.
func TestLoadAddsNoWaitToAsyncWrites(t *testing.T) {
	s := farApart.with("--loops=4", "--shards=4", "--commits-in-flight=64")
	l := newOpenLoad(t, s, func(c *client.Client) error {
		return call(c, "POST", fmt.Sprint("/broker/topics/t/produce?concern=async&partition=", rand.N(4)), "x", nil)
	})
	lone := l.run(2, 10*time.Second).median()
	l.run(1200, time.Second) // in which the window grows
	if took := l.run(1200, 8*time.Second); took.at(90) != lone {
		t.Errorf("a lone write takes %v; under load the p50 is %v, and the p90 %v", lone, took.median(), took.at(90))
	}
}

func produceOne(c *client.Client) error {
	target := fmt.Sprint("/broker/topics/t/produce?partition=", rand.N(4))
	return call(c, "POST", target, string(filler()[:1024]), nil)
}

func checkLoadAddsNoWait(t *testing.T, s setup, write func(*client.Client) error) {
	l := newOpenLoad(t, s, write)
	lone := l.run(2, 10*time.Second).median()
	l.run(400, 2*time.Second) // in which the window grows
	took := l.run(400, 10*time.Second)
	if took.at(90) != lone {
		t.Errorf("a lone write takes %v; under load the p50 is %v, and the p90 %v", lone, took.median(), took.at(90))
	}
}

// A disk that takes one write at a time gains nothing from a queue. Writes must gather, and wait for at most two.
func TestADiskWithoutDepthGetsNoQueue(t *testing.T) {
	const syncedWrite, seconds = 8 * ms, 30
	l := newOpenLoad(t, setup{nodes: 3, roundTrip: ms, disk: aoftest.Speed{Latency: syncedWrite, Depth: 1}}, produceOne)
	l.run(400, 10*time.Second)
	leader := l.main.leader().server.Broker()
	before, took := leader.Applied(), l.run(400, seconds*time.Second)
	commits, most := leader.Applied()-before, uint64(seconds*time.Second/syncedWrite)*11/10
	if took.at(90) > 3*syncedWrite+l.roundTrip || commits > most {
		t.Errorf("the p90 is %v, and there were %d commits, where the disk takes about %d", took.at(90), commits, most)
	}
}

// While it stalls, a disk looks like one without depth.
func TestTheWindowsGrowAgainAfterAStall(t *testing.T) {
	l := newOpenLoad(t, slowDisks, produceOne)
	before := l.run(400, 3*time.Second).median()
	for _, n := range l.main.members {
		n.disk.SetSpeed(aoftest.Speed{Latency: 3 * l.disk.Latency, Depth: 1})
	}
	l.run(400, 3*time.Second)
	for _, n := range l.main.members {
		n.disk.SetSpeed(l.disk)
	}
	l.run(400, 5*time.Second)
	if after := l.run(400, 3*time.Second); after.at(90) != before {
		t.Errorf("the p90 is %v, where a write took %v before", after.at(90), before)
	}
}

func TestLimitedWritesLeaveRoomForOthers(t *testing.T) {
	const limit, seconds = 500, 30
	limited := slowDiskAlone
	limited.disk.OperationsPerSecond = limit
	l := newOpenLoad(t, limited, produceOne)
	l.run(1500, 5*time.Second)
	before := l.main.durableWrites()
	l.run(1500, seconds*time.Second)
	rate := (l.main.durableWrites() - before) / seconds
	if rate > limit*85/100 {
		t.Errorf("commits take %d of the disk's %d writes a second", rate, limit)
	}
}

func TestCommitsInFlightIsTheUpperBound(t *testing.T) {
	const most, seconds = 3, 10
	l := newOpenLoad(t, slowDisks.with(fmt.Sprint("--commits-in-flight=", most)), produceOne)
	before := l.main.durableWrites()
	l.run(400, seconds*time.Second)
	writes, commitTime := (l.main.durableWrites()-before)/l.nodes, l.roundTrip+l.disk.Latency
	if bound := most * int(seconds*time.Second/commitTime); writes > bound || writes < bound*2/3 {
		t.Errorf("a node has made %d writes, where %d at a time allow %d", writes, most, bound)
	}
}

// openLoad writes to the leader at random times, whatever it answers.
type openLoad struct {
	*world
	write func(*client.Client) error
	idle  []*client.Client // each with its connection
}

func newOpenLoad(t *testing.T, s setup, write func(*client.Client) error) *openLoad {
	s.flags = append(s.flags, "--segment-bytes=64MiB") // so that no new segment competes for the disk
	s.volume = 64 * volumeBytes                        // The usual size has room for only two such segments.
	l := &openLoad{world: newWorld(t, s), write: write}
	l.main.createTopic("t", 4)
	time.Sleep(time.Minute)
	return l
}

// waits are sorted.
type waits []time.Duration

func (w waits) at(percent int) time.Duration { return w[len(w)*percent/100] }
func (w waits) median() time.Duration        { return w.at(50) }

func (l *openLoad) run(perSecond float64, d time.Duration) (took waits) {
	var writes sync.WaitGroup
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(time.Duration(rand.ExpFloat64() / perSecond * float64(time.Second)))
		writes.Go(func() {
			if len(l.idle) == 0 {
				l.idle = append(l.idle, l.connect(client.Options{}, l.main.leader()))
			}
			c, began := l.idle[0], time.Now()
			l.idle = l.idle[1:]
			testkit.Must(l, l.write(c))
			took, l.idle = append(took, time.Since(began)), append(l.idle, c)
		})
	}
	writes.Wait()
	slices.Sort(took)
	return took
}
