package api

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

func TestRepeatedFieldsWithOneValue(t *testing.T) {
	f := newFixture(t, "auto")
	for second, want := range map[string]string{"a/b": `200 "ok":true`, "a/c": "400 repeated_header"} {
		c, r := f.dial()
		fields := "Authorization: Bearer dev\r\nContent-Type: a/b\r\nContent-Type: " + second + "\r\nHost:"
		fmt.Fprint(c, strings.Replace(post("/broker/topics/t/produce", "v"), "Host:", fields, 1))
		expect(t, r, want)
	}
}

func TestPathsAsClientsBuildThem(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.must("PUT", "/kv/n/a//b/", "v")
	for request, want := range map[string]int{
		"GET /health/": 200, "GET /%68ealth": 200, "GET //broker/topics": 200, "GET /broker//topics/": 200,
		"GET /broker/topics/t/": 200, "POST /broker/topics/t/produce/": 200, "GET /broker/consume/t/g/0/": 200,
		"GET /": 200, "GET /console/": 200, "GET /docs/": 200,
		"GET //kv/n/a//b/": 200, "GET /kv/n/a/b/": 404, "GET /kv/n/a//b": 404, "DELETE /kv/n/": 400,
		"POST /broker/topics//produce": 400, "DELETE /broker/topics//t": 404, "GET /broker%2Ftopics": 404,
	} {
		method, path, _ := strings.Cut(request, " ")
		if status, text, _ := f.raw(method, path, ""); status != want {
			t.Errorf("%s: %d %.100s", request, status, text)
		}
	}
}

func TestBasicIsOfferedExceptToBrowsers(t *testing.T) {
	f := newFixture(t, "auto")
	for fields, want := range map[string]int{
		"User-Agent Wget/1.21": 2, "User-Agent Mozilla/5.0(PowerShell)": 2,
		"Origin http://a": 1, "Sec-Fetch-Site same-origin": 1, "User-Agent Mozilla/5.0 Accept-Language en": 1,
	} {
		_, _, h := f.raw("GET", "/broker/topics", "", append(strings.Fields(fields), "Authorization", "")...)
		if offers := h.Values("WWW-Authenticate"); len(offers) != want {
			t.Errorf("%s: %q", fields, offers)
		}
	}
	for _, command := range []string{
		"curl -sf --noproxy * --anyauth -u me:dev -d v", "wget -qO- --no-proxy --user me --password dev --post-data v",
	} {
		words := append(strings.Fields(command), f.url+"/broker/topics/t/produce")
		out, err := exec.Command(words[0], words[1:]...).Output()
		if !errors.Is(err, exec.ErrNotFound) && !bytes.Contains(out, []byte(`"durable":true`)) {
			t.Errorf("%s: %s %v", command, out, err)
		}
	}
}

func TestJSONEndsWithOneNewline(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	for _, c := range [][3]string{
		{"POST", "/broker/topics/t/produce", `{"a":"` + strings.Repeat("a", largeBytes) + `"}`},
		{"POST", "/broker/query", `{"source":{"topic":"t"}}`},
		{"PUT", "/kv/n/k", "v"},
		{"GET", "/broker/consume/t/g/0"},
		{"GET", "/cloudevents/t"},
		{"GET", "/broker/topics"},
		{"GET", "/admin/timing"},
		{"GET", "/nowhere"},
	} {
		if _, text, _ := f.raw(c[0], c[1], c[2]); string(text) != strings.TrimSpace(string(text))+"\n" {
			t.Errorf("%s ends with %q", c[1], text[len(text)-2:])
		}
	}
	if _, text, _ := f.raw("GET", "/kv/n/k?raw=1", ""); string(text) != "v" {
		t.Errorf("a raw value is %q", text)
	}
}
