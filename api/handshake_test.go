package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func (f *fixture) hook(target string) string {
	f.t.Helper()
	return f.ticket("dev", `{"method":"POST","ttl_ms":0,"url":"/broker/topics/t/`+target+`"}`)
}

func TestHandshakesAreAnsweredAndEventsAreStored(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	for _, f := range []*fixture{leader.fixture, newForwarder(t, "auto", leader.addr).fixture} {
		inBody := f.hook("produce?partition=0&echo=json:challenge&echo_if=json:type=url_verification")
		inForm := f.hook("produce?partition=0&echo=form:token&echo_if=header:x-kind=check")
		inQuery := f.hook("produce-ndjson?partition=0&echo=query:hub.challenge&ignore_params=hub*")
		before := len(leader.values("t", 0))
		var stored []string
		for _, c := range []struct{ method, url, body, kind, echo string }{
			{"POST", inBody, `{"challenge":"3eZ","type":"url_verification"}`, "", "3eZ"},
			{"POST", inForm, "token=a+b", "check", "a b"},
			{"GET", inQuery + "&hub.mode=subscribe&hub.challenge=115&hub_challenge=115", "", "", "115"},
			{"POST", inQuery + "&hub.challenge=%3Cscript%3E+%3A", "", "", "<script> :"},

			{"POST", inBody, `{"challenge":"climb","type":"event_callback"}`, "", ""},
			{"POST", inBody, `{"challenge":"climb"}`, "", ""},
			{"POST", inBody, `{"type":"url_verification"}`, "", ""},
			{"POST", inForm, "token=a", "event", ""},
			{"POST", inQuery + "&hub.challenge=1", `{"an":"event"}`, "", ""},
		} {
			status, text, h := f.raw(c.method, c.url, c.body, "Authorization", "", "X-Kind", c.kind)
			inert := h.Get("Content-Type") == "text/plain" && h.Get("X-Content-Type-Options") == "nosniff" &&
				strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox")
			if status != 200 || inert != (c.echo != "") || (inert && string(text) != c.echo) {
				t.Errorf("%v: %d %q %v", c, status, text, h)
			}
			if c.echo == "" {
				stored = append(stored, c.body)
			}
		}
		f.expect(400, "GET", inQuery+"&hub.challenge="+strings.Repeat("c", challengeBytesMax+1), "")
		if got := leader.values("t", 0)[before:]; !slices.Equal(got, stored) {
			t.Error(got)
		}
	}
}

func TestAHandshakeKeepsItsPlaceAmongPipelinedWrites(t *testing.T) {
	f := newFixture(t, "auto", fourLoops)
	f.create(4)
	c, r := f.dial()
	for n := range 4 {
		path := fmt.Sprint("/broker/topics/t/produce?echo=query:c&key_from=form:k&partition=", n)
		fmt.Fprint(c, post(path, "k=1"), post(path+"&c=hello", ""), post(path, "k=2"))
		expect(t, r, `200 "offset":0`, "200 hello", `200 "offset":1`)
	}
}

func TestATicketBearsOnlyTheParametersThatItNames(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	strict := f.hook("produce?partition=0")
	named := f.hook("produce?partition=0&ignore_params=a,b*")
	all := f.hook("produce?partition=0&ignore_params=*")
	for url, want := range map[string]int{
		strict + "&a=1":                            401,
		strict + "&a=1&ignore_params=a":            401,
		strict + "&a=1&ignore_params=*":            401,
		strict + "&a=1&echo=query:a":               401,
		strict + "&echo=query:echo":                401,
		named + "&a=1&a=%&%61=2&b&bc=3":            200,
		strings.Replace(named, "?", "?a=1&", 1):    200,
		named + "&ab=1":                            401,
		named + "&c=1&ignore_params=c":             401,
		all + "&topic=other&limit=1&x=y":           200,
		all + "&key=k":                             401,
		all + "&%6bey=k":                           401,
		all + "&null=1":                            401,
		all + "&partition=1":                       401,
		strings.Replace(all, "partition=0", "", 1): 401,

		"/broker/topics/t/produce?partition=0&ignore_params=precision&precision=ms": 200,
		"/broker/topics/t/produce?partition=0&ignore_params=precision&precison=ms":  400,
	} {
		if status, m := f.call("POST", url, "v"); status != want {
			t.Errorf("%s: %d %v", url, status, m)
		}
	}
	if got := f.values("t", 0); len(got) != 4 {
		t.Error(got)
	}
}

func TestASendersURLIsCheckedWhenItsTicketIsIssued(t *testing.T) {
	f := newFixture(t, "auto")
	for target, want := range map[string]string{
		"produce?echo=json:challenge":                             "needs echo_if",
		"produce?echo_if=json:a=b":                                "needs echo,",
		"produce?echo=query:key":                                  "key is a parameter of this call",
		"produce?ignore_params=a,partition":                       "partition is a parameter of this call",
		"produce?idempotency_key=a&idempotency_key_from=header:b": "cannot go with idempotency_key",
		"produce?key_from=id":                                     "want header:NAME, json:PATH or form:NAME",
		"produce-ndjson?key_from=form:a":                          "a form is one message",
		"produce-ndjson?key_from=json:a&expected_offset=0":        "cannot go with expected_offset",
	} {
		m := f.expect(400, "POST", "/broker/tickets", `{"method":"POST","url":"/broker/topics/t/`+target+`"}`)
		if !strings.Contains(m["message"].(string), want) {
			t.Errorf("%s: %v", target, m)
		}
	}
}

func TestTheHandshakeOfCloudEventsNeedsTheRightToPost(t *testing.T) {
	f := newFixture(t, "auto")
	url := f.ticket("dev", `{"method":"POST","url":"/cloudevents/t"}`)
	for _, c := range []struct{ url, login, want string }{
		{url, "", "sender.test"},
		{f.hook("produce"), "", "sender.test"},
		{"/cloudevents/t", "Bearer dev", "sender.test"},
		{"/cloudevents/t", "Bearer reader", ""},
		{"/cloudevents/t", "", ""},
		{strings.Replace(url, "/t?", "/u?", 1), "", ""},
	} {
		status, _, h := f.raw("OPTIONS", c.url, "", "Authorization", c.login, "WebHook-Request-Origin", "sender.test")
		if status != 204 || h.Get("WebHook-Allowed-Origin") != c.want {
			t.Errorf("%v: %d %v", c, status, h)
		}
	}
}
