package api

import (
	"fmt"
	"strings"
	"testing"
)

// withHeader adds header lines to a request that is written by hand.
func withHeader(request, lines string) string {
	return strings.Replace(request, "Host:", lines+"\r\nHost:", 1)
}

func TestKVPreconditions(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		c, r := f.dial()
		for i, tt := range []struct {
			header          string
			absent, present int // the status without the key, and with one whose cas is 1
		}{
			{`If-Match: "1"`, 412, 200},
			{`If-Match: "2"`, 412, 412},
			{`If-Match: "0"`, 412, 412},
			{`If-Match: W/"1"`, 412, 412},
			{`if-match: "7", ,"1"`, 412, 200},
			{"If-Match: \"7\"\r\nIf-Match: \"1\"", 412, 200},
			{`If-Match: *`, 412, 200},
			{`If-Match:`, 412, 412},
			{`If-Match: 1`, 400, 400},
			{`If-None-Match: *`, 200, 412},
			{`If-None-Match: W/"1"`, 200, 412},
			{`If-None-Match: "2"`, 200, 200},
			{"If-None-Match: \"7\"\r\nIf-None-Match: \"1\"", 200, 412},
			{`If-None-Match: "7" "1"`, 400, 400},
			{"If-Match: \"1\"\r\nIf-None-Match: *", 412, 412},
			{`Content-Range: bytes 0-2/9`, 400, 400},
		} {
			for _, method := range []string{"PUT", "POST", "DELETE"} {
				for cas, want := range []int{tt.absent, tt.present} {
					path := fmt.Sprintf("/kv/n%d/%s%d", i, method, cas)
					if cas > 0 {
						f.call("PUT", path, "old")
					}
					_, before := f.call("GET", path, "")
					fmt.Fprint(c, withHeader(strings.Replace(post(path, "new"), "POST", method, 1), tt.header))
					status, text := answer(t, r, method)
					if status != want || (want == 412 && !strings.Contains(text, fmt.Sprintf(`"current":%d`, cas))) {
						t.Errorf("%s with %q at cas %d: %d %s, want %d", method, tt.header, cas, status, text, want)
					}
					_, after := f.call("GET", path, "")
					changes := want == 200 && (cas > 0 || method != "DELETE")
					if changes != (after["value"] != before["value"]) {
						t.Errorf("%s with %q: %v became %v", method, tt.header, before, after)
					}
				}
			}
		}
	})
}

// A write in flight counts against a precondition. If that write is lost, neither it nor the refusal has been promised.
func TestKVPreconditionsAndWritesInFlight(t *testing.T) {
	f := newLeader(t, "auto", 1)
	f.manual()
	c, r := f.dial()
	fmt.Fprint(c, strings.Repeat(withHeader(post("/kv/n/kept", "v"), "If-None-Match: *"), 2))
	f.await(1)
	f.commit(1)
	for _, want := range []int{200, 412} {
		if status, text := answer(t, r, "POST"); status != want {
			t.Fatal(status, text)
		}
	}

	create := withHeader(post("/kv/n/lost?concern=async", "v"), "If-None-Match: *")
	fmt.Fprint(c, create)
	f.await(1)
	second, refusal := f.dial()
	fmt.Fprint(second, create)
	waitFor(t, "the refusal to wait for the write", func() bool { return f.parked() == 2 })
	f.sync(1)
	f.lose()
	expect(t, r, "503 leadership_lost")
	expect(t, refusal, "503 leadership_lost")
}
