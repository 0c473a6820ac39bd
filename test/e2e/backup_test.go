package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/engine"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// Backups of real servers: under load, more than once, restored to their end, to an index and to a time; every restored
// server must show what the first one showed at that point.

// visible is what a server shows of everything that its log has, by path.
type visible map[string]string

// passing is what passes with time alone, or is of a run and not of the state.
var passing = regexp.MustCompile(`"ttl_ms":[0-9]+,?|"state":"[a-z]+",?|"role":"[a-z]+",?|"latest_ms":[0-9]+,?|` +
	`"mode":"rocket"[^}]*|"reason":(null|"[^"]*")`)

// show asks a server for everything. Rocket topics have no messages after a restart, so theirs are left out.
func show(t *testing.T, addr string) visible {
	t.Helper()
	c := testkit.Connect(t, addr)
	defer c.Close()
	s := visible{}
	get := func(path string) []byte { return c.MustDo(t, "GET", path, "").Body }
	keep := func(path string) []byte {
		b := get(path)
		s[path] = string(passing.ReplaceAll(b, nil))
		return b
	}
	var topics struct {
		Topics []struct{ Topic, Name, Mode string }
	}
	decode(t, keep("/broker/topics"), &topics)
	for _, topic := range topics.Topics {
		if topic.Mode != "rocket" {
			showMessages(t, c, s, topic.Topic+topic.Name, keep)
		}
	}
	for _, path := range []string{"/broker/schemas", "/broker/pipelines", "/broker/groups", "/kv/n?limit=1000"} {
		keep(path)
	}
	var keys struct{ Keys []struct{ Key string } }
	decode(t, get("/kv/n?limit=1000"), &keys)
	for _, k := range keys.Keys {
		keep("/kv/n/" + k.Key)
	}
	return s
}

func showMessages(t *testing.T, c *testkit.Client, s visible, topic string, keep func(string) []byte) {
	t.Helper()
	var d struct {
		List []partitionState `json:"partition_list"`
	}
	decode(t, keep("/broker/topics/"+topic), &d)
	for _, p := range d.List {
		var all bytes.Buffer
		_, err := c.Each(topic, p.Partition, p.Earliest, func(m *testkit.Message) error {
			return json.NewEncoder(&all).Encode(m)
		})
		if err != nil {
			t.Fatal(topic, p.Partition, err)
		}
		s[fmt.Sprint(topic, "/", p.Partition)] = all.String()
	}
}

func decode(t *testing.T, b []byte, v any) {
	t.Helper()
	if err := json.Unmarshal(b, v); err != nil {
		t.Fatal(err, string(b))
	}
}

// same compares two servers' states.
func same(t *testing.T, what string, got, want visible) {
	t.Helper()
	for _, path := range slices.Sorted(maps.Keys(want)) {
		if got[path] != want[path] {
			at := 0
			for at < min(len(got[path]), len(want[path])) && got[path][at] == want[path][at] {
				at++
			}
			from := max(0, at-60)
			t.Errorf("%s: %s differs at byte %d of %d and %d:\n%.200q\nwant\n%.200q",
				what, path, at, len(got[path]), len(want[path]), got[path][min(from,
					len(got[path])):], want[path][from:])
		}
	}
	for path := range got {
		if _, ok := want[path]; !ok {
			t.Errorf("%s: %s should not be there", what, path)
		}
	}
}

// backupTest is a server with a bit of everything.
type backupTest struct {
	*testing.T
	server *proc.Server
	c      *testkit.Client
	dest   string
	loads  int
}

// newBackupTest starts a server, and makes one of everything.
func newBackupTest(t *testing.T) *backupTest {
	t.Helper()
	b := onServer(t, proc.Run(t, proc.Options{}))
	b.fill()
	return b
}

func onServer(t *testing.T, s *proc.Server) *backupTest {
	return &backupTest{T: t, server: s, c: s.Connect(t), dest: filepath.Join(t.TempDir(), "dest")}
}

func (b *backupTest) must(method, path, body string) testkit.Response {
	b.Helper()
	return b.c.MustDo(b, method, path, body)
}

// load produces megabytes until the result is called.
func (b *backupTest) load() (stop func()) {
	b.loads++
	c, round := b.server.Connect(b), b.loads
	var stopped atomic.Bool
	done := make(chan error, 1)
	go func() {
		defer c.Close()
		var err error
		body := bytes.Repeat([]byte("load"), 10_000)
		for i := 0; err == nil && !stopped.Load(); i++ {
			_, err = c.Produce("churn", i%2, fmt.Appendf(body, "%d %d", round, i))
			time.Sleep(2 * time.Millisecond) // at full speed it would write hundreds of megabytes
		}
		done <- err
	}()
	return func() {
		stopped.Store(true)
		testkit.Must(b, <-done)
	}
}

// fill makes one of everything.
func (b *backupTest) fill() {
	b.Helper()
	b.must("POST", "/broker/topics", `{"name":"churn","partitions":2}`)
	b.must("POST", "/broker/topics", `{"name":"kept","partitions":1}`)
	b.must("POST", "/broker/topics", `{"name":"gone","partitions":1}`)
	b.must("POST", "/broker/topics", `{"name":"fast","partitions":1,"mode":"rocket"}`)
	b.must("POST", "/broker/schemas", `{"type":"avro","schema_text":"\"string\""}`)
	b.must("POST", "/broker/pipelines",
		`{"name":"p","query":{"source":{"topic":"kept"},"filter":[{"field":"n","op":"ge","value":0}]},"into":"rows"}`)
}

// change makes changes of every kind.
func (b *backupTest) change(round int) {
	for i := range 50 {
		b.must("POST", "/broker/topics/kept/produce?partition=0&idempotency_key="+fmt.Sprint(round, "-", i),
			fmt.Sprintf(`{"n":%d}`, i))
		b.must("PUT", fmt.Sprintf("/kv/n/k%d", i%20), fmt.Sprint(round, i))
	}
	b.must("PUT", "/kv/n/timed?ttl_ms=3600000", fmt.Sprint(round))
	b.must("DELETE", fmt.Sprintf("/kv/n/k%d", round), "")
	b.must("POST", "/broker/topics/fast/produce", "in memory")
	b.must("POST", "/broker/commit", fmt.Sprintf(`{"topic":"kept","group":"g","partition":0,"offset":%d}`, round*10))
}

// list is the server's list of files when nothing has happened for a moment and the pipeline has nothing to do.
func (b *backupTest) list() *aof.Contents {
	b.Helper()
	c := &aof.Contents{}
	testkit.Eventually(b.T, "the log rests", func() bool {
		before := c.Index
		c = b.now()
		r := b.must("GET", "/broker/pipelines/p", "")
		time.Sleep(100 * time.Millisecond)
		return c.Index == before && bytes.Contains(r.Body, []byte(`"lag":0`))
	})
	return c
}

func (b *backupTest) now() *aof.Contents {
	b.Helper()
	c := &aof.Contents{}
	decode(b.T, b.must("GET", "/admin/backup", "").Body, c)
	return c
}

func (b *backupTest) backup(more ...string) string {
	b.Helper()
	return clitest.Must(b.T, b.server.Addr, "", append([]string{"backup", b.dest}, more...)...)
}

// refusedBackup runs a backup that must fail with the text.
func (b *backupTest) refusedBackup(want string, args ...string) string {
	b.Helper()
	return mustExit(b.T, 1, want, append([]string{"backup", "--server", b.server.Addr}, args...)...)
}

// restore restores the backup into a new directory.
func (b *backupTest) restore(flags ...string) (dir string) {
	b.Helper()
	dir = filepath.Join(b.TempDir(), "restored")
	mustExit(b.T, 0, "restored into", append([]string{"restore", b.dest, dir}, flags...)...)
	return dir
}

// restored is what a server shows that is started on the restored backup.
func (b *backupTest) restored(flags ...string) visible {
	b.Helper()
	s := proc.Run(b, proc.Options{Dir: b.restore(flags...)})
	got := show(b.T, s.Addr)
	testkit.Must(b, s.Stop())
	testkit.Must(b, s.CheckData())
	return got
}

// partitions describes those of a topic.
func (b *backupTest) partitions(topic string) []partitionState {
	var d struct {
		List []partitionState `json:"partition_list"`
	}
	decode(b.T, b.must("GET", "/broker/topics/"+topic, "").Body, &d)
	return d.List
}

type partitionState struct {
	Partition int
	Earliest  uint64 `json:"earliest_offset"`
	Next      uint64 `json:"next_offset"`
	Bytes     uint64
}

// Without its position, a restored schedule would count the ticks that it has written as missed, or repeat one.
func TestARestoredScheduleGoesOnWhereItWas(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := onServer(t, proc.Run(t, proc.Options{}))
	tick := func(offset uint64) (at time.Time, missed string) {
		var page testkit.Page
		testkit.Eventually(t, "a tick", func() bool {
			decode(t, b.must("GET", fmt.Sprint("/broker/consume/t/g/0?wait_ms=1000&offset=", offset), "").Body, &page)
			return page.Count > 0
		})
		headers := page.Messages[0].Headers
		testkit.Must(t, at.UnmarshalText([]byte(headers["ayder-schedule-tick"])))
		return at, headers["ayder-schedule-missed"]
	}
	b.must("PUT", "/broker/schedules/s", `{"cron":"@every 1s","topic":"t"}`)
	last, _ := tick(0)
	b.backup()
	written := b.partitions("t")[0].Next
	b = onServer(t, proc.Run(t, proc.Options{Dir: b.restore()}))
	for offset := range written {
		at, missed := tick(offset + 1)
		if missed != fmt.Sprint(at.Unix()-last.Unix()-1) {
			t.Errorf("after %v comes %v, with %s missed", last, at, missed)
		}
		last = at
	}
}

// A restore refuses a point that the backup does not reach, and a place where it may not write.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	b := newBackupTest(t)
	b.change(1)
	b.list()
	mustExit(t, 0, "index ", "backup", b.dest, "--server", b.server.Addr)
	same(t, "restored", b.restored(), show(t, b.server.Addr))
	mustExit(t, 1, "indexes 1 to ", "restore", b.dest, t.TempDir(), "--index", "1000000000")
	mustExit(t, 1, "index 1 was written at ", "restore", b.dest, t.TempDir(), "--time", "2001-01-01T00:00:00Z")
	mustExit(t, 1, "not empty", "restore", b.dest, b.dest)
	mustExit(t, 1, "has no backup.json", "restore", filepath.Join(t.TempDir(), "none"), t.TempDir())
	mustExit(t, 2, "--time", "restore", b.dest, t.TempDir(), "--time", "yesterday")
	mustExit(t, 2, "usage", "restore", b.dest, t.TempDir(), "--time", "2001-01-01T00:00:00Z", "--index", "12")
}

func TestRestoreToAnIndexAndATime(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := newBackupTest(t)
	b.change(1)
	stop := b.load()
	testkit.Eventually(t, "some segments are full", func() bool { return len(b.now().Pieces) > 4 })
	b.backup()
	b.backup()
	b.change(2)
	stop()
	early := b.list()
	first := show(t, b.server.Addr)
	quiet := time.Now().Add(5 * time.Millisecond)
	time.Sleep(time.Until(quiet.Add(5 * time.Millisecond)))
	b.backup()

	// Most of it dies, and the space is given back while more comes in.
	b.change(3)
	b.must("DELETE", "/broker/topics/gone", "")
	b.must("POST", "/broker/retention", `{"topic":"kept","max_bytes":4000}`)
	stop = b.load()
	testkit.Eventually(t, "a segment was rewritten or dropped", func() bool {
		for _, p := range b.partitions("churn") {
			b.must("POST", "/broker/delete-before",
				fmt.Sprintf(`{"topic":"churn","partition":%d,"before_offset":%d}`, p.Partition, p.Next))
		}
		b.backup()
		return b.now().WholeFrom > early.Index
	})
	stop()
	b.change(4)
	testkit.Eventually(t, "the policy is done with", func() bool { return b.partitions("kept")[0].Bytes <= 4000 })
	late := b.list()
	last := show(t, b.server.Addr)
	if out := b.backup(); !strings.Contains(out, fmt.Sprintf("index %d,", late.Index)) {
		t.Errorf("the backup says %s", out)
	}
	testkit.Eventually(t, "nothing is new", func() bool { // until then segments may be rewritten in the background
		return strings.Contains(b.backup(), "fetched 0 files, 0 bytes")
	})
	same(t, "the end", b.restored(), last)
	same(t, "an index", b.restored("--index", fmt.Sprint(early.Index)), first)
	same(t, "a time", b.restored("--time", quiet.UTC().Format(time.RFC3339Nano)), first)
}

// digest is the whole state of a stopped server's directory, with messages.
func digest(t *testing.T, dir string) []byte {
	t.Helper()
	e := engine.New(engine.Config{})
	index, payload, err := aof.LoadCheckpoint(nil, dir, nil)
	if err == nil && payload != nil {
		err = e.Restore(payload)
	}
	testkit.Must(t, err)
	l, err := aof.OpenOffline(aof.Options{Dir: dir, ReplayAfter: index}, e.ApplyReplay)
	testkit.Must(t, err)
	defer l.Close()
	return e.AppendState(nil)
}

// A stopped server's directory gives the same backup as the server did, and what is restored from it has the same
// state, byte for byte.
func TestBackupOfADirectory(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := newBackupTest(t)
	stop := b.load()
	b.change(1)
	b.backup()
	b.change(2)
	stop()
	b.list() // when the pipeline has written its rows
	want := show(t, b.server.Addr)
	b.refusedBackup("in use", b.dest, "--data-dir", b.server.Dir)
	testkit.Must(t, b.server.Kill())
	out := b.backup("--data-dir", b.server.Dir)
	if b.backup("--data-dir", b.server.Dir) == out {
		t.Errorf("twice: %s", out)
	}
	dir := b.restore()
	if got, want := digest(t, dir), digest(t, b.server.Dir); !bytes.Equal(got, want) {
		t.Errorf("the states differ: %d and %d bytes", len(got), len(want))
	}
	same(t, "restored", b.restored(), want)

	// An interrupted restore is no directory to start from.
	testkit.Must(t, os.WriteFile(filepath.Join(dir, backup.RestoreMarker), nil, 0o600))
	if said := refused(t, proc.Options{Dir: dir}); !strings.Contains(said, "restore again") {
		t.Error(said)
	}
	if _, err := backup.OpenOffline(aof.OS(), dir); err == nil {
		t.Error("it can be backed up")
	}
}
