package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// What users see of tiering: its calls, its command, its metrics and its problems.

func (p patternTest) await(request, text string) {
	p.Helper()
	testkit.Eventually(p, text+" in "+request, func() bool { return strings.Contains(p.do(request), text) })
}

func TestTieringKeepsItsSettings(t *testing.T) {
	p, _ := startPatternTest(t, "--tier-to", servertest.TierDir)
	run := func(line string, texts ...string) {
		t.Helper()
		p.has(p.command("", line), texts...)
	}
	p.put("own", "1")
	p.put("o.matched", "1")
	run("topic describe own", "!Tiering")
	run("topic tier own --upload 10m", `"upload_ms":600000`)
	run("topic tier own", `"upload_ms":600000`)
	p.do("PUT /broker/topics/own/tier {}", `"upload_ms":600000`)
	run("topic describe own", "Tiering: running, files 0, waiting messages 1")

	run("topic tier own --local 168h --local-bytes 500MB",
		`"upload_ms":600000,"local_ms":604800000,"local_bytes":500000000`)
	run("topic tier own --local 0", `"upload_ms":600000,"local_bytes":500000000`)
	p.do(`PUT /broker/topics/own/tier {"local_ms":"7d","local_bytes":0}`, `"local_ms":604800000`, "!local_bytes")

	run("topic tier o.* --upload 20m", `"pattern":"o.*"`, "!warning")
	run("topic tier o.*", `"upload_ms":1200000`)
	run("topic tier o.matched", `"pattern":"o.*"`, `"upload_ms":1200000`)
	run("topic tier o.* --upload 30m", "status 0")
	run("topic tier o.matched --status", "within 30m", "o.*")
	run("topic tier o.* --status", "o.matched", `!"own"`)
	run("topic tier", "o.matched", `"own"`, "o.*")

	run("topic tier o* --off", "nothing has changed")
	run("topic tier o.* --off", `"tiered":false`, "!warning")
	run("topic tier o.matched --status", "off", "!Waiting")
	run("topic tier none.*", "matches no topic")
	p.do("GET /broker/runners", `"runners":[]`)
}

func TestMistakesInTieringAreExplained(t *testing.T) {
	p, _ := startPatternTest(t, "--tier-to", servertest.TierDir)
	p.put("t", "1")
	p.do(`POST /broker/topics {"name":"table","compact":true}`, "!error")
	for body, text := range map[string]string{
		`{"local_ms":-1}`: "local_ms", `{"local_bytes":"1h"}`: "local_bytes", `{"uplaod_ms":1}`: "uplaod_ms",
		`{"upload_ms":-1}`: "upload_ms", `{"upload_ms":"400d"}`: "366 days", `[]`: "bad_json",
	} {
		p.do("PUT /broker/topics/t/tier "+body, "error", text)
	}
	for line, text := range map[string]string{
		"t --local 7": "want a duration", "t --upload 10": "want a duration",
		"--off": "needs a topic", "t --prune=false": "nothing to do", "none": "unknown_topic", "table": "compacted",
		"t?*": "only wildcard", "none --resume": "unknown_topic",
		"t --local-bytes 1GB --off": "mutually exclusive", "t --off --upload 1h": "mutually exclusive",
	} {
		p.has(p.command("", "topic tier "+line), text, "!status 0")
	}
	p.do(`POST /broker/topics/t/tier/prune {"dry_run":true}`, "unknown_field")
	p.do("GET /broker/tiers", `"tiers":[]`)
	p.do(`PUT /broker/topics/t/tier {"upload_ms":600}`, "in milliseconds")
	p.do("PUT /broker/topics/*/tier", "!error")
	p.do("PUT /broker/topics/table/tier", "tier_conflict")
	p.do("GET /broker/topics/table/tier", "unsupported", "compacted")
}

func TestTenantsLearnNothingOfTheTierStore(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "secret-place") // which is missing, so every upload fails
	p, ann, bob := startTenantTest(t, "--tier-to", dir)
	p.put("ann.t", "1")
	p.put("bob.t", "1")
	ann.do(`PUT /broker/topics/ann.t/tier {"upload_ms":"1ms"}`, "!error")
	p.do("PUT /broker/topics/*,-ann.private/tier", "!error")
	for _, wide := range []string{"*", "a*", "bob.*", "bob.t"} {
		ann.do("PUT /broker/topics/"+wide+"/tier", "forbidden")
		ann.do("DELETE /broker/topics/"+wide+"/tier", "forbidden")
	}
	p.await("GET /admin/problems", "tier_failing")
	p.do("GET /admin/problems", "secret-place", `"tier_failing":1`, `!"runner"`)
	p.do("GET /broker/topics/ann.t/tier", "failing", `"location":"`+dir)
	ann.do("GET /admin/problems", "tier_failing", "ann.t")
	bob.do("GET /admin/problems", "!tier_")
	for _, path := range []string{"/broker/tiers", "/admin/problems", "/metrics", "/broker/runners"} {
		ann.do("GET "+path, "!secret-place", "!bob.")
		bob.do("GET "+path, "!secret-place", "!ann.")
	}
	ann.do("GET /broker/topics/ann.t/tier", "failing", "!secret-place")
	bob.do("GET /broker/topics/bob.t/tier", "running", "!ann.")
	bob.do("PUT /broker/topics/bob.t/tier", `"tiered":true`, "!ann.")
	bob.do("GET /metrics", `ayder_tier_lag_messages{topic="bob.t"} 1`, "!ayder_tier_failures_total")
}

func TestTieringInSeveralClusters(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{Args: []string{"--tier-to", servertest.TierDir}})
	main, a := firstOf(t, r, "main"), firstOf(t, r, "a")
	main.want(200, "POST /broker/topics/shop.t/produce 1")
	main.want(200, "PUT /broker/topics/shop.*/tier")
	a.want(200, "GET /broker/tiers", `"pattern":"shop.*"`)
	main.want(200, "GET /broker/tiers", `"tiers":[]`, `"patterns":[]`)
	main.want(200, "GET /broker/tiers?clusters=all", `"cluster":"a","topic":"shop.t"`)
	main.want(200, "GET /broker/tiers?pattern=shop.*", `"topic":"shop.t"`)
	main.want(200, "GET /broker/topics/shop.t/tier", "running")
	main.want(400, "PUT /broker/topics/*/tier", "two_clusters")
	main.want(200, "POST /broker/topics/*/tier/resume\nAyder-Cluster: a")
}

func TestProblemsOfTiering(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	p, s := startPatternTest(t, "--tier-to", dir)
	const status = "GET /broker/topics/t/tier"
	p.put("t", "1")
	p.do(`PUT /broker/topics/t/tier {"upload_ms":"1ms"}`, "!error")
	p.await(status, `"files":1`)
	awaitProblems(t, s.Addr)

	files, _ := filepath.Glob(dir + "/t/*/*/*.parquet")
	stray := filepath.Join(filepath.Dir(files[0]), "0000000007-undone.parquet")
	testkit.Must(t, os.Rename(files[0], stray))
	testkit.Must(t, os.RemoveAll(dir+"/_owners"))
	s.Pass(25 * time.Hour)
	awaitProblems(t, s.Addr, "tier_paused single the topic t is not uploaded: the store lacks this log's newest claim")
	p.await(status, `"missing_files":1`)
	p.has(p.command("", "topic tier t --status"), "paused", "partition 0, offsets 0 to 0")
	p.has(p.command("", "topic tier t --resume"), `"resumed":1`)
	awaitProblems(t, s.Addr, "tier_unknown single the topic t has files in its folder that the log does not know: 1")
	p.has(p.command("", "topic tier t --status"), "7-undone.parquet")
	p.has(p.command("", "topic tier t --prune"), "7-undone.parquet")
	awaitProblems(t, s.Addr)

	testkit.Must(t, os.Rename(dir, dir+".away"))
	p.do(`POST /broker/retention {"topic":"t","ttl_ms":"10h"}`, "!error")
	p.do("POST /broker/topics/t/produce 2", "!error")
	awaitProblems(t, s.Addr, "tier_failing single tiering is failing: cannot ") // write at first, then read
	s.Pass(6 * time.Hour)
	awaitProblems(t, s.Addr, "tier_failing", "tier_at_risk")
	p.do("GET /metrics", `ayder_tier_late{topic="t"} 1`, `ayder_tier_topics{state="failing"} 1`)
	s.Pass(5 * time.Hour)
	p.await("GET /broker/topics/t", `"earliest_offset":2`)
	testkit.Must(t, os.Rename(dir+".away", dir))
	awaitProblems(t, s.Addr, "tier_loss single the topic t has had messages deleted before their upload: 1")
	p.do("GET /metrics", `ayder_tier_skipped_messages_total{topic="t"} 1`)

	s.Stop()
	s.Args = nil
	s.Start()
	awaitProblems(t, s.Addr, "tier_no_store")
	p.addr = s.Addr
	p.do("PUT /broker/topics/t/tier", "tier_conflict", "--tier-to")
	p.do("DELETE /broker/topics/t/tier", `"tiered":false`)
}
