package integration

import (
	"strings"
	"testing"

	"ayder/server/servertest"
)

func TestClientNamesPlausibleSlips(t *testing.T) {
	u := newTypist(t)
	u.pipe("false\n", "produce t --partition 0")
	u.pipe("", "topic create c")
	u.pipe("", "topic create brief")
	for command, want := range map[string]string{
		"topic lsit":                            "did you mean list?",
		"topic destroy t":                       "is followed by one of list, create,",
		"consume t --folow":                     "did you mean --follow?",
		"consume t --json":                      "did you mean -o json?",
		"consume t --partition 0 --partition 1": "only the last counts",
		"consume t --format raw -o json -q":     "--format counts",
		"consume t -o json --json-answer":       "-o json counts",
		"search t --oldest false":               "write --oldest=false",
		"consume t --limit -1":                  "cannot be negative",
		"group reset g t --to 1767000000":       "is read as an offset",
		"topic list --ca nothing -q":            "in clear text",
		"topic create small --max-bytes 100 -q": "only 100 bytes",
		"produce t --json --key-field=":         "needs the name",

		"consume t -o json": "", "search t -o json": "", "consume t --json-answer": "",
		"consume t --format json -o json": "", "topic create new --ttl 500ms": "", "queue set t q --lease 30ms": "",
		"topic retention brief --ttl 3.6s": "", "topic compact c --min-lag 1ms": "", "group reset g t --to 1": "",
		"topic create tiny --max-bytes 100B": "",
	} {
		got := u.terminal(command)
		silent := !strings.Contains(got, "ayder:") && !strings.Contains(got, "warning")
		if !strings.Contains(got, want) || silent != (want == "") {
			t.Errorf("%s: %s, want %q", command, got, want)
		}
	}
}

func TestDefinitionsWarnOfNumbersThatLackAUnit(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, servertest.Options{}).Connect(t)
	for _, tt := range []struct{ method, path, body, want string }{
		{"POST", "topics", `{"name":"t","ttl_ms":86400}`, "86400 is 1m26.4s"},
		{"POST", "retention", `{"topic":"t","ttl_ms":2592000}`, "2592000 is 43m12s"},
		{"POST", "retention", `{"topic":"t","max_bytes":500}`, "as in 500MB or 500B"},
		{"PUT", "queues/t/q", `{"lease_ms":30}`, "30 is 30ms"},
		{"POST", "retention", `{"topic":"t","ttl_ms":"30ms","max_bytes":"500B"}`, ""},
		{"POST", "retention", `{"topic":"t","ttl_ms":86400000,"max_bytes":0}`, ""},
		{"POST", "retention", `{"topic":"t","ttl_ms":18000}`, ""},
		{"PUT", "queues/t/q", `{"lease_ms":1500,"backoff_ms":100}`, ""},
		{"POST", "topics", `{"name":"c"}`, ""},
		{"POST", "topics/c/compaction", `{"compact":true,"tombstone_ms":3600}`, "3600 is 3.6s"},
	} {
		r := c.MustDo(t, tt.method, "/broker/"+tt.path, tt.body)
		if got := string(r.Body); !strings.Contains(got, tt.want) ||
			strings.Contains(got, "warning") != (tt.want != "") {
			t.Errorf("%s: %d %s, want %q", tt.body, r.Status, got, tt.want)
		}
	}
}
