package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/engine"
	"ayder/test/testkit"
)

func (f *fixture) meetsLimit(path, body, why string) {
	f.t.Helper()
	status, text, h := f.raw("POST", path, body)
	if status != 409 || h.Get("Retry-After") != "" ||
		!strings.Contains(string(text), `"limit_reached"`) || !strings.Contains(string(text), why) {
		f.t.Errorf("%s: %d %s %v", path, status, text, h)
	}
}

func TestLastingLimitsInviteNoRetry(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	f := newFixture(t, "auto", func(o *settings) {
		o.Engine = engine.New(engine.Config{Shards: 1, TopicsMax: 1, PartitionsMax: 2})
	})
	f.create(1)
	f.meetsLimit("/broker/topics", `{"name":"u"}`, "delete")
	f.meetsLimit("/broker/topics/u/produce", "x", "delete")
	f.meetsLimit("/broker/topics/t/partitions", `{"partitions":3}`, "delete")

	commit := func(n int) string { return fmt.Sprintf(`{"topic":"t","group":"g%d","partition":0,"offset":0}`, n) }
	c, r := f.dial()
	for n := 0; n < 10_000; n += 100 {
		for i := range 100 {
			fmt.Fprint(c, post("/broker/commit", commit(n+i)))
		}
		for range 100 {
			if status, text := answer(t, r, "POST"); status != 200 {
				t.Fatal(status, text)
			}
		}
	}
	f.meetsLimit("/broker/commit", commit(10_000), "10000 groups")
}

func TestTopicsThatAMemberGivesUpDoNotCount(t *testing.T) {
	f := newFixture(t, "auto")
	join := func(member, prefix string) string {
		var topics []string
		for i := range 40 {
			topics = append(topics, fmt.Sprintf(`"%s%d"`, prefix, i))
		}
		return fmt.Sprintf(`{"member":%q,"session_ms":300000,"topics":[%s]}`, member, strings.Join(topics, ","))
	}
	for _, body := range []string{join("a", "old"), join("a", "new"), join("b", "new")} {
		if status, m := f.call("POST", "/broker/groups/g/join", body); status != 200 {
			t.Fatal(status, m)
		}
	}
	f.meetsLimit("/broker/groups/g/join", join("a", "old"), "64 topics")
}

func TestWatchingAGroupDoesNotKeepIt(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.GroupRetention = 100 * time.Millisecond })
	f.create(1)
	status, m := f.call("POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":0}`)
	if status != 200 {
		t.Fatal(status, m)
	}
	testkit.Eventually(t, "the group to expire", func() bool {
		status, _ := f.call("GET", "/broker/groups/g", "")
		return status == 404
	})
}
