package e2e

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// Servers in control groups, with no flag about sizes. The kernel kills one that takes more than its group allows.

// newGroup makes a control group for the time of a test.
func newGroup(t *testing.T, controller string) proc.Group {
	t.Helper()
	group, err := proc.NewGroup(controller)
	if err != nil {
		t.Skip("no control group can be made: ", err)
	}
	t.Cleanup(func() { // after those that end the servers
		testkit.Eventually(t, "the control group is removed", func() bool { return os.Remove(group.Dir) == nil })
	})
	return group
}

// inGroup returns the options of a server that runs in a control group with a limit of memory.
func inGroup(t *testing.T, o proc.Options, limit int) proc.Options {
	t.Helper()
	proc.NotEmulated(t, "the emulator takes memory itself")
	if os.Getenv("AYDER_BUILD_FLAGS") != "" {
		t.Skip("the race detector takes memory itself")
	}
	group := newGroup(t, "memory")
	if err := group.LimitMemory(limit); err != nil {
		t.Skip("the control group takes no limit: ", err)
	}
	o.DefaultSizes = true
	o.Wrap = group.Wrap()
	return o
}

// gaugeOf reads one series without labels.
func gaugeOf(t *testing.T, addr, name string) int {
	t.Helper()
	r, err := testkit.Ask(addr, "GET", "/metrics", nil)
	testkit.Must(t, testkit.Succeeded(r, err))
	found := regexp.MustCompile(`(?m)^` + name + ` (.*)`).FindSubmatch(r.Body)
	if found == nil {
		t.Fatalf("the metrics lack %s", name)
	}
	value, err := strconv.ParseFloat(string(found[1]), 64)
	testkit.Must(t, err)
	return int(value)
}

// statusBytes is a size in the /proc/PID/status of a server that must be alive.
func statusBytes(t *testing.T, s *proc.Server, name string) int {
	t.Helper()
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pid()))
	found := regexp.MustCompile(name + `:\s*(\d+) kB`).FindSubmatch(status)
	if found == nil || !s.Alive() {
		t.Fatalf("the server was killed:\n%s", s.Log())
	}
	kib, _ := strconv.Atoi(string(found[1]))
	return kib << 10
}

func mustHaveSurvived(t *testing.T, s *proc.Server, limit int) {
	t.Helper()
	t.Logf("peak resident memory: %d of %d MiB", statusBytes(t, s, "VmHWM")/mib, limit/mib)
	if got := gaugeOf(t, s.Addr, "ayder_memory_budget_bytes"); got != limit {
		t.Errorf("the budget is %d bytes, want %d", got, limit)
	}
}

// insist repeats a request for as long as the server is busy or has no leader.
func insist(ctx context.Context, addr, method, target string, body []byte) (r testkit.Response, err error) {
	for {
		r, err = testkit.Ask(addr, method, target, body)
		if err != nil || (r.Status != 503 && r.Status != 504) || ctx.Err() != nil {
			return r, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// traffic is what passes through a small server: producers, and all kinds of readers beside them.
type traffic struct {
	ctx                     context.Context
	followed, jobs, queries atomic.Int64
}

// follow reads the event stream of a partition, and again if retention has overtaken it.
func (tr *traffic) follow(addr string, partition int) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(tr.ctx, func() { conn.Close() })()
	fmt.Fprintf(conn, "GET /broker/consume/logs/follower/%d HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer dev\r\n"+
		"Accept: text/event-stream\r\nConnection: close\r\n\r\n", partition)
	n, _ := io.Copy(io.Discard, conn)
	tr.followed.Add(n)
}

func (tr *traffic) work(addr string) {
	var taken struct{ Messages []struct{ Receipt string } }
	r, err := insist(tr.ctx, addr, "POST", "/broker/queues/logs/workers/take?limit=500&wait_ms=100", nil)
	if err != nil || r.JSON(&taken) != nil || len(taken.Messages) == 0 {
		return
	}
	var receipts []string
	for _, m := range taken.Messages {
		receipts = append(receipts, m.Receipt)
	}
	body, _ := json.Marshal(map[string]any{"receipts": receipts})
	if testkit.Succeeded(insist(tr.ctx, addr, "POST", "/broker/queues/logs/workers/ack", body)) == nil {
		tr.jobs.Add(int64(len(receipts)))
	}
}

func (tr *traffic) query(addr string) {
	const body = `{"source":{"topic":"logs"},"aggregate":{"group_by":["n"],"measures":[{"op":"count"}]}}`
	if testkit.Succeeded(insist(tr.ctx, addr, "POST", "/broker/query", []byte(body))) == nil {
		tr.queries.Add(1)
	}
}

// passThrough produces total bytes to the first address, with readers at all of them.
func passThrough(t *testing.T, total int, addrs ...string) {
	ctx, cancel := context.WithCancel(t.Context())
	tr, readers := &traffic{ctx: ctx}, sync.WaitGroup{}
	defer readers.Wait()
	defer cancel()
	testkit.Must(t, testkit.Succeeded(insist(ctx, addrs[0], "POST", "/broker/topics",
		[]byte(`{"name":"logs","partitions":4,"max_bytes":20971520}`))))
	repeat := func(f func()) {
		readers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				f()
			}
		})
	}
	for i := range 8 {
		repeat(func() { tr.follow(addrs[i%len(addrs)], i%4) })
	}
	for _, addr := range addrs {
		repeat(func() { tr.work(addr) })
		repeat(func() { tr.query(addr) })
	}
	var lines []byte
	for i := 0; len(lines) < mib-1024; i++ {
		lines = fmt.Appendf(lines, `{"n":%d,"text":"%s"}`+"\n", i, strings.Repeat("x", 1000))
	}
	var producers sync.WaitGroup
	for partition := range 4 {
		producers.Go(func() {
			target := fmt.Sprint("/broker/topics/logs/produce-ndjson?partition=", partition)
			for sent := 0; sent < total/4; sent += len(lines) {
				if err := testkit.Succeeded(insist(ctx, addrs[0], "POST", target, lines)); err != nil {
					t.Errorf("after %d MiB: %v", 4*sent/mib, err)
					return
				}
			}
		})
	}
	producers.Wait()
	if !t.Failed() {
		testkit.Eventually(t, "jobs and a query are done", func() bool {
			return tr.jobs.Load() > 0 && tr.queries.Load() > 0
		})
	}
	cancel()
	readers.Wait()
	t.Logf("%d MiB produced, %d MiB followed, %d jobs, %d queries",
		total/mib, tr.followed.Load()/mib, tr.jobs.Load(), tr.queries.Load())
}

func TestSmallMemoryPassesMuchData(t *testing.T) {
	testkit.Slow(t)
	for _, backend := range testkit.BriefOrLong([]string{"auto"}, proc.Backends(t)) {
		t.Run(backend, func(t *testing.T) {
			s := proc.Run(t, inGroup(t, proc.Options{Backend: backend}, 128*mib))
			passThrough(t, testkit.BriefOrLong(160*mib, 2048*mib), s.Addr)
			mustHaveSurvived(t, s, 128*mib)
		})
	}
}

// smallCluster starts three nodes, each in a group of its own. A limit of 0 leaves a node the whole machine.
func smallCluster(t *testing.T, limits ...int) *cluster.Fixture {
	var wraps [3][]string
	for i, limit := range limits {
		if limit > 0 {
			wraps[i] = inGroup(t, proc.Options{}, limit).Wrap
		}
	}
	c := cluster.Prepare(t, 3, proc.Options{DefaultSizes: true})
	for i, n := range c.Nodes {
		n.Options.Wrap = wraps[i]
	}
	c.Start(c.Nodes...)
	return c
}

func TestSmallMemoryPassesMuchDataInCluster(t *testing.T) {
	testkit.LongOnly(t)
	c := smallCluster(t, 192*mib, 192*mib, 192*mib)
	passThrough(t, 2048*mib, c.Addrs()...)
	for _, n := range c.Nodes {
		mustHaveSurvived(t, n.Process(), 192*mib)
	}
}

// largestBody is as long as a large machine allows.
var largestBody = bytes.Repeat([]byte("x"), 8*mib)

func TestSmallMemoryFollowsLargeLeader(t *testing.T) {
	testkit.LongOnly(t)
	c := smallCluster(t, 0, 0, 192*mib)
	small := c.Nodes[2]
	produce := func() {
		for range 40 {
			c.MustDo("POST", "/broker/topics/large/produce?partition=0", string(largestBody))
		}
	}
	produce()
	mustHaveSurvived(t, small.Process(), 192*mib)
	c.Crash(small)
	produce()
	c.Start(small)
	c.Lead(small)
	produce()
	mustHaveSurvived(t, small.Process(), 192*mib)
}

// bench/catchup measures how long this takes.
func TestSmallMemoryCatchesUp(t *testing.T) {
	testkit.LongOnly(t)
	const limit = 256 * mib
	c := smallCluster(t, limit, limit, limit)
	late := c.Follower()
	c.Crash(late)
	small, large := strings.Repeat(`{"event":"click"}`+"\n", 1000), strings.Repeat("x", 2_000_000)
	for range 8000 {
		c.MustDo("POST", "/broker/topics/small/produce-ndjson?partition=0", small)
	}
	for range 500 {
		c.MustDo("POST", "/broker/topics/large/produce?partition=0", large)
	}
	missed, err := c.Status(c.Leader(late))
	testkit.Must(t, err)
	keys := 0
	putUntilApplied := func(index uint64) {
		testkit.Eventually(t, fmt.Sprint("the follower applies index ", index), func() bool {
			keys++
			c.MustDo("PUT", fmt.Sprint("/kv/locks/", keys), "mine")
			if !late.Running() {
				t.Fatalf("the follower was killed:\n%s", late.Server.Log())
			}
			s, err := c.Status(late)
			return err == nil && s.Applied >= index
		})
	}
	c.Begin(late)
	putUntilApplied(missed.Last - 400) // among the large batches
	testkit.Must(t, late.Process().Signal(syscall.SIGSTOP))
	for range 50 {
		c.MustDo("POST", "/broker/topics/large/produce?partition=0", large)
	}
	testkit.Must(t, late.Process().Signal(syscall.SIGCONT))
	putUntilApplied(missed.Last - 200)
	c.Crash(late)
	c.Begin(late)
	putUntilApplied(missed.Last + 50)
	for _, n := range c.Nodes {
		mustHaveSurvived(t, n.Process(), limit)
		if strings.Contains(n.Server.Log(), "memory is full") {
			t.Errorf("%s had no memory for new keys:\n%s", n.ID, n.Server.Log())
		}
	}
}

func TestSmallMemoryOpensLargeSegments(t *testing.T) {
	testkit.LongOnly(t)
	o := proc.Options{DefaultSizes: true}.ForTest(t)
	small := inGroup(t, o, 128*mib)
	o.Args = []string{"--memory-limit=16GiB"}
	s := proc.Run(t, o)
	const count = 21 // three segments, the last one full
	for c, i := s.Connect(t), 0; i < count; i++ {
		c.MustProduce(t, "large", 0, largestBody)
	}
	testkit.Must(t, s.Kill())

	s = proc.Run(t, small)
	c := s.Connect(t)
	for i := range uint64(count) {
		c.MustFind(t, "large", 0, i, largestBody)
	}
	passThrough(t, 256*mib, s.Addr)
	c.MustDo(t, "DELETE", "/broker/topics/large", "")
	mustHaveSurvived(t, s, 128*mib)
}

var longName = strings.Repeat("k", 900)

// hoards are the things that clients can pile up in memory. In a request, %d is its number, %09d the same with zeros in
// front, and %x 32 characters that look random.
var hoards = []hoard{
	{name: "short keys", method: "PUT", target: "/kv/ns/user-%d", body: value, manual: "`user-1`"},
	{name: "random keys", method: "PUT", target: "/kv/ns/%x", body: value, manual: "32 random"},
	{name: "sorted keys", method: "PUT", target: "/kv/ns/%09d%x", body: value},
	{name: "long keys", method: "PUT", target: "/kv/ns/%x" + longName[32:], body: value, manual: "900 characters"},
	{name: "long sorted keys", method: "PUT", target: "/kv/ns/%09d" + longName[9:], manual: "900 characters"},
	{
		name: "topics", method: "POST", target: "/broker/topics", body: `{"name":"t%d","partitions":64}`,
		undo: "/broker/topics/t%d",
	},
	{name: "streams", method: "PUT", target: "/v1/stream/%x", body: "v"},
	{name: "long streams", method: "PUT", target: "/v1/stream/%x" + longName},
	{
		name: "offsets", method: "POST", target: "/broker/commit", setUp: 1000, undo: "/broker/topics/t%d",
		body: `{"topic":"t%m","group":"%x","partition":0,"offset":0}`,
	},
	{
		name: "rocket topics", method: "POST", target: "/broker/topics/t%d/produce", body: strings.Repeat("v", 60_000),
		undo: "/broker/topics/t%d", args: []string{"--rocket"},
	},
}

type hoard struct {
	name, method, target, body string

	undo   string // what to delete, if not the target
	manual string // begins its row in the manual's table of how many keys fit
	args   []string
	setUp  int // topics, of which %m is one's number
}

var value = strings.Repeat("v", 100)

func numbered(s string, i int) string {
	if !strings.Contains(s, "%") {
		return s
	}
	number := strconv.Itoa(i)
	for _, r := range [][2]string{
		{"%d", number},
		{"%09d", fmt.Sprintf("%09d", i)},
		{"%m", strconv.Itoa(i % 1000)},
		{"%x", fmt.Sprintf("%x", md5.Sum([]byte(number)))},
	} {
		s = strings.Replace(s, r[0], r[1], 1)
	}
	return s
}

// pipelined sends the requests from first to before end, and returns the first response that is no success.
func pipelined(t *testing.T, c *testkit.Client, method, target, body string, first, end int) *testkit.Response {
	t.Helper()
	var raw []byte
	for i := first; i < end; i++ {
		raw = c.AppendRequest(raw, method, numbered(target, i), []byte(numbered(body, i)))
	}
	testkit.Must(t, c.Send(raw))
	var refused *testkit.Response
	for range end - first {
		r, err := c.Receive(method)
		testkit.Must(t, err)
		if r.Status/100 != 2 && refused == nil {
			r.Body = bytes.Clone(r.Body)
			refused = &r
		}
	}
	return refused
}

const hoardStep = 500 // requests at once

// crowd is many connections, because each has only one change of a topic or a stream in flight.
type crowd [50]*testkit.Client

func connectCrowd(t *testing.T, s *proc.Server) (all crowd) {
	for i := range all {
		all[i] = s.Connect(t)
	}
	return all
}

// step is pipelined for hoardStep requests.
func (all crowd) step(t *testing.T, method, target, body string, first int) *testkit.Response {
	const each = hoardStep / len(all)
	var refused [len(all)]*testkit.Response
	var wg sync.WaitGroup
	for i, c := range all {
		wg.Go(func() { refused[i] = pipelined(t, c, method, target, body, first+i*each, first+(i+1)*each) })
	}
	wg.Wait()
	return cmp.Or(refused[:]...)
}

// fill returns about how many of the hoard's things there are at the first refusal.
func (h hoard) fill(t *testing.T, s *proc.Server) (n int) {
	c := s.Connect(t)
	defer c.Close()
	c.MustDo(t, "POST", "/broker/topics", `{"name":"passing","partitions":1,"max_bytes":1,"mode":"sealed"}`)
	const topic = `{"name":"t%d","partitions":1}`
	if refused := pipelined(t, c, "POST", "/broker/topics", topic, 0, h.setUp); refused != nil {
		t.Fatal(refused)
	}
	for all := connectCrowd(t, s); ; n += hoardStep {
		switch refused := all.step(t, h.method, h.target, h.body, n); {
		case refused == nil:
		case refused.Status == 507 && refused.ErrorCode() == "memory_full":
			return n
		default:
			t.Fatal(refused)
		}
	}
}

// keysInManual is how many keys the manual promises, in a column of its table.
func (h hoard) keysInManual(t *testing.T, column int) int {
	manual, err := os.ReadFile("../../docs/reference/memory.md")
	testkit.Must(t, err)
	row := regexp.MustCompile(`(?m)^\| ` + h.manual + `.* \| ([\d,]+) \| ([\d,]+) \|$`).FindSubmatch(manual)
	if row == nil {
		t.Fatal("the manual has no such row")
	}
	n, err := strconv.Atoi(strings.ReplaceAll(string(row[1+column]), ",", ""))
	testkit.Must(t, err)
	return n
}

// passCheckpoints writes until two more checkpoints are complete. If the things are keys, it reads and changes all n in
// turn.
func (h hoard) passCheckpoints(t *testing.T, s *proc.Server, n int) {
	c := s.Connect(t)
	defer c.Close()
	newest := func() string {
		names, err := filepath.Glob(filepath.Join(s.Dir, "*.ckp"))
		testkit.Must(t, err)
		return slices.Max(append(names, ""))
	}
	left, last := 2, newest()
	for i := 0; left > 0; i = (i + 1) % max(n/hoardStep, 1) {
		from, to := i*hoardStep, (i+1)*hoardStep
		if strings.HasSuffix(h.name, "keys") {
			unread := pipelined(t, c, "GET", h.target, "", from, to)
			if refused := cmp.Or(unread, pipelined(t, c, h.method, h.target, h.body, from, to)); refused != nil {
				t.Fatal(refused)
			}
		}
		c.MustProduce(t, "passing", 0, make([]byte, 128<<10))
		if now := newest(); now != last {
			left, last = left-1, now
		}
	}
}

// outlast fills a server, and takes it through checkpoints, a crash and a stop.
func (h hoard) outlast(t *testing.T, limit, column int) (s *proc.Server, n int) {
	s = proc.Run(t, inGroup(t, proc.Options{Args: append([]string{"--partitions=64"}, h.args...)}, limit))
	n = h.fill(t, s)
	t.Logf("%d fit", n)
	if h.manual != "" {
		if want := h.keysInManual(t, column); n < want*9/10 || n > want*11/10 {
			t.Errorf("the manual says %d", want)
		}
	}
	h.passCheckpoints(t, s, n)
	for _, end := range []func(*proc.Server) error{(*proc.Server).Kill, (*proc.Server).Stop} {
		mustHaveSurvived(t, s, limit)
		testkit.Must(t, end(s))
		s = s.Again(t)
	}
	return s, n
}

func TestSmallMemoryRefusesWhatDoesNotFit(t *testing.T) {
	testkit.LongOnly(t)
	for _, h := range hoards {
		t.Run(h.name, func(t *testing.T) {
			s, n := h.outlast(t, 128*mib, 0)
			all := connectCrowd(t, s)
			for i := 0; i < cmp.Or(h.setUp, n)/2; i += hoardStep {
				if refused := all.step(t, "DELETE", cmp.Or(h.undo, h.target), "", i); refused != nil {
					t.Fatal(refused)
				}
			}
			testkit.Eventually(t, "there is room again", func() bool {
				const topicThatIsLeft = 999
				next := (n/1000+1)*1000 + topicThatIsLeft
				return gaugeOf(t, s.Addr, "ayder_memory_full") == 0 &&
					pipelined(t, all[0], h.method, h.target, h.body, next, next+1) == nil
			})
			mustHaveSurvived(t, s, 128*mib)
		})
	}
}

func TestAGigabyteHoldsTheKeysThatTheManualSays(t *testing.T) {
	testkit.LongOnly(t)
	h := hoards[slices.IndexFunc(hoards, func(h hoard) bool { return h.name == "random keys" })]
	s, _ := h.outlast(t, 1024*mib, 1)
	mustHaveSurvived(t, s, 1024*mib)
}

// Produces are never refused for memory, so the first message of each partition must have been allowed for.
func TestSmallMemoryWritesToAllItsPartitions(t *testing.T) {
	testkit.LongOnly(t)
	for _, partitions := range []int{1, 32} {
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			s := proc.Run(t, inGroup(t, proc.Options{}, 128*mib))
			h := hoard{method: "POST", target: "/broker/topics"}
			h.body = fmt.Sprintf(`{"name":"topic-%%d","partitions":%d}`, partitions)
			n := h.fill(t, s)
			t.Logf("%d fit", n)
			sized{t: t, s: s}.messages(n, partitions)
			h.passCheckpoints(t, s, n)
			mustHaveSurvived(t, s, 128*mib)
			testkit.Must(t, s.Kill())
			mustHaveSurvived(t, s.Again(t), 128*mib)
		})
	}
}

// Idempotency keys and jobs stop at limits of their own, and leave the rest.
func TestSmallMemoryHoldsSeveralKinds(t *testing.T) {
	testkit.LongOnly(t)
	s := proc.Run(t, inGroup(t, proc.Options{}, 128*mib))
	z := sized{t, s, s.Connect(t)}
	z.each(300_000, "POST", "/broker/topics/keyed/produce?idempotency_key=%d", "v")
	z.jobs(200_000)
	h := hoard{name: "keys", method: "PUT", target: "/kv/ns/%x"}
	n := h.fill(t, s)
	t.Logf("%d fit", n)
	h.passCheckpoints(t, s, n)
	mustHaveSurvived(t, s, 128*mib)
	testkit.Must(t, s.Kill())
	mustHaveSurvived(t, s.Again(t), 128*mib)
}

func TestSmallMemoryLimitsDelayedJobs(t *testing.T) {
	testkit.LongOnly(t)
	s := proc.Run(t, inGroup(t, proc.Options{}, 128*mib))
	c := s.Connect(t)
	const produce = "/broker/topics/jobs/produce-ndjson?delay_ms=3600000"
	for batch := range 100 {
		var lines []byte
		for n := range 5000 { // an ordered group keeps a job for each key
			lines = fmt.Appendf(lines, `{"key":"%d-%d","value":"1"}`+"\n", batch, n)
		}
		c.MustDo(t, "POST", produce+"&envelope=1", string(lines))
	}
	c.MustDo(t, "PUT", "/broker/queues/jobs/workers", `{"ordered":true}`)
	testkit.Eventually(t, "the group stops at a limit", func() bool {
		r, err := c.Post("/broker/queues/jobs/workers/take", nil)
		testkit.Must(t, err)
		return bytes.Contains(r.Body, []byte(`"limited":"job_memory"`))
	})
	c.MustDo(t, "POST", produce, "1\n")
	c.MustDo(t, "PUT", "/kv/other/key", "1")
	for range 64 { // past several checkpoints
		c.MustProduce(t, "jobs", 0, make([]byte, mib))
	}
	mustHaveSurvived(t, s, 128*mib)
}
