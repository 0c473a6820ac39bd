package integration

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// What users see of eviction: sizes, the status, backups, metrics and problems.

func (p patternTest) evict(topic string) {
	p.Helper()
	p.has(p.command("", "topic tier "+topic+" --upload 1ms --local 1ms"), "status 0")
	p.await("GET /broker/topics/"+topic, "evicted_bytes")
	p.has(p.command("", "topic tier "+topic+" --upload 1h --local 0"), "status 0")
}

func TestSizesTellWhatIsEvicted(t *testing.T) {
	testkit.Slow(t)
	p, _ := startPatternTest(t, "--tier-to", servertest.TierDir)
	run := func(line string, texts ...string) {
		t.Helper()
		p.has(p.command("", line), texts...)
	}
	p.put("t", `"old"`)
	p.put("other", "1")
	backup := "backup " + t.TempDir()
	run(backup, "status 0", "!evicted")
	run("topic list", "BYTES", "!EVICTED")

	p.evict("t")
	p.do("POST /broker/topics/t/produce?partition=0 new", "!error")
	p.do("GET /broker/topics/t", `"earliest_offset":0`, `"messages":2`, `"local_offset":1`)
	p.do("GET /broker/topics/other", "!evicted", "!local")
	run("topic list", "EVICTED_BYTES")
	run("topic describe t", "only in the tier store")
	run("topic tier t --local 7d --local-bytes 1GiB", "status 0")
	run("topic tier t --status", "limited to 7d and 1GiB", "only in the store")
	run("topic tier t --off", "tier_conflict", "must stay tiered")
	run(backup, "status 0", "leaves out 1 evicted messages")
	p.do("GET /metrics", `ayder_tier_evicted_files_total 1`, `ayder_tier_lost_files{topic="t"} 0`,
		`ayder_tier_evicted_bytes{topic="t"}`, `!ayder_tier_evicted_bytes{topic="t"} 0`)

	run("topic delete-before t 0 1", "status 0")
	p.do("GET /broker/topics", "!evicted")
	run(backup, "status 0", "!evicted")
}

func TestProblemsOfEviction(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	p, s := startPatternTest(t, "--tier-to", dir)
	const read = "GET /broker/consume/t/g/0?offset=0"
	p.put("t", `"first"`)
	p.evict("t")
	files, _ := filepath.Glob(dir + "/t/*/*/*.parquet")
	p.do("POST /broker/topics/t/produce?partition=0 second", "!error")
	p.do(`PUT /broker/topics/t/tier {"upload_ms":"1ms"}`, "!error")
	p.await("GET /broker/topics/t/tier", `"files":2`)

	testkit.Must(t, os.Rename(dir, dir+".away"))
	p.do(read, "tier_unavailable")
	p.await("GET /admin/problems", "tier_reads_failing")
	testkit.Must(t, os.Rename(dir+".away", dir))

	testkit.Must(t, os.Rename(files[0], dir+"/aside"))
	s.Pass(25 * time.Hour)
	p.await("GET /admin/problems", "is missing, with offsets 0 to 0 of partition 0")
	p.has(p.command("", "topic tier t --status"), "(missing, the only copy)", "partition 0, offsets 0 to 0")
	p.do("GET /metrics", `ayder_tier_lost_files{topic="t"} 1`)
	testkit.Must(t, os.Rename(dir+"/aside", files[0]))
	s.Pass(25 * time.Hour)
	p.await(read, "first")
	awaitProblems(t, s.Addr)

	s.Stop()
	s.Args = nil
	s.Start()
	awaitProblems(t, s.Addr, "tier_reads_failing single it has no --tier-to", "tier_no_store")
}
