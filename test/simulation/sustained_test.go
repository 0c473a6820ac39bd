//go:build sim

package simulation

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/internal/slow"
	"ayder/test/testkit"
)

const (
	sustainedMessageBytes = 32 << 10
	sustainedProducers    = 256
	burstBytes            = 3 * aof.SegmentBytesDefault
)

// The sizes that a server chooses by itself, in place of the simulation's small ones.
var (
	largeMachine = []string{"--memory-limit=8GiB", "--segment-bytes=64MiB", "--body-bytes=8MiB", "--tail-bytes=256MiB"}
	smallMachine = []string{"--memory-limit=128MiB", "--segment-bytes=16MiB", "--body-bytes=4MiB", "--tail-bytes=16MiB"}
)

// cloudDisk has gp3's ratio of IOPS to bandwidth, and at least its 3,000.
func cloudDisk(latency time.Duration, mbPerSecond int) aoftest.Speed {
	return aoftest.Speed{
		Latency: latency, OperationsPerSecond: max(3000, 24*mbPerSecond), BytesPerSecond: int64(mbPerSecond) * 1e6,
		Journal: true,
	}
}

var gp3 = cloudDisk(ms, 125)

// sustainedLoad fills several segments of a topic with retention, at a share of the disk's bandwidth.
type sustainedLoad struct{ *world }

func newSustainedLoad(t *testing.T, s setup) sustainedLoad {
	s.roundTrip, s.volume = ms/2, 64<<30
	l := sustainedLoad{newWorld(t, s)}
	l.main.do("POST", "/broker/topics", `{"name":"t","partitions":4,"max_bytes":8000000}`)
	return l
}

// idleOn gives all nodes a disk, and lets their background work finish, so that the next run is a sudden burst.
func (l sustainedLoad) idleOn(disk aoftest.Speed) {
	l.disk = disk
	for _, n := range l.main.members {
		n.disk.SetSpeed(disk)
	}
	time.Sleep(time.Minute)
}

// burst is what the producers have seen.
type burst struct {
	latency waits
	pause   time.Duration // the longest time in which writes were waiting and none was answered
	percent int           // of the disk's bandwidth that was stored
}

func (b burst) String() string {
	in := func(d time.Duration) float64 { return float64(d) / float64(ms) }
	return fmt.Sprintf("p50 %.1f, p99 %.1f, max %.1f, longest pause %.1f ms; stored %d%%",
		in(b.latency.median()), in(b.latency.at(99)), in(slices.Max(b.latency)), in(b.pause), b.percent)
}

// run sends at random times. Latency counts from when a message was due, even if all producers were busy then.
func (l sustainedLoad) run(percent int, bytes int64) (b burst) {
	leader := l.main.leader()
	term := leader.server.Broker().Status().Term
	began, answered := time.Now(), time.Now()
	due := make(chan time.Time, bytes/sustainedMessageBytes)
	body := make([]byte, sustainedMessageBytes)
	var producers sync.WaitGroup
	for i := range sustainedProducers {
		c := l.ownClient(fmt.Sprint("producer", i), client.Options{RetryFor: -1}, leader)
		q := client.Request{Method: "POST", Path: fmt.Sprint("/broker/topics/t/produce?partition=", i%4), Body: body}
		producers.Go(func() {
			for at := range due {
				l.must("a write", c.DoJSON(ctx, q, nil))
				b.latency = append(b.latency, time.Since(at))
				b.pause = max(b.pause, min(time.Since(at), time.Since(answered)))
				answered = time.Now()
			}
		})
	}
	perSecond := float64(l.disk.BytesPerSecond) * float64(percent) / 100 / sustainedMessageBytes
	for range cap(due) {
		time.Sleep(time.Duration(rand.ExpFloat64() / perSecond * float64(time.Second)))
		due <- time.Now()
	}
	close(due)
	producers.Wait()
	if now := leader.server.Broker().Status().Term; now != term {
		l.Errorf("there was an election: the term went from %d to %d", term, now)
	}
	slices.Sort(b.latency)
	b.percent = int(100*float64(bytes)/time.Since(began).Seconds()/float64(l.disk.BytesPerSecond) + 0.5)
	l.note("LOAD %d nodes, %v, %d MB/s, %d%%: %v", l.nodes, l.disk.Latency, l.disk.BytesPerSecond/1e6, percent, b)
	return b
}

func (l sustainedLoad) mustNotStall(percent int, bytes int64, most time.Duration) {
	if b := l.run(percent, bytes); slices.Max(b.latency) > most {
		l.Errorf("at %d%% of the bandwidth, a write took longer than %v: %v", percent, most, b)
	}
}

// TestDiskSweep logs a line for each disk and rate.
func TestDiskSweep(t *testing.T) {
	if setting("SIM_WORK", "") != "sweep" {
		t.Skip("it takes minutes: -work sweep runs it")
	}
	s := setup{flags: largeMachine}
	_, err := fmt.Sscan(setting("SIM_NODES", "1"), &s.nodes)
	testkit.Must(t, err)
	s.nodes = max(s.nodes, 1)
	l := newSustainedLoad(t, s)
	for _, mbPerSecond := range []int{20, 125, 500} {
		for _, latency := range []time.Duration{ms / 10, ms, 4 * ms} {
			for _, percent := range []int{1, 10, 40, 70, 120} {
				l.idleOn(cloudDisk(latency, mbPerSecond))
				l.run(percent, burstBytes)
			}
		}
	}
}

func TestSustainedWritesDoNotStall(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 1, flags: largeMachine})
	l.idleOn(gp3)
	l.mustNotStall(25, burstBytes, 50*ms)
}

func TestSustainedWritesDoNotStallInLittleMemory(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 1, flags: slices.Concat(smallMachine, severalShards)})
	for _, percent := range []int{25, 70} {
		l.idleOn(gp3)
		l.mustNotStall(percent, burstBytes/4, 50*ms)
	}
}

// The pauses between its writes are so long that background work takes the log for idle.
func TestSparseWritesDoNotStallOnASlowDisk(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 1, flags: smallMachine})
	l.idleOn(cloudDisk(ms, 20))
	l.mustNotStall(1, burstBytes/4, 30*ms)
}

func TestSustainedWritesDoNotStallACluster(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 3, flags: largeMachine})
	l.idleOn(cloudDisk(4*ms, 125))
	l.mustNotStall(70, burstBytes, 100*ms)
}

func TestSustainedWritesDoNotStallInAFullTransfer(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 3, flags: append(smallMachine, "--memory-limit=8GiB")})
	away := l.main.members[2]
	away.hold(false)
	l.idleOn(gp3)
	l.mustNotStall(25, burstBytes/2, 50*ms)
	l.idleOn(gp3) // retention removes what the follower lacks
	away.release()
	started := away.process
	l.mustNotStall(10, 3*burstBytes/4, 50*ms) // long enough for Raft's backoff after the follower's restart

	written := l.main.highestIndex() // housekeeping may add an entry at any later moment
	time.Sleep(100 * ms)
	if away.process == started {
		t.Error("the follower has not restarted to install the leader's files")
	} else if !away.serving() || away.server.Broker().Applied() < written {
		t.Error("the follower has not caught up")
	}
}

func TestSustainedOverloadIsEven(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 3, flags: largeMachine})
	l.idleOn(gp3)
	if b := l.run(120, burstBytes); b.pause > 100*ms || b.percent < 80 {
		t.Error(b)
	}
}

func TestSustainedOverloadLetsRetentionKeepUp(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 1, flags: append(smallMachine, "--memory-limit=8GiB")})
	disk := l.main.leader().disk
	l.idleOn(cloudDisk(4*ms, 60))
	l.run(120, 3*burstBytes/2)
	used := disk.UsedBytes()
	l.run(120, 2*burstBytes)
	// Space comes back several segments at a time, so this is 70 ± 12 MiB. Without retention it would be 384.
	if grown := disk.UsedBytes() - used; grown > 2*burstBytes/3 {
		t.Errorf("the disk use has grown by %d bytes, to %d", grown, used+grown)
	}
}

// In little memory the backup has to read from the saturated disk, and retention may overtake it.
func TestSustainedOverloadLetsTheBackupKeepUpOrSaysSo(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 1, backups: true, flags: smallMachine})
	n := l.main.leader()
	l.idleOn(cloudDisk(ms, 10))
	l.run(120, burstBytes/8)
	index := l.main.highestIndex()
	for began := time.Now(); ; {
		l.run(120, burstBytes/2)
		backedUp, err := n.notePromise()
		if backedUp >= index || (err != nil && strings.Contains(err.Error(), "the backup is behind")) {
			break
		}
		if err != nil || time.Since(began) > 2*backupEvery+time.Minute {
			t.Fatalf("the backup has reached index %d, and not %d: %v", backedUp, index, err)
		}
	}
	n.awaitBackup()
}

// The disk is quick for commits, but takes a second for each sync of a file or directory.
func TestTheSlowLogNamesALateSegment(t *testing.T) {
	l := newSustainedLoad(t, setup{nodes: 1, flags: smallMachine})
	n := l.main.leader()
	l.idleOn(cloudDisk(ms/10, 125))
	n.disk.Pace(func(bytes int) {
		if bytes == 0 {
			time.Sleep(time.Second)
		}
	})
	l.run(10, 26<<20)
	time.Sleep(time.Second)
	var report slow.Report
	l.must("the slow log", n.get("/admin/slow", &report))
	if len(report.Slow) == 0 {
		t.Fatal("no write has waited")
	}
	e := slices.MaxFunc(report.Slow, func(a, b slow.Entry) int { return cmp.Compare(a.TotalUs, b.TotalUs) })
	if e.Cause != "disk" || !slices.Contains(e.Housekeeping, "new_segment") {
		t.Errorf("%+v", e)
	}
}
