package clients

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

// Each client's own tests run over TLS, through a faultyProxy. The server responds like the C program, which must make
// no difference to them.
func TestSuites(t *testing.T) {
	begin(t)
	for name, argv := range map[string][]string{
		"python":     {python, "-W", "error", "-m", "unittest", "-v", "test_client"},
		"typescript": {"node", "--test-reporter=spec", "client.test.mjs"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servertest.Start(t, servertest.Options{Args: []string{"--compat=c"}})
			front := httptest.NewUnstartedServer(newFaultyProxy(s.Addr))
			front.Config.ErrorLog = log.New(io.Discard, "", 0)
			front.StartTLS()
			t.Cleanup(front.Close)
			ca := writeCA(t, front)
			p := start(t, []string{
				"AYDER_SERVER=" + front.URL, "ABSENT=" + testkit.MustFreeAddr(t),
				"CA_FILE=" + ca, "NODE_EXTRA_CA_CERTS=" + ca,
			}, argv...)
			p.finish()
			if strings.Contains(p.log.String(), "Warning") || strings.Contains(p.log.String(), "Task") {
				t.Error("it has left a connection or a task behind")
			}
		})
	}
}

func writeCA(t *testing.T, front *httptest.Server) string {
	ca := filepath.Join(t.TempDir(), "ca.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw})
	testkit.Must(t, os.WriteFile(ca, certificate, 0o600))
	return ca
}

// faultyProxy spoils the first successful response for each path, if a name in that path asks for it. It answers
// /requests?with=TEXT with how often that text was in the paths and bodies of requests.
type faultyProxy struct {
	*httputil.ReverseProxy
	spoiled sync.Map

	mu       sync.Mutex
	requests []byte
}

// hugeResponse answers any call with numbers that no real server reaches in a test.
const hugeResponse = `{"value":"","cas":9007199254740993,"partition":0,"first_offset":9007199254740993,
"generation":1,"heartbeat_ms":60000,"partitions":[],
"messages":[{"topic":"huge","partition":0,"offset":9007199254740994,"ts_ms":1}]}`

func newFaultyProxy(addr string) *faultyProxy {
	p := &faultyProxy{ReverseProxy: reverseproxy.New(addr)}
	p.Transport.(*http.Transport).DisableCompression = true // It would expand pages for the libraries.
	p.ModifyResponse = p.spoil
	p.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	return p
}

func (p *faultyProxy) count(text string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return bytes.Count(p.requests, []byte(text))
}

func (p *faultyProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	p.mu.Lock()
	p.requests = fmt.Appendf(p.requests, "%s %.200s\n", r.URL.Path, body)
	p.mu.Unlock()
	switch {
	case r.URL.Path == "/requests":
		fmt.Fprint(w, p.count(r.FormValue("with")))
	case strings.Contains(r.URL.Path, "/huge"):
		fmt.Fprint(w, hugeResponse)
	default:
		p.ReverseProxy.ServeHTTP(w, r)
	}
}

func (p *faultyProxy) spoil(r *http.Response) error {
	if r.StatusCode != http.StatusOK {
		return nil
	}
	path := r.Request.URL.Path
	if path == "/broker/atomic" { // whose names are in its body
		path += "/" + r.Request.URL.Query().Get("idempotency_key")
	}
	named := func(fault string) bool { return strings.Contains(path, "/"+fault) }
	switch _, before := p.spoiled.LoadOrStore(path, true); {
	case before:
	case named("lost"):
		return io.ErrUnexpectedEOF
	case named("silent"):
		<-r.Request.Context().Done()
	case named("slow"):
		time.Sleep(time.Second)
	case named("held/commit"):
		testkit.Within(testkit.HangGuard, func() bool { return p.count("held/heartbeat") > 0 })
	case named("limited"):
		r.StatusCode = http.StatusTooManyRequests
		r.Header.Set("Retry-After", "1")
	case named("forwarded"):
		r.Header.Set("Ayder-Cluster", "a")
	case named("redirected"):
		r.StatusCode = http.StatusTemporaryRedirect
		r.Header.Set("Location", "/elsewhere")
	case named("overtaken/follow"):
		replaceBody(r, "event: error\ndata: {\"error\":\"offset_gone\"}\n\n")
	case named("partly"):
		r.StatusCode = http.StatusServiceUnavailable
		replaceBody(r, `{"error":"overloaded","uncertain":true}`)
	case named("garbled"):
		replaceBody(r, `{"ok":tr`)
	case named("torn"):
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(r.Body, 1000), r.Body}
	}
	return nil
}

func replaceBody(r *http.Response, body string) {
	_ = r.Body.Close()
	r.Header.Del("Content-Length")
	r.Body = io.NopCloser(strings.NewReader(body))
}
