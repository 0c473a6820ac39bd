package api

import (
	"fmt"
	"strings"
	"testing"
)

const hookTicket = `{"method":"POST","url":"/broker/topics/t/produce?partition=0"}`

func TestTheRefusalOfADeliveryByGETNamesTheCause(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	for _, ticket := range []string{hookTicket, `{"method":"POST","url":"/cloudevents/t"}`} {
		status, text, _ := f.raw("GET", f.ticket("dev", ticket), "a delivery", "Authorization", "")
		if status != 405 || !strings.Contains(string(text), "send the body by POST") {
			t.Errorf("%s: %d %s", ticket, status, text)
		}
	}
}

func TestAGETWithAnEmptyChunkedBodyTestsAWebhook(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	c, r := f.dial()
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		f.ticket("dev", hookTicket))
	if status, text := answer(t, r, "GET"); status != 200 {
		t.Errorf("%d %s", status, text)
	}
}

// Some senders, such as SMS gateways, deliver by GET with the event in the query.
func TestADeliveryInIgnoredParametersIsRefused(t *testing.T) {
	f := newFixture(t, "auto", fourLoops)
	f.create(4)
	for _, call := range []string{"produce", "produce-ndjson"} {
		url := f.hook(call + "?partition=3&echo=query:challenge&ignore_params=*")
		for _, c := range []struct {
			method, added string
			status        int
			says          string
		}{
			{"GET", "&msisdn=4477&text=hello", 405, "must deliver by POST"},
			{"GET", "", 200, ""},
			{"GET", "&_=1700000000", 200, ""},
			{"GET", "&mode=subscribe&challenge=115", 200, "115"},
			{"HEAD", "&msisdn=4477", 200, ""},
		} {
			status, text, _ := f.raw(c.method, url+c.added, "", "Authorization", "")
			if status != c.status || !strings.Contains(string(text), c.says) {
				t.Errorf("%s %v: %d %s", call, c, status, text)
			}
		}
	}
	if got := f.values("t", 3); len(got) > 0 {
		t.Error(got)
	}
}
