package integration

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/tenant"
)

// After /admin/erase no file holds anything that was deleted. All that a test deletes has the word "secret" in it, and
// all that it keeps does not.

const secret = "secret"

type erased struct {
	Complete bool
	Segments int
	Kept     []struct{ Kind, Name string }
}

func erase(t *testing.T, s *servertest.Server) (e erased) {
	t.Helper()
	r := askPatiently(t, s, "POST", "/admin/erase")
	testkit.Must(t, r.JSON(&e))
	return e
}

// askPatiently repeats a request while a slow machine or an election has it refused.
func askPatiently(t *testing.T, s *servertest.Server, method, target string) (r testkit.Response) {
	t.Helper()
	var err error
	testkit.Eventually(t, method+" "+target, func() bool {
		r, err = testkit.Ask(s.Addr, method, target, nil)
		return err != nil || r.Status != 503
	})
	testkit.Must(t, testkit.Succeeded(r, err))
	return r
}

// secretsOn lists the secrets in a disk's files.
func secretsOn(disk *aoftest.MemFS) (found []string) {
	for _, path := range disk.Paths() {
		data, _ := disk.Get(path)
		for at := 0; len(found) < 100; at += len(secret) {
			i := bytes.Index(data[at:], []byte(secret))
			if i < 0 {
				break
			}
			at += i
			found = append(found, fmt.Sprintf("%s: %q", filepath.Base(path), data[at:min(at+20, len(data))]))
		}
	}
	return found
}

// mustErase also insists that a power cut brings nothing back.
func mustErase(t *testing.T, s *servertest.Server) erased {
	t.Helper()
	e := erase(t, s)
	after := s.Disk().Clone()
	found := secretsOn(after)
	after.Crash()
	if found = append(found, secretsOn(after)...); !e.Complete || len(found) > 0 {
		t.Fatalf("%+v, and left are:\n%s", e, strings.Join(found, "\n"))
	}
	return e
}

func doAll(t *testing.T, c *testkit.Client, requests ...string) {
	t.Helper()
	for _, q := range requests {
		parts := append(strings.SplitN(q, " ", 3), "")
		c.MustDo(t, parts[0], parts[1], parts[2])
	}
}

// plantSecrets writes something of every kind, to be deleted by deleteSecrets, among things that stay.
func plantSecrets(t *testing.T, c *testkit.Client) {
	t.Helper()
	c.Header += "Content-Type: application/json\r\n"
	doAll(t, c,
		`PUT /kv/people/stays "secret-overwritten"`, `PUT /kv/people/stays "value"`,
		`PUT /kv/people/secret-key "secret-value"`, `PUT /kv/secret-namespace/k 1`,
		`PUT /kv/people/secret-expired?ttl_ms=3600000 "secret-expired"`,
		`POST /broker/topics/secret-topic/produce?partition=0 "secret-message"`,
		`POST /broker/topics/cut/produce?partition=0&key=secret-key&idempotency_key=secret-idem {"k":"secret-cut"}`,
		`POST /broker/topics/cut/produce?partition=0 {"k":"stays"}`,
		`POST /broker/commit {"topic":"cut","group":"secret-group","partition":0,"offset":1}`,
		`POST /broker/commit {"topic":"cut","group":"stays","partition":0,"offset":1}`,
		`POST /broker/groups/members/join {"member":"secret-member","topics":["cut"],"session_ms":300000}`,
		`POST /broker/groups/members/leave {"member":"secret-member"}`,
		`PUT /broker/queues/cut/secret-queue {}`,
		`PUT /v1/stream/secret-stream "secret-append"`, `PUT /v1/stream/stays "value"`,
		`POST /broker/pipelines {"name":"secret-pipeline","into":"rows","query":{"source":{"topic":"cut"},`+
			`"window":{"type":"tumbling","size_ms":86400000000},`+
			`"aggregate":{"group_by":["k"],"measures":[{"op":"count"}]}}}`,
	)
	header := c.Header
	c.Header += "Stream-TTL: 3600\r\n"
	doAll(t, c, `PUT /v1/stream/secret-expired "secret-expired"`)
	c.Header = header
	testkit.Eventually(t, "the pipeline has a state", func() bool {
		var p struct{ Steps int }
		return c.Call("GET", "/broker/pipelines/secret-pipeline", nil, &p) == nil && p.Steps > 0
	})
}

func deleteSecrets(t *testing.T, s *servertest.Server) {
	t.Helper()
	doAll(t, s.Connect(t),
		"DELETE /kv/people/secret-key", "DELETE /kv/secret-namespace/k", "DELETE /broker/topics/secret-topic",
		"DELETE /broker/groups/secret-group", "DELETE /broker/queues/cut/secret-queue",
		"DELETE /v1/stream/secret-stream", "DELETE /broker/pipelines/secret-pipeline",
		`POST /broker/delete-before {"topic":"cut","partition":0,"before_offset":1}`,
	)
	s.SetClock(s.Now().Add(2 * time.Hour))
}

func mustHaveTheRest(t *testing.T, s *servertest.Server) {
	t.Helper()
	c := s.Connect(t)
	c.MustFind(t, "cut", 0, 1, []byte(`{"k":"stays"}`))
	for path, want := range map[string]string{
		"/kv/people/stays?raw=1": `"value"`, "/v1/stream/stays": `"value"`, "/broker/groups/stays": `"cut"`,
	} {
		if r := c.MustDo(t, "GET", path, ""); !strings.Contains(string(r.Body), want) {
			t.Errorf("%s: %s", path, &r)
		}
	}
}

// fillSegments writes messages that stay, and commits of a group that stays.
func fillSegments(t *testing.T, c *testkit.Client, segments int) {
	t.Helper()
	for range segments * 8 {
		a := c.MustProduce(t, "archive", 0, bytes.Repeat([]byte("a"), 512<<10))
		testkit.Must(t, c.Commit("archive", "reader", 0, a.Offset))
	}
}

func TestEraseLeavesNothing(t *testing.T) {
	testkit.Bulky(t)
	for _, backend := range servertest.Backends() {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			s := servertest.Start(t, servertest.Options{Backend: backend})
			s.HoldBackground()
			if e := mustErase(t, s); e.Segments != 0 {
				t.Fatalf("an empty log: %+v", e)
			}
			plantSecrets(t, s.Connect(t))
			fillSegments(t, s.Connect(t), 3) // which puts the secrets into both checkpoints
			deleteSecrets(t, s)
			if e := mustErase(t, s); e.Segments != 2 {
				t.Errorf("only the oldest and the newest segment hold something dead: %+v", e)
			}
			mustHaveTheRest(t, s)
			mustEraseAgainForFree(t, s)
			testkit.Must(t, s.PowerCut())
			s.Start()
			mustHaveTheRest(t, s)
			r := s.Connect(t).MustDo(t, "PUT", "/kv/people/secret-key", "again")
			if put := new(struct{ CAS int }); r.JSON(put) != nil || put.CAS <= 2 {
				t.Errorf("a forgotten key repeats a cas: %s", &r)
			}
		})
	}
}

// mustEraseAgainForFree goes by the files, because a spare may still be filling.
func mustEraseAgainForFree(t *testing.T, s *servertest.Server) {
	t.Helper()
	testkit.Eventually(t, "erasing again writes nothing", func() bool {
		before := s.Disk().Traffic().WrittenBytes
		if e := mustErase(t, s); e.Segments != 0 {
			t.Fatalf("the second call: %+v", e)
		}
		return s.Disk().Traffic().WrittenBytes == before
	})
}

// A command alone is reason enough to rewrite a segment.
func TestEraseFindsCommands(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	doAll(t, c, `POST /broker/topics {"name":"t"}`, `POST /broker/topics {"name":"rows"}`)
	for _, requests := range [][]string{
		{`POST /broker/topics {"name":"secret"}`, "DELETE /broker/topics/secret"},
		{`POST /broker/commit {"topic":"t","group":"secret","partition":0,"offset":0}`, "DELETE /broker/groups/secret"},
		{`PUT /broker/schedules/secret {"cron":"@every 9999w","topic":"t"}`, "DELETE /broker/schedules/secret"},
		{"PUT /broker/queues/t/secret {}", "DELETE /broker/queues/t/secret"},
		{
			`POST /broker/groups/g/join {"member":"secret","topics":["t"]}`,
			`POST /broker/groups/g/leave {"member":"secret"}`,
		},
		{
			`POST /broker/pipelines {"name":"secret","into":"rows","query":{"source":{"topic":"t"}}}`,
			"DELETE /broker/pipelines/secret",
		},
	} {
		doAll(t, c, requests...)
		mustErase(t, s)
	}
}

// The record of a deletion may have been reclaimed long ago, while the state still has the key's name.
func TestEraseForgetsNamesThatOnlyCheckpointsHave(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	doAll(t, c, "PUT /kv/people/secret "+strings.Repeat("v", 900<<10), "DELETE /kv/people/secret")
	fillSegments(t, c, 3)
	doAll(t, c, "DELETE /broker/topics/archive")
	testkit.Eventually(t, "only checkpoints have the name", func() bool {
		s.Pass(time.Minute)
		return !slices.ContainsFunc(secretsOn(s.Disk()), func(at string) bool { return strings.Contains(at, ".aof") })
	})
	mustErase(t, s)
}

// startWithDeadSegments starts a server whose log is a few segments of a deleted topic, and returns their paths.
func startWithDeadSegments(t *testing.T) (s *servertest.Server, segments []string) {
	t.Helper()
	testkit.Bulky(t)
	t.Parallel()
	s = servertest.Start(t, servertest.Options{})
	s.HoldBackground()
	c := s.Connect(t)
	c.MustProduce(t, "archive", 0, []byte(secret))
	fillSegments(t, c, 2)
	doAll(t, c, "DELETE /broker/topics/archive")
	testkit.Eventually(t, "all segments have their names", func() bool {
		segments = slices.DeleteFunc(s.Disk().Paths(), func(path string) bool { return filepath.Ext(path) != ".aof" })
		return len(segments) == 3
	})
	return s, segments
}

func TestEraseCountsTheSegmentsThatItRemoves(t *testing.T) {
	s, segments := startWithDeadSegments(t)
	if e := mustErase(t, s); e.Segments != len(segments) {
		t.Errorf("%+v of %v", e, segments)
	}
}

// A file that stayed would keep its secrets, and the gap after it would stop the next start.
func TestEraseComesBackForAFileThatItCouldNotRemove(t *testing.T) {
	testkit.Slow(t)
	s, segments := startWithDeadSegments(t)
	s.Disk().FailRemove(slices.Min(segments))
	for range 4 {
		if r, err := s.Connect(t).Post("/admin/erase", nil); err != nil || r.ErrorCode() != "erase_unfinished" {
			t.Errorf("while the file stays: %s, %v", &r, err)
		}
	}
	restarted, disk := servertest.New(t, servertest.Options{}), s.Disk().Clone()
	disk.Crash()
	restarted.SetDisk(disk)
	if err := restarted.Launch(); err != nil {
		t.Error(err)
	}
	s.Disk().FailRemove("")
	mustErase(t, s)
}

func TestEraseSurvivesAPowerCutAtEveryStep(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	s.HoldBackground()
	plantSecrets(t, s.Connect(t))
	deleteSecrets(t, s)
	var mu sync.Mutex
	var moments []*aoftest.MemFS
	disk := s.Disk()
	disk.Pace(func(bytes int) {
		mu.Lock()
		defer mu.Unlock()
		if bytes < 64<<10 { // not the zeros of a spare
			moments = append(moments, disk.Clone())
		}
	})
	mustErase(t, s)
	testkit.Must(t, s.PowerCut())
	mu.Lock()
	all := slices.Clone(moments)
	mu.Unlock()
	for _, then := range all {
		then.Crash()
		s.SetDisk(then)
		s.Start()
		mustHaveTheRest(t, s)
		mustErase(t, s)
		testkit.Must(t, s.Kill())
	}
}

// whileWriting runs f while a client produces, overwrites and deletes, and then looks for all that it has produced.
func whileWriting(t *testing.T, s *servertest.Server, f func()) {
	t.Helper()
	var stop atomic.Bool
	var writer sync.WaitGroup
	c, n := s.Connect(t), 0
	write := func() error {
		_, err := c.Produce("busy", 0, testkit.Counted(n, 100))
		for _, method := range []string{"PUT", "PUT", "DELETE"} {
			if err == nil {
				err = c.Call(method, fmt.Sprint("/kv/people/busy", n%5), nil, nil)
			}
		}
		n++
		return err
	}
	testkit.Must(t, write())
	writer.Go(func() {
		for !stop.Load() && !t.Failed() {
			if err := write(); err != nil {
				t.Error(err)
			}
		}
	})
	func() {
		defer writer.Wait()
		defer stop.Store(true)
		f()
	}()
	if end, err := c.Each("busy", 0, 0, func(*testkit.Message) error { return nil }); err != nil || int(end) != n {
		t.Fatalf("%d of %d messages: %v", end, n, err)
	}
}

func TestEraseUnderLoad(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	whileWriting(t, s, func() {
		for range 3 {
			doAll(t, s.Connect(t), "PUT /kv/people/secret secret", "DELETE /kv/people/secret")
			mustErase(t, s)
		}
	})
}

func TestEraseOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	// The other program would also take what compression borrows from the reserve.
	s, u := startOnDisk(t, servertest.Options{Args: []string{"--compress-after=off"}}, smallDisk)
	plantSecrets(t, s.Connect(t))
	u.FillTopic("a")
	s.Disk().SetSpace(0) // another program takes the rest
	deleteSecrets(t, s)
	mustErase(t, s)
	for range 3 { // until the spares are used up, and sealing takes space from the reserve
		s.Disk().SetSpace(0)
		doAll(t, s.Connect(t), `POST /broker/commit {"topic":"cut","group":"secret","partition":0,"offset":1}`,
			"DELETE /broker/groups/secret")
		mustErase(t, s)
	}
	mustHaveTheRest(t, s)
}

// startLedByFirst starts three nodes, of which the first leads.
func startLedByFirst(t *testing.T) testCluster {
	t.Helper()
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	c.Lead(c.Nodes[0])
	return c
}

func TestEraseOnEachNode(t *testing.T) {
	testkit.Slow(t)
	c := startLedByFirst(t)
	leader := c.Machine(c.Nodes[0])
	first := c.Machine(c.Nodes[1])
	late := c.Machine(c.Nodes[2])
	plantSecrets(t, leader.Connect(t))
	fillSegments(t, leader.Connect(t), 1)
	c.Isolate(c.Nodes[2])
	deleteSecrets(t, leader)

	mustErase(t, first) // of a quiet cluster
	mustEraseAgainForFree(t, first)
	if len(secretsOn(leader.Disk())) == 0 {
		t.Fatal("a follower's call has erased the leader's files")
	}
	c.Heal()
	mustErase(t, late) // which has to learn of the deletions first
	whileWriting(t, leader, func() { mustErase(t, leader) })
	for _, n := range c.Nodes {
		if log := c.Machine(n).Log(); strings.Contains(log, "too far behind") {
			t.Errorf("a node had to fetch files:\n%s", log)
		}
		testkit.Must(t, c.Machine(n).PowerCut())
	}
	c.Start(c.Nodes...)
	mustHaveTheRest(t, c.Machine(c.Leader()))
}

// The leader's answer to the same request would say nothing about a follower's files. A member that is down is no
// obstacle, since the logged epochs prove that it knows of erasing.
func TestEraseIsNeverForwarded(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startLedByFirst(t)
	doAll(t, c.Machine(c.Nodes[0]).Connect(t), "PUT /kv/people/secret secret", "DELETE /kv/people/secret")
	for _, n := range c.Nodes {
		testkit.Must(t, c.Machine(n).Kill())
	}
	c.Start(c.Nodes[:2]...)
	c.Lead(c.Nodes[0])
	for _, n := range c.Nodes[:2] {
		r := c.Machine(n).Connect(t).MustDo(t, "POST", "/admin/erase", "")
		if !strings.Contains(string(r.Body), `"complete":true,"segments":1`) {
			t.Errorf("%s has rewritten no segment of its own: %s", n.ID, &r)
		}
	}
}

// A node that was down through it all gets the leader's files, and erases those that it has kept.
func TestEraseAfterAnInstall(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startLedByFirst(t)
	leader, late := c.Machine(c.Nodes[0]), c.Machine(c.Nodes[2])
	plantSecrets(t, leader.Connect(t))
	fillSegments(t, leader.Connect(t), 1)
	testkit.Must(t, late.Kill())
	deleteSecrets(t, leader)
	mustErase(t, leader)
	c.Start(c.Nodes[2])
	mustErase(t, late)
	late.Connect(t).MustFind(t, "cut", 0, 1, []byte(`{"k":"stays"}`))
}

func TestEraseOnFullNodes(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	c := newThree(t, servertest.Options{})
	for _, n := range c.Nodes {
		c.Machine(n).Disk().SetSpace(nodeDisk)
	}
	c.Start(c.Nodes...)
	s := c.Machine(c.Nodes[0])
	askPatiently(t, s, "PUT", "/kv/people/secret")
	testkit.Eventually(t, "the disks are full", func() bool {
		r, _ := testkit.Ask(s.Addr, "POST", "/broker/topics/a/produce?partition=0", tenant.Slab)
		return r.Status == 507
	})
	askPatiently(t, s, "DELETE", "/kv/people/secret")
	for _, n := range slices.Backward(c.Nodes) {
		mustErase(t, c.Machine(n))
	}
}

func TestEraseNamesWhatItKeeps(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	s.HoldBackground()
	c := s.Connect(t)
	plantSecrets(t, c)
	fillSegments(t, c, 2)
	c.Header += "Stream-Forked-From: /v1/stream/secret-stream\r\n"
	doAll(t, c, "PUT /v1/stream/fork", "DELETE /v1/stream/secret-stream", "DELETE /kv/people/secret-key",
		`POST /broker/pipelines {"name":"copy","into":"copies","query":{"source":{"topic":"cut"}}}`,
		`POST /broker/delete-before {"topic":"cut","partition":0,"before_offset":1}`)
	const oldest = "00000000000000000001.aof"
	path := filepath.Join(servertest.Dir, oldest)
	data, _ := s.Disk().Get(path)
	s.Disk().Put(path+".new", data)
	testkit.Must(t, s.Disk().MakeDir(filepath.Join(servertest.Dir, "quarantine")))
	s.Disk().Put(filepath.Join(servertest.Dir, "quarantine", oldest), data)
	data = bytes.Clone(data)
	data[1<<20]++
	s.Disk().Put(path, data)

	e := erase(t, s)
	const want = "[{segment " + oldest + "} {pipeline secret-pipeline} {stream secret-stream} {file " + oldest +
		".new} {file quarantine/}]"
	if got := fmt.Sprint(e.Kept); e.Complete || got != want {
		t.Errorf("kept are %s, want %s", got, want)
	}
	r := c.MustDo(t, "GET", "/metrics", "")
	for _, line := range []string{"ayder_log_erasures_total 1\n", "ayder_log_erase_kept 5\n"} {
		if !bytes.Contains(r.Body, []byte(line)) {
			t.Errorf("the metrics lack %q", line)
		}
	}

	// The command goes on to the next server, and fails in the end.
	other := servertest.Start(t, servertest.Options{})
	doAll(t, other.Connect(t), "PUT /kv/people/secret secret", "DELETE /kv/people/secret")
	out, code := clitest.Run(t, s.Addr+","+other.Addr, "", "erase")
	if code != 1 || !strings.Contains(out, "stream secret-stream is not erased") || secretsOn(other.Disk()) != nil {
		t.Errorf("exit code %d: %s", code, out)
	}
}
