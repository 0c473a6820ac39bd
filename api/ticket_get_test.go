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
			{"GET", "&msisdn=4477&text=hello", 405, "in the body of a POST"},
			{"GET", "", 200, ""},
			{"GET", "&", 200, ""},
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

// A request behind a write to another loop waits for it, and must still find its method and its query.
func TestAURLTestKeepsItsAnswerBehindAPipelinedWrite(t *testing.T) {
	for _, c := range []struct {
		name, method, added string
		status              int
	}{
		{"test", "GET", "", 200},
		{"head", "HEAD", "", 200},
		{"handshake", "GET", "&challenge=115", 200},
		{"delivery", "GET", "&text=hello", 405},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t, "auto", fourLoops)
			f.create(4)
			conn, r := f.dial()
			for p := range 4 {
				url := f.hook(fmt.Sprintf("produce?partition=%d&echo=query:challenge&ignore_params=*", p))
				fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nv"+
					"%s %s HTTP/1.1\r\nHost: a\r\n\r\n", url, c.method, url+c.added)
				if status, text := answer(t, r, "POST"); status != 200 {
					t.Fatalf("the write to partition %d: %d %s", p, status, text)
				}
				if status, text := answer(t, r, c.method); status != c.status {
					t.Errorf("behind partition %d: %d %s", p, status, text)
				}
			}
		})
	}
}
