//go:build sim

package simulation

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"strings"
	"time"

	"ayder/client"
)

// gateway is a load balancer or a CDN in front of the main site.
type gateway struct {
	*world
	failsUntil time.Time
	failsOneIn int // of the requests until then
}

// throughGateway has producers and a consumer that know only the gateway's address.
func throughGateway(w *world) {
	s := w.main
	w.gateway = &gateway{world: w}
	s.restartAtFork(s.run("gateway", func(*client.Client) error { return w.gateway.serve() }))
	behind := func(name string, main func(*client.Client) error) {
		s.run("gateway-"+name, func(*client.Client) error {
			return main(w.connect(client.Options{NoRedirects: true}, &node{port: gatewayPort}))
		})
	}
	behind("producer", w.orders.produce("gateway"))
	behind("background", w.orders.produceInBackground)
	a := s.newAccount("gateway-member", w.orders.followed())
	behind("member", a.member("gateway"))
}

func failGateway(n *node, d time.Duration) {
	n.w.gateway.failsUntil, n.w.gateway.failsOneIn = time.Now().Add(d), pick(1, 2, 5)
}

func (g *gateway) serve() error {
	return http.ListenAndServe(fmt.Sprint(":", gatewayPort), &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", pick(g.main.founders...).addr()
		},
		Transport: upstream{g, &http.Transport{}}, ErrorLog: log.New(io.Discard, "", 0),
	})
}

// upstream is the gateway's side towards the nodes, in one of its processes.
type upstream struct {
	*gateway
	transport *http.Transport
}

// RoundTrip may answer with an error of its own. The request then reaches the server before that, later, or never.
func (u upstream) RoundTrip(r *http.Request) (*http.Response, error) {
	if time.Now().After(u.failsUntil) || !oneIn(u.failsOneIn) {
		return u.transport.RoundTrip(r)
	}
	r = r.Clone(ctx)
	if r.Body != nil {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	pass := func() {
		if response, err := u.transport.RoundTrip(r); err == nil {
			u.note("the gateway drops the answer to %s: %s, %v", r.URL, response.Status, response.Body.Close())
		}
	}
	switch pick("before", "before", "later", "never") {
	case "before":
		pass()
		time.Sleep(rand.N(4 * u.writeTime())) // in which later batches are stored
	case "later":
		time.AfterFunc(between(time.Millisecond, time.Second), pass)
	}
	status := pick(408, 500, 502, 503, 504, 520, 524)
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader("<h1>Gateway error</h1>"))}, nil
}
