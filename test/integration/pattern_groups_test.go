package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
)

// visit has a member join the group g with more fields of the request, and leave.
func (p patternTest) visit(fields string) {
	p.Helper()
	p.do(`POST /broker/groups/g/join {"member":"m",`+fields+`}`, "!error")
	p.do(`POST /broker/groups/g/leave {"member":"m"}`, "!error")
}

func (p patternTest) exits(status int, line string, texts ...string) {
	p.Helper()
	said, got := clitest.Run(p.T, p.addr, "", strings.Fields(line)...)
	p.has(said, texts...)
	if got != status {
		p.Fatalf("%s exits with %d: %s", line, got, said)
	}
}

func TestAbsentGroupHasLagAndLossesInNewTopics(t *testing.T) {
	p, s := startPatternTest(t)
	p.put("o.old", "1\n2\n3")
	p.do(`POST /broker/delete-before {"topic":"o.old","partition":0,"before_offset":1}`, "!error")
	p.visit(`"pattern":"o.*"`)
	p.put("o.new", "1\n2\n3\n4\n5")
	p.put("other", "1")
	p.do("GET /broker/groups/g", `"patterns":["o.*"]`, `"lag":7,"lost":0`, "!other")
	p.do("GET /broker/groups", `"topics":["o.new","o.old"]`, `"lag":7`)
	p.do(`POST /broker/delete-before {"topic":"o.new","partition":0,"before_offset":3}`, "!error")
	testkit.Must(t, s.Kill())
	s.Start()
	p.do("GET /broker/groups/g", `"lag":4,"lost":3`)
	p.do("GET /admin/problems", "group_loss", "--topic o.new", "!group_unread")

	p.do(`POST /broker/groups/g/join {"member":"m","pattern":"o.*","start":"latest","session_ms":300000}`, "!error")
	p.do("GET /broker/groups/g/poll?member=m", "resets")
	p.do("GET /broker/groups/g", `"lag":2,"lost":3`) // start has skipped only the older topic
	p.do(`POST /broker/groups/g/commit {"offsets":[{"topic":"o.new","partition":0,"offset":5}]}`, "!error")
	p.do("GET /broker/groups/g", `"lag":0,"lost":3`)
	p.do(`POST /broker/groups/g/leave {"member":"m"}`, "!error")
	p.do("DELETE /broker/groups/g", `"deleted":true`)
	p.do("GET /broker/groups/g", "unknown_group")
}

func TestStoredPatternKeepsToItsRights(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	testkit.Must(t, os.WriteFile(file, []byte("dev\neu@read+admin/o.eu.\nus@read+admin/o.us.\n"), 0o600))
	p, _ := startPatternTest(t, "--bearer-tokens-file="+file)
	eu, us := patternTest{t, p.addr, "eu"}, patternTest{t, p.addr, "us"}
	eu.visit(`"pattern":"o.*"`)
	p.put("o.eu.1", "1")
	p.put("o.us.1", "1")
	p.do("GET /broker/groups/g", "o.eu.1", "!o.us.1")
	us.do("GET /broker/groups/g", "unknown_group")
	us.do("DELETE /broker/groups/g", `"deleted":false`)
	us.do("DELETE /broker/groups/g?topic=o.eu.1", "forbidden")
	us.do(`POST /broker/groups/g/reset {"pattern":"*","to":"latest"}`, "o.us.1", "!o.eu.1")
	eu.do("GET /broker/groups/g", `"lag":1`, "!o.us.1")
}

func TestStoredPatternExpiresWithItsGroup(t *testing.T) {
	p, s := startPatternTest(t)
	p.visit(`"pattern":"o.*"`)
	testkit.Must(t, s.Broker().SweepGroups())
	p.do("GET /broker/groups/g", "o.*")
	for range 40 {
		testkit.Must(t, s.Broker().SweepGroups())
	}
	p.do("GET /broker/groups/g", "unknown_group")
}

func TestTopicLeavesARunningGroup(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("o.kept", "1\n2")
	p.put("o.dropped", "1\n2")
	p.visit(`"pattern":"o.*"`)
	p.exits(0, "group reset g --pattern o.* --to 1 --dry-run", "o.kept", "o.dropped")
	p.do("GET /broker/groups/g", `"lag":4`)
	p.exits(0, "group reset g --pattern o.* --to 1", "o.kept", "o.dropped")
	p.do("GET /broker/groups/g", `"lag":2`)
	p.exits(2, "group reset g o.kept --pattern o.* --to 1", "either")
	p.do(`POST /broker/groups/g/reset {"pattern":"o.*","partition":0,"to":"latest"}`, "takes the place")
	p.do(`POST /broker/groups/g/reset {"pattern":"x*","to":"latest"}`, "unknown_topic")

	p.exits(0, "group delete g --topic o.dropped", "true")
	p.do("GET /broker/groups/g", `"lag":3`, "o.*") // its members would read it again
	p.do(`POST /broker/groups/g/join {"member":"m","topics":["o.kept"],"session_ms":300000}`, "!error")
	p.do(`POST /broker/groups/g/reset {"pattern":"o.*","to":"latest"}`, "group_active")
	p.do("DELETE /broker/groups/g?topic=o.kept", "group_active")
	p.do("DELETE /broker/groups/g?topic=typo", "unknown_topic")
	p.do("DELETE /broker/groups/g?topic=", "bad_parameter")
	p.exits(0, "group delete g --topic o.dropped", "true")
	p.do("GET /broker/groups/g", `"committed_offset":1`, "!o.dropped", "!o.*")
}

func TestMembersWithAPatternShareEachTopic(t *testing.T) {
	p, _ := startPatternTest(t)
	p.do(`POST /broker/topics {"name":"o.eu","partitions":2}`, "!error")
	p.do(`POST /broker/topics {"name":"o.us","partitions":2}`, "!error")
	const join = `POST /broker/groups/g/join {"pattern":"o.*","session_ms":300000,"member":`
	p.do(join+`"a"}`, "!error")
	p.do(join+`"b"}`, "!error")
	p.do(join+`"a"}`, `"revoked":[{"topic":"o.eu","partition":1},{"topic":"o.us","partition":1}]`)
}

func TestWeakerMemberKeepsAnotherTokensStoredPattern(t *testing.T) {
	p, s, reload := startTenants(t, "svc@read/a.,read/b.;name=svc\nweak@read/a.;name=weak")
	const join = `POST /broker/groups/g/join {"pattern":"*","session_ms":300000,"member":"n"}`
	p.as("svc").do(joinAll, "!error")
	p.as("weak").do(join, "!error")
	p.as("svc").do(`POST /broker/groups/g/leave {"member":"m"}`, "!error")
	p.as("weak").do(join, "!error") // which stores the patterns at once
	p.do("GET /broker/groups/g", "b.1")

	reload("svc@read/a.,read/c.;name=svc\nweak@read/a.;name=weak")
	p.as("svc").do(joinAll, "!error")
	testkit.Must(t, s.Stop())
	s.Start()
	p.addr = s.Addr
	p.do("GET /broker/groups/g", "c.1", "!b.1")
}

func TestAnotherTenantsMembersDoNotEndAStoredPattern(t *testing.T) {
	p, _, _ := startTenants(t, "a@read+admin/a.\nb@read/b.")
	p.as("a").visit(`"pattern":"*"`)
	p.as("b").do(joinAll, "!error")
	p.as("a").do("DELETE /broker/groups/g?topic=a.1", `"deleted":false`)
	p.put("a.2", "1")
	p.as("a").do("GET /broker/groups/g", "a.2")
}

func TestResetByPatternNeedsAdminInEachTopic(t *testing.T) {
	p, _, _ := startTenants(t, "a@admin/a.,read/b.")
	p.as("a").do(`POST /broker/groups/g/reset {"pattern":"*","to":"latest"}`, "a.1", "!b.1")
	p.as("a").do(`POST /broker/groups/g/reset {"pattern":"b.*","to":"latest"}`, "forbidden")
}
