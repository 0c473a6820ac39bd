package api

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

func TestIncrement(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend, stopClock)
		f.kv("PATCH", "ns/k?increment=5&ttl_ms=1000", "", 200, "value", 5, "cas", 1, "durable", true)
		f.advance(400 * time.Millisecond)
		f.kv("PATCH", "ns/k?increment=-7&ttl_ms=1h", "", 200, "value", -2, "cas", 2)
		f.kv("GET", "ns/k", "", 200, "value", b64("-2"))
		f.kv("GET", "ns/k/meta", "", 200, "ttl_ms", 600)
		f.kv("PATCH", "ns/k?increment=1&cas=1", "", 409, "error", "cas_mismatch", "current", 2)
		f.advance(600 * time.Millisecond)
		f.kv("PATCH", "ns/k?increment=+1", "", 200, "value", 1, "cas", 4)
		f.kv("GET", "ns/k/meta", "", 200, "ttl_ms", nil)
		f.kv("PATCH", "ns/k", "", 400, "error", "bad_parameter")
		f.kv("PATCH", "ns/k?increment=1", "5", 400, "error", "bad_parameter")
	})
}

func TestARefusedIncrementChangesNothing(t *testing.T) {
	f := newFixture(t, "auto")
	for i, c := range []struct{ value, by, code string }{
		{"", "1", "not_an_integer"},
		{"1.5", "1", "not_an_integer"},
		{strings.Repeat("1", 1000), "1", "not_an_integer"},
		{"9223372036854775807", "1", "overflow"},
		{"-1", "-9223372036854775808", "overflow"},
	} {
		key := fmt.Sprint("ns/", i)
		f.kv("PUT", key, c.value, 200)
		f.kv("PATCH", key+"?idempotency_key=i&increment="+c.by, "", 409, "error", c.code)
		f.kv("GET", key, "", 200, "value", b64(c.value), "cas", 1)
		f.kv("PUT", key, "1\n", 200)
		f.kv("PATCH", key+"?idempotency_key=i&increment=1", "", 200, "value", 2, "duplicate", nil)
	}
}

func TestARepeatedIncrementCountsOnce(t *testing.T) {
	f := newFixture(t, "auto")
	f.kv("PATCH", "ns/k?increment=-3&idempotency_key=a", "", 200, "value", -3)
	f.kv("PATCH", "ns/k?increment=10", "", 200, "value", 7)
	f.kv("PATCH", "ns/k?increment=-3&idempotency_key=a", "", 200, "value", -3, "duplicate", true, "cas", nil)
	f.kv("PATCH", "ns/other?increment=1&idempotency_key=a", "", 200, "value", 1, "duplicate", nil)

	call := func(status, number int, header string) map[string]any {
		path := fmt.Sprint("/kv/ns/k?increment=1&idempotency_key=abcdefghijkl.", number)
		return f.expect(status, "PATCH", path, "", "Ayder-Session", header)
	}
	call(200, 1, "first")
	if m := call(200, 1, "retry_ms=5"); m["value"] != 8.0 || m["duplicate"] != true {
		t.Error(m)
	}
	f.kv("PATCH", "ns/k?increment=1&idempotency_key=abcdefghijkl.1", "", 200, "value", 8) // without the header
	call(200, 2, "first")
	if m := call(409, 1, "retry_ms=9"); m["error"] != "uncertain" {
		t.Error(m)
	}
	f.kv("GET", "ns/k", "", 200, "value", b64("9"))
}

func TestPipelinedIncrementsBuildOnWritesInFlight(t *testing.T) {
	f := newFixture(t, "auto")
	add := func(query string) string {
		return strings.Replace(post("/kv/ns/k?increment=1"+query, ""), "POST", "PATCH", 1)
	}
	steps := [][2]string{
		{post("/kv/ns/k", "40"), `"cas":1`},
		{add(""), `"value":41,`},
		{add("&idempotency_key=a"), `"value":42,`},
		{add("&idempotency_key=a"), `"value":42,`},
		{add(""), `"value":43,`},
		{post("/kv/ns/k", "text"), `"cas":5`},
		{add(""), "not_an_integer"},
	}
	var all string
	for _, step := range steps {
		all += step[0]
	}
	c, responses := f.dial()
	_, err := io.WriteString(c, all)
	testkit.Must(t, err)
	for i, step := range steps {
		if _, body := answer(t, responses, "POST"); !strings.Contains(body, step[1]) {
			t.Errorf("request %d: %s, want %s", i, body, step[1])
		}
	}
}
