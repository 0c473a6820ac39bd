package main

import (
	"strings"
	"testing"
)

func TestExpect(t *testing.T) {
	for _, test := range []struct{ workload, expect, want string }{
		{"produce", "", `"synced":true`},
		{"ndjson", "", `"synced":true`},
		{"consume", "", `"count":100,`},
		{"consume", "none", ""},
		{"health", `"status"`, `"status"`},
	} {
		c := testConfig(test.workload)
		c.expect = test.expect
		d, err := newHTTPDialect(c)
		if err != nil {
			t.Fatal(err)
		}
		if got := string(d.expect); got != test.want {
			t.Errorf("%+v: expects %q", test, got)
		}
	}
}

// TestRequestAllocates pins the promise of dialect for every workload.
func TestRequestAllocates(t *testing.T) {
	for _, workload := range []string{"produce", "ndjson", "consume", "health"} {
		c := testConfig(workload)
		d, err := newHTTPDialect(c)
		if err != nil {
			t.Fatal(err)
		}
		buf := make([]byte, 0, 64<<10)
		if n := testing.AllocsPerRun(100, func() { d.request(buf, 0) }); n != 0 {
			t.Errorf("%s: %v allocations per request", workload, n)
		}
	}
}

func TestEachIdempotentRequestHasItsOwnKey(t *testing.T) {
	c := testConfig("produce")
	c.idempotent = true
	d, err := newHTTPDialect(c)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for range 100 {
		line, _, _ := strings.Cut(string(d.request([]byte("before"), 0)), "\r\n")
		if seen[line] || !strings.HasPrefix(line, "beforePOST ") || !strings.Contains(line, "?idempotency_key=") {
			t.Fatal(line)
		}
		seen[line] = true
	}
}
