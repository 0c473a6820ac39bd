package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestCommandsThroughTheWrongCluster(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(key, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600))
	r := servertest.StartRouted(t, 1, "a. a\nb. b", servertest.Options{Args: []string{"--signing-key-file=" + key}})
	expect := func(code int, line, input string, parts ...string) {
		t.Helper()
		args := strings.Fields(line)
		var out testkit.Output
		got := cli.Run(t.Context(), args, func(name string) string {
			return map[string]string{"AYDER_SERVER": r.Clusters["b"].Addrs()[0]}[name]
		}, cli.Streams{In: strings.NewReader(input), Out: &out, Err: &out})
		text := strings.Join(strings.Fields(out.String()), " ")
		for _, part := range parts {
			if got != code || !strings.Contains(text, part) {
				t.Errorf("ayder %s: exit status %d, want %d and %q: %s", line, got, code, part, text)
			}
		}
	}
	const query = `{"source":{"topic":"a.t"}}`
	for _, step := range [][3]string{ // a command, its input, and a part of its output
		{"routes", "", "a. a b. b NAME STATE LEADER REASON a ok"},
		{"routes --cluster a -o json", "", `"cluster":"a","hash"`},
		{"topic create a.t --partitions 1"},
		{"topic create b.t"},
		{"produce a.t", `{"n":1}`},
		{"produce a.t --format csv --resume first", "n\n2\n"},
		{"produce a.t --format csv --resume first", "n\n2\n3\n"},
		{"produce a.new --key-separator =", "k=v"},
		{"consume a.t -q --group a.g --commit", "", `{"n":1} {"n":2} {"n":3}`},
		{"consume a.t --group any --join --limit 1", "", `{"n":1}`},
		{"consume a.t -f --offset=-1 --limit 1", "", `{"n":3}`},
		{"search a.t 2", "", `{"n":2}`},
		{"query -", query, `"n":3`},
		{"join -", `{"left":{"topic":"a.t"},"right":{"topic":"a.t"},"on":{"left_key":"n","right_key":"n"},
			"window":{"size_ms":60000}}`, `"n":3`},
		{"group reset any a.t --to earliest"},
		{"group commit any a.t 0 2"},
		{"group describe a.g", "", `"committed_offset":3`},
		{"group describe any --cluster a", "", `"committed_offset":2`},
		{"group list --all-clusters -o table", "", "any empty 0 1 1 0 a.t a"},
		{"group delete any --cluster a"},
		{"queue set a.t q --max-attempts 2"},
		{"queue take a.t q --limit 1", "", "receipt"},
		{"queue jobs a.t q", "", "offset"},
		{"queue work a.t q --idle 100ms -- true"},
		{"queue list --all-clusters", "", `"cluster":"a"`},
		{"push set a.t q --remote main --paused"},
		{"push describe a.t q", "", "paused"},
		{"push delete a.t q"},
		{"queue redrive a.t q"},
		{"queue delete a.t q"},
		{"kv put a.n k v"},
		{"atomic", `{"ops":[{"put":{"namespace":"a.n","key":"k","value":"changed"}}]}`},
		{"kv get a.n k", "", "changed"},
		{"kv list a.n", "", "k"},
		{"kv delete a.n k"},
		{"stream create a.s/1"},
		{"stream append a.s/1 hello"},
		{"stream close a.s/1"},
		{"stream read a.s/1 -f", "", "hello"},
		{"stream list a. --all-clusters", "", `"cluster":"a"`},
		{"stream delete a.s/1"},
		{"ticket /v1/stream/a.s/1"},
		{"schema add - --type avro --cluster a", `{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}`},
		{"schema list --cluster a", "", "avro"},
		{"pipeline create -", `{"name":"a.p","query":` + query + `,"into":"a.out"}`},
		{"pipeline describe a.p", "", "a.out"},
		{"pipeline list --all-clusters", "", `"cluster":"a"`},
		{"pipeline pause a.p", "", `"paused":true`},
		{"pipeline replace a.p - --discard-windows", `{"query":` + query + `,"into":"a.out"}`, `"revision":1`},
		{"pipeline resume a.p", "", `"paused":false`},
		{"pipeline delete a.p"},
		{"schedule set a.s @yearly a.t"},
		{"schedule pause a.s"},
		{"schedule set any @yearly a.t --cluster a"},
		{"schedule resume any --cluster a"},
		{"schedule list --all-clusters", "", `"count":2`},
		{"link set a.l b --pull b.t --into a.copy"},
		{"link pause a.l"},
		{"link resume a.l"},
		{"link list --all-clusters", "", `"cluster":"a"`},
		{"runner list --all-clusters", "", `"cluster":"a"`},
		{"link delete a.l"},
		{"schedule delete a.s"},
		{"schedule delete any --cluster a"}, // or it would fail without its topic, and the status with it
		{"topic grow a.t 2"},
		{"topic retention a.t --ttl 1d"},
		{"topic compact a.new"},
		{"topic delete-before a.t 0 1"},
		{"topic describe a.t", "", "2 partitions, ttl_ms 86400000"},
		{"topic list --cluster a", "", "a.t 2"},
		{"topic delete a.t"},
		{"bench --prefix a. --duration 1m --max-bytes 1KB --writers 2"},
		{"health --cluster a"},
		{"cluster wait-ready --cluster a"},
		{"cluster status --cluster a --timeout 1m", "", "leader"},
		{"backup --cluster a " + t.TempDir()},
		{"erase --cluster a"},
	} {
		expect(0, step[0], step[1], step[2])
	}
	for name, topic := range map[string]string{"a": "a.new", "b": "b.t"} {
		const each = 550 // together more than a page
		c := testkit.Connect(t, r.Clusters[name].Leader().Addr())
		c.MustDoMany(t, each, "PUT", func(i int) (string, string) {
			return fmt.Sprintf("/v1/stream/%s.s/%d", name, i), ""
		})
		c.MustDoMany(t, each, "POST", func(i int) (string, string) {
			return "/broker/commit", fmt.Sprintf(`{"topic":%q,"group":"g%d","partition":0,"offset":0}`, topic, i)
		})
	}
	expect(0, "stream list --all-clusters", "", `"count":1100`)
	expect(0, "group list --all-clusters", "", `"count":1100`)
	expect(4, "cluster remove n9 --cluster a", "", "unknown_node")
	expect(4, "group describe any", "", "cluster main was asked")
	for kind := range strings.FieldsSeq("topic group queue stream pipeline schedule link push runner schema") {
		expect(0, kind+" list", "", "this is only cluster b")
	}
	expect(0, "group delete any", "", "this is only cluster main")
	for _, missing := range []string{"group describe", "pipeline describe", "schedule delete", "link describe"} {
		expect(4, missing+" b.none", "", "cluster b was asked")
	}
	expect(4, "schema get 1", "", "cluster b was asked")
	expect(1, "topic describe b.t --cluster a", "", "two_clusters")
	expect(1, "topic list --cluster c", "", "unknown_cluster")
	expect(1, "health --cluster c", "", `no cluster "c"`)
	expect(2, "topic list --cluster a --all-clusters", "", "exclusive")

	r.Clusters["a"].Crash(r.Clusters["a"].Nodes...)
	expect(1, "routes", "", "a unreachable", "b ok")
	expect(1, "health --cluster a", "", "cannot reach")
	expect(1, "topic list --all-clusters", "", "BYTES CLUSTER b.t", "lacks cluster a")
	expect(1, "group list --all-clusters", "", `"unreachable":[{"cluster":"a"`)
}
