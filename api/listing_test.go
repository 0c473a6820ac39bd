package api

import (
	"fmt"
	"strings"
	"testing"
)

// listed asks for a list, and tells some members of each item and the total.
func (f *fixture) listed(path, list string, members ...string) string {
	f.t.Helper()
	m := f.expect(200, "GET", path, "")
	var words []string
	for _, item := range m[list].([]any) {
		for _, name := range members {
			words = append(words, fmt.Sprint(at(item, name)))
		}
	}
	return fmt.Sprint(strings.Join(words, " "), " of ", m["total"])
}

func TestListsAreSearchedAndSorted(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		for i, name := range []string{"b-Log", "a-log", "c", "d-log"} {
			f.createTopic(name, 2)
			f.produceTo(name, 0, numbered(0, 1+i)...)
			f.produceTo(name, 1, numbered(0, 10)...)
			f.call("POST", "/broker/commit",
				fmt.Sprintf(`{"topic":%q,"group":"g%d","partition":0,"offset":1}`, name, i))
		}
		for query, want := range map[string]string{
			"search=LOG": "a-log b-Log d-log of 3", "sort=-messages&limit=2&offset=1": "c a-log of 4",
			"sort=-name&limit=1": "d-log of 4", "sort=-partitions&limit=1": "a-log of 4", "offset=9": " of 4",
			"offset=9223372036854775807": " of 4",
		} {
			if got := f.listed("/broker/topics?"+query, "topics", "topic"); got != want {
				t.Errorf("topics?%s: %s, want %s", query, got, want)
			}
		}
		for query, want := range map[string]string{
			"sort=-lag&limit=2": "g3 13 g2 12 of 4", "sort=-lag&limit=1&whole_topics=1": "g3 13 of 4",
			"topic=c": "g2 12 of <nil>", "search=1": "g1 11 of 1", "limit=1": "g0 10 of <nil>",
		} {
			if got := f.listed("/broker/groups?"+query, "groups", "group", "lag"); got != want {
				t.Errorf("groups?%s: %s, want %s", query, got, want)
			}
		}
		got := f.listed("/broker/groups/g1?whole_topics=1", "partitions", "committed_offset", "lag")
		if got != "1 1 <nil> 10 of <nil>" {
			t.Error(got)
		}
		f.refused("GET", "/broker/topics?sort=lag", "").want(t, "sort", 400, "bad_parameter", "bytes, messages")
		f.refused("GET", "/broker/groups?sort=lag&after=a", "").want(t, "after", 400, "bad_parameter", "offset")
		if _, text, _ := f.raw("GET", "/metrics?totals=1", ""); strings.Contains(string(text), "a-log") ||
			!strings.Contains(string(text), "\nayder_topics 4\n") {
			t.Errorf("the totals are %s", text)
		}
	})
}

func TestTimesAndDryRuns(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	f.putAt(0, 10, 20, 30)
	f.putAt(1, 5)
	if got := f.listed("/broker/topics/t?from_ts_ms=20", "partition_list", "offset_at_time"); got != "1 1 of <nil>" {
		t.Error(got)
	}
	f.call("POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":3}`)
	f.join("g", "a", "t")
	_, m := f.call("POST", "/broker/groups/g/reset", `{"topic":"t","to":{"ts_ms":20},"dry_run":true}`)
	wantAt(t, m, `[{"committed_offset":1,"lag":2,"partition":0},{"committed_offset":1,"lag":0,"partition":1}]`,
		"partitions")
	if got := f.listed("/broker/groups/g", "partitions", "committed_offset"); got != "3 <nil> of <nil>" {
		t.Errorf("after a dry run the group is at %s", got)
	}
	f.refused("POST", "/broker/groups/g/reset", `{"topic":"t","partition":1,"to":{"offset":2},"dry_run":true}`).
		want(t, "beyond the end", 416, "offset_out_of_range", "")
}
