package kafka_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestClientsThatAreTurnedAwayLeaveOneWarning(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=root:reader@read:slow@write;rate=20/s;burst=1"}})
	as := func(token string) peer {
		p := dial(t, s.kafka)
		p.logIn(token)
		return p
	}
	want(t, "creation", as("root").create("t", 1), 0)
	overHTTP := func(request string) func() {
		return func() {
			c := s.Connect(t)
			testkit.Must(t, c.Send([]byte(request)))
			_, err := c.Receive("GET")
			testkit.Must(t, err)
		}
	}
	scram := &kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-512"}
	const get = "GET /admin/backup?ticket-secret HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "
	for reason, client := range map[string]func(){
		"Metadata without authentication": func() { dial(t, s.kafka).send(&kmsg.MetadataRequest{}) },
		"the password must be":            func() { as("wrong-secret") },
		"SCRAM":                           func() { dial(t, s.kafka).send(scram) },
		"version 3 of request 1 (Fetch)":  func() { as("root").send(&kmsg.FetchRequest{Version: 3}) },
		"lacks the write role":            func() { as("reader").produce("t", values("v")) },
		"held back": func() {
			for p := as("slow"); !strings.Contains(s.Log(), "held back"); {
				p.produce("t", values("v"))
			}
		},
		"GET /admin/backup: unauthorized": overHTTP(get + "wrong-secret\r\n\r\n"),
		"GET /admin/backup: forbidden":    overHTTP(get + "reader\r\n\r\n"),
		"unsupported_version":             overHTTP("GET / HTTP/2.0\r\n\r\n"),
	} {
		for range 5 {
			client()
		}
		testkit.Eventually(t, "a warning: "+reason, func() bool { return strings.Contains(s.Log(), reason) })
		if n := strings.Count(s.Log(), reason); n > 2 { // a new minute may have begun
			t.Errorf("%d warnings: %s", n, reason)
		}
	}
	overHTTP("GET /kv/n/missing HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer root\r\n\r\n")()
	if log := s.Log(); strings.Contains(log, "-secret") || strings.Contains(log, "unknown_key") {
		t.Error(log)
	}
}
