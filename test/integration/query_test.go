package integration

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// Queries and joins: the examples of the contract, on a single node and in a cluster, and streams that hold what nobody
// expects.

// wantJSON compares an answer's member with JSON; numbers by their text.
func wantJSON(t *testing.T, what string, answer []byte, member, want string) {
	t.Helper()
	var m map[string]json.RawMessage
	if err := json.Unmarshal(answer, &m); err != nil {
		t.Fatalf("%s: %v: %.300s", what, err, answer)
	}
	var got, compact bytes.Buffer
	if err := json.Compact(&got, m[member]); err != nil {
		t.Fatalf("%s: %s: %v in %.500s", what, member, err, answer)
	}
	testkit.Must(t, json.Compact(&compact, []byte(want)))
	if got.String() != compact.String() {
		t.Errorf("%s: %s is %s\nwant %s", what, member, got.Bytes(), compact.Bytes())
	}
}

// orders are the messages that the examples are about.
var orders = []string{
	`{"id":1,"country":"DE","amount":20.5,"ts":1700000000000}`,
	`{"id":2,"country":"FR","amount":11,"ts":1700000001000}`,
	`{"id":3,"country":"DE","amount":10,"ts":1700000002000}`,
	`not JSON`,
	`{"id":4,"country":"DE","amount":21,"ts":1700000050000}`,
	`{"id":5,"amount":12,"ts":"2023-11-14T22:14:20Z"}`,
	`{"id":6,"country":"FR","amount":30}`,
	`{"id":7,"country":"DE","amount":"30","ts":1700000060000}`,
}

// queryExample is the contract's.
const queryExample = `{"source":{"topic":"orders","partition":0,"group":"g1","offset":0,"limit":2000},
 "filter":[{"field":"amount","op":"gt","value":10}],
 "window":{"type":"tumbling","size_ms":60000,"ts_field":"ts"},
 "aggregate":{"group_by":["country"],"measures":[{"op":"count"},{"op":"sum","field":"amount","as":"total"}]},
 "transform":{"left_fields":["id","amount"],"emit_rows":10}}`

// mustMatchQueryExample judges the answer to it. 1700000000 s is 20 s into its minute.
func mustMatchQueryExample(t *testing.T, answer []byte) {
	t.Helper()
	wantJSON(t, "query", answer, "ok", `true`)
	wantJSON(t, "query", answer, "rows",
		`[{"id":1,"amount":20.5},{"id":2,"amount":11},{"id":4,"amount":21},{"id":5,"amount":12}]`)
	wantJSON(t, "query", answer, "aggregates", `[
		{"key":"country=DE","group":{"country":"DE"},"window_start_ms":1699999980000,"window_end_ms":1700000040000,"count":1,"total":20.5},
		{"key":"country=FR","group":{"country":"FR"},"window_start_ms":1699999980000,"window_end_ms":1700000040000,"count":1,"total":11},
		{"key":"country=null","group":{"country":null},"window_start_ms":1700000040000,"window_end_ms":1700000100000,"count":1,"total":12},
		{"key":"country=DE","group":{"country":"DE"},"window_start_ms":1700000040000,"window_end_ms":1700000100000,"count":1,"total":21}]`)
	wantJSON(t, "query", answer, "source",
		`{"topic":"orders","group":"g1","partition":0,"next_offset":8,"remaining":0,"consumed":8}`)
	wantJSON(t, "query", answer, "stats", `{"scanned":8,"matched":4,"skipped":2,`+
		`"fields":{"ts":6,"amount":7,"country":6,"id":7},"unusable":{"amount":1},`+
		firstSkipped(3, "not one JSON value")+`}`)
	wantJSON(t, "query", answer, "truncated", `false`)
}

// joinExample is the contract's.
const joinExample = `{"left": {"topic":"orders","partition":0,"group":"g","offset":0,"limit":1000,
          "decode":{"type":"avro","encoding":"binary","schema_text":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"},{\"name\":\"user_id\",\"type\":\"long\"},{\"name\":\"amount\",\"type\":\"double\"},{\"name\":\"ts\",\"type\":\"long\"}]}","apply_defaults":true}},
 "right":{"topic":"pays","partition":0,"group":"g","offset":0,"limit":1000,
          "decode":{"type":"proto","encoding":"binary","schema_text":"syntax = \"proto3\"; message Pay { int64 userId = 1; string status = 2; int64 ts = 3; }","message":"Pay",
                    "field_aliases":{"user_id":["userId"]}}},
 "on":{"left_keys":["user_id"],"right_keys":["user_id"]},
 "join":{"type":"inner"},
 "window":{"size_ms":5000,"allowed_lateness_ms":1000,"ts_field":"ts"},
 "emit":{"left_fields":["id","amount"],"right_fields":["status"],"max_rows":1000,"missing_as":"null"},
 "dedupe_once":true}`

// avroOrder is an order in Avro's binary encoding, protoPay a payment in Protobuf's.
func avroOrder(id, user int64, amount float64, ts int64) []byte {
	b := binary.AppendVarint(binary.AppendVarint(nil, id), user) // zigzag, as Avro has it
	b = binary.LittleEndian.AppendUint64(b, math.Float64bits(amount))
	return binary.AppendVarint(b, ts)
}

func protoPay(user uint64, status string, ts uint64) []byte {
	b := binary.AppendUvarint([]byte{1 << 3}, user)
	b = append(append(b, 2<<3|2, byte(len(status))), status...)
	return binary.AppendUvarint(append(b, 3<<3), ts)
}

// produceJoinExample puts the messages in, broken ones among them.
func produceJoinExample(produce func(topic string, body []byte)) {
	for _, order := range [][]byte{
		avroOrder(1, 7, 20.5, 1_000_000), avroOrder(2, 8, 11, 1_002_000), {0x02}, avroOrder(3, 7, 5, 1_003_000),
	} {
		produce("orders", order)
	}
	for _, pay := range [][]byte{
		protoPay(7, "paid", 1_001_000), protoPay(9, "paid", 1_001_500), []byte("\xff\xff\xff"),
		protoPay(7, "again", 1_003_500),
	} {
		produce("pays", pay)
	}
}

func mustMatchJoinExample(t *testing.T, answer []byte) {
	t.Helper()
	wantJSON(t, "join", answer, "ok", `true`)
	wantJSON(t, "join", answer, "rows", `[
		{"key":"7","keys":["7"],"left_ts_ms":1000000,"right_ts_ms":1001000,"left":{"id":1,"amount":20.5},"right":{"status":"paid"}},
		{"key":"7","keys":["7"],"left_ts_ms":1003000,"right_ts_ms":1003500,"left":{"id":3,"amount":5},"right":{"status":"again"}}]`)
	wantJSON(t, "join", answer, "next_offsets", `{"left":4,"right":4}`)
	answer = regexp.MustCompile(`"(left|right)_first_skipped":\{.*?"\},`).ReplaceAll(answer, nil) // the decoders' words
	wantJSON(t, "join", answer, "stats", `{"left_scanned":4,"right_scanned":4,"left_skipped":1,"right_skipped":1,"rows":2,
		"outer_left":0,"outer_right":0,"late_left":0,"late_right":0,"left_fields":{"user_id":3,"ts":3,"id":3,"amount":3},
		"right_fields":{"user_id":3,"ts":3,"status":3},"watermark_ms":1002000,"dedupe_once":true}`)
	wantJSON(t, "join", answer, "truncated", `false`)
}

func TestJoinExample(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--partitions=1"}})
	produceJoinExample(func(topic string, body []byte) { s.c.MustProduce(t, topic, 0, body) })
	mustMatchJoinExample(t, s.must("POST", "/broker/join", joinExample).Body)
	outer := strings.NewReplacer(`"inner"`, `"full"`, `"missing_as":"null"`, `"missing_as":"empty"`)
	stats := s.joinStats(outer.Replace(joinExample))
	if stats["outer_left"] != 1.0 || stats["outer_right"] != 1.0 || stats["rows"] != 4.0 {
		t.Error(stats)
	}
	r := s.do("POST", "/broker/join", []byte(strings.Replace(joinExample, `"inner"`, `"cross"`, 1)))
	if r.Status != 400 || r.ErrorCode() != "bad_query" {
		t.Error(&r)
	}
}

func (s *single) joinStats(request string) map[string]any {
	s.t.Helper()
	var m struct{ Stats map[string]any }
	testkit.Must(s.t, json.Unmarshal(s.must("POST", "/broker/join", request).Body, &m))
	return m.Stats
}

// mustAnswerEverywhere asks every node: the leader answers for all that was acknowledged, a follower for what it has
// and says so.
func mustAnswerEverywhere(
	t *testing.T, g *servertest.Cluster, path, request string, match func(*testing.T, []byte),
) {
	t.Helper()
	var answers [][]byte
	g.Steadily(func(leader *cluster.Node) error {
		answers = nil
		for _, n := range g.Nodes {
			testkit.Eventually(t, n.ID+" has the messages", func() bool {
				s, err := g.Status(leader)
				f, errF := g.Status(n)
				return err == nil && errF == nil && f.Applied >= s.Applied
			})
			r, err := g.Ask(n, "POST", path, []byte(request))
			if err != nil || r.Status != 200 ||
				(n != leader && !strings.Contains(string(r.Body), `"role":"follower"`)) {
				return fmt.Errorf("%s: %s, %v", n.ID, r.String(), err)
			}
			answers = append(answers, r.Body)
			r, err = g.Ask(n, "POST", path+"?consistency=leader", []byte(request))
			if err != nil || (r.Status != 307 && n != leader) {
				return fmt.Errorf("%s for the leader: %s, %v", n.ID, r.String(), err)
			}
		}
		return nil
	})
	for _, answer := range answers {
		match(t, answer)
	}
}

func TestQueriesAndJoinsInACluster(t *testing.T) {
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{Env: []string{cluster.Redirecting}})
	for _, topic := range []string{"orders", "pays"} {
		g.Do("POST", "/broker/topics", []byte(`{"name":"`+topic+`","partitions":2}`))
	}
	for _, order := range orders {
		g.Produce("orders", 0, []byte(order))
	}
	mustAnswerEverywhere(t, g, "/broker/query", queryExample, mustMatchQueryExample)
	g.Do("DELETE", "/broker/topics/orders", nil)
	g.Do("POST", "/broker/topics", []byte(`{"name":"orders","partitions":1}`))
	produceJoinExample(func(topic string, body []byte) { g.Produce(topic, 0, body) })
	mustAnswerEverywhere(t, g, "/broker/join", joinExample, mustMatchJoinExample)
}

func TestSchemasInACluster(t *testing.T) {
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{Env: []string{cluster.Redirecting}})
	g.Steadily(func(leader *cluster.Node) error {
		for _, n := range g.Others(leader) {
			r, err := g.Ask(n, "POST", "/broker/schemas", []byte(`{"type":"avro","schema_text":"\"long\""}`))
			if err != nil || r.Status != 307 {
				return fmt.Errorf("%s: %s, %v", n.ID, r.String(), err)
			}
		}
		return nil
	})
	g.MustDo("POST", "/broker/schemas", `{"type":"avro","schema_text":"\"long\""}`)
	for _, n := range g.Nodes {
		testkit.Eventually(t, "the node has the schema", func() bool {
			r, err := g.Ask(n, "GET", "/broker/schemas/1", nil)
			return err == nil && r.Status == 200 && strings.Contains(string(r.Body), `"schema_text":"\"long\""`)
		})
	}
}

func TestSchemasKeepTheirIDsAfterACrash(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	register := func(name string, status, id int) {
		t.Helper()
		r := s.must("POST", "/broker/schemas", `{"type":"avro","schema_text":"\"`+name+`\""}`)
		if r.Status != status || !strings.Contains(string(r.Body), fmt.Sprintf(`"id":%d`, id)) {
			t.Fatal(&r)
		}
	}
	register("long", 201, 1)
	register("string", 201, 2)
	s.crash()
	register("string", 200, 2)
}

// Broken messages of all kinds lie among good ones: none stops a query or a join, and all are counted.
func TestPoisonedStream(t *testing.T) {
	t.Parallel()
	var o servertest.Options
	if testkit.Long() {
		o.Args = []string{"--segment-bytes=64MiB", "--body-bytes=16MiB"}
	}
	s := startSingle(t, o)
	pad := strings.Repeat("x", testkit.BriefOrLong(1_000_000, 10<<20))
	bad := []string{
		``, ` `, `{`, `{"n":1`, `{"n":1}}`, `{"n":01}`, `{n:1}`, "\x00\x00\x00\x00\x07\x02", "\xff\xfe{\"n\":1}", `nul`,
		strings.Repeat(`{"a":`, 20_000) + `1` + strings.Repeat(`}`, 20_000),
		strings.Repeat("[", 1_000_000), `{"n":1,"pad":"` + pad,
	}
	n := len(bad)
	for _, message := range bad {
		s.c.MustProduce(t, "p", 0, []byte(message))
		s.c.MustProduce(t, "p", 0, []byte(`{"n":1}`))
	}
	// These are large and deep, and nothing is wrong with them.
	s.c.MustProduce(t, "p", 0, []byte(`{"n":1,"pad":"`+pad+`"}`))
	s.c.MustProduce(t, "p", 0, []byte(strings.Repeat(`[`, 9_999)+strings.Repeat(`]`, 9_999)))
	r := s.must("POST", "/broker/query",
		`{"source":{"topic":"p","partition":0},"aggregate":{"measures":[{"op":"count"},{"op":"sum","field":"n"}]}}`)
	wantJSON(t, "poison", r.Body, "aggregates", fmt.Sprintf(`[{"key":"","group":{},"count":%d,"sum_n":%d}]`, n+2, n+1))
	wantJSON(t, "poison", r.Body, "stats", fmt.Sprintf(`{"scanned":%d,"matched":%d,"skipped":%d,"fields":{"n":%d},%s}`,
		2*n+2, n+2, n, n+1, firstSkipped(0, "not one JSON value")))
	r = s.must("POST", "/broker/query",
		`{"source":{"topic":"p","partition":0,"decode":{"type":"avro","encoding":"confluent"}}}`)
	wantJSON(t, "of no schema", r.Body, "stats", fmt.Sprintf(`{"scanned":%d,"matched":0,"skipped":%d,%s}`,
		2*n+2, 2*n+2, firstSkipped(0, "it has no Confluent header: a zero byte and a schema id")))
	stats := s.joinStats(`{"left":{"topic":"p","partition":0},"right":{"topic":"p","partition":0},` +
		`"on":{"left_key":"n","right_key":"n"},"emit":{"left_fields":["n"],"right_fields":["n"]},"dedupe_once":true}`)
	if stats["rows"] != float64(n+1) || stats["left_skipped"] != float64(n) || stats["right_skipped"] != float64(n) {
		t.Errorf("join: %v", stats)
	}
	s.c.MustProduce(t, "p", 0, []byte("still there"))
}

func TestClientQueries(t *testing.T) {
	u := newTypist(t)
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		testkit.Must(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	u.pipe("", "topic create orders --partitions 1")
	clitest.Must(t, u.addr, strings.Join(orders, "\n")+"\n", "produce", "orders", "--partition", "0")
	mustMatchQueryExample(t, []byte(clitest.Must(t, u.addr, "", "query", file("q.json", queryExample))))
	mustMatchQueryExample(t, []byte(u.pipe(queryExample, "query - --timeout 20s")))
	join := `{"left":{"topic":"orders"},"right":{"topic":"orders"},` +
		`"on":{"left_key":"id","right_key":"id"},"dedupe_once":true}`
	if out := u.pipe(join, "join -"); !strings.Contains(out, `"rows":7`) {
		t.Errorf("join: %s", out)
	}
	avro, proto := `{"type":"record","name":"R","fields":[]}`, `syntax = "proto3"; message M {}`
	for _, path := range []string{file("r.avsc", avro), file("m.proto", proto), file("r.avsc", avro)} {
		clitest.Must(t, u.addr, "", "schema", "add", path)
	}
	if out := u.pipe("", "schema list"); strings.Count(out, "\n") != 3 {
		t.Errorf("list: %s", out)
	}
	for id, want := range map[string]string{"1": avro, "2": proto} {
		if out := clitest.Must(t, u.addr, "", "schema", "get", id); out != want {
			t.Errorf("schema %s: %s", id, out)
		}
	}
	u.pipe("", "topic create rows --partitions 1")
	clitest.Must(t, u.addr, `{"name":"large","query":{"source":{"topic":"orders"},`+
		`"filter":[{"field":"amount","op":"gt","value":20}],"transform":{"left_fields":["id"]}},"into":"rows"}`,
		"pipeline", "create", "-")
	testkit.Eventually(t, "the pipeline has come to the end", func() bool {
		return strings.Contains(u.pipe("", "pipeline describe large"), `"rows":3`)
	})
	if out := u.pipe("", "consume rows"); out != `{"id":1}`+"\n"+`{"id":4}`+"\n"+`{"id":6}`+"\n" {
		t.Errorf("the pipeline wrote %s", out)
	}
	if out := u.pipe("", "pipeline list"); !strings.Contains(out, `"large"`) {
		t.Errorf("list: %s", out)
	}
	u.pipe("", "pipeline delete large")
	for _, c := range []struct {
		code  int
		input string
		args  []string
	}{
		{4, "", []string{"schema", "get", "9"}},
		{4, "", []string{"pipeline", "describe", "large"}},
		{2, "", []string{"schema", "get", "x"}},
		{1, "nonsense", []string{"schema", "add", "-", "--type", "avro"}},
		{2, "nonsense", []string{"schema", "add", "-", "--type", "xml"}},
		{1, "{}", []string{"query", "-"}},
		{4, `{"source":{"topic":"none"}}`, []string{"query", "-"}},
		{2, "", []string{"query", filepath.Join(dir, "none")}},
	} {
		if out, code := clitest.Run(t, u.addr, c.input, c.args...); code != c.code {
			t.Errorf("ayder %v: exit status %d: %s", c.args, code, out)
		}
	}
}

// firstSkipped is the member of stats for a message of partition 0 that does not decode.
func firstSkipped(offset int, why string) string {
	const member = `"first_skipped":{"partition":0,"offset":%d,"reason":"cannot decode the message: %s"}`
	return fmt.Sprintf(member, offset, why)
}
