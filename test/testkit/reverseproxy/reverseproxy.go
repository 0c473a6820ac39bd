package reverseproxy

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
)

// New returns a handler that forwards requests to host:port, and responds with 502 if that fails. It keeps no idle
// connection, which would hold up the server's stop, and be broken after its restart.
func New(addr string) *httputil.ReverseProxy {
	p := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	p.Transport = &http.Transport{DisableKeepAlives: true}
	p.ErrorLog = log.New(io.Discard, "", 0)
	return p
}

// Handler gets each request that reaches a proxy. It may pass the request on to the server.
type Handler func(w http.ResponseWriter, r *http.Request, server http.Handler)

// Start runs a proxy for the server at addr until the test ends, and returns its URL.
func Start(tb testing.TB, addr string, handle Handler) string {
	server := New(addr)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, server) }))
	tb.Cleanup(proxy.Close)
	return proxy.URL
}
