package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

func (f *fixture) ticket(token, body string) string {
	f.t.Helper()
	m := f.expect(200, "POST", "/broker/tickets", body, "Authorization", "Bearer "+token)
	return m["url"].(string)
}

func TestATicketIsForOneRequest(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 4 })
	url := f.ticket("writer", `{"method":"PUT","url":"/kv/allowed.a/k?ttl_ms=600000","ttl_ms":0}`)
	_, ticket, _ := strings.Cut(url, "ticket=")
	for request, want := range map[string]int{
		"PUT " + url:    200,
		"DELETE " + url: 401,
		"GET " + url:    401,
		"PUT " + strings.Replace(url, "/k?", "/l?", 1):           401,
		"PUT " + strings.Replace(url, "=6", "=7", 1):             401,
		"PUT " + url + "&cas=1":                                  401,
		"PUT " + url[:len(url)-1]:                                401,
		"PUT " + strings.Replace(url, "AAAAAAAA", "AAAAAAAB", 1): 401, // another expiry
		"PUT /kv/allowed.a/k?ticket=":                            401,
		"POST /broker/tickets?ticket=" + ticket:                  401,
	} {
		method, path, _ := strings.Cut(request, " ")
		if status, text, _ := f.raw(method, path, "", "Authorization", "the sender's own"); status != want {
			t.Errorf("%s: %d %s", request, status, text)
		}
	}
	if status, _ := newFixture(t, "auto").call("PUT", url, "v", "Authorization", ""); status != 200 {
		t.Errorf("another node with the same token: %d", status)
	}
	for tokens, want := range map[string]int{"dev": 401, "writer@read": 403, "writer@write/other": 403} {
		f.server.options.Tokens.Swap(mustTokens(t, tokens))
		if status, _ := f.call("PUT", url, "v", "Authorization", ""); status != want {
			t.Errorf("with the tokens %s: %d", tokens, status)
		}
	}
}

func TestATicketTellsThatItEndsWithItsToken(t *testing.T) {
	f := newFixture(t, "auto")
	f.server.options.Tokens.Swap(mustTokens(t, "dev@read;expires=2200-01-01"))
	for ttl, shortened := range map[string]bool{"0": true, "1000": false} {
		m := f.expect(200, "POST", "/broker/tickets", `{"url":"/kv/a/k","ttl_ms":`+ttl+`}`)
		if (m["expires_ms"] == 7258118400000.0) != shortened || (m["warning"] != nil) != shortened {
			t.Errorf("ttl_ms %s: %v", ttl, m)
		}
	}
}

func TestTicketsThatAreRefused(t *testing.T) {
	f := newFixture(t, "auto")
	for _, c := range []struct{ token, body, code string }{
		{"nobody", `{"url":"/kv/a/k"}`, "unauthorized"},
		{"reader", `{"url":"/kv/a/k","method":"PUT"}`, "forbidden"},
		{"writer", `{"url":"/kv/a/k","method":"PUT"}`, "forbidden"},
		{"dev", `{"url":"/broker/query","method":"POST"}`, "bad_json"},
		{"dev", `{"url":"/broker/commit","method":"POST"}`, "bad_json"},
		{"dev", `{"url":"/admin/backup"}`, "bad_json"},
		{"dev", `{"url":"/nowhere"}`, "bad_json"},
		{"dev", `{"url":"http://host/kv/a/k"}`, "bad_json"},
		{"dev", `{"url":"/kv/a/\"k"}`, "bad_json"},
		{"dev", `{"url":"/kv/a/k?rwa=1"}`, "unknown_parameter"},
		{"writer", `{"url":"` + f.ticket("dev", `{"url":"/kv/a/k"}`) + `"}`, "unknown_parameter"},
	} {
		if _, m := f.call("POST", "/broker/tickets", c.body, "Authorization", "Bearer "+c.token); m["error"] != c.code {
			t.Errorf("%s %s: %v", c.token, c.body, m)
		}
	}
}

func TestAStreamOutlastsItsTicketButNotItsToken(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	var url string
	var stream *http.Response
	for ttlMs := 100; stream == nil || stream.StatusCode == 401; ttlMs *= 2 { // longer on a slow machine
		url = f.ticket("reader", fmt.Sprintf(`{"url":"/broker/consume/t/g/0","ttl_ms":%d}`, ttlMs))
		c, r := f.dial()
		fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: x\r\nAccept: application/x-ndjson\r\n\r\n", url)
		var err error
		if stream, err = http.ReadResponse(r, nil); err != nil || ttlMs > 60_000 {
			t.Fatal(stream, err)
		}
	}
	waitFor(t, "the ticket's end", func() bool {
		_, m := f.call("GET", url, "")
		return m["message"] == "the ticket has expired"
	})
	f.server.options.Tokens.Swap(mustTokens(t, "dev:reader@read"))
	f.must("POST", "/broker/topics/t/produce", "seen")
	lines := json.NewDecoder(stream.Body)
	var m struct{ Value string }
	err := lines.Decode(&m)
	if m.Value != "seen" {
		t.Fatal(m, err)
	}
	f.server.options.Tokens.Swap(mustTokens(t, "dev"))
	f.must("POST", "/broker/topics/t/produce", "unseen")
	if err := lines.Decode(&m); err != io.EOF {
		t.Error(m, err)
	}
}

func TestWebhooksKeepChosenHeaders(t *testing.T) {
	f := newFixture(t, "auto")
	const path = "/broker/topics/t/produce?partition=0&keep_headers="
	url := f.ticket("dev", `{"method":"POST","url":"`+path+`x-event,Absent"}`)
	c, r := f.dial()
	fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: x\r\nX-Event: push\r\nx-event: 2\r\nX-Other: 1\r\n\r\n", url)
	expect(t, r, `200 "offset":0`)
	_, text, _ := f.raw("GET", "/broker/consume/t/g/0", "")
	if !bytes.Contains(text, []byte(`"headers":{"X-Event":"push"}`)) {
		t.Errorf("%s", text)
	}
	if status, m := f.call("POST", path+"a,+Authorization", "v"); status != 400 {
		t.Error(status, m)
	}
}

func TestAParameterBehindATicketIsNamedAsTheCause(t *testing.T) {
	f := newFixture(t, "auto")
	url := f.ticket("dev", `{"url":"/kv/a/k"}`) + "&raw=1"
	if _, text, _ := f.raw("GET", url, "", "Authorization", ""); !bytes.Contains(text, []byte("this method and URL")) {
		t.Errorf("%s", text)
	}
}

func TestTicketsSignWhatAURLMeans(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	sign := func(method, url string) string {
		_, ticket, _ := strings.Cut(f.ticket("dev", fmt.Sprintf(`{"method":%q,"url":%q}`, method, url)), "ticket=")
		return "ticket=" + ticket
	}
	const hook = "/broker/topics/t/produce?"
	ticket, events := sign("POST", hook+"partition=0&key=a,b+c"), sign("POST", "/cloudevents/t")
	scope := mustTokens(t, "dev").Find([]byte("dev"))
	released := "partition=0&key=%61&ticket=" + scope.Ticket("POST "+hook+"partition=0&key=%61", 0)
	for _, c := range []struct {
		method, url string
		want        int
	}{
		{"POST", hook + "partition=0&key=a,b+c&" + ticket, 200},
		{"POST", "/broker/topics/%74/produce?" + ticket + "&k%65y=a%2cb%20c&partition=0&_=123", 200},
		{"POST", hook + released, 200},
		{"POST", hook + "partition=0&key=a,b%2Bc&" + ticket, 401},
		{"POST", hook + "key=a,b+c%26partition=0&" + ticket, 401},
		{"POST", hook + "key=a,b+c&" + ticket, 401},
		{"HEAD", hook + released, 200},
		{"GET", hook + released, 200},
		{"GET", hook + ticket, 401},
		{"GET", "/cloudevents/t?" + events, 200},
		{"GET", "/kv/a/k?" + sign("POST", "/kv/a/k"), 401},
		{"GET", "/kv/a/k/%6Deta?" + sign("GET", "/kv/a/k/meta"), 401},
		{"GET", "/kv/a/k%2Fmeta?" + sign("GET", "/kv/a/k/meta"), 401},
	} {
		status, text, _ := f.raw(c.method, c.url, "", "Authorization", "")
		if status != c.want || (status == 200 && c.method != "POST" && len(text) > 0) {
			t.Errorf("%s %s: %d %q", c.method, c.url, status, text)
		}
	}
	if status, text, _ := f.raw("GET", hook+released, "a delivery", "Authorization", ""); status != 405 {
		t.Errorf("a GET with a body, which is not stored: %d %q", status, text)
	}
	if got := f.messageLines("t", ""); strings.Count(got, "\n") != 3 {
		t.Errorf("stored:\n%s", got)
	}
	const signed = hook + "key=a,b%20c&partition=0" // for ever, and 0.2.0 checks the spelling
	url := f.ticket("dev", `{"method":"POST","url":"`+hook+`partition=0&key=a%2Cb+c","ttl_ms":0}`)
	if url != signed+"&ticket="+scope.Ticket("POST "+signed, 0) {
		t.Error(url)
	}
}
