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
