package integration

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/backup/objstore"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// evictThree gives the topic "t" three evicted files with two messages each, and returns their paths.
func (p patternTest) evictThree(s *servertest.Server, dir string) []string {
	for n := range 3 {
		p.do(fmt.Sprintf("POST /broker/topics/t/produce-ndjson?partition=0 "+
			`{"v":"msg-%d"}`+"\n"+`{"v":"msg-%d"}`, 2*n, 2*n+1), "!error")
		s.Evict(p, "t")
	}
	files, _ := filepath.Glob(dir + "/t/*/*/*.parquet")
	return files
}

// Each reader that can wait has met the lost file before it is given up.
func TestReadersPassAFileThatIsGivenUp(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	p, s := startPatternTest(t, "--tier-to", dir, "--loops=4")
	p.do(`POST /broker/topics {"name":"t","partitions":2}`, "!error")
	p.do("POST /broker/topics/t/produce?partition=1 {}", "!error")
	files := p.evictThree(s, dir)
	p.do(`POST /broker/commit {"topic":"t","group":"behind","partition":0,"offset":3}`, "!error")
	p.do(`POST /broker/commit {"topic":"t","group":"elsewhere","partition":1,"offset":1}`, "!error")
	p.do(`POST /broker/commit {"topic":"t","group":"beyond","partition":0,"offset":4}`, "!error")
	testkit.Must(t, os.Remove(files[1]))

	const sql, take = "POST /broker/sql SELECT v FROM t", "POST /broker/queues/t/q/take?limit=9&lease_ms=3600000"
	p.do(sql, "storage_damaged")
	p.do("POST /broker/sql CREATE PIPELINE p INTO copy AS SELECT v FROM t", "!error")
	p.await("GET /broker/pipelines/p", "it is missing")
	var jobs string
	takeUntil := func(text string) {
		testkit.Eventually(t, text+" in a take", func() bool {
			jobs += p.do(take)
			return strings.Contains(jobs, text)
		})
	}
	takeUntil("storage_damaged")
	name := filepath.Join(filepath.Base(filepath.Dir(files[1])), filepath.Base(files[1]))
	p.await("GET /admin/problems", "ayder topic tier t --give-up "+name)

	p.has(p.command("", "topic tier t --give-up "+name), "status 0", `"messages":2`,
		`"offsets":[{"partition":0,"first_offset":2,"next_offset":4}]`)
	if len(auditLines(s.Log(), "outcome=done", "messages=2 offsets=0:2-3", name, "restore_index")) != 1 {
		t.Error(auditLines(s.Log()))
	}
	p.await("GET /admin/problems", "group behind")
	p.do("GET /admin/problems", "!tier_damage", "group behind", "group elsewhere", "!beyond")
	rest := func(what, got string) {
		t.Helper()
		if found := twinValue.FindAllString(got, -1); !slices.Equal(found, strings.Fields("msg-0 msg-1 msg-4 msg-5")) {
			t.Errorf("%s: %s", what, got)
		}
	}
	const page, reset = "GET /broker/consume/t/g/0?offset=", `"reason":"repaired","from":2,"to":4`
	for range 2 { // A page ends before the gap, unless the third file is in the cache, as it is the second time.
		pages, fromGap := p.do(page+"0"), p.do(page+"2", reset)
		if strings.Contains(pages, `"next_offset":2`) {
			pages += fromGap
		}
		p.has(pages, reset)
		rest("pages", pages)
	}
	rest("an export", p.do("GET /broker/consume/t/g?until=end"))
	rest("SQL", p.do(sql))
	takeUntil("msg-5")
	rest("a queue group", jobs)
	p.await("GET /broker/consume/copy/g/0?offset=0", "msg-5")
	rest("a pipeline", p.do("GET /broker/consume/copy/g/0?offset=0"))
	p.has(p.command("", "topic move t moved --leave-behind"), "status 0")
	rest("a move", p.do("GET /broker/consume/moved/g/0?offset=0"))
}

// slowStore holds up one download until released is closed.
type slowStore struct {
	objstore.Store
	file     atomic.Pointer[string] // its base name; nil once it has begun
	released chan struct{}
}

func (s *slowStore) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	if file := s.file.Load(); file != nil && *file == filepath.Base(name) && s.file.CompareAndSwap(file, nil) {
		select {
		case <-s.released:
		case <-ctx.Done():
		}
	}
	return s.Store.GetRange(ctx, name, off, n)
}

// begin makes a request in the background. It yields the response, or a stream of events up to the line with a text.
func (p patternTest) begin(request, eventsUntil string) <-chan string {
	parts := append(strings.SplitN(request, " ", 3), "")
	q, err := http.NewRequestWithContext(p.Context(), parts[0], "http://"+p.addr+parts[1], strings.NewReader(parts[2]))
	testkit.Must(p, err)
	q.Header, q.Close = http.Header{"Authorization": {"Bearer " + p.token}}, true
	if eventsUntil != "" {
		q.Header.Set("Accept", "text/event-stream")
	}
	answer := make(chan string, 1)
	go func() {
		resp, err := (&http.Client{Timeout: testkit.HangGuard}).Do(q)
		if err != nil {
			answer <- err.Error()
			return
		}
		defer resp.Body.Close()
		var got, line string
		lines := bufio.NewReader(resp.Body)
		for err == nil && (eventsUntil == "" || !strings.Contains(got, eventsUntil)) {
			line, err = lines.ReadString('\n')
			got += line
		}
		if err != nil && err != io.EOF {
			got += err.Error()
		}
		answer <- got
	}()
	return answer
}

func TestReadersPassAGapThatComesWhileTheyWait(t *testing.T) {
	testkit.Slow(t)
	const all, rest = "msg-0 msg-1 msg-4 msg-5", "msg-2 msg-3 msg-4 msg-5"
	const last = "msg-5"
	type reader struct {
		request, eventsUntil, want string
		resets                     int
	}
	for name, c := range map[string]struct {
		awaited, lost int // files
		readers       []reader
	}{
		"for an earlier file": {0, 1, []reader{
			{"GET /broker/consume/t/g/0?offset=0", last, all, 1},
			{"GET /broker/consume/t/g/0?from_ts_ms=1", last, all, 1},
			{"GET /broker/consume/t/g?offset=earliest", last, all, 1},
			{"GET /broker/consume/t/g?from_ts_ms=1", last, all, 1},
			{"GET /broker/consume?pattern=t*", last, all, 1},
			{"GET /broker/consume/t/g/0?until=end", "", all, 0},
			{"GET /broker/consume/t/g?until=end", "", all, 0},
			{"POST /broker/sql SELECT v FROM t", "", all, 0},
		}},
		"for the lost file": {0, 0, []reader{
			{"GET /broker/consume/t/g/0?offset=0", last, rest, 1},
			{"GET /broker/consume/t/g/0?from_ts_ms=1", last, rest, 0},
			{"GET /broker/consume/t/g?offset=earliest", last, rest, 1},
			{"GET /broker/consume?pattern=t*", last, rest, 1},
			{"GET /broker/consume/t/g/0?until=end", "", rest, 0},
			{"GET /broker/consume/t/g/0?offset=0&limit=1&wait_ms=9000", "", "msg-2", 1},
			{"GET /broker/consume/t/g?offset=earliest&limit=1", "", "msg-2", 1},
			{"GET /broker/groups/m/poll?member=m&limit=1", "", "msg-2", 1},
			{"POST /broker/queues/t/q/take?limit=1&wait_ms=9000", "", "msg-2", 0},
			{"POST /broker/sql SELECT v FROM t", "", rest, 0},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			files, err := objstore.Open(aof.OS(), objstore.Location{URL: dir})
			testkit.Must(t, err)
			store := &slowStore{Store: files, released: make(chan struct{})}
			s := servertest.New(t, servertest.Options{Args: []string{"--tier-to", servertest.TierDir}})
			s.SetTierStore(func() objstore.Store { return store })
			s.Start()
			p := patternTest{t, s.Addr, "dev"}
			p.do(`POST /broker/topics {"name":"t","partitions":1}`, "!error")
			paths := p.evictThree(s, dir)
			p.do(`POST /broker/groups/m/join {"member":"m","topics":["t"],"session_ms":300000}`, "!error")
			testkit.Must(t, os.Remove(paths[c.lost]))

			store.file.Store(new(filepath.Base(paths[c.awaited])))
			var answers []<-chan string
			for i, r := range c.readers {
				answers = append(answers, p.begin(r.request, r.eventsUntil))
				testkit.Eventually(t, r.request+" waits", func() bool {
					return s.TierReader().Stats().Waiting > i && store.file.Load() == nil
				})
			}
			p.do("POST /broker/sql CREATE PIPELINE p INTO copy AS SELECT v FROM t", "!error")
			testkit.Eventually(t, "the pipeline waits", func() bool {
				return s.TierReader().Stats().Waiting > len(answers)
			})
			p.has(p.command("", "topic tier t --give-up "+paths[c.lost]), "status 0")
			close(store.released)

			reset := fmt.Sprintf(`"reason":"repaired","from":%d,"to":%d`, 2*c.lost, 2*c.lost+2)
			for i, r := range c.readers {
				got := <-answers[i]
				before, _, _ := strings.Cut(got, fmt.Sprint("msg-", 2*c.lost+2))
				if strings.Join(twinValue.FindAllString(got, -1), " ") != r.want || strings.Contains(got, "error") ||
					strings.Count(got, reset) != r.resets {
					t.Errorf("%s: %s", r.request, got)
				} else if r.eventsUntil != "" && r.resets > 0 {
					p.has(before, reset)
					if !strings.Contains(r.request, "pattern") {
						p.has(before, reset+"}]}\nid:") // or the libraries would start over
					}
				}
			}
			p.await("GET /broker/consume/copy/g/0?offset=0", last)
			p.do("GET /admin/problems", "!tier_damage")
		})
	}
}
