//go:build sim

package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/netpoll"
	"ayder/test/testkit"
)

// The controllers that react to commit times each have a test that fails if a constant takes their place. Those of the
// commit window are in waits_test.go, and replay_test.go shows that the fetch window shrinks.

// metric is the sum of the series that begin like that.
func (n *node) metric(name string) (sum float64) {
	metrics, err := n.direct().Do(ctx, client.Request{Path: "/metrics?totals=1"})
	testkit.Must(n.w, err)
	for line := range strings.Lines(string(metrics.Body)) {
		if strings.HasPrefix(line, "ayder_"+name) {
			fields := strings.Fields(line)
			value, err := strconv.ParseFloat(fields[len(fields)-1], 64)
			testkit.Must(n.w, err)
			sum += value
		}
	}
	return sum
}

// runClosed has clients that each send a write when their last is answered, and returns the writes per second. They
// share a core, on which an answer takes about so long.
func (l *openLoad) runClosed(clients int, perAnswer, d time.Duration) (perSecond int) {
	var running sync.WaitGroup
	core := make(chan struct{}, 1)
	writes, began := 0, time.Now()
	for i := range clients {
		c := l.ownClient(fmt.Sprint("writer", i), client.Options{}, l.main.leader())
		running.Go(func() {
			for ; time.Since(began) < d; writes++ {
				testkit.Must(l, call(c, "POST", "/broker/topics/t/produce?partition=0", "x", nil))
				core <- struct{}{}
				time.Sleep(perAnswer/2 + rand.N(perAnswer))
				<-core
			}
		})
	}
	running.Wait()
	return int(float64(writes) / time.Since(began).Seconds())
}

// limitWrites gives a disk an allowance for each period, as a control group does.
func limitWrites(disk *aoftest.MemFS, allowance int, period time.Duration) {
	var renewedAt time.Time
	left := 0
	disk.Pace(func(int) {
		for left == 0 || time.Since(renewedAt) >= period {
			if wait := period - time.Since(renewedAt); wait > 0 {
				time.Sleep(wait)
			} else {
				renewedAt, left = time.Now(), allowance
			}
		}
		left--
	})
}

// This is broker.pace. Without it the allowance goes on commits of one or two writes.
func TestCommitsAreSpacedOnADiskWithAnAllowance(t *testing.T) {
	l := newOpenLoad(t, setup{nodes: 1, disk: aoftest.Speed{Latency: 150 * time.Microsecond}}, nil)
	n := l.main.leader()
	limitWrites(n.disk, 50, 100*ms)
	l.runClosed(16, 50*time.Microsecond, time.Second)
	rate, spacing := l.runClosed(16, 50*time.Microsecond, time.Second), n.metric("commit_spacing_seconds")
	l.note("%d writes a second, with commits %v s apart", rate, spacing)
	if rate < 4000 || spacing == 0 {
		t.Error("the commits are not spaced")
	}
	time.Sleep(2 * time.Second)
	for _, gauge := range []string{"commit_spacing_seconds", "housekeeping_rest_factor"} {
		if value := n.metric(gauge); value != 0 {
			t.Errorf("%s is %v on an idle server", gauge, value)
		}
	}
}

// This is broker.closedLoop. Without it the clients split into groups that take turns, and wait for two commits.
func TestClientsThatAwaitTheirAnswersShareACommit(t *testing.T) {
	l := newOpenLoad(t, setup{nodes: 1, roundTrip: ms / 2, disk: aoftest.Speed{Latency: 10 * ms, Depth: 1}}, nil)
	l.runClosed(16, 20*time.Microsecond, time.Second)
	rate := l.runClosed(16, 20*time.Microsecond, 2*time.Second)
	l.note("%d writes a second", rate)
	if rate < 1100 {
		t.Error("the clients take turns")
	}
}

// This is broker.linger. The disk is too quick for the two above.
func TestClientsThatReturnOneByOneShareACommit(t *testing.T) {
	const clients, d = 16, 100 * ms
	l := newOpenLoad(t, setup{nodes: 1, disk: aoftest.Speed{Latency: 300 * time.Microsecond, Depth: 1}}, nil)
	netpoll.SimTurn = func() time.Duration { return 10 * time.Microsecond }
	before := l.main.durableWrites()
	rate := l.runClosed(clients, 5*time.Microsecond, d)
	perCommit := float64(rate) * d.Seconds() / float64(l.main.durableWrites()-before)
	l.note("%d writes a second, and %.1f in a commit", rate, perCommit)
	if perCommit < clients*3/4 {
		t.Error("the first to return get a commit to themselves")
	}
}

// scrubbing is a server that has just started on a disk, and verifies its log beside a producer.
func scrubbing(t *testing.T, disk aoftest.Speed) (*openLoad, *node) {
	l := &openLoad{world: newWorld(t, setup{nodes: 1}.with("--compress-after=off")), write: produceOne}
	l.main.createTopic("t", 4)
	for range 96 {
		l.main.do("POST", "/broker/topics/t/produce?partition=0", string(make([]byte, 512<<10)))
	}
	time.Sleep(time.Minute)
	n := l.main.leader()
	n.hold(false)
	l.main.startAll()
	n.disk.SetSpeed(disk)
	n.disk.DropCaches()
	for began := time.Now(); n.metric(scrubbedBytes) == 0; l.run(200, 200*ms) {
		if time.Since(began) > 10*time.Second {
			t.Fatal("scrubbing does not begin")
		}
	}
	l.run(200, 500*ms)
	return l, n
}

const scrubbedBytes = `housekeeping_bytes_total{task="scrub"}`

// These two are pacing's rest factor, and no constant passes both.
func TestHousekeepingRestsLongIfItDelaysCommits(t *testing.T) {
	l, n := scrubbing(t, aoftest.Speed{Latency: ms / 2, BytesPerSecond: 25e6, Depth: 1})
	before := n.metric(scrubbedBytes)
	took := l.run(200, 2*time.Second)
	late, _ := slices.BinarySearch(took, 3*ms/2)
	late = 100 - 100*late/len(took)
	factor, scrubbed := n.metric("housekeeping_rest_factor"), n.metric(scrubbedBytes)-before
	l.note("%d%% of the writes are late beside %.0f bytes, with a rest factor of %v", late, scrubbed, factor)
	if late > 20 || scrubbed == 0 || factor <= 1 {
		t.Error("scrubbing does not give way, or does not run")
	}
}

func TestHousekeepingHardlyRestsIfItDelaysNoCommit(t *testing.T) {
	l, n := scrubbing(t, aoftest.Speed{Latency: 4 * ms})
	before := n.metric(scrubbedBytes)
	l.run(200, 500*ms)
	rate := 2 * (n.metric(scrubbedBytes) - before) / 1e6
	l.note("scrubbing reads %.1f MB a second", rate)
	if rate < 11 {
		t.Error("scrubbing rests without a need")
	}
}

// A fetch window that is small enough for the disk of TestAReplaySharesALimitedDisk would leave this one idle.
func TestAReplayIsNotHeldBackOnADiskWithRoom(t *testing.T) {
	r := newReplay(t)
	n := r.main.leader()
	n.disk.SetSpeed(aoftest.Speed{Latency: 4 * ms})
	r.run(200, time.Second)
	var readers sync.WaitGroup
	var took time.Duration
	began, left := time.Now(), replayers
	for i := range replayers {
		readers.Go(func() {
			r.overHTTP(8 * i)
			took, left = time.Since(began), left-1
		})
	}
	for left > 0 {
		r.run(200, 20*ms)
	}
	readers.Wait()
	rate, window := replayers*replayMessages/took.Seconds(), n.metric("log_fetch_window_bytes")
	r.note("%.0f messages a second, with a window of %.0f bytes", rate, window)
	if rate < 50_000 || window < 512<<10 {
		t.Error("the fetch window has not opened")
	}
}

// These two are the length of a background read (pacing/ahead.go). Many small commits overlap on the first disk, while
// the backup has one read in flight.
func TestABackupKeepsUpWithCommitsThatOverlap(t *testing.T) {
	const step, enough = 16 << 20, 0.8
	l := newSustainedLoad(t, setup{nodes: 1, backups: true, flags: append(smallMachine, "--memory-limit=8GiB")})
	l.main.do("POST", "/broker/retention", `{"topic":"t","max_bytes":0}`)
	n := l.main.leader()
	l.idleOn(cloudDisk(4*ms, 250))
	most := 0.0
	for began := time.Now(); most < enough && time.Since(began) < 2*backupEvery; {
		before := n.metric(backedUpBytes)
		l.run(25, step)
		most = max(most, (n.metric(backedUpBytes)-before)/step)
	}
	l.note("the backup has read at most %.2f bytes for each that was written", most)
	if most < enough {
		t.Error("it falls ever further behind")
	}
}

func TestABackupDoesNotStallWritesOnASlowDisk(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 1, backups: true})
	l.idleOn(cloudDisk(ms, 10))
	if b := l.run(15, 16<<20); b.pause > 60*ms {
		t.Error(b)
	}
}

const backedUpBytes = `housekeeping_bytes_total{task="backup"}`
