package integration

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

const steadySegment = 4 << 20

// steadyLoad produces to topics in turn. Background work runs only between its steps, and a step ends when the server
// has caught up, so the machine's speed does not matter.
type steadyLoad struct {
	t     *testing.T
	s     *servertest.Server
	keeps []int // max_bytes of each topic; 0: all
	sent  int   // bytes
	c     *testkit.Client
}

func startSteadyLoad(t *testing.T, keeps []int, args ...string) *steadyLoad {
	args = append(args, "--loops=1")
	l := &steadyLoad{t: t, s: servertest.Start(t, servertest.Options{Args: args}), keeps: keeps}
	l.s.HoldBackground()
	l.c = l.s.Connect(t)
	for i, keep := range keeps {
		mustPost(t, l.c, "/broker/topics", fmt.Sprintf(`{"name":"t%d","partitions":1,"max_bytes":%d}`, i, keep))
	}
	return l
}

// step sends so many messages, of which half compresses away, and lets time pass.
func (l *steadyLoad) step(messages int, d time.Duration) {
	const size = 64 << 10
	noise := make([]byte, size/2)
	for range messages {
		rand.Read(noise)
		l.c.MustProduce(l.t, fmt.Sprint("t", l.sent/size%len(l.keeps)), 0, hex.AppendEncode(nil, noise))
		l.sent += size
	}
	testkit.Eventually(l.t, "floors, sidecars and the spare follow", func() bool {
		for i, keep := range l.keeps {
			p := l.s.Broker().Engine().Topic(fmt.Append(nil, "t", i)).Partition(0)
			if keep > 0 && p.Bytes() > uint64(keep+2*size) {
				return false
			}
		}
		return len(filesLike(l.s, "*.idx")) >= len(filesLike(l.s, "*.aof"))-1 && len(filesLike(l.s, "*.ready")) > 0
	})
	l.s.Pass(d)
}

func (l *steadyLoad) liveBytes() (bytes int) {
	for _, keep := range l.keeps {
		share := l.sent / len(l.keeps)
		if keep > 0 {
			share = min(share, keep)
		}
		bytes += share
	}
	return bytes
}

// Of the least that there can be, one byte is the zeros of a new segment, and one is freeing it.
func TestBytesMovedForEachByteOfMessages(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	const short, long = 2 * steadySegment, 6 * steadySegment
	const steps = 45
	for name, c := range map[string]struct {
		keeps    []int
		compress string
		most     float64
	}{
		"all topics keep alike":     {[]int{short, short, short}, "off", 2.4},
		"two limits":                {[]int{short, long}, "off", 3.0},
		"a third topic is archived": {[]int{short, long, 0}, "200s", 4.5},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startSteadyLoad(t, c.keeps, "--compress-after="+c.compress)
			disk := l.s.Disk()
			before, sentBefore := disk.Traffic(), 0
			for step := range steps {
				if step == steps/3 { // the store has filled
					before, sentBefore = disk.Traffic(), l.sent
				}
				l.step(50, 20*time.Second)
				if used, live := disk.UsedBytes(), l.liveBytes(); used > int64(2*live+8*steadySegment) {
					t.Fatalf("%d bytes are on the disk, for %d that are alive", used, live)
				}
			}
			traffic := disk.Traffic().Sub(before)
			moved := float64(traffic.ReadBytes+traffic.BackgroundBytes) / float64(l.sent-sentBefore)
			t.Logf("%.2f bytes were moved for each", moved)
			if moved > c.most {
				t.Errorf("want at most %.1f", c.most)
			}
			if cold := cleanerMetric(t, l.s, "log_compressed_bytes") > 0; cold != (c.compress != "off") {
				t.Errorf("segments were compressed: %v", cold)
			}
		})
	}
}

// Checkpoints of a large state are seldom worth making, and dead segments wait for them.
func TestASmallDiskTakesASteadyProducer(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	l := startSteadyLoad(t, []int{steadySegment / 2})
	fillKeys(t, l.c, 2*steadySegment)
	for range 2 { // both checkpoints and the reserve get their size
		l.c.MustProduce(t, "t0", 0, []byte("for another checkpoint"))
		testkit.Must(t, l.s.Stop())
		l.s.Start()
		l.c = l.s.Connect(t)
	}
	l.s.Disk().SetSpace(5 * steadySegment)
	for range 30 {
		l.step(32, time.Second)
	}
}
