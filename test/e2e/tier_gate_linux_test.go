package e2e

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"ayder/test/testkit"
)

// gate stands between servers and an S3 server. It can hold an upload, so that a test decides how much of it the store
// gets, and it can break all connections.
type gate struct {
	*httptest.Server
	store     string // its URL
	transport http.Transport
	wanted    chan chan *heldUpload // a test's wish for the next upload

	down            atomic.Bool
	broken, uploads atomic.Int64 // requests while it was down; uploads that it has let through
}

// heldUpload is a request whose sender still waits for the response.
type heldUpload struct {
	*http.Request
	body []byte
}

func newGate(t *testing.T, store string) *gate {
	g := &gate{store: store, wanted: make(chan chan *heldUpload, 1)}
	g.Server = httptest.NewServer(g)
	t.Cleanup(func() {
		g.CloseClientConnections()
		g.Close()
		g.transport.CloseIdleConnections()
	})
	return g
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if g.down.Load() {
		g.broken.Add(1)
		panic(http.ErrAbortHandler)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, ".parquet") {
		select {
		case wish := <-g.wanted:
			wish <- &heldUpload{r, body}
			<-r.Context().Done()
			return
		default:
			g.uploads.Add(1)
		}
	}
	response, err := g.pass(r, bytes.NewReader(body))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	for name, values := range response.Header {
		w.Header()[name] = values
	}
	w.WriteHeader(response.StatusCode)
	_, _ = io.Copy(w, response.Body) // the server may have been killed
}

// pass sends a request on. It keeps the header Host, which is signed.
func (g *gate) pass(r *http.Request, body io.Reader) (*http.Response, error) {
	out := r.Clone(context.Background())
	out.RequestURI = ""
	out.URL.Scheme, out.URL.Host = "http", strings.TrimPrefix(g.store, "http://")
	out.Body = http.NoBody
	if r.ContentLength > 0 {
		out.Body = io.NopCloser(body)
	}
	return g.transport.RoundTrip(out)
}

// hold waits for the next upload, and keeps it from the store.
func (g *gate) hold(t *testing.T) (u *heldUpload) {
	t.Helper()
	wish := make(chan *heldUpload, 1)
	g.wanted <- wish
	testkit.Eventually(t, "an upload", func() bool { return len(wish) > 0 })
	return <-wish
}

// deliver gives the store a held upload, and returns the status of the response, which the sender never sees.
func (g *gate) deliver(t *testing.T, u *heldUpload) int {
	t.Helper()
	response, err := g.pass(u.Request, bytes.NewReader(u.body))
	testkit.Must(t, err)
	response.Body.Close()
	return response.StatusCode
}

// deliverHalf breaks the connection to the store in the middle of the file.
func (g *gate) deliverHalf(t *testing.T, u *heldUpload) {
	t.Helper()
	half := io.MultiReader(bytes.NewReader(u.body[:len(u.body)/2]), iotest.ErrReader(io.ErrUnexpectedEOF))
	if response, err := g.pass(u.Request, half); err == nil {
		response.Body.Close()
		t.Logf("the store has responded %s to half of a file", response.Status)
	}
}
