package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func TestRetentionByPattern(t *testing.T) {
	p, ann, bob := startTenantTest(t)
	limits := func(topic string, ttlMs, maxBytes int) {
		t.Helper()
		p.do("GET /broker/topics/"+topic, fmt.Sprintf(`"retention":{"ttl_ms":%d,"max_bytes":%d}`, ttlMs, maxBytes))
	}
	for _, topic := range []string{"ann.old", "ann.old.q.dead", "ann.logs", "bob.logs", "bob.other"} {
		p.put(topic, "1")
	}
	const set = "POST /broker/retention "
	p.do(set+`{"topic":"*","ttl_ms":9000001}`, "!error")
	p.do(set+`{"pattern":"*.logs","ttl_ms":9000002,"max_bytes":7000000}`, `"pattern":"*.logs"`)
	ann.do(set+`{"pattern":"ann.*","ttl_ms":9000003}`, "!error", "!warning")
	limits("bob.other", 9000001, 0)
	limits("ann.old.q.dead", 9000001, 0)
	limits("bob.logs", 9000002, 7000000)
	limits("ann.logs", 9000003, 7000000)
	ann.do(set+`{"topic":"ann.logs","ttl_ms":9000004}`, "!error")
	limits("ann.logs", 9000004, 7000000)

	for _, wide := range []string{"*", "a*", "bob.*", "*.logs"} {
		ann.do(set+`{"pattern":"`+wide+`","ttl_ms":1}`, "forbidden")
	}
	ann.do(set+`{"pattern":"ann.old","ttl_ms":1}`, "bad_topic")
	ann.do(set+`{"pattern":"ann.*","topic":"ann.old","ttl_ms":1}`, "only ttl_ms and max_bytes")
	ann.do("GET /broker/retention", "ann.*", "!logs")
	bob.do("GET /broker/retention", `"patterns":[]`)
	p.has(p.command("", "topic policies"), "ann.*", "*.logs", "status 0")

	p.do(set+`{"topic":"*","ttl_ms":0}`, "!error")
	ann.has(ann.command("", "topic retention --pattern ann.* --ttl 1ms"), "status 0")
	ann.put("ann.new", "1")
	for _, topic := range []string{"ann.old", "ann.new"} {
		testkit.Eventually(t, "retention in "+topic, func() bool {
			return strings.Contains(p.do("GET /broker/topics/"+topic), `"earliest_offset":1`)
		})
	}
	p.do("GET /broker/consume?pattern=*&until=end", "ann.logs", "bob.logs", "bob.other")
	ann.do(set+`{"pattern":"ann.*","ttl_ms":0}`, "!error")
	limits("ann.old", 0, 0)
	ann.do("GET /broker/retention", `"patterns":[]`)

	for n := range 16 {
		bob.do(fmt.Sprintf(set+`{"pattern":"bob.*.%d","ttl_ms":9000000}`, n), "matches no topic")
	}
	bob.do(set+`{"pattern":"bob.*","ttl_ms":9000000}`, "limit_reached")
	bob.do(set+`{"pattern":"bob.*.0","ttl_ms":9000001}`, "!error")
}

// preview returns the request that confirms it.
func (p patternTest) preview(pattern string, texts ...string) string {
	p.Helper()
	var shown struct{ Confirm string }
	testkit.Must(p, json.Unmarshal([]byte(p.do("GET /broker/delete-topics?pattern="+pattern, texts...)), &shown))
	return `POST /broker/delete-topics {"pattern":"` + pattern + `","confirm":"` + shown.Confirm + `"}`
}

func TestDeletingByPatternTakesOnlyWhatItHasShown(t *testing.T) {
	p, ann, _ := startTenantTest(t)
	for _, topic := range []string{"bob.a", "ann.a", "ann.a.q.dead", "ann.again", "ann.gone"} {
		p.put(topic, "1")
	}
	for n := range 120 {
		p.do(fmt.Sprintf(`POST /broker/topics {"name":"ann.%d","partitions":1}`, n), "!error")
	}
	confirm := ann.preview("*", `{"topic":"ann.a","messages":1`, "ann.119", "!bob", "!dead")
	p.do("DELETE /broker/topics/ann.gone", "!error")
	p.do("DELETE /broker/topics/ann.again", "!error")
	p.put("ann.again", "2")
	p.put("ann.new", "2")

	p.do(confirm, "nothing was deleted") // with wider rights
	ann.do(strings.Replace(confirm, "*", "ann.*", 1), "nothing was deleted")
	ann.do(`POST /broker/delete-topics {"pattern":"*"}`, "nothing was deleted")
	ann.do(confirm, `"ann.a"`, "ann.119", "!again", "!gone")
	ann.do(confirm, `"topics":[]`)
	p.do("GET /broker/topics", "bob.a", "ann.a.q.dead", "ann.again", "ann.new", `!"ann.a"`, "!ann.1")

	said := ann.has(ann.command("", "topic delete --pattern ann.n*"), "ann.new", "Nothing was deleted")
	_, code, _ := strings.Cut(strings.TrimSuffix(said, "status 0"), "--confirm ")
	ann.has(ann.command("", "topic delete --pattern ann.n* --confirm "+code), "ann.new", "are deleted", "status 0")
	ann.has(ann.command("", "topic delete --pattern ann.n*"), "matches no topic")
}

func TestConfirmationIsOnlyForItsServer(t *testing.T) {
	here, _ := startPatternTest(t)
	here.put("o.here", "1")
	confirm := here.preview("o.*")
	t.Run("another", func(t *testing.T) {
		there, _ := startPatternTest(t)
		there.put("o.there", "1")
		there.do(confirm, "error")
		there.do("GET /broker/topics", "o.there")
	})
}
