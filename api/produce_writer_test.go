package api

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

const writerLines = "/broker/topics/t/produce-ndjson?"

// positions lists the writers of topic t.
func (f *fixture) positions(query string) string {
	f.t.Helper()
	var page struct {
		Writers []struct {
			Name      string
			Partition int
			Position  string
		}
		Truncated bool
	}
	f.decode(&page, "GET", "/broker/topics/t/writers?"+query, "")
	return fmt.Sprint(page.Writers, page.Truncated)
}

func TestWriterAppendsOnlyFromItsPosition(t *testing.T) {
	f := newFixture(t, "auto")
	for _, step := range []struct{ move, body, want string }{
		{"from=1&to=2", "0", "409 "}, // there is no topic yet
		{"to=%222", "1\n2", "200 2"},
		{"to=%222", "1\n2", `409 "2`},
		{"from=%222&to=3", "3\n{", "400"},
		{"from=%222&to=3&expected_offset=0", "3", "412"},
		{"from=%222&to=3&expected_offset=0", "", "412"},
		{"from=%222&to=4", "", "200 0"},
		{"from=%222&to=3", "3", "409 4"},
		{"from=4&to=5&envelope=1", `{"value":5}`, "200 1"},
	} {
		status, answer := f.call("POST", writerLines+"partition=0&writer=w&"+step.move, step.body)
		got := strings.ReplaceAll(fmt.Sprintln(status, answer["position"], answer["count"]), " <nil>", "")
		if got != step.want+"\n" {
			t.Fatalf("%s: %d %v, want %s", step.move, status, answer, step.want)
		}
	}
	if got := f.messageLines("t", ""); strings.Count(got, "\n") != 3 {
		t.Errorf("stored:\n%s", got)
	}
}

func TestAWriterTakesTheLongestNameAndPositions(t *testing.T) {
	f := newFixture(t, "auto")
	name := strings.Repeat("w", 249)
	first, second := strings.Repeat("\x01", 256), strings.Repeat("2", 256)
	target := writerLines + "partition=0&writer=" + name
	f.expect(200, "POST", target+"&to="+url.QueryEscape(first), "1")
	if got := f.expect(409, "POST", target+"&to="+second, "2"); got["position"] != first {
		t.Errorf("the refusal names %q", got["position"])
	}
	f.expect(200, "POST", target+"&from="+url.QueryEscape(first)+"&to="+second, "2")
	atomic := func(to string) string {
		return opsOf(produceOp(0, fmt.Sprintf(`,"writer":%q,"from":%q,"to":%q`, name, second, to)))
	}
	third := strings.Repeat("3", 256)
	f.expect(400, "POST", "/broker/atomic", atomic(third+"3"))
	f.expect(200, "POST", "/broker/atomic", atomic(third))
	if got := f.positions(""); got != fmt.Sprintf("[{%s 0 %s}] false", name, third) {
		t.Errorf("the writers are %s", got)
	}
}

func TestWritersAreListedAndDeleted(t *testing.T) {
	f := newFixture(t, "auto")
	f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":3,"compact":true}`)
	for i, name := range []string{"b.1", "a", "b.1", "c", "b.2"} {
		f.expect(200, "POST", fmt.Sprintf("%swriter=%s&partition=%d&to=p%d", writerLines, name, i%3, i), "")
	}
	for query, want := range map[string]string{
		"name=b.1":          "[{b.1 0 p0} {b.1 2 p2}] false",
		"name=b":            "[] false",
		"prefix=b.":         "[{b.1 0 p0} {b.1 2 p2} {b.2 1 p4}] false",
		"partition=1":       "[{a 1 p1} {b.2 1 p4}] false",
		"limit=2":           "[{a 1 p1} {b.1 0 p0} {b.1 2 p2}] true",
		"after=b.1&limit=2": "[{b.2 1 p4} {c 0 p3}] false",
	} {
		if got := f.positions(query); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	for query, want := range map[string]bool{"b.1": true, "a&partition=0": false, "c&partition=0": true} {
		if got := f.expect(200, "DELETE", "/broker/topics/t/writers?name="+query, ""); got["deleted"] != want {
			t.Errorf("deleting %s: %v", query, got)
		}
	}
	if got := f.positions(""); got != "[{a 1 p1} {b.2 1 p4}] false" {
		t.Errorf("left: %s", got)
	}
}

func TestBadWriters(t *testing.T) {
	f := newFixture(t, "auto")
	f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":1,"mode":"rocket"}`)
	for query, why := range map[string]string{
		"partition=0&writer=w":                        "together",
		"partition=0&from=1&to=2":                     "together",
		"writer=w&to=1":                               "needs partition",
		"writer=w&to=1&envelope=1&route=key":          "route=key",
		"partition=0&writer=w&to=1&idempotency_key=k": "not both",
		"partition=0&writer=w&from=1&to=1":            "must differ",
		"partition=0&writer=schedule:s&to=1":          "A-Z",
		"to=":                                         "256 bytes",
		"to=%ff":                                      "a text",
		"to=" + strings.Repeat("x", 257):              "256 bytes",
	} {
		f.refused("POST", writerLines+query, "1").want(t, query, 400, "bad_parameter", why)
	}
	for _, body := range []string{"", "1"} {
		f.refused("POST", writerLines+"partition=0&writer=w&to=1", body).want(t, body, 400, "needs_sealed", "writer")
	}
	for _, query := range []string{"", "?name=schedule:s"} {
		f.refused("DELETE", "/broker/topics/t/writers"+query, "").want(t, query, 400, "bad_parameter", "name")
	}
}
