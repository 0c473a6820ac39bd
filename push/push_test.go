package push

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/clock"
	"ayder/internal/record"
	"ayder/internal/remote"
	"ayder/internal/textfile"
	"ayder/test/testkit"
)

func targetAt(t *testing.T, address string) target {
	path := filepath.Join(t.TempDir(), "remotes")
	testkit.Must(t, os.WriteFile(path, []byte("r "+address), 0o600))
	remotes, err := remote.Open(textfile.OS, path)
	testkit.Must(t, err)
	to, err := (&Service{options: Options{Remotes: remotes}}).target(&Settings{Remote: "r"})
	testkit.Must(t, err)
	return to
}

func TestATimeoutWhileConnectingIsNoFaultOfTheJob(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer silent.Close()
	to := targetAt(t, "https://"+silent.Addr().String())
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	if o := to.post(ctx, cancel, http.Header{}, nil); o.kind != unavailable || !o.notJobsFault {
		t.Errorf("%+v", o)
	}
}

func TestAnAbandonedRequestHoldsItsJobUntilTheTimeout(t *testing.T) {
	ctx, abandon := context.WithTimeout(t.Context(), time.Hour)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		abandon()
		<-r.Context().Done()
	}))
	defer receiver.Close()
	to := targetAt(t, receiver.URL)
	for _, least := range []time.Duration{50 * time.Minute, 0} { // the second request is never sent
		v := new(gate).end(engine.Receipt{}, to.post(ctx, abandon, http.Header{}, nil), false, 0)
		delay := time.Duration(v.Ms) * time.Millisecond
		if v.Kind != engine.Release || delay < least || delay > 2*least {
			t.Errorf("%+v, want %v or more", v, least)
		}
	}
}

func headers(pairs ...string) (list []byte) {
	for i := 0; i < len(pairs); i += 2 {
		list = record.AppendHeader(list, []byte(pairs[i]), []byte(pairs[i+1]))
	}
	return list
}

func TestAnIDNamesOneMessage(t *testing.T) {
	id := func(n idOrigin, offset uint64, m record.Record) string {
		return n.messageID("t/g", &broker.Delivery{Offset: offset, Message: &m})
	}
	here, seen := idOrigin{Origin: "here"}, map[string]bool{}
	for i, m := range []record.Record{
		{},
		{Null: true},
		{HasKey: true},
		{TimeMs: 1},
		{Value: []byte("a")},
		{Value: []byte("b")},
		{HasKey: true, Key: []byte("a")},
		{HasKey: true, Value: []byte("a")},
		{Headers: headers("a", "b")},
		{Headers: headers("ab", "")},
	} {
		for _, one := range []string{id(here, 0, m), id(here, 1, m), id(idOrigin{Origin: "there"}, 0, m)} {
			if seen[one] {
				t.Errorf("message %d has the id of another", i)
			}
			seen[one] = true
		}
	}
	if id(here, 0, record.Record{Headers: headers("ayder-dead-id", "1")}) != id(here, 0, record.Record{}) {
		t.Error("a redrive changes the id")
	}
	upgraded, m := idOrigin{Origin: "here", OriginFrom: []uint64{5}}, record.Record{Value: []byte("a")}
	if id(upgraded, 4, m) != id(idOrigin{}, 4, m) || id(upgraded, 5, m) != id(here, 5, m) {
		t.Error("an upgrade must change the ids of later messages only")
	}
}

func TestOnlyHarmlessHeadersPassAsThemselves(t *testing.T) {
	const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	for _, c := range [][4]string{
		{"Content-Type", "text/csv; charset=utf-8", "Content-Type"},
		{"content-type", "csv", "X-Ayder-H-Content-Type"},
		{"content-type", "text/csv\r\nHost: a", ""},
		{"traceparent", trace, "Traceparent"},
		{"traceparent", "none", "X-Ayder-H-Traceparent"},
		{"tracestate", "a=b", "Tracestate"},
		{"ce_subject", "5% \"ü\"\n", "Ce-Subject", "5%25%20%22%C3%BC%22%0A"},
		{"ce_datacontenttype", "a/b", "X-Ayder-H-Ce_datacontenttype"},
		{"Authorization", "Bearer a", "X-Ayder-H-Authorization"},
		{"Content-Length", "0", "X-Ayder-H-Content-Length"},
		{"Content-Encoding", "gzip", "X-Ayder-H-Content-Encoding"},
		{"webhook-id", "a", "X-Ayder-H-Webhook-Id"},
	} {
		m := &record.Record{Headers: headers(c[0], c[1])}
		h := (&Settings{PassHeaders: true}).messageHeader(m)
		if len(h) != min(len(c[2]), 1) || (len(h) > 0 && h.Get(c[2]) != cmp.Or(c[3], c[1])) {
			t.Errorf("%q: %q", c, h)
		}
		for name := range new(Settings).messageHeader(m) {
			if !strings.HasPrefix(name, "X-Ayder-H-") {
				t.Errorf("%s is passed without being asked for", name)
			}
		}
	}
}

func TestListedHeadersAreSentUnchanged(t *testing.T) {
	e := Settings{UnchangedHeaders: []string{"x-signature", "Content-Type", "X-Broken"}}
	testkit.Must(t, checkUnchanged(e.UnchangedHeaders))
	got := e.messageHeader(&record.Record{Headers: headers("X-SIGNATURE", "t=1, v1=%41", "x-signature", "second",
		"X-Other", "a", "content-type", "csv", "X-Broken", "a\r\nHost: b")})
	want := http.Header{
		"X-Signature": {"t=1, v1=%41"}, "X-Ayder-H-X-Signature": {"second"}, "X-Ayder-H-X-Other": {"a"},
		"X-Ayder-H-Content-Type": {"csv"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Error(got)
	}
}

func TestASendersStandardSignatureTakesThePlaceOfOurs(t *testing.T) {
	s := sender{Service: &Service{options: Options{Clock: clock.System{}}}}
	s.runner = &broker.Runner{Definition: new(engine.Definition)}
	s.UnchangedHeaders = []string{"Webhook-ID", "webhook-timestamp", "webhook-signature"}
	testkit.Must(t, checkUnchanged(s.UnchangedHeaders))
	m := &record.Record{Headers: headers("webhook-id", "x", "webhook-timestamp", "x", "webhook-signature", "x")}
	h := s.header(&broker.Delivery{Message: m}, []key{key("k")})
	for _, name := range signatureHeaders {
		if h.Get(name) != "x" || h[name] != nil || len(h["ayder-"+name]) != 1 {
			t.Errorf("%s: %v", name, h)
		}
	}
}

func TestNoListOverridesTheHeadersOfPushOrOfItsConnection(t *testing.T) {
	refused := []string{
		"", "*", "a b", "Host", "Content-Length", "content-encoding", "Transfer-Encoding", "Connection", "TE",
		"Upgrade", "Proxy-Authorization", "Authorization", "Cookie", "X-Forwarded-For", "webhook_id", "X-Ayder-H-A",
	}
	s := sender{Service: &Service{options: Options{Clock: clock.System{}}}}
	s.runner = &broker.Runner{Definition: new(engine.Definition)}
	for own := range s.header(&broker.Delivery{Message: &record.Record{HasKey: true}}, []key{key("k")}) {
		if own != "Content-Type" { // which is only a default
			refused = append(refused, own)
		}
	}
	for _, name := range refused {
		if checkUnchanged([]string{"x-signature", name}) == nil {
			t.Errorf("%q may be listed", name)
		}
	}
}

func TestAKeyIsTheSameHoweverItsLinesEnd(t *testing.T) {
	path, line := filepath.Join(t.TempDir(), "key"), strings.Repeat("k", keyBytesMin)
	for _, end := range []string{"", "\n", " \r\n"} {
		testkit.Must(t, os.WriteFile(path, []byte(line+end+line+end), 0o600))
		if k, err := readKey(textfile.OS, path); string(k) != line+line {
			t.Errorf("%q: %q, %v", end, k, err)
		}
	}
	testkit.Must(t, os.WriteFile(path, []byte("\x80"+line), 0o600))
	if _, err := readKey(textfile.OS, path); err == nil || !strings.Contains(err.Error(), "base64") {
		t.Errorf("raw bytes: %v", err)
	}
}

func TestRetryAfter(t *testing.T) {
	now := time.Unix(1e9, 0).UTC()
	for text, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-1": 0, "90": 90 * time.Second, "99999999999999999999": time.Hour,
		now.Add(time.Minute).Format(http.TimeFormat): time.Minute, now.Add(-time.Minute).Format(http.TimeFormat): 0,
	} {
		if got := outcomeOf(429, text, now).retryAfter; got != want || outcomeOf(500, text, now).retryAfter != 0 {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}
