package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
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

// Otherwise the next owner could begin before the offset is committed, and a retry would be fenced.
func TestCommitOfSeveralPartitionsReleasesNoneOfThem(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		const poll, commit = "/broker/groups/g/poll?member=", "/broker/groups/g/commit"
		f.create(2)
		f.put(0, "kept")
		f.put(1, "revoked")
		f.join("g", "a", "t")
		f.join("g", "b", "t")
		a := f.must("GET", poll+"a", "")
		wantPlaces(t, "revoked", a.Revoked, "t/1")
		kept := fmt.Sprintf(`{"member":"a","generation":%d,"offsets":[{"topic":"t","partition":0,"offset":1}`,
			a.Generation)
		for range 2 {
			f.expect(200, "POST", commit, kept+`,{"topic":"t","partition":1,"offset":1}]}`)
		}
		f.must("GET", poll+"a", "")
		if b := f.must("GET", poll+"b", ""); len(b.Assigned) != 1 || len(b.Messages) != 0 {
			t.Errorf("%+v", b)
		}
	})
}

func TestCommitOfTheLargestTopic(t *testing.T) {
	f, topic := newFixture(t, "auto"), strings.Repeat("t", 40)
	f.createTopic(topic, 1024)
	var offsets []string
	for p := range 1024 {
		offsets = append(offsets, fmt.Sprintf(`{"topic":%q,"partition":%d,"offset":0}`, topic, p))
	}
	f.expect(200, "POST", "/broker/groups/g/commit", `{"offsets":[`+strings.Join(offsets, ",")+`]}`)
}

func TestALingerIsWaitedForAndNotTimed(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		const linger = 50 * time.Millisecond
		f.create(2)
		offset := 0
		for path, body := range map[string]string{
			"/broker/commit":          `{"group":"g","topic":"t","partition":1,"offset":%d}`,
			"/broker/groups/g/commit": `{"offsets":[{"topic":"t","partition":1,"offset":%d}]}`,
		} {
			testkit.Eventually(t, path+" to take longer than its linger, and be timed as shorter", func() bool {
				f.put(1, "a")
				offset++
				began := time.Now()
				_, _, header := f.raw("POST", path+"?linger_ms=50", fmt.Sprintf(body, offset))
				took, timed := time.Since(began), time.Duration(0)
				f.answersWith("GET /broker/consume/t/g/1", 200, fmt.Sprint(`"committed_offset":`, offset))
				for stage := range strings.SplitSeq(header.Get("Server-Timing"), ",") {
					_, ms, _ := strings.Cut(stage, ";dur=")
					d, err := time.ParseDuration(ms + "ms")
					testkit.Must(t, err)
					timed += d
				}
				return timed < linger && linger <= took
			})
		}
	})
}
