package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestCommitOfSeveralPartitions(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		const path = "/broker/groups/g/commit"
		f.create(4)
		f.expect(201, "POST", "/broker/topics", `{"name":"other"}`)
		for p := range 4 {
			f.expect(200, "POST", fmt.Sprint("/broker/topics/t/produce-ndjson?partition=", p), "1\n2\n3\n")
		}
		body := func(who string, offset int, more ...string) string {
			for p := range 4 {
				more = append(more, fmt.Sprintf(`{"topic":"t","partition":%d,"offset":%d}`, p, offset))
			}
			return `{` + who + `"offsets":[` + strings.Join(more, ",") + `]}`
		}
		want := func(offset int) {
			t.Helper()
			for p := range 4 {
				f.answersWith(fmt.Sprint("GET /broker/consume/t/g/", p), 200, fmt.Sprint(`"committed_offset":`, offset))
			}
		}
		f.expect(200, "POST", path, body("", 1))
		f.expect(200, "POST", path, body("", 0))
		member := fmt.Sprintf(`"member":"a","generation":%d,`, f.join("g", "a", "t").Generation)
		f.refuses(409, "fenced", "POST", path, body(member, 2, `{"topic":"other","partition":0,"offset":0}`))
		f.expect(404, "POST", path, body(member, 2, `{"topic":"none","partition":0,"offset":0}`))
		f.expect(400, "POST", path, body(member, 2, `{"topic":"t","offset":0}`))
		f.expect(400, "POST", path, body(`"member":"a",`, 2))
		if got := f.refused("POST", path, body(member, 4)); got.code != "offset_out_of_range" {
			t.Errorf("beyond the end: %v", got)
		}
		want(1)
		f.expect(200, "POST", path, body(member, 3))
		want(3)
	})
}
