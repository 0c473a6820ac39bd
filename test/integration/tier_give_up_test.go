package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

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
	p.do("GET /admin/problems", "!tier_damage", "group behind", "group elsewhere", "!beyond")
	rest := func(what, got string) {
		t.Helper()
		if found := twinValue.FindAllString(got, -1); !slices.Equal(found, strings.Fields("msg-0 msg-1 msg-4 msg-5")) {
			t.Errorf("%s: %s", what, got)
		}
	}
	const page, reset = "GET /broker/consume/t/g/0?offset=", `"reason":"repaired","from":2,"to":4`
	rest("pages", p.do(page+"0", `"next_offset":2`)+p.do(page+"2", reset))
	rest("an export", p.do("GET /broker/consume/t/g?until=end"))
	rest("SQL", p.do(sql))
	takeUntil("msg-5")
	rest("a queue group", jobs)
	p.await("GET /broker/consume/copy/g/0?offset=0", "msg-5")
	rest("a pipeline", p.do("GET /broker/consume/copy/g/0?offset=0"))
	p.has(p.command("", "topic move t moved --leave-behind"), "status 0")
	rest("a move", p.do("GET /broker/consume/moved/g/0?offset=0"))
}
