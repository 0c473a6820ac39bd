package integration

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// The cleaner, against a map. The compacted topic is "table". Beside it, "kept" keeps segments from being rewritten.

const (
	ballastBytes  = 512 << 10
	tombstoneTime = 24 * time.Hour
)

// keyTable writes to the topic, and knows what a reader must end with.
type keyTable struct {
	t    *testing.T
	do   func(method, target, body string) testkit.Response
	want map[string]string
	last int // offset
}

func newKeyTable(t *testing.T, do func(method, target, body string) testkit.Response) *keyTable {
	do("POST", "/broker/topics", `{"name":"kept","partitions":1}`)
	do("POST", "/broker/topics", `{"name":"table","partitions":1,"compact":true}`)
	return &keyTable{t: t, do: do, want: map[string]string{}}
}

func startKeyTable(t *testing.T, args ...string) (*servertest.Server, *keyTable) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: args})
	s.HoldBackground()
	return s, newKeyTable(t, func(method, target, body string) testkit.Response {
		c := s.Connect(t)
		defer c.Close()
		return c.MustDo(t, method, target, body)
	})
}

func (k *keyTable) set(settings string) { k.do("POST", "/broker/topics/table/compaction", settings) }

func (k *keyTable) produce(query, body string) {
	var a testkit.Append
	r := k.do("POST", "/broker/topics/table/produce?"+query, body)
	testkit.Must(k.t, r.JSON(&a))
	k.last = int(a.Offset)
}

func (k *keyTable) put(key, value string) {
	k.produce("key="+key, value)
	k.want[key] = value
}

func (k *keyTable) remove(key string) {
	k.produce("null=1&key="+key, "")
	delete(k.want, key)
}

// pin fills a segment with what stays, and churn with what dies.
func (k *keyTable) pin() {
	for range smallSegment / ballastBytes {
		k.do("POST", "/broker/topics/kept/produce", strings.Repeat("k", ballastBytes))
	}
}

func (k *keyTable) churn(segments int) {
	for range segments * smallSegment / ballastBytes {
		k.put("churn", strconv.Itoa(k.last)+strings.Repeat("c", ballastBytes))
	}
}

// mustMatch reads the topic from its start on one node, and returns how many messages each key has.
func (k *keyTable) mustMatch(s *servertest.Server) (messages map[string]int) {
	k.t.Helper()
	var got map[string]string
	testkit.Eventually(k.t, s.Addr+" serves the whole table", func() bool {
		c, err := testkit.Dial(s.Addr)
		if err != nil {
			return false
		}
		defer c.Close()
		got, messages = map[string]string{}, map[string]int{}
		last := -1
		_, err = c.Each("table", 0, 0, func(m *testkit.Message) error {
			key := string(m.KeyB64)
			got[key], last = string(m.ValueB64), int(m.Offset)
			if m.ValueB64 == nil {
				delete(got, key)
			}
			messages[key]++
			return nil
		})
		return err == nil && last >= k.last
	})
	if !maps.Equal(got, k.want) {
		maps.DeleteFunc(got, func(key, value string) bool { return k.want[key] == value })
		k.t.Fatalf("%s should have %d keys; wrong are %.40q", s.Addr, len(k.want), got)
	}
	return messages
}

// passDays gives tombstones the time for all their steps.
func passDays(pass func(time.Duration)) {
	for range 6 {
		pass(tombstoneTime)
	}
}

func cleanerMetric(t *testing.T, s *servertest.Server, name string) float64 {
	t.Helper()
	r := askPatiently(t, s, "GET", "/metrics")
	text := regexp.MustCompile(`\nayder_` + name + ` (.*)`).FindSubmatch(r.Body)[1]
	value, err := strconv.ParseFloat(string(text), 64)
	testkit.Must(t, err)
	return value
}

func TestCompactionAgreesWithAMapOnEveryNode(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	k, r := newKeyTable(t, c.MustDo), rand.New(rand.NewPCG(1, 2))
	k.set(`{"dirty_ratio":0.1}`)
	steps := testkit.BriefOrLong(6, 40)
	for step := range steps {
		for range 30 { // the keys move on, so that some stay deleted
			key := fmt.Sprint("k", 5*step+r.IntN(15))
			if r.IntN(3) == 0 {
				k.remove(key)
			} else {
				k.put(key, fmt.Sprint("v", k.last))
			}
		}
		if step%3 == 1 {
			k.pin()
		}
		k.churn(step % 3 / 2)
		n := []*cluster.Node{c.Leader(), c.Follower()}[step%2]
		if r.IntN(2) == 0 {
			c.powerCut(n)
		} else {
			c.Crash(n)
		}
		k.churn(min(step%3, 1))
		c.Start(n)
		for range 2 {
			c.Pass(tombstoneTime)
		}
		for _, n := range c.Nodes {
			k.mustMatch(c.Machine(n))
		}
	}
	k.set(`{"max_lag_ms":60000}`)
	k.put("end", "v")
	for _, n := range c.Nodes {
		testkit.Eventually(t, n.ID+" has one message of each key, and no tombstone", func() bool {
			c.Pass(tombstoneTime)
			messages := k.mustMatch(c.Machine(n))
			maps.DeleteFunc(messages, func(key string, count int) bool { return k.want[key] != "" && count == 1 })
			return len(messages) == 0
		})
	}
}

// The node keeps its own segment with the value, and takes the later ones from the leader.
func TestAKeyStaysDeletedOnAFollowerThatWasAwayPastItsTombstone(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	k, away := newKeyTable(t, c.MustDo), c.Follower()
	k.set(`{"max_lag_ms":60000}`)
	k.put("stays", "v")
	k.put("gone", "v")
	k.mustMatch(c.Machine(away))
	c.Stop(away) // with a checkpoint, so that it knows its frames to be committed
	k.remove("gone")
	k.churn(1)
	for _, n := range c.Others(away) {
		testkit.Eventually(t, n.ID+" removes the value", func() bool {
			c.Pass(tombstoneTime)
			return k.mustMatch(c.Machine(n))["gone"] < 2
		})
	}
	passDays(c.Pass)
	c.powerCut(c.Others(away)...) // or the entries would still be in their memory
	c.Start(c.Nodes...)
	c.WaitLog(away, fetching)
	k.mustMatch(c.Machine(away))
	c.Lead(away)
	for _, n := range c.Nodes {
		testkit.Eventually(t, n.ID+" drops the tombstone", func() bool {
			c.Pass(tombstoneTime)
			return k.mustMatch(c.Machine(n))["gone"] == 0
		})
	}
}

// No tombstone waits for a node that was removed.
func TestAKeyStaysDeletedOnANodeThatIsAddedAgainWithItsFiles(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	k, away := newKeyTable(t, c.MustDo), c.Follower()
	k.set(`{"compact":false}`)
	k.put("gone", "v")
	k.mustMatch(c.Machine(away))
	c.Stop(away)
	c.change("remove", away)
	k.set(`{"compact":true,"max_lag_ms":60000}`)
	k.remove("gone")
	k.put("stays", "v")
	for _, n := range c.Others(away) {
		testkit.Eventually(t, n.ID+" drops the tombstone", func() bool {
			c.Pass(tombstoneTime)
			return k.mustMatch(c.Machine(n))["gone"] == 0
		})
	}
	c.powerCut(c.Others(away)...) // or the entries would still be in their memory
	c.Start(c.Others(away)...)
	c.Begin(away)
	c.change("add", away)
	c.WaitLog(away, fetching)
	k.mustMatch(c.Machine(away))
}

// Without either half of the rule for tombstones, a test above sees a deleted key come back. Which segments are
// rewritten depends on the machine, so there are several tries.
func TestATombstoneThatGoesEarlyIsCaught(t *testing.T) {
	testkit.LongOnly(t)
	t.Setenv("AYDER_TEST_ALL", "1")
	t.Setenv("AYDER_TEST_LONG", "")
	for test, overlay := range map[string]string{
		"TestCompactionAgreesWithAMapOnEveryNode": proc.Plant(t,
			"server/internal/compact/judge.go", "t.has(hidesOlder)", "false"),
		"TestAKeyStaysDeletedOnAFollowerThatWasAwayPastItsTombstone": proc.Plant(t,
			"server/internal/maintenance/tombstones.go", "c.m.Cluster == nil", "true"),
	} {
		var out []byte
		for try := 0; !bytes.Contains(out, []byte("keys; wrong are")); try++ {
			if try == 5 {
				t.Fatalf("%s has not caught it:\n%s", test, out)
			}
			t.Logf("%s, try %d", test, try+1)
			run := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-count=1", "-run", test)
			out, _ = run.CombinedOutput() // it is meant to fail
		}
	}
}

func TestEraseNamesATopicThatItCouldNotCompact(t *testing.T) {
	s, k := startKeyTable(t)
	k.set(`{"min_lag_ms":7200000}`)
	k.put("a", secret)
	k.put("a", "v")
	k.pin()
	mustKeep := func(why string) {
		if e := erase(t, s); e.Complete || e.Kept[0].Name != "table" {
			t.Errorf("%s: %+v, and left are %q", why, e, secretsOn(s.Disk()))
		}
	}
	mustKeep("within the minimum lag")
	k.set(`{"min_lag_ms":0}`)
	for _, path := range s.Disk().Paths() {
		if filepath.Base(path) == "log.reserve" {
			s.Disk().Delete(path)
		}
	}
	s.Disk().SetSpace(ballastBytes) // enough for checkpoints
	mustKeep("on a full disk")
	s.Disk().SetSpace(-1)
	if e := mustErase(t, s); e.Segments == 0 {
		t.Errorf("it counts no segment: %+v", e)
	}
	k.mustMatch(s)
}

func TestCompactionSparesTheRowsOfARunningQuery(t *testing.T) {
	s, k := startKeyTable(t)
	e := s.Broker().Engine()
	mustLeave := func(want int) {
		t.Helper()
		erase(t, s)
		if got := k.mustMatch(s)["a"]; got != want {
			t.Fatalf("%d messages are left, want %d", got, want)
		}
	}
	k.put("a", "replaced")
	k.put("a", "current")
	release := e.PinCurrentRows(e.Topic([]byte("table")))
	k.put("a", "later")
	mustLeave(2)
	release()
	mustLeave(1)

	e.PinCurrentRows(e.Topic([]byte("table"))) // by a query that never ends
	k.put("a", "last")
	mustLeave(2)
	s.Pass(2 * time.Hour)
	mustLeave(1)
}

func TestATombstoneOutlastsItsValueByItsTime(t *testing.T) {
	testkit.Slow(t)
	s, k := startKeyTable(t)
	k.put("gone", secret)
	k.pin()
	k.churn(1)
	k.remove("gone")
	k.churn(2)
	passDays(s.Pass)
	if messages := k.mustMatch(s); messages["gone"] != 2 || messages["churn"] > 2*smallSegment/ballastBytes {
		t.Fatalf("while another topic keeps the value's segment: %v", messages)
	}
	mustErase(t, s)
	s.Pass(tombstoneTime / 2)
	k.set(`{"max_lag_ms":60000}`)
	for range 3 { // a restart does not start the time anew
		s.Pass(tombstoneTime / 4)
		if k.mustMatch(s)["gone"] != 1 {
			t.Fatal("a reader that has just got the value would miss the tombstone")
		}
		testkit.Must(t, s.PowerCut())
		s.Start()
	}
	s.Pass(tombstoneTime / 2)
	if k.mustMatch(s)["gone"] != 0 {
		t.Error("the tombstone stays")
	}
}

func TestTheCleanerRestsWhenNothingIsNew(t *testing.T) {
	testkit.Slow(t)
	s, k := startKeyTable(t)
	k.put("gone", "v")
	k.pin()
	k.remove("gone")
	k.churn(2)
	passDays(s.Pass)
	before := cleanerMetric(t, s, "cleaner_read_bytes_total")
	k.pin()
	passDays(s.Pass)
	if read := cleanerMetric(t, s, "cleaner_read_bytes_total"); read != before || read > 6*smallSegment {
		t.Errorf("it had read %v bytes, and now %v", before, read)
	}
	testkit.Must(t, s.PowerCut())
	s.Start()
	passDays(s.Pass)
	if cleanerMetric(t, s, "cleaner_scans_total") > 0 {
		t.Error("it scans after a restart")
	}
}

func TestTheLagsOfCompaction(t *testing.T) {
	s, k := startKeyTable(t)
	k.set(`{"compact":false}`)
	k.produce("", "no key")
	k.produce("", "no key")
	k.want[""] = "no key"
	k.set(`{"compact":true,"min_lag_ms":7200000,"max_lag_ms":7200000,"tombstone_ms":0}`)
	k.put("a", "1")
	k.put("a", "2")
	s.Pass(time.Hour)
	k.put("a", "3")
	s.Pass(time.Hour - time.Minute)
	if k.mustMatch(s)["a"] != 3 {
		t.Error("a message is removed before the minimum lag")
	}
	k.remove("last")
	passDays(s.Pass)
	if got := k.mustMatch(s); !maps.Equal(got, map[string]int{"": 2, "a": 1, "last": 1}) {
		t.Errorf("after the maximum lag: %v", got)
	}
	before := cleanerMetric(t, s, "cleaner_forced_total")
	for i := range 20 {
		k.put("a", strconv.Itoa(i))
		s.Pass(20 * time.Minute)
	}
	if forced := cleanerMetric(t, s, "cleaner_forced_total") - before; forced < 1 || forced > 4 {
		t.Errorf("%v forced rewrites within four periods", forced)
	}
}

// Neither the keys nor the list of their offsets fit.
func TestCompactionWithMoreKeysThanMemory(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	const keys, batch = 140_000, 10_000
	s, k := startKeyTable(t, "--memory-limit=32MiB")
	for first := 0; first < keys+batch; first += batch {
		var lines bytes.Buffer
		for i := first; i < first+batch; i++ {
			key, value := strconv.Itoa(i), "1"
			if i >= keys {
				key, value = strconv.Itoa((i-keys)*keys/batch), "2"
			}
			fmt.Fprintf(&lines, "{\"key\":%q,\"value\":%q}\n", key, value)
			k.want[key] = value
		}
		k.do("POST", "/broker/topics/table/produce-ndjson?partition=0&envelope=1", lines.String())
	}
	k.last = keys + batch - 1
	mustErase(t, s)
	for key, count := range k.mustMatch(s) {
		if count != 1 {
			t.Fatalf("key %s has %d messages", key, count)
		}
	}
	if bytes := cleanerMetric(t, s, "cleaner_list_bytes"); bytes > 256<<10 {
		t.Errorf("the lists take %v bytes", bytes)
	}
	const messageBytes = record.RecordHeaderBytes + len("123456") + len("1")
	read, scans := cleanerMetric(t, s, "cleaner_read_bytes_total"), cleanerMetric(t, s, "cleaner_scans_total")
	if read > scans*float64((keys+batch)*messageBytes) {
		t.Errorf("%v scans have read %v bytes", scans, read)
	}
	if strings.Contains(fmt.Sprint(s.Disk().Paths()), "compaction.tmp") {
		t.Error("the scratch file is left")
	}
}

func TestCompactionFreesAFullDisk(t *testing.T) {
	testkit.Slow(t)
	s, k := startKeyTable(t, "--compress-after=off")
	s.Disk().SetSpace(10 * smallSegment)
	k.set(`{"dirty_ratio":1}`)
	c, refused := s.Connect(t), 0
	for i := 0; refused < 2; i++ {
		value := testkit.Counted(i, ballastBytes)
		testkit.Eventually(t, "the write is taken", func() bool {
			r, err := c.Post("/broker/topics/table/produce?key=a", value)
			testkit.Must(t, err)
			if r.Status == 507 {
				refused++
				s.Pass(2 * time.Second)
			}
			return r.Status == 200
		})
		k.want["a"], k.last = string(value), i
	}
	k.mustMatch(s)
}

// A restart forgets what is dead, and on a full disk no write comes that would have the partition scanned again.
func TestCompactionFreesAFullDiskAfterARestart(t *testing.T) {
	testkit.Slow(t)
	s, k := startKeyTable(t, "--compress-after=off") // which may free the disk first
	const replaced, valueBytes = 3, 64 << 10
	for segment := range replaced { // too little of each is dead for a rewrite
		k.put("churn", strings.Repeat("c", ballastBytes))
		for i := range (smallSegment - ballastBytes) / valueBytes {
			k.put(fmt.Sprint(segment, "-", i), strings.Repeat("v", valueBytes))
		}
	}
	passDays(s.Pass)
	testkit.Must(t, s.PowerCut())
	s.Start()
	passDays(s.Pass)
	if k.mustMatch(s)["churn"] != replaced {
		t.Fatal("a segment was rewritten before the disk was full")
	}
	s.Disk().SetSpace(0)
	c := s.Connect(t)
	testkit.Eventually(t, "the disk is full", func() bool {
		r, err := c.Post("/broker/topics/kept/produce", make([]byte, ballastBytes))
		return err == nil && r.Status == 507
	})
	passDays(s.Pass)
	if k.mustMatch(s)["churn"] != 1 {
		t.Error("replaced messages stay")
	}
	before := cleanerMetric(t, s, "cleaner_scans_total")
	passDays(s.Pass)
	if cleanerMetric(t, s, "cleaner_scans_total") != before {
		t.Error("it scans again although nothing is new")
	}
}
