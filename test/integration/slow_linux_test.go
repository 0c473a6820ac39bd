package integration

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"ayder/aof/aoftest"
	"ayder/broker"
	"ayder/internal/slow"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

const (
	produceRoute = "POST /broker/topics/{topic}/produce"
	produceTo    = "/broker/topics/t/produce?partition=0"

	plantedStall    = 100 * time.Millisecond
	plantedStallMax = 8 * plantedStall
)

// slowNode is a node at which causes are planted.
type slowNode struct {
	*testing.T
	server *servertest.Server
	client *testkit.Client
}

func newSlowNode(t *testing.T, s *servertest.Server) slowNode {
	n := slowNode{t, s, s.Connect(t)}
	n.produce()
	return n
}

func (n slowNode) report() (r slow.Report) {
	testkit.Must(n, n.client.Call("GET", "/admin/slow", nil, &r))
	return r
}

// names has plant make a request to a route slow, and returns its entry, which must have the cause. A busy machine adds
// stalls of its own, which are rightly blamed if they are longer, or sends the request only when the cause is over.
// Such an attempt does not count, and the next one plants a longer stall.
func (n slowNode) names(cause slow.Cause, route string, plant func(stall time.Duration)) (found slow.Entry) {
	n.Helper()
	stall := plantedStall
	attempt := func() (counts bool) {
		time.Sleep(2 * time.Millisecond) // the last attempt's requests arrived in an earlier millisecond
		from := time.Now().UnixMilli()
		plant(stall)
		stall = min(2*stall, plantedStallMax)
		found = slow.Entry{}
		for _, e := range n.report().Slow {
			if e.Route == route && e.AtMs >= from-1 && e.TotalUs > found.TotalUs {
				found = e
			}
		}
		return found.Cause == cause.String() || !slices.Contains([]string{"paused", "cpu", "unknown", ""}, found.Cause)
	}
	testkit.Retry(n, func() error {
		if !testkit.Within(testkit.HangGuard, attempt) {
			n.Fatalf("%s: want %s, but every attempt was disturbed: %+v", route, cause, found)
		}
		if found.Cause != cause.String() {
			return fmt.Errorf("%s: want %s, got %+v", route, cause, found)
		}
		return nil
	})
	return found
}

func (n slowNode) produce() { n.client.MustDo(n, "POST", produceTo, "x") }

func (n slowNode) send(method, target, body string) {
	testkit.Must(n, n.client.Send(n.client.AppendRequest(nil, method, target, []byte(body))))
}

func (n slowNode) receive() testkit.Response {
	r, err := n.client.Receive("POST")
	testkit.Must(n, err)
	return r
}

// produceWhileLoopDoes sends a write when the loop that stores it has begun to do something.
func (n slowNode) produceWhileLoopDoes(do func()) testkit.Response {
	p, err := n.server.Broker().Partition([]byte("t"), 0)
	testkit.Must(n, err)
	call, cancel := n.server.Broker().OwnCall()
	defer cancel()
	testkit.Must(n, call.OnEachLoop(func(l *broker.Loop) {
		if l.Index() == p.Shard() {
			n.send("POST", produceTo, "x")
			do()
		}
	}))
	return n.receive()
}

// withSlowDisks makes the writes take long while do runs.
func withSlowDisks(do func(), servers ...*servertest.Server) {
	withWritesTaking(plantedStall, do, servers...)
}

func withWritesTaking(stall time.Duration, do func(), servers ...*servertest.Server) {
	for _, s := range servers {
		s.Disk().SetSpeed(aoftest.Speed{Latency: stall})
		defer s.Disk().SetSpeed(aoftest.Speed{})
	}
	do()
}

func cpuTime(clock int32) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(clock, &t)
	return time.Duration(t.Nano())
}

func threadTime() time.Duration { return cpuTime(unix.CLOCK_THREAD_CPUTIME_ID) }

// awaitQuiet waits a while for the process to rest. A loop that sleeps stands for a pause only if nothing else runs.
func awaitQuiet() {
	testkit.Within(3*time.Second, func() bool {
		before := cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID)
		time.Sleep(plantedStall)
		return cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID)-before < plantedStall/10
	})
}

// plantLocalCauses plants those that a node can have by itself. The quota and the stopped process are in test/e2e.
func (n slowNode) plantLocalCauses(disks ...*servertest.Server) {
	n.names(slow.Disk, produceRoute, func(stall time.Duration) { withWritesTaking(stall, n.produce, disks...) })
	n.names(slow.Client, produceRoute, func(stall time.Duration) {
		request := n.client.AppendRequest(nil, "POST", produceTo, []byte("xy"))
		testkit.Must(n, n.client.Send(request[:len(request)-1]))
		time.Sleep(stall)
		testkit.Must(n, n.client.Send(request[len(request)-1:]))
		n.receive()
	})
	n.names(slow.BusyLoop, produceRoute, func(stall time.Duration) {
		n.produceWhileLoopDoes(func() {
			for until := threadTime() + stall; threadTime() < until; {
			}
		})
	})
	n.names(slow.Paused, produceRoute, func(stall time.Duration) {
		awaitQuiet()
		n.produceWhileLoopDoes(func() { time.Sleep(stall) })
	})
	n.names(slow.Unknown, produceRoute, func(time.Duration) {
		var over atomic.Bool
		n.produceWhileLoopDoes(func() { // it waits for another thread, as it would for a lock
			go func() {
				for !over.Load() {
				}
			}()
			time.Sleep(5 * plantedStall)
			over.Store(true)
		})
	})
	n.plantCollection()

	lines := strings.Repeat(`{"a":1}`+"\n", 5000)
	n.client.MustDoMany(n, 60, "POST", func(int) (string, string) { return "/broker/topics/q/produce-ndjson", lines })
	const query = `{"source":{"topic":"q"},"aggregate":{"measures":[{"op":"sum","field":"a"}]}}`
	n.names(slow.Work, "POST /broker/query", func(time.Duration) {
		n.client.MustDo(n, "POST", "/broker/query", query)
	})
	n.names(slow.Overload, produceRoute, func(time.Duration) {
		both := n.client.AppendRequest(nil, "POST", "/broker/query", []byte(query))
		testkit.Must(n, n.client.Send(n.client.AppendRequest(both, "POST", produceTo, []byte("x"))))
		n.receive()
		n.receive()
	})
}

// plantCollection has the loop wait while the collector follows a long chain.
func (n slowNode) plantCollection() {
	type link struct{ next *link }
	var chain *link
	for range 3_000_000 {
		chain = &link{chain}
	}
	plant := func(time.Duration) { n.produceWhileLoopDoes(runtime.GC) }
	plant(0) // the length of a collection is judged by those since the last stall
	n.report()
	n.names(slow.GC, produceRoute, plant)
	runtime.KeepAlive(chain)
}

// undisturbed is testkit.OwnProcess for a test of causes, which are those of a whole process. There the threads get the
// cores before other tests if they may, and the loops have processors of Go's to spare, as in the real program.
func undisturbed(t *testing.T) bool {
	testkit.Slow(t)
	testkit.Bulky(t) // the race detector is a cause of its own
	if !testkit.OwnProcess(t) {
		return false
	}
	runtime.GOMAXPROCS(16)
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		_ = unix.Setpriority(unix.PRIO_PROCESS, id, -20)
	}
	return true
}

func TestEachCauseIsNamed(t *testing.T) {
	if !undisturbed(t) {
		return
	}
	for _, backend := range servertest.Backends() {
		t.Run(backend, func(t *testing.T) {
			s := servertest.Start(t, servertest.Options{Backend: backend, Args: []string{"--slow-after=5ms"}})
			newSlowNode(t, s).plantLocalCauses(s)
		})
	}
	t.Run("cluster", func(t *testing.T) {
		c := servertest.StartCluster(t, 3, servertest.Options{Args: []string{"--slow-after=5ms"}})
		first := c.Leader()
		others := c.Others(first)
		leader, follower := newSlowNode(t, c.Machine(first)), newSlowNode(t, c.Machine(others[0]))
		leader.plantLocalCauses(leader.server, follower.server, c.Machine(others[1]))

		slowFollowers := func(n slowNode) func(time.Duration) {
			return func(stall time.Duration) {
				withWritesTaking(stall, n.produce, follower.server, c.Machine(others[1]))
			}
		}
		stages := leader.names(slow.Follower, produceRoute, slowFollowers(leader)).Stages
		if stages.Replication == nil || 2*stages.FollowersUs < stages.CommitUs {
			t.Errorf("the commit of %d µs is split into %+v", stages.CommitUs, stages.Replication)
		}
		follower.names(slow.Leader, produceRoute, slowFollowers(follower))
		follower.names(slow.Election, produceRoute, func(time.Duration) {
			c.Lead(first)
			c.Crash(first)
			defer c.Start(first)
			follower.send("POST", produceTo, "x")
			follower.receive()
		})
	})
}

func TestTimeBeforeReadingCounts(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		o.Args = []string{"--loops=1", "--shards=1"}
		n := newSlowNode(t, servertest.Start(t, o))
		r := n.produceWhileLoopDoes(func() { time.Sleep(plantedStall) })
		var ms float64
		_, unread, _ := strings.Cut(r.Header.Get("Server-Timing"), "unread;dur=")
		if _, err := fmt.Sscan(unread, &ms); err != nil || ms < 70 {
			t.Errorf("Server-Timing: %s", r.Header.Get("Server-Timing"))
		}
		n.report()
		metrics := string(n.client.MustDo(t, "GET", "/metrics", "").Body)
		for _, want := range []string{
			`ayder_http_stage_duration_seconds_count{route="` + produceRoute + `",stage="unread"}`,
			`ayder_slow_requests_total{cause="disk"}`, `msg="slow requests"`,
		} {
			if !strings.Contains(metrics+n.server.Log(), want) {
				t.Errorf("neither the metrics nor the log have %s", want)
			}
		}
	})
}

// Writes that are pipelined to several loops wait for the commits of those before them.
func TestPipelinedWritesWaitForTheDiskToo(t *testing.T) {
	t.Parallel()
	if !undisturbed(t) {
		return
	}
	n := newSlowNode(t, servertest.Start(t, servertest.Options{Args: []string{"--loops=4", "--shards=4"}}))
	testkit.Must(t, n.client.CreateTopic("four", 4))
	var writes []byte
	for i := range 4 {
		target := fmt.Sprint("/broker/topics/four/produce?partition=", i)
		writes = n.client.AppendRequest(writes, "POST", target, []byte("x"))
	}
	n.names(slow.Disk, produceRoute, func(stall time.Duration) {
		withWritesTaking(stall, func() {
			testkit.Must(t, n.client.Send(writes))
			for range 4 {
				n.receive()
			}
		}, n.server)
	})
}

func fetchAt(offset int64, wait time.Duration) kmsg.Request {
	partitions := []kmsg.FetchRequestTopicPartition{
		{CurrentLeaderEpoch: -1, FetchOffset: offset, PartitionMaxBytes: 1 << 20},
	}
	return &kmsg.FetchRequest{
		Version: 11, ReplicaID: -1, MaxBytes: 1 << 20, MinBytes: 1, MaxWaitMillis: int32(wait.Milliseconds()),
		SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{{Topic: "t", Partitions: partitions}},
	}
}

func dialKafka(t *testing.T, addr string) *net.TCPConn {
	conn, err := net.Dial("tcp", addr)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn.(*net.TCPConn)
}

func kafkaProduce(acks int16) kmsg.Request {
	r := produceRequest("t", "-1", -1).(*kmsg.ProduceRequest)
	r.Version, r.Acks = 7, acks
	return r
}

// Neither a wait that a client has asked for is slow, nor the request behind it.
func TestSlowLogOfKafkaAndOfWaits(t *testing.T) {
	t.Parallel()
	if !undisturbed(t) {
		return
	}
	o := servertest.Options{Args: []string{"--slow-after=80ms"}}
	addr := listenForKafka(t, &o.Args)
	n, conn := newSlowNode(t, servertest.Start(t, o)), dialKafka(t, addr)
	testkit.Retry(t, func() error {
		before := len(n.report().Slow)
		fetch, versions := fetchAt(1, 2*plantedStall), &kmsg.ApiVersionsRequest{}
		_, err := conn.Write(append(kafkawire.Encode(fetch), kafkawire.Encode(versions)...))
		testkit.Must(t, err)
		poll := n.client.AppendRequest(nil, "GET", "/broker/consume/t/g/0?offset=0&wait_ms=200", nil)
		testkit.Must(t, n.client.Send(n.client.AppendRequest(poll, "GET", "/health", nil)))
		n.receive()
		n.receive()
		_, err = kafkawire.Receive[*kmsg.FetchResponse](conn, fetch)
		testkit.Must(t, err)
		_, err = kafkawire.Receive[*kmsg.ApiVersionsResponse](conn, versions)
		testkit.Must(t, err)
		if entries := n.report().Slow; len(entries) > before {
			return fmt.Errorf("slow: %+v", entries)
		}
		return nil
	})
	n.names(slow.Disk, "Kafka Produce", func(stall time.Duration) {
		withWritesTaking(stall, func() {
			_, err := kafkawire.Ask[*kmsg.ProduceResponse](conn, kafkaProduce(-1))
			testkit.Must(t, err)
		}, n.server)
	})
}

// Of the writes that wait through a stall of seconds, those whose clients have hung up are not carried out.
func TestAbandonedWritesAreNotCarriedOut(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o servertest.Options) {
		o.Args = []string{"--loops=1", "--shards=1"}
		addr := listenForKafka(t, &o.Args)
		n := newSlowNode(t, servertest.Start(t, o))
		write := newSlowNode(t, n.server)
		deletion := newSlowNode(t, n.server)
		read := newSlowNode(t, n.server)
		kafka := map[int16]*net.TCPConn{-1: dialKafka(t, addr), 0: dialKafka(t, addr)}
		waited := n.produceWhileLoopDoes(func() {
			write.send("POST", produceTo, "given up")
			deletion.send("DELETE", "/broker/topics/t", "")
			read.send("GET", "/broker/topics/t", "")
			for acks, conn := range kafka {
				_, _ = conn.Write(kafkawire.Encode(kafkaProduce(acks)))
				_ = conn.CloseWrite()
			}
			for _, gone := range []slowNode{write, deletion, read} {
				_ = gone.client.Conn.CloseWrite()
			}
			time.Sleep(2100 * time.Millisecond)
		})
		for _, gone := range []slowNode{write, deletion} {
			if r := gone.receive(); r.Status != 408 || r.ErrorCode() != "request_abandoned" {
				t.Errorf("after hanging up: %s", &r)
			}
		}
		if r := read.receive(); waited.Status != 200 || r.Status != 200 {
			t.Errorf("a client that has waited: %s; a read: %s", &waited, &r)
		}
		for _, conn := range kafka {
			if got, _ := conn.Read(make([]byte, 1)); got > 0 {
				t.Error("a Kafka client was answered")
			}
		}
		const stored = 4 + 2 // one for each newSlowNode, the one that has waited, and that with acks=0
		if got := n.client.MustProduce(t, "t", 0, []byte("x")); got.Offset != stored {
			t.Errorf("%d messages were stored, want %d", got.Offset, stored)
		}
		const produced = `ayder_kafka_requests_total{code="0",request="Produce"} `
		testkit.Eventually(t, "only the Produce with acks=0 is counted", func() bool {
			return strings.Contains(string(n.client.MustDo(t, "GET", "/metrics", "").Body), produced+"1\n")
		})
		for _, want := range []string{"HTTP client turned away", "a Produce was not carried out"} {
			if !strings.Contains(n.server.Log(), want) {
				t.Errorf("the log lacks %q", want)
			}
		}
	})
}

// It is by writing that a backup slows a disk down which it shares with the log.
func TestBackupIsNamedWhileItWrites(t *testing.T) {
	t.Parallel()
	if !undisturbed(t) {
		return
	}
	s := servertest.New(t, servertest.Options{Args: []string{"--backup-to", servertest.BackupDir}})
	writing, released := make(chan struct{}), make(chan struct{})
	defer close(released)
	begun := sync.OnceFunc(func() { close(writing) })
	s.BackupDisk().Pace(func(int) {
		begun()
		<-released
	})
	s.Start()
	<-writing
	n := newSlowNode(t, s)
	e := n.names(slow.Disk, produceRoute, func(stall time.Duration) { withWritesTaking(stall, n.produce, s) })
	if !slices.Contains(e.Housekeeping, "backup") {
		t.Errorf("housekeeping is %q", e.Housekeeping)
	}
}

func TestTheConsolesFilesAreNoSlowRequests(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, servertest.Options{Args: []string{"--slow-after=1ms"}}).Connect(t)
	for _, path := range []string{"/console", "/console/app.js", "/openapi.json"} {
		c.MustDo(t, "GET", path, "")
	}
	seen := string(c.MustDo(t, "GET", "/admin/slow", "").Body)
	if strings.Contains(seen, "GET /console") || strings.Contains(seen, "GET /openapi") {
		t.Error(seen)
	}
}
