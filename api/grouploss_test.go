package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func (f *fixture) awaitProblems(kind string, want any) {
	f.t.Helper()
	testkit.Eventually(f.t, fmt.Sprint(want, " problems of the kind ", kind), func() bool {
		return f.expect(200, "GET", "/admin/problems", "")["counts"].(map[string]any)[kind] == want
	})
}

func TestALossIsShownEverywhere(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(3)
		f.put(0, numbered(0, 10)...)
		f.put(1, numbered(0, 10)...)
		f.expect(200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":2}`)
		f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":5}`)
		f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":4}`)
		f.expect(200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":10}`)
		f.expect(200, "POST", "/broker/commit", `{"topic":"t","group":"new","partition":0,"offset":6}`)
		for path, want := range map[string]string{
			"g": "0 0 3 1 6 4", "g?whole_topics=1": "0 0 3 1 6 4 2 0 0", "new": "0 4 0 1 6 0",
		} {
			got := f.listed("/broker/groups/"+path, "partitions", "partition", "lag", "lost")
			if got != want+" of <nil>" {
				t.Errorf("%s: %s, want %s", path, got, want)
			}
		}
		got := f.listed("/broker/groups?sort=-lost", "groups", "group", "lag", "lost")
		if got != "g 6 7 new 10 0 of 2" {
			t.Error(got)
		}
		if got := f.metric("ayder_group_lost_messages_total"); fmt.Sprint(slices.Collect(maps.Values(got))) != "[7]" {
			t.Error(got)
		}
		f.awaitProblems("group_loss", 1.0)
		f.answersWith("GET /admin/problems", 200, "group g has lost messages of the topic t that it had not read: 7")

		f.expect(200, "DELETE", "/broker/groups/g", "")
		f.expect(200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":10}`)
		if got := f.expect(200, "GET", "/broker/groups/g", ""); got["lost"] != 0.0 {
			t.Error("a group that was made anew:", got)
		}
		f.awaitProblems("group_loss", nil)
	})
}

func TestAGroupNearTheEdgeIsAtRisk(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	for range 18 {
		f.put(0, strings.Repeat("1", 5000))
	}
	f.expect(200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`)
	f.expect(200, "POST", "/broker/retention", `{"topic":"t","max_bytes":100000}`)
	if got := f.expect(200, "GET", "/broker/groups/g", ""); got["at_risk"] != 2.0 || got["lost"] != 0.0 {
		t.Error(got)
	}
	if got := f.metric("ayder_group_at_risk_messages"); len(got) != 1 {
		t.Error(got)
	}
	f.awaitProblems("group_at_risk", 1.0)
	f.expect(200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":3}`)
	f.awaitProblems("group_at_risk", nil)
}

func TestALossWithoutACommitIsAnnounced(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		f.put(1, numbered(0, 10)...)
		f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":1}`)
		f.expect(200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":0}`)
		f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":4}`)
		f.join("g", "a", "t")
		for _, path := range []string{"consume/t/g/1", "consume/t/g", "groups/g/poll?member=a"} {
			f.answersWith("GET /broker/"+path, 200,
				`"resets":[{"topic":"t","partition":1,"reason":"deleted","from":1,"to":4}]`)
		}
		for _, path := range []string{"consume/t/new/1", "consume/t/g/1?offset=earliest"} {
			if got := f.expect(200, "GET", "/broker/"+path, ""); got["resets"] != nil {
				t.Errorf("%s: %v", path, got)
			}
		}
	})
}

func TestAPartitionThatAGroupHasNeverReadIsOnlyANotice(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	f.put(1, numbered(0, 10)...)
	f.expect(200, "POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":0}`)
	f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":4}`)
	f.awaitProblems("group_unread", 1.0)
	f.answersWith("GET /admin/problems", 200, `"healthy":true`)
	if got := f.metric("ayder_group_last_loss_timestamp_seconds"); len(got) != 0 {
		t.Error("the alert would fire:", got)
	}
	f.join("g", "a", "t")
	f.awaitProblems("group_loss", 1.0)
}

func TestDeletedJobsAreALoss(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		f.put(1, numbered(0, 10)...)
		f.expect(200, "POST", "/broker/queues/t/mail/take", "")
		f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":4}`)
		f.expect(200, "POST", "/broker/queues/t/mail/take", "")
		f.awaitProblems("group_loss", 1.0)
		f.answersWith("GET /admin/problems", 200, "the queue group mail has lost jobs of the topic t")
		f.expect(200, "DELETE", "/broker/queues/t/mail", "")
		f.expect(200, "POST", "/broker/queues/t/mail/take", "")
		f.awaitProblems("group_loss", nil)
	})
}
