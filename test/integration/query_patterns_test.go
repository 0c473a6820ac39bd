package integration

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// evaluated has what queries, joins and searches answer.
type evaluated struct {
	Rows     []json.RawMessage
	Messages []struct{ Topic, Value string }
	Source   struct {
		Next json.RawMessage `json:"next_offsets"`
	}
	ResumeAt  struct{ Left, Right json.RawMessage } `json:"resume_offsets"`
	From      json.RawMessage                       `json:"from_offsets"`
	To        json.RawMessage                       `json:"to_offsets"`
	Resume    string
	Truncated bool
}

func (p patternTest) evaluate(what, format string, args ...any) (e evaluated) {
	p.Helper()
	text := p.do("POST /broker/"+what+" "+fmt.Sprintf(format, args...), `{"ok":true`)
	testkit.Must(p, json.Unmarshal([]byte(text), &e))
	return e
}

func (p patternTest) wantSame(what string, got, want []string) {
	p.Helper()
	slices.Sort(got)
	slices.Sort(want)
	if len(want) == 0 || !slices.Equal(got, want) {
		p.Errorf("%s gives %d: %.500s\nwant %d: %.500s", what, len(got), fmt.Sprint(got), len(want), fmt.Sprint(want))
	}
}

func TestPagesOfAPatternHaveEachMessageOnce(t *testing.T) {
	p, _ := startPatternTest(t)
	rng := rand.New(rand.NewPCG(1, 2))
	for i, settings := range []string{`"partitions":1`, `"partitions":3`, `"partitions":2,"mode":"rocket"`} {
		p.do(fmt.Sprintf(`POST /broker/topics {"name":"o.%d",%s}`, i, settings), "!error")
	}
	p.do(`POST /broker/topics {"name":"o.empty"}`, "!error")
	p.put("other", `{"n":0}`)
	var rows, found, joined []string
	for n := range 150 {
		topic, ms := fmt.Sprint("o.", rng.IntN(3)), 1000+10*n+rng.IntN(100)
		p.do(fmt.Sprintf(`POST /broker/topics/%s/produce?ts_ms=%d&key=%d {"n":%d}`, topic, ms, n, n), "!error")
		p.do(fmt.Sprintf(`POST /broker/topics/r.%d/produce?ts_ms=%d {"n":%d}`, n%2, ms, n), "!error")
		if ms >= 1200 && ms < 2300 {
			rows = append(rows, fmt.Sprintf(`{"n":%d,"t":%q}`, n, topic))
			found = append(found, fmt.Sprintf(`%s {"n":%d}`, topic, n))
			joined = append(joined, fmt.Sprintf(`"left":{"n":%d,"t":%q},"right":{"n":%d}}`, n, topic, n))
		}
	}
	const source = `"pattern":"o.*","topic_field":"t","from_ts_ms":1200,"to_ts_ms":2300`

	var got []string
	for e := (evaluated{Truncated: true}); e.Truncated; {
		e = p.evaluate("query", `{"source":{%s,"offsets":%s},"transform":{"emit_rows":7}}`,
			source, orNull(e.Source.Next))
		for _, row := range e.Rows {
			got = append(got, string(row))
		}
	}
	p.wantSame("a query", got, rows)

	for _, order := range []string{"newest", "oldest"} {
		got = nil
		for e := (evaluated{Truncated: true}); e.Truncated; {
			name, offsets := "to_offsets", e.From
			if order == "oldest" {
				name, offsets = "from_offsets", e.To
			}
			e = p.evaluate("search", `{%s,"order":%q,"limit":7,%q:%s}`, source, order, name, orNull(offsets))
			for _, m := range e.Messages {
				got = append(got, m.Topic+" "+m.Value)
			}
		}
		p.wantSame("a search for the "+order, got, found)
	}

	got = nil
	for e := (evaluated{Truncated: true}); e.Truncated; {
		e = p.evaluate("join", `{"left":{%s,"offsets":%s},"right":{"pattern":"r.*","offsets":%s},`+
			`"emit":{"max_rows":7},"on":{"left_key":"n","right_key":"n"},"window":{"size_ms":5,"allowed_lateness_ms":200}}`,
			source, orNull(e.ResumeAt.Left), orNull(e.ResumeAt.Right))
		if e.Truncated && e.Resume != "exact" {
			t.Fatalf("the next page is %s", e.Resume)
		}
		for _, row := range e.Rows {
			got = append(got, string(row[strings.Index(string(row), `"left":`):]))
		}
	}
	p.wantSame("a join", got, joined)
}

func orNull(offsets json.RawMessage) []byte {
	if offsets == nil {
		return []byte("null")
	}
	return offsets
}

func TestQueriesOfPatternsFollowRights(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	tokens := "dev\nviewer@view/o.,group=own\neu@read/o.eu.,read=o.us.shared\n"
	testkit.Must(t, os.WriteFile(file, []byte(tokens), 0o600))
	p, _ := startPatternTest(t, "--bearer-tokens-file="+file)
	eu, viewer := patternTest{t, p.addr, "eu"}, patternTest{t, p.addr, "viewer"}
	for _, topic := range []string{"o.eu.1", "o.eu.1.q.dead", "o.us.shared"} {
		p.put(topic, `{"n":1}`)
	}
	requests := []string{
		`query {"source":{"pattern":"GLOB","topic_field":"t","offsets":{"o.us.secret/7":9}}}`,
		`search {"pattern":"GLOB","to_offsets":{"o.us.secret/7":9}}`,
		`join {"left":{"pattern":"GLOB"},"right":{"pattern":"GLOB"},"on":{"left_key":"n","right_key":"n"}}`,
	}
	ask := func(p patternTest, request, glob string, texts ...string) string {
		return p.do("POST /broker/"+strings.ReplaceAll(request, "GLOB", glob), texts...)
	}
	before := map[string]string{}
	for _, r := range requests {
		before[r] = ask(eu, r, "*", "o.eu.1", "shared", "!dead")
	}
	p.put("o.us.secret", `{"n":1}`)
	for _, r := range requests {
		if now := ask(eu, r, "*"); now != before[r] {
			t.Errorf("another tenant's topic has changed\n%s into\n%s", before[r], now)
		}
		ask(eu, r, "o.us.sec*", "forbidden")
		ask(p, r, "*.dead", "bad_topic")
	}
	ask(p, requests[0], "*", "unknown_partition")
	ask(p, requests[1], "*", "unknown_partition")
	viewer.do(`POST /broker/query {"source":{"pattern":"*"}}`, "secret")
	viewer.do(`POST /broker/query {"source":{"pattern":"*","group":"own"}}`, "secret")
	viewer.do(`POST /broker/query {"source":{"pattern":"*","group":"g"}}`, "forbidden")
}

func TestWhereAPatternBegins(t *testing.T) {
	p, _ := startPatternTest(t)
	const query = `POST /broker/query {"source":{"pattern":"o.*"`
	p.do(query+`}}`, `"rows":[]`, `"topic":null,"pattern":"o.*","topics":0`, `"next_offsets":{}`)
	p.do(`POST /broker/search {"pattern":"o.*"}`, `"count":0,"topics":0,"from_offsets":{}`)
	p.do(`POST /broker/join {"left":{"pattern":"o.*"},"right":{"pattern":"o.*"},"on":{"left_key":"n","right_key":"n"}}`,
		`"next_offsets":{"left":{},"right":{}}`)
	p.put("o.a", "1\n2")
	p.put("o.b", "3")
	p.do("POST /broker/topics/o.b/produce {", "!error")
	p.put("o.b", "4")
	p.do(query+`}}`, `[1,2,3,4]`, `"first_skipped":{"topic":"o.b","partition":0,"offset":1`)
	p.do(query+`,"limit":3}}`, `"next_offsets":{"o.a/0":2,"o.b/0":1},"remaining":2`)
	p.do(`POST /broker/commit {"topic":"o.b","group":"g","partition":0,"offset":2}`, "!error")
	p.do(query+`,"group":"g"}}`, `[1,2,4]`)
	p.do(query+`,"group":"g","offsets":{"o.a/0":1,"o.deleted/0":5}}}`, `[2,4]`, "!deleted")
	p.do(`POST /broker/search {"pattern":"o.*","topic_field":"t","filter":[{"field":"t","op":"eq","value":"o.b"}]}`,
		`"count":3`, `{"offset":1,"topic":"o.b","partition":0`)
	p.do(`POST /broker/delete-before {"topic":"o.a","partition":0,"before_offset":1}`, "!error")
	for members, want := range map[string]string{
		`"offsets":{"o.a/0":0}`:           `o.a/0: The offset is below`,
		`"offsets":{"o.a/0":3}`:           `o.a/0: The offset is past`,
		`"offsets":{"o.a/1":0}`:           "unknown_partition",
		`"offsets":{"0":0}`:               "want a name like",
		`"offsets":{"o.a/00":0}`:          "want a name like",
		`"offsets":{"other/0":0}`:         "does not match",
		`"topic":"o.a"`:                   "cannot be combined with topic",
		`"partition":0`:                   "omit partition",
		`"offset":0`:                      "a single offset",
		`"to_offset":1`:                   "a single offset",
		`"topic_field":"a.b"`:             "without dots",
		`"start":"latest"`:                "only to pipelines",
		`"start":"now"`:                   "want earliest or latest",
		`"start":"latest","group":"g"`:    "cannot be combined",
		`"from_ts_ms":2,"to_ts_ms":1`:     "is before from_ts_ms",
		`"allowed_lateness_ms":1`:         "only with to_ts_ms",
		`"to_ts_ms":0`:                    `"rows":[]`,
		`"to_ts_ms":18446744073709551614`: `[2,3,4]`,
	} {
		p.do(query+","+members+"}}", want)
	}
}

func TestRowsOfEveryFormatNameTheirTopic(t *testing.T) {
	p, _ := startPatternTest(t)
	for topic, c := range map[string]struct{ decode, value string }{
		"avro": {`"avro","schema_text":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[` +
			`{\"name\":\"t\",\"type\":\"long\"},{\"name\":\"n\",\"type\":\"long\"}]}"`, "\x02\x04"},
		"proto": {
			`"proto","schema_text":"syntax = \"proto3\"; message R { int32 t = 1; int32 n = 2; }"`,
			"\x08\x01\x10\x02",
		},
	} {
		p.do("POST /broker/topics/"+topic+"/produce "+c.value, "!error")
		p.do(fmt.Sprintf(`POST /broker/query {"source":{"topic":%q,"topic_field":"t","decode":{"type":%s}},`+
			`"filter":[{"field":"t","op":"eq","value":%[1]q}]}`, topic, c.decode), `"rows":[{"n":2,"t":"`+topic+`"}]`)
	}
}

func TestATimeRangeEndsEarlyOnlyIfItsSourceAllowsIt(t *testing.T) {
	p, s := startPatternTest(t)
	stamp := func(lines string) string {
		p.put("t", lines)
		_, rest, _ := strings.Cut(p.do(`POST /broker/search {"topic":"t","limit":1}`), `"ts_ms":`)
		s.Pass(2 * time.Minute)
		return rest[:strings.Index(rest, ",")]
	}
	stamp("0")
	from := stamp("1")
	p.do("POST /broker/topics/t/produce-ndjson?ts_ms=4000000000000 "+strings.Repeat("0\n", 100), "!error")
	stamp("2")
	to := stamp("0")
	stamp(strings.Repeat("0\n", 100))
	p.do("POST /broker/topics/t/produce?ts_ms="+from+" 3", "!error")
	query := fmt.Sprintf(`POST /broker/query {"source":{"topic":"t","from_ts_ms":%s,"to_ts_ms":%s`, from, to)
	p.do(query+`}}`, `"rows":[1,2,3]`, `"scanned":3`, `"truncated":false`)
	p.do(query+`,"allowed_lateness_ms":"1m"}}`, `"rows":[1,2]`)
	p.do(query+`,"allowed_lateness_ms":"1h"}}`, `"rows":[1,2,3]`)
	date := func(ms string) string {
		n, err := strconv.ParseInt(ms, 10, 64)
		testkit.Must(t, err)
		return time.UnixMilli(n).UTC().Format(time.RFC3339Nano)
	}
	said, _ := clitest.Run(t, p.addr, "",
		"search", "--pattern", "*", "--since", date(from), "--before", date(to), "--format=%t=%s,")
	p.has(said, "t=3,t=2,t=1,", "!=0")
	said, _ = clitest.Run(t, p.addr, "",
		"search", "t", "--since", date(from), "--before", date(to), "--allowed-lateness", "1m", "--format=%t=%s,")
	p.has(said, "t=2,t=1,", "!=3")
}

func TestQueriesOfPatternsAreRoutedToOneCluster(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "o.far. far", servertest.Options{})
	p := patternTest{t, r.Clusters["main"].Addrs()[0], "dev"}
	p.put("o.far.1", `{"n":1}`)
	p.put("near", `{"n":1}`)
	const join = `POST /broker/join {"on":{"left_key":"n","right_key":"n"},"left":{"pattern":"o.far.*"},"right":`
	p.do(`POST /broker/query {"source":{"pattern":"o.far.*"}}`, `"o.far.1/0":1`)
	p.do(`POST /broker/search {"pattern":"o.far.*"}`, `"topic":"o.far.1"`)
	p.do(join+`{"pattern":"o.far.1*"}}`, `"rows":1`)
	p.do(`POST /broker/query {"source":{"pattern":"o.*"}}`, "spans the clusters")
	p.do(`POST /broker/search {"pattern":"o.*"}`, "spans the clusters")
	p.do(join+`{"pattern":"near*"}}`, "belongs to cluster")
	p.do(join+`{"topic":"near"}}`, "belongs to cluster")
}

func TestAFollowerLeavesToTheLeaderWhatItCannotKnow(t *testing.T) {
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{Env: []string{cluster.Redirecting}})
	g.MustDo("POST", "/broker/topics", `{"name":"o.sealed","partitions":1}`)
	g.MustDo("POST", "/broker/topics", `{"name":"o.rocket","partitions":1,"mode":"rocket"}`)
	g.Steadily(func(leader *cluster.Node) error {
		for source, want := range map[string]int{
			`"o.s*","offsets":{"o.sealed/0":0}`: 200, `"o.*"`: 307, `"o.s*","offsets":{"o.soon/0":1}`: 307,
		} {
			body := []byte(`{"source":{"pattern":` + source + `}}`)
			testkit.Eventually(t, "the follower has the topics", func() bool {
				r, err := g.Ask(g.Others(leader)[0], "GET", "/broker/topics/o.rocket", nil)
				return err == nil && r.Status != 404
			})
			if r, err := g.Ask(g.Others(leader)[0], "POST", "/broker/query", body); err != nil || r.Status != want {
				return fmt.Errorf("%s: %s, %v", source, r.String(), err)
			}
		}
		return nil
	})
}

// The offsets exceed the size and the number of items that a request may have otherwise.
func TestTheOffsetsOfManyPartitionsFitIntoARequest(t *testing.T) {
	testkit.Slow(t)
	p, _ := startPatternTest(t, "--body-bytes=4194304", "--segment-bytes=16777216")
	for i := range 25 {
		p.do(fmt.Sprintf(`POST /broker/topics {"name":"o.%050d","partitions":1000}`, i), "!error")
		p.do(fmt.Sprintf(`POST /broker/topics/o.%050d/produce?partition=999 %[1]d`, i), "!error")
	}
	first := p.evaluate("query", `{"source":{"pattern":"o.*","limit":20}}`)
	var offsets map[string]uint64
	testkit.Must(t, json.Unmarshal(first.Source.Next, &offsets))
	rest := p.evaluate("query", `{"source":{"pattern":"o.*","offsets":%s}}`, first.Source.Next)
	if len(rest.Rows) != 5 || len(offsets) != 25_000 {
		t.Errorf("%d rows after %d offsets", len(rest.Rows), len(offsets))
	}
	padding := strings.Repeat(" ", 1<<20)
	p.do(`POST /broker/query {"source":{"pattern":"o.*"}}`+padding, "body_too_large")
	p.do(`POST /broker/query {"source":{"topic":"t"}}`+padding, "body_too_large")
}

func TestAPatternBeyondAQuerysMemoryIsRefused(t *testing.T) {
	p, _ := startPatternTest(t, "--memory-limit=128MiB")
	for i := range 15 {
		p.do(fmt.Sprintf(`POST /broker/topics {"name":"o.%d","partitions":1000}`, i), "!error")
	}
	p.do(`POST /broker/query {"source":{"pattern":"o.*"}}`, `"topics":15`)
	p.do(`POST /broker/join {"left":{"pattern":"o.*"},"right":{"pattern":"o.*"},"on":{"left_key":"n","right_key":"n"}}`,
		"limit_reached", "15000 partitions")
}

func TestAPipelineStartsAtTheEndOrAtATime(t *testing.T) {
	p, _ := startPatternTest(t)
	p.do(`POST /broker/topics {"name":"t","partitions":1}`, "!error")
	for _, ms := range []string{"10", "30", "20"} {
		p.do("POST /broker/topics/t/produce?ts_ms="+ms+" "+ms, "!error")
	}
	for name, source := range map[string]string{
		"a": `"topic":"t","start":"latest"`, "b": `"topic":"t","from_ts_ms":25`,
		"c": `"pattern":"t*","start":"latest"`, "d": `"pattern":"t*","from_ts_ms":25`,
	} {
		p.do(fmt.Sprintf(`POST /broker/pipelines {"name":%q,"into":%[1]q,"query":{"source":{%s}}}`, name, source),
			"!error")
	}
	p.put("t", "40")
	for name, want := range map[string]string{"a": "[40]", "b": "[30,20,40]", "c": "[40]", "d": "[30,20,40]"} {
		query := `POST /broker/query {"source":{"topic":"` + name + `"}}`
		testkit.Eventually(t, "the last row", func() bool { return strings.Contains(p.do(query), "40]") })
		p.do(query, `"rows":`+want)
	}
}
