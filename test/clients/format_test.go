package clients

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

const (
	fallbackWarning = "falls back to plain text"
	fallbackTime    = time.Minute // after which a library tries the binary form again
)

// A textGateway passes text, and does this to a binary batch or to a request for binary pages.
type textGateway struct {
	name           string
	batches, pages bool
	handle         reverseproxy.Handler
}

var textGateways = []textGateway{
	{"forbids", true, true, answering(403, "<html>")},
	{"has no route", true, true, answering(404, "<html>")},
	{"refuses with a code", true, false, answering(400, `{"error":"invalid_json"}`)},
	{"refuses the type", true, true, answering(406, `{"error":"not_acceptable"}`)},
	{"fails", true, true, answering(500, "<html>")},
	{"fails afterwards", true, true, afterPassingOn(answering(502, "<html>"))},
	{"resets", true, true, resetting},
	{"resets afterwards", true, true, afterPassingOn(resetting)},
	{"transcodes requests", true, false, alteringRequests(asUTF8, "")},
	{"drops a request's encoding", true, false, alteringRequests(gzipped, "")},
	{"decodes a request and keeps its encoding", true, false, alteringRequests(bytes.Clone, "gzip")},
	{"transcodes responses", false, true, alteringResponses(asUTF8, "")},
	{"drops a response's encoding", false, true, compressing(alteringResponses(bytes.Clone, "Content-Encoding"))},
	{"drops a response's type", false, true, alteringResponses(bytes.Clone, "Content-Type")},
}

func answering(status int, body string) reverseproxy.Handler {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { http.Error(w, body, status) }
}

func resetting(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) }

func afterPassingOn(then reverseproxy.Handler) reverseproxy.Handler {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		server.ServeHTTP(httptest.NewRecorder(), r)
		then(w, r, server)
	}
}

func alteringRequests(alter func([]byte) []byte, encoding string) reverseproxy.Handler {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		body, _ := io.ReadAll(r.Body)
		body = alter(body)
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		if encoding != "" {
			r.Header.Set("Content-Encoding", encoding)
		}
		server.ServeHTTP(w, r)
	}
}

func alteringResponses(alter func([]byte) []byte, dropped string) reverseproxy.Handler {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		whole := httptest.NewRecorder()
		server.ServeHTTP(whole, r)
		maps.Copy(w.Header(), whole.Header())
		w.Header().Del("Content-Length")
		w.Header().Del(dropped)
		w.WriteHeader(whole.Code)
		_, _ = w.Write(alter(whole.Body.Bytes()))
	}
}

// compressing stands for a slow link. It asks for Snappy, which no library can recognise without the header.
func compressing(then reverseproxy.Handler) reverseproxy.Handler {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		r.Header.Set("Ayder-Compress", "snappy")
		query := r.URL.Query()
		query.Del("stream_ms") // A stream's pages name their codec themselves.
		r.URL.RawQuery = query.Encode()
		then(w, r, server)
	}
}

func asUTF8(body []byte) []byte { return bytes.ToValidUTF8(body, []byte("\ufffd")) }

func gzipped(body []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(body)
	_ = w.Close()
	return out.Bytes()
}

// onBinary has handle take the binary batches. It counts those that name no other: a cancelled one may be late.
func (g *gatewayRun) onBinary(handle reverseproxy.Handler) (count *atomic.Int64) {
	count = new(atomic.Int64)
	g.handle(func(w http.ResponseWriter, r *http.Request, _ int) {
		if r.URL.Query().Get("format") != "batch" {
			g.server.ServeHTTP(w, r)
			return
		}
		if !r.URL.Query().Has("after") {
			count.Add(1)
		}
		handle(w, r, g.server)
	})
	return count
}

// sendUntil sends at least once. So many messages make a batch that is shorter in binary, and is no valid UTF-8.
func (g *gatewayRun) sendUntil(what string, done func() bool) {
	g.t.Helper()
	testkit.Eventually(g.t, what, func() bool {
		g.send(50)
		g.flushWhenStored(g.sent)
		return done()
	})
	if _, sum := g.ends(); sum != g.sent || len(g.lines("stored")) != g.sent {
		g.t.Fatalf("of %d messages, %d are stored, and %d have a position", g.sent, sum, len(g.lines("stored")))
	}
}

func (g *gatewayRun) fallbackWarnings() int {
	return strings.Count(strings.Join(g.lines("warning"), "\n"), fallbackWarning)
}

func TestBatchesFallBackToText(t *testing.T) {
	t.Parallel()
	for _, gateway := range textGateways {
		if !gateway.batches {
			continue
		}
		t.Run(gateway.name, func(t *testing.T) {
			behindGateway(t, "", func(t *testing.T, g *gatewayRun) {
				began, binary := time.Now(), g.onBinary(gateway.handle)
				g.sendUntil("the warning", func() bool { return g.fallbackWarnings() > 0 })
				before := binary.Load()
				g.sendUntil("more messages", func() bool { return true })
				more := binary.Load() - before
				if g.fallbackWarnings() != 1 || (more > 0 && time.Since(began) < fallbackTime) {
					t.Errorf("%d more binary batches, after %q", more, g.lines("warning"))
				}
			})
		})
	}
}

func TestAnOutageOrARealRefusalKeepsBatchesBinary(t *testing.T) {
	behindGateway(t, "", func(t *testing.T, g *gatewayRun) {
		passOn := func(w http.ResponseWriter, r *http.Request, server http.Handler) { server.ServeHTTP(w, r) }
		mustBeBinary := func() {
			binary := g.onBinary(passOn)
			g.sendUntil("a binary batch", func() bool { return binary.Load() > 0 })
		}
		for range 3 {
			var lost atomic.Bool
			g.onBinary(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
				if r.URL.Query().Has("after") || lost.Swap(true) {
					passOn(w, r, server)
				} else {
					afterPassingOn(resetting)(w, r, server)
				}
			})
			g.sendUntil("a lost response", lost.Load)
			mustBeBinary()
		}
		g.handle(func(w http.ResponseWriter, _ *http.Request, _ int) {
			http.Error(w, `{"error":"bad_parameter"}`, http.StatusBadRequest)
		})
		g.send(50)
		for _, back := range g.await("back", 50) {
			if !strings.HasSuffix(back, " bad_parameter") {
				t.Errorf("it has handed back %q", back)
			}
		}
		g.mustFlush("ok")
		g.sent -= 50
		mustBeBinary()
		if g.fallbackWarnings() > 0 {
			t.Errorf("it has warned: %q", g.lines("warning"))
		}
	})
}

// pageRun is a member's program behind a gateway.
type pageRun struct {
	*program
	admin  *client.Client
	topic  string
	sent   int
	binary atomic.Int64 // requests for binary pages
}

func readBehind(t *testing.T, server, language, topic string, handle reverseproxy.Handler, env ...string) *pageRun {
	p := &pageRun{admin: connectAdmin(t, server), topic: topic}
	testkit.Must(t, p.admin.CreateTopic(t.Context(), topic, 1))
	front := reverseproxy.Start(t, server, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		asked := r.Header.Get("Accept") + r.Header.Get("Ayder-Compress")
		if !strings.HasSuffix(r.URL.Path, "/poll") || (asked == "application/json" && !r.URL.Query().Has("stream_ms")) {
			server.ServeHTTP(w, r)
			return
		}
		p.binary.Add(1)
		handle(w, r, server)
	})
	p.program = start(t, env, append(memberCommand(t, language), withFields, front, topic)...)
	return p
}

// readMore wants each message once, and unaltered.
func (p *pageRun) readMore() {
	messages := awkwardMessages()
	_, err := p.admin.ProduceBatch(p.t.Context(), p.topic, messages)
	testkit.Must(p.t, err)
	p.sent += len(messages)
	for i, got := range p.await("got", p.sent) {
		if want := fmt.Sprint(i, " ", fieldsOf(messages[i%len(messages)])); got != want {
			p.t.Fatalf("got  %.200s\nwant %.200s", got, want)
		}
	}
}

func (p *pageRun) fallbackWarnings() int { return strings.Count(p.log.String(), fallbackWarning) }

func TestPagesFallBackToText(t *testing.T) {
	begin(t)
	s := servertest.Start(t, servertest.Options{})
	for language := range languages {
		for i, gateway := range textGateways {
			if !gateway.pages {
				continue
			}
			t.Run(language+"/"+gateway.name, func(t *testing.T) {
				t.Parallel()
				began, p := time.Now(), readBehind(t, s.Addr, language, fmt.Sprint(language, i), gateway.handle)
				testkit.Eventually(t, "the warning", func() bool {
					p.readMore()
					return p.fallbackWarnings() > 0
				})
				before := p.binary.Load()
				p.readMore()
				p.readMore()
				more := p.binary.Load() - before
				if p.fallbackWarnings() != 1 || (more > 0 && time.Since(began) < fallbackTime) {
					t.Errorf("%d more requests for binary pages, after %q", more, &p.log)
				}
			})
		}
	}
}

func TestTheEnvironmentKeepsPagesPlain(t *testing.T) {
	begin(t)
	s := servertest.Start(t, servertest.Options{})
	for language := range languages {
		t.Run(language, func(t *testing.T) {
			p := readBehind(t, s.Addr, language, language, resetting, "AYDER_PLAIN_TEXT=1")
			p.readMore()
			p.readMore()
			if p.binary.Load() > 0 || p.fallbackWarnings() > 0 {
				t.Errorf("%d requests for binary pages, and %q", p.binary.Load(), &p.log)
			}
		})
	}
}
