package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Costs follow the work: a month of each of these workloads stays within a budget of bytes written, bytes on the disk,
// and heap. The brief forms live through a few days.
//
// Each month has a process of its own. Otherwise it would count the other tests' heap, and each of its thousands of
// round trips would queue behind their goroutines.

const (
	day          = 24 * time.Hour
	monthSegment = 4 << 20
)

// month is a server, and what it has been sent.
type month struct {
	t       *testing.T
	s       *servertest.Server
	c       *testkit.Client
	payload int64 // bytes
	writes  int64 // requests

	heapBefore   int64 // without the server
	heapEarly    int64 // the server's, after a quarter of the time
	writtenFirst int64 // by the first start
}

// runMonth runs a workload against a new server, in a process of its own.
func runMonth(t *testing.T, workload func(m *month)) {
	testkit.Bulky(t)
	t.Parallel()
	if !testkit.OwnProcess(t) {
		return
	}
	// The budgets count plain bytes, and the cache of decompressed batches expires in real time.
	m := &month{t: t, heapBefore: liveHeap(), s: servertest.Start(t, withPlainBatches(servertest.Options{}))}
	m.s.HoldBackground()
	m.c, m.writtenFirst = m.s.Connect(t), m.s.Disk().Traffic().WrittenBytes
	workload(m)
}

// withPlainBatches is for tests whose repetitive messages must take their full size in the log.
func withPlainBatches(o servertest.Options) servertest.Options {
	o.Env = append([]string{"AYDER_COMPRESS_BATCHES=off"}, o.Env...)
	return o
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// heap is what the server takes of the heap. The disk is measured twice, because a file may come or go meanwhile.
func (m *month) heap() int64 {
	before := m.s.Disk().HeapBytes()
	return liveHeap() - m.heapBefore - min(before, m.s.Disk().HeapBytes())
}

func (m *month) post(target string, body []byte) testkit.Response {
	m.t.Helper()
	return m.send("POST", target, body)
}

// send sends a request that writes. Its body counts as payload.
func (m *month) send(method, target string, body []byte) testkit.Response {
	m.t.Helper()
	r, err := m.c.Do(method, target, body)
	testkit.Must(m.t, testkit.Succeeded(r, err))
	m.payload += int64(len(body))
	m.writes++
	return r
}

// live calls work once in every period, for a month or briefDays, and returns how often.
func (m *month) live(briefDays int, period time.Duration, work func(i int)) (count int) {
	count = testkit.BriefOrLong(briefDays, 30) * int(day/period)
	for i := range count {
		work(i)
		m.s.Pass(period)
		if i == count/4 {
			m.heapEarly = m.heap()
		}
	}
	return count
}

// mustKeepToBudget checks the costs, given the payload that is still alive, and then cuts the power.
func (m *month) mustKeepToBudget(alive int64) {
	t, disk := m.t, m.s.Disk()
	t.Helper()
	// Beside 4/3 of what is alive there are the active segment, two spares at most, a sealed one that waits for a
	// checkpoint, the one that the floor is in, and the reserve.
	mostUsed := alive*4/3 + 7*monthSegment
	if !testkit.Within(testkit.HangGuard, func() bool { m.s.Pass(time.Minute); return disk.UsedBytes() <= mostUsed }) {
		t.Errorf("%d bytes are on the disk, want at most %d: %v", disk.UsedBytes(), mostUsed, disk.Paths())
	}
	// Payload and headers are written twice, first as a spare's zeros, and each commit writes a partial block. A tenth
	// is for everything else. The spares and the reserve are written once.
	const headerBytes = 128
	written := disk.Traffic().WrittenBytes - m.writtenFirst
	mostWritten := (2*m.payload+m.writes*(2*headerBytes+aof.BlockBytes))*11/10 + 3*monthSegment
	if written > mostWritten {
		t.Errorf("%d bytes were written, want at most %d", written, mostWritten)
	}
	heap, mostHeap := m.heap(), min(m.heapEarly+2<<20, 16<<20)
	for i := 0; i < 20 && heap > mostHeap; i++ { // background work may still hold a file that is gone
		m.s.Pass(time.Minute)
		heap = m.heap()
	}
	if heap > mostHeap {
		t.Errorf("%d bytes are on the heap, want at most %d", heap, mostHeap)
	}
	t.Logf("%d KiB in %d requests: %d of %d KiB written, %d of %d on the disk, %d of %d on the heap", m.payload>>10,
		m.writes, written>>10, mostWritten>>10, disk.UsedBytes()>>10, mostUsed>>10, heap>>10, mostHeap>>10)
	testkit.Must(t, m.s.PowerCut())
	m.s.Start()
	m.c = m.s.Connect(t)
}

// A sensor sends one message a minute to a topic that keeps a day.
func TestAMonthOfASensor(t *testing.T) {
	testkit.Slow(t)
	const size, daily = 64, 24 * 60
	runMonth(t, func(m *month) {
		m.post("/broker/topics", []byte(`{"name":"sensor","partitions":1,"ttl_ms":86400000}`))
		count := m.live(2, time.Minute, func(i int) {
			m.post("/broker/topics/sensor/produce", testkit.Counted(i, size))
		})
		m.mustKeepToBudget(daily * size)
		m.c.MustFind(t, "sensor", 0, uint64(count-daily/2), testkit.Counted(count-daily/2, size))
		if p, err := m.c.Consume("sensor", 0, uint64(count-daily-daily/4), ""); err == nil {
			t.Errorf("%d messages that are older than a day are still there", p.Count)
		}
	})
}

// Every hour a job takes a lock, overwrites its keys, and leaves a report that expires after a day.
func TestAMonthOfACronJob(t *testing.T) {
	testkit.Slow(t)
	const keys, size = 8, 48 << 10
	runMonth(t, func(m *month) {
		count := m.live(4, time.Hour, func(i int) {
			m.post("/kv/cron/lock?ttl_ms=600000", []byte("mine"))
			for key := range keys {
				m.post(fmt.Sprintf("/kv/state/%d", key), testkit.Counted(i, size))
			}
			m.post(fmt.Sprintf("/kv/reports/%d?ttl_ms=86400000", i), testkit.Counted(i, size/8))
		})
		m.mustKeepToBudget(keys*size + 24*size/8)
		if r := m.c.MustDo(t, "GET", "/kv/state/0?raw=1", ""); !bytes.Equal(r.Body, testkit.Counted(count-1, size)) {
			t.Error("the last value is lost:", &r)
		}
	})
}

// Keys, or streams, that all expire after a day cost no more than a topic with retention.
func TestAMonthOfACache(t *testing.T) {
	testkit.Slow(t)
	const hourly, size = 4, 64 << 10
	for what, target := range map[string]string{"keys": "/kv/cache/%d?ttl_ms=86400000", "streams": "/v1/stream/%d"} {
		t.Run(what, func(t *testing.T) {
			runMonth(t, func(m *month) {
				m.c.Header += "Stream-TTL: 86400\r\n"
				m.live(4, time.Hour, func(i int) {
					for n := i * hourly; n < (i+1)*hourly; n++ {
						m.send("PUT", fmt.Sprintf(target, n), testkit.Counted(n, size))
					}
				})
				m.mustKeepToBudget(27 * hourly * size)
			})
		})
	}
}

// Every half hour a worker finishes the jobs that have come. The topic keeps them for a day.
func TestAMonthOfAQueue(t *testing.T) {
	testkit.Slow(t)
	const jobs, size = 100, 2 << 10
	runMonth(t, func(m *month) {
		m.post("/broker/topics", []byte(`{"name":"jobs","partitions":2,"ttl_ms":86400000}`))
		batch := []byte(strings.Repeat(strings.Repeat("1", size-1)+"\n", jobs))
		m.live(3, 30*time.Minute, func(i int) {
			m.post(fmt.Sprintf("/broker/topics/jobs/produce-ndjson?partition=%d", i%2), batch)
			for left := jobs; left > 0; {
				var taken struct{ Messages []struct{ Receipt string } }
				r := m.post("/broker/queues/jobs/mail/take?limit=1000&wait_ms=30000&lease_ms=3600000", nil)
				testkit.Must(t, r.JSON(&taken))
				if len(taken.Messages) == 0 {
					t.Fatal(left, "jobs were not handed out")
				}
				var receipts []string
				for _, job := range taken.Messages {
					receipts = append(receipts, job.Receipt)
				}
				body, _ := json.Marshal(map[string]any{"receipts": receipts})
				m.post("/broker/queues/jobs/mail/ack", body)
				left -= len(receipts)
			}
		})
		m.mustKeepToBudget(48 * jobs * size)
		if r := m.post("/broker/queues/jobs/mail/take", nil); bytes.Contains(r.Body, []byte("receipt")) {
			t.Error("a finished job is handed out again:", &r)
		}
	})
}

// A busy topic keeps a day, and shares its segments with one that keeps everything.
func TestAMonthOfRetentionBesideAnArchive(t *testing.T) {
	testkit.Slow(t)
	const (
		partitions = 4
		busy       = 128 << 10
		archived   = 8 << 10
	)
	runMonth(t, func(m *month) {
		m.post("/broker/topics", fmt.Appendf(nil, `{"name":"busy","partitions":%d,"ttl_ms":86400000}`, partitions))
		count := m.live(7, time.Hour, func(i int) {
			for p := range partitions {
				m.post(fmt.Sprintf("/broker/topics/busy/produce?partition=%d", p), testkit.Counted(i, busy))
			}
			m.post("/broker/topics/archive/produce?partition=0", testkit.Counted(i, archived))
		})
		m.mustKeepToBudget(int64(24*partitions*busy + count*archived))
		for i := range count {
			m.c.MustFind(t, "archive", 0, uint64(i), testkit.Counted(i, archived))
		}
	})
}

// written adds up what the servers have written.
func written(servers ...*servertest.Server) (bytes int64) {
	for _, s := range servers {
		bytes += s.Disk().Traffic().WrittenBytes
	}
	return bytes
}

// fillForIdling leaves behind something of everything that has timers. A request is repeated if an election refuses it.
func fillForIdling(t *testing.T, addr string) {
	do := func(method, target, body string) {
		t.Helper()
		testkit.Eventually(t, method+" "+target, func() bool {
			return testkit.Succeeded(testkit.Ask(addr, method, target, []byte(body))) == nil
		})
	}
	for i := range 6 {
		do("POST", "/broker/topics/t/produce?partition=0", string(testkit.Counted(i, 900<<10)))
	}
	do("POST", "/broker/retention", `{"topic":"t","ttl_ms":31536000000,"max_bytes":1000000}`)
	do("POST", "/kv/n/k?ttl_ms=31536000000", "v")
	do("POST", "/broker/topics/jobs/produce?delay_ms=2000000000", "later")
	do("POST", "/broker/queues/jobs/mail/take", "")
	do("PUT", "/v1/stream/s", "")
}

// mustFallSilent lets days pass until the servers write nothing for three in a row. The first days may have work left,
// and a slow machine may cause an election.
func mustFallSilent(t *testing.T, pass func(time.Duration), servers ...*servertest.Server) {
	t.Helper()
	for range 10 {
		before := written(servers...)
		for range 3 * 6 {
			pass(day / 6)
		}
		if written(servers...) == before {
			return
		}
	}
	t.Fatal("idle servers keep writing")
}

func TestAnIdleServerWritesNothing(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	fillForIdling(t, s.Addr)
	mustFallSilent(t, s.Pass, s)
	testkit.Eventually(t, "a pause and a restart cost only a few blocks", func() bool {
		before := written(s)
		s.Connect(t).MustProduce(t, "jobs", 0, []byte("x"))
		s.Pass(time.Hour)
		testkit.Must(t, s.Stop())
		s.Start()
		return written(s)-before <= 4*aof.BlockBytes
	})
}

func TestAnIdleClusterWritesNothing(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	var all []*servertest.Server
	for _, n := range c.Nodes {
		all = append(all, c.Machine(n))
	}
	fillForIdling(t, c.Leader().Addr())
	mustFallSilent(t, c.Pass, all...)
	testkit.Eventually(t, "a message after a pause costs each node a block or two", func() bool {
		before := written(all...)
		c.Produce("jobs", 0, []byte("x"))
		c.Pass(time.Minute)
		return written(all...)-before <= int64(len(all))*2*aof.BlockBytes
	})
}
