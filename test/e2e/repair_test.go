package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ayder/aof"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/pipetest"
	"ayder/test/testkit/proc"
)

// Repairs of small logs in which every message has a frame of its own, so that a test can damage exactly one message by
// its text, and say exactly which offsets a server has afterwards. Random damage to larger logs is tools/damagetest's
// job.

type repairTest struct{ *backupTest }

func newRepairTest(t *testing.T) repairTest {
	t.Helper()
	testkit.Slow(t)
	t.Parallel()
	r := repairTest{onServer(t, proc.Run(t, proc.Options{}))}
	r.must("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	return r
}

// put produces a message for each word.
func (r repairTest) put(words string) {
	for word := range strings.FieldsSeq(words) {
		r.c.MustProduce(r.T, "t", 0, fmt.Appendf(nil, `{"word":%q}`, word))
	}
}

// bulk fills segments, four messages to each.
func (r repairTest) bulk(messages, size int) {
	for range messages {
		r.c.MustProduce(r.T, "bulk", 0, bytes.Repeat([]byte("x"), size))
	}
}

func (r repairTest) start() {
	r.server = r.server.Again(r.T)
	r.c = r.server.Connect(r.T)
}

// rot damages the frames that have the words in quotes.
func (r repairTest) rot(words string) {
	r.Helper()
	for word := range strings.FieldsSeq(words) {
		flipText(r.T, r.server.Dir, fmt.Sprintf(":%q}", word))
	}
}

// has wants the topic to hold these offsets and words.
func (r repairTest) has(c *testkit.Client, want string) {
	r.Helper()
	var got []string
	_, err := c.Each("t", 0, 0, func(m *testkit.Message) error {
		got = append(got, fmt.Sprint(m.Offset, strings.Split(string(m.ValueB64), `"`)[3]))
		return nil
	})
	if err != nil || strings.Join(got, " ") != want {
		r.Fatalf("%v, want %s: %v", got, want, err)
	}
}

func (r repairTest) tool(status int, want string, args ...string) {
	r.Helper()
	if args[0] == "backup" {
		args = append(args, "--server", r.server.Addr)
	}
	mustExit(r.T, status, want, args...)
}

func (r repairTest) repair(status int, want string, flags ...string) {
	r.Helper()
	r.tool(status, want, append([]string{"repair", r.server.Dir, "--yes"}, flags...)...)
}

func TestRepairGivesUpNothingWithoutACut(t *testing.T) {
	r := newRepairTest(t)
	r.put("a b")
	r.backup()
	r.put("c d e f")
	testkit.Must(t, r.server.Kill())
	r.rot("a d")
	const lost = "lost: topic t partition 0 offsets 3 to 3\n"
	r.repair(3, lost, "--from", r.dest)
	r.tool(3, lost, "check", r.server.Dir)
	r.repair(0, lost, "--cut")
	r.start()
	r.put("g")
	r.has(r.c, "0a 1b 2c 4e 5f 6g")

	r.tool(1, "a different log", "backup", r.dest)
	r.stopped()
	r.rot("b")
	r.repair(1, "belongs to another log", "--from", r.dest)
}

func TestEveryReaderPassesOverAGap(t *testing.T) {
	r := newRepairTest(t)
	r.put("a b c d e")
	r.must("PUT", "/kv/n/k", `{"word":"v"}`)
	r.stopped()
	r.rot("a c e v")
	r.repair(0, `lost: key "k" of namespace n`, "--cut")
	r.start()
	r.has(r.c, "1b 3d")
	if a, err := r.c.Get("/kv/n/k"); err != nil || a.Status != 404 {
		t.Error(a.String(), err)
	}
	r.must("POST", "/broker/groups/g/join", `{"member":"m","topics":["t"],"session_ms":300000}`)
	r.must("POST", "/broker/pipelines", `{"name":"p","into":"rows","query":{"source":{"topic":"t"},
		"filter":[{"field":"word","op":"ne","value":""}]}}`)
	for _, c := range [][4]string{
		{"GET", "/broker/groups/g/poll?member=m", "", `"next_offset":5`},
		{"GET", "/broker/consume/t/h/0?offset=4", "", `"next_offset":5`},
		{
			"POST", "/broker/query", `{"source":{"topic":"t"},"aggregate":{"measures":[{"op":"count","as":"n"}]}}`,
			`"n":2`,
		},
	} {
		if a := r.must(c[0], c[1], c[2]); !bytes.Contains(a.Body, []byte(c[3])) {
			t.Errorf("%s: %s", c[1], a.Body)
		}
	}
	r.piped("p")
	r.put("f")
	stream := r.server.Connect(t)
	testkit.Must(t, stream.Send([]byte("GET /broker/consume/t/h/0?offset=0&limit=3 HTTP/1.1\r\nHost: x\r\n"+
		"Authorization: Bearer dev\r\nAccept: text/event-stream\r\n\r\n")))
	if a, err := stream.Receive("GET"); err != nil || !bytes.Contains(a.Body, []byte("id: 5\n")) {
		t.Error(a.String(), err)
	}
	r.must("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":3}`)
	r.stopped()
	r.tool(0, "\nok\n", "check", r.server.Dir)
}

// Nothing says how many messages the lost frame had. The result can found a cluster.
func TestOffsetsLostInTheMiddleAreNotGivenAgain(t *testing.T) {
	r := newRepairTest(t)
	r.put("a b")
	r.bulk(2, 10)
	testkit.Must(t, r.server.Kill())
	r.rot("b")
	r.repair(0, "lost: topic t partition 0 offsets 1 and later\n", "--cut")
	g := cluster.Prepare(t, 3, proc.Options{})
	testkit.Must(t, os.CopyFS(g.Nodes[0].Settings().Dir, os.DirFS(r.server.Dir)))
	r.start()
	if a, err := r.c.ProduceLines("t", 0, []byte("1")); err != nil || a.First < 2 {
		t.Errorf("%+v, %v", a, err)
	}
	g.Start(g.Nodes...)
	second := g.Follower()
	testkit.Eventually(t, "the second node has the log, with its gap", func() bool {
		a, err := g.Ask(second, "GET", "/broker/consume/t/g/0?offset=1", nil)
		return err == nil && a.Status == 200
	})
}

func TestHistoriesAreNotMixedAfterARollBack(t *testing.T) {
	r := newRepairTest(t)
	r.put("a b")
	r.stopped()
	snapshot := t.TempDir()
	testkit.Must(t, os.CopyFS(snapshot, os.DirFS(r.server.Dir)))
	r.start()
	r.put("c d")
	r.bulk(5, 900_000)
	r.backup()
	r.stopped()
	testkit.Must(t, os.RemoveAll(r.server.Dir))
	testkit.Must(t, os.CopyFS(r.server.Dir, os.DirFS(snapshot)))
	r.start()
	r.put("C D")
	r.bulk(5, 900_000)
	r.tool(1, "rolled back", "backup", r.dest)
	r.stopped()
	r.rot("a C")
	r.repair(0, "lost: topic t partition 0 offsets 2 to 2\n", "--from", r.dest, "--cut")
	r.start()
	r.has(r.c, "0a 1b 3D")
}

func TestBackupOfADamagedLog(t *testing.T) {
	r := newRepairTest(t)
	r.put("a b c")
	r.bulk(5, 900_000)
	oldest := filepath.Join(r.server.Dir, "00000000000000000001")
	testkit.Eventually(t, "the first segment is sealed", func() bool {
		_, err := os.Stat(oldest + ".idx")
		return err == nil
	})
	r.stopped()
	r.rot("b")
	r.start()
	const lost = "lost: topic t partition 0 offsets 1 to 1\n"
	r.tool(3, lost, "backup", r.dest)
	r.tool(3, lost, "backup", r.dest)
	r.tool(3, lost, "check", r.dest)
	dir := filepath.Join(t.TempDir(), "restored")
	r.tool(3, lost, "restore", r.dest, dir)
	r.has(proc.Run(t, proc.Options{Dir: dir}).Connect(t), "0a 2c")

	r.stopped()
	testkit.Must(t, os.Remove(oldest+".aof"))
	testkit.Must(t, os.Remove(oldest+".idx"))
	const all = "lost: topic t partition 0 offsets 0 to 2\n"
	r.tool(3, all, "check", r.server.Dir)
	r.start()
	r.tool(3, all, "backup", r.dest, "--keep", "1")
	r.tool(3, lost, "check", r.dest) // the older point is kept, and has the rest
}

func TestCheckReadsTheFilesBesideTheLog(t *testing.T) {
	r := newRepairTest(t)
	r.stopped()
	for name, want := range map[string]string{
		"RESTORING": "restore again", "REPAIRING": "was interrupted", "raft.state": "add it again",
		"checkpoint-00000000000000000000.ckp": "cannot be used",
	} {
		path := filepath.Join(r.server.Dir, name)
		testkit.Must(t, os.WriteFile(path, []byte("?"), 0o600))
		r.tool(3, want, "check", r.server.Dir)
		testkit.Must(t, os.Remove(path))
	}
}

func TestRootLeavesFilesToTheDirectorysOwner(t *testing.T) {
	const nobody = 65534
	dir := t.TempDir()
	if os.Geteuid() != 0 || os.Chown(dir, nobody, nobody) != nil {
		t.Skip("it needs root")
	}
	r := newRepairTest(t)
	r.put("a b")
	r.backup()
	r.stopped()
	for _, args := range [][]string{{"restore", r.dest, dir}, {"repair", dir, "--cut", "--yes"}} {
		r.tool(0, "", args...)
		entries, err := os.ReadDir(dir)
		testkit.Must(t, err)
		if i := slices.IndexFunc(entries, func(e os.DirEntry) bool {
			info, err := e.Info()
			return err != nil || info.Sys().(*syscall.Stat_t).Uid != nobody
		}); i >= 0 {
			t.Errorf("%s leaves %s to root", args[0], entries[i].Name())
		}
		if args[0] == "restore" {
			flipBit(t, filepath.Join(dir, "00000000000000000001.aof"), 4300)
		}
	}
}

func TestBackupOfADiskThatIsNotMounted(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	out, code := ayder(t, nil, "backup", t.TempDir(), "--data-dir", dir)
	if made, _ := os.ReadDir(dir); code != 1 || !strings.Contains(out, "holds no log") || len(made) > 0 {
		t.Errorf("status %d, files %v: %s", code, made, out)
	}
}

// All checksums are right, but the checkpoint lacks a change that it stands for.
func TestCheckReplaysAsAStartDoes(t *testing.T) {
	r := newRepairTest(t)
	r.stopped()
	r.start()
	r.must("PUT", "/kv/n/a", "1")
	r.must("PUT", "/kv/n/b", "2")
	testkit.Must(t, r.server.Kill())
	_, state, err := aof.LoadCheckpoint(nil, r.server.Dir, nil)
	testkit.Must(t, err)
	log, err := aof.OpenOffline(aof.Options{Dir: r.server.Dir}, nil)
	testkit.Must(t, err)
	testkit.Must(t, log.WriteCheckpoint(log.LastIndex()-1, state))
	testkit.Must(t, log.Close())
	r.tool(3, "replay index", "check", r.server.Dir)
	r.repair(0, "lost:", "--cut")
	r.start()
	r.must("GET", "/kv/n/b", "")
}

func TestSalvageKeepsWhatAPipelineReadsAgain(t *testing.T) {
	r := newRepairTest(t)
	p := &pipetest.Driver{TB: t, Do: func(method, target string, body []byte) testkit.Response {
		a, err := r.c.Do(method, target, body)
		testkit.Must(t, err)
		return a
	}}
	p.CountByK(1, `{"size_ms":1000,"ts_field":"ts"}`)
	p.ProduceKeys(500, 1) // a state too large to be logged with every step
	for k := range 6 {
		r.c.MustProduce(t, "in", 0, fmt.Appendf(nil, `{"k":%d,"ts":1,"x":%q}`, 500+k, strings.Repeat("x", 800_000)))
	}
	p.CaughtUp("p")
	r.must("POST", "/broker/delete-before", `{"topic":"in","partition":0,"before_offset":506}`)
	r.stopped()
	r.backup("--data-dir", r.server.Dir)
	testkit.Must(t, os.Truncate(filepath.Join(r.dest, "backup.json"), 10))
	dir := filepath.Join(t.TempDir(), "restored")
	r.tool(3, "restored into", "restore", r.dest, dir)
	r.c = proc.Run(t, proc.Options{Dir: dir}).Connect(t)
	p.ProduceKeys(1, 5000)
	p.WantCounts(506, 1)
}
