package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/bank"
)

var threeShards = servertest.Options{Args: []string{"--loops=4", "--shards=3"}}

func askOver(do func(method, target string, body []byte) (testkit.Response, error)) bank.Ask {
	return func(method, target, body string) (testkit.Response, error) { return do(method, target, []byte(body)) }
}

// tellers work in a bank until they are stopped.
type tellers struct {
	t       *testing.T
	bank    *bank.Bank
	done    atomic.Int64 // atomic requests that have succeeded
	stopped atomic.Bool
	running sync.WaitGroup
}

func startTellers(t *testing.T, n int, connect func(int) bank.Ask) *tellers {
	ts := &tellers{t: t, bank: bank.New("bank")}
	testkit.Eventually(t, "the bank", func() bool { return ts.bank.Open(connect(0)) == nil })
	for i := range n {
		ask, random := connect(i), testkit.Random(t)
		counting := func(method, target, body string) (testkit.Response, error) {
			r, err := ask(method, target, body)
			if r.Status == 200 && strings.Contains(body, `"ack"`) {
				ts.done.Add(1)
			}
			return r, err
		}
		ts.running.Go(func() {
			for !ts.stopped.Load() {
				ts.bank.Step(counting, random)
			}
		})
	}
	t.Cleanup(ts.stop)
	return ts
}

func (ts *tellers) more(n int64) {
	ts.t.Helper()
	n += ts.done.Load()
	testkit.Eventually(ts.t, "more transfers", func() bool { return ts.done.Load() >= n })
}

func (ts *tellers) stop() {
	ts.stopped.Store(true)
	ts.running.Wait()
}

func (ts *tellers) audit(ask bank.Ask) (books *bank.Books) {
	ts.t.Helper()
	ts.stop()
	testkit.Eventually(ts.t, "the last jobs, and the books", func() bool {
		if !ts.bank.Finish(ask) {
			return false
		}
		books, _ = ts.bank.Read(ask)
		return books != nil
	})
	testkit.Must(ts.t, ts.bank.Audit(books))
	return books
}

func TestNoRestoreShowsARequestInPart(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := servertest.Start(t, threeShards)
	ts := startTellers(t, 3, func(int) bank.Ask { return askOver(s.Connect(t).Do) })
	ts.more(testkit.BriefOrLong[int64](4, 40))
	c, dest := s.Connect(t), t.TempDir()
	c.MustDo(t, "POST", "/admin/sealed/gc", "{}")
	ts.more(testkit.BriefOrLong[int64](4, 40))
	all := ts.audit(askOver(c.Do)).Transfers()
	clitest.Must(t, s.Addr, "", "backup", dest)
	last, transfers := s.Broker().Applied(), 0
	restored := servertest.New(t, servertest.Options{Args: []string{"--loops=1"}})
	for index := uint64(1); index <= last; index++ {
		dir := filepath.Join(t.TempDir(), "data")
		_, err := backup.Restore(aof.OS(), dest, dir, backup.Target{Index: &index})
		testkit.Must(t, err)
		restored.LoadDir(os.DirFS(dir))
		testkit.Must(t, os.RemoveAll(dir))
		restored.Start()
		switch books, err := ts.bank.Read(askOver(restored.Connect(t).Do)); {
		case err == nil:
			testkit.Must(t, books.Check())
			transfers = books.Transfers()
		case restored.Broker().Engine().KVKeys() != 0: // before the accounts are opened it has none
			t.Fatalf("index %d: %v", index, err)
		}
		testkit.Must(t, restored.Kill())
	}
	t.Logf("%d indexes, %d transfers", last, transfers)
	if transfers != all {
		t.Errorf("the last restore has %d transfers of %d", transfers, all)
	}
}

// A repair gives up a damaged frame whole, also where a checkpoint covers it.
func TestRepairGivesUpARequestWhole(t *testing.T) {
	t.Parallel()
	for _, checkpointed := range []bool{false, true} {
		s := servertest.Start(t, threeShards)
		c := s.Connect(t)
		testkit.Must(t, c.CreateTopic("t", 3))
		for i := range 3 {
			c.MustDo(t, "POST", "/broker/atomic", fmt.Sprintf(`{"ops":[`+
				`{"produce":{"topic":"t","partition":%d,"value":1}},`+
				`{"put":{"namespace":"a","key":"%[1]d","value":"request %[1]d"}},`+
				`{"put":{"namespace":"b","key":"%[1]d","value":1}},{"put":{"namespace":"c","key":"%[1]d","value":1}}]}`, i))
		}
		end := s.Kill
		if checkpointed {
			end = s.Stop
		}
		testkit.Must(t, end())
		for _, path := range s.Disk().Paths() {
			if data, _ := s.Disk().Get(path); bytes.Contains(data, []byte("request 1")) {
				s.Disk().Put(path, bytes.Replace(data, []byte("request 1"), []byte("request X"), 1))
			}
		}
		var out strings.Builder
		if _, err := (backup.Repair{FS: s.Disk(), Cut: true, Apply: true}).Run(servertest.Dir, &out); err != nil {
			t.Fatal(err, &out)
		}
		s.Start()
		c = s.Connect(t)
		for i := range 3 {
			page, _ := c.Consume("t", i, 0, "")
			parts := len(page.Messages)
			for _, namespace := range "abc" {
				if r, err := c.Get(fmt.Sprintf("/kv/%c/%d", namespace, i)); err == nil && r.Status == 200 {
					parts++
				}
			}
			if want := []int{4, 0, 4}[i]; parts != want {
				t.Errorf("checkpointed %v: request %d has %d parts, want %d\n%s", checkpointed, i, parts, want, &out)
			}
		}
	}
}

// A full disk takes the small requests that can make room, and a failed one none.
func TestAtomicRequestsOnAFailingDisk(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, threeShards)
	c := s.Connect(t)
	body := func(op, more string) []byte {
		return fmt.Appendf(nil, `{"ops":[{%q:{"namespace":"a","key":"k"%s}},{%[1]q:{"namespace":"b","key":"k"%[2]s}},`+
			`{%[1]q:{"namespace":"c","key":"k"%[2]s}}]}`, op, more)
	}
	large := body("put", `,"value":"`+strings.Repeat("v", 200_000)+`"`)
	s.Disk().SetSpace(0)
	testkit.Eventually(t, "a full disk", func() bool {
		r, err := c.Post("/broker/atomic", large)
		return err == nil && r.Status == 507
	})
	c.MustDo(t, "POST", "/broker/atomic", string(body("delete", "")))
	s.Disk().SetSpace(-1)
	testkit.Eventually(t, "room", func() bool { return testkit.Succeeded(c.Post("/broker/atomic", large)) == nil })
	s.Disk().FailWrite(1)
	testkit.Eventually(t, "a failure", func() bool {
		r, err := c.Post("/broker/atomic", body("put", `,"value":1`))
		return err == nil && r.ErrorCode() == "storage_failed"
	})
	if r, err := c.Post("/broker/atomic", body("delete", "")); err != nil || r.ErrorCode() != "storage_failed" {
		t.Error(r.String(), err)
	}
}

func TestTheAtomicCommandTakesEachFormOfOperations(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	const op = `{"produce":{"topic":"t","partition":0,"value":"v"}}`
	for i, input := range []string{
		op + "\n", " [" + op + "]\n", `{"ops":[` + op + `]}`, `{"idempotency_key":"k","ops":[` + op + `]}`,
	} {
		if out := clitest.Must(t, s.Addr, input, "atomic"); !strings.Contains(out, fmt.Sprint(`"offset":`, i)) {
			t.Errorf("%s: %s", input, out)
		}
	}
}
