package api

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/api/routing"
	"ayder/broker"
	"ayder/internal/remote"
	"ayder/internal/textfile"
	"ayder/test/testkit"
)

// With AYDER_TEST_ROUTED=1 this package's tests ask the wrong cluster. Each single server is then the cluster "main",
// and has all names. In front of it is a server of another cluster, which has none and gets the tests' calls.
var routed = os.Getenv("AYDER_TEST_ROUTED") == "1"

// newRouter returns one without routes.
func newRouter(t testing.TB, o *settings, self, mainAddr string) *routing.Router {
	path := filepath.Join(t.TempDir(), "remotes")
	testkit.Must(t, os.WriteFile(path, fmt.Appendf(nil, "main http://%s\nfront http://%[1]s", mainAddr), 0o600))
	remotes, err := remote.Open(textfile.OS, path)
	testkit.Must(t, err)
	r, err := routing.Open(routing.Options{
		Path: os.DevNull, Remotes: remotes, Self: self, ConnsMax: 4096, BodyBytes: 1 << 30, Logger: o.Logger,
		IdleTimeout: time.Duration(o.IdleNs), AnswerBytes: 1 << 28,
	})
	testkit.Must(t, err)
	return r
}

// startFront starts the server in front of f, with the same tokens and HTTP settings.
func (f *fixture) startFront(backend string) {
	f.front = newFixture(f.t, strings.TrimSuffix(backend, overTLS), func(o *settings) {
		o.Loops = f.broker.Loops()
		o.Clock = f.broker.Options().Clock
		o.Options = f.server.options
		o.Router = newRouter(f.t, o, "front", f.addr)
	})
}

// direct is for a test of what one server counts.
func (f *fixture) direct() { f.front = nil }

// goesThroughFront reports whether req is a call that another cluster passes on. If it names nothing, as a list does,
// it gets the header that says where to.
func (f *fixture) goesThroughFront(req *http.Request) bool {
	n, _ := find([]byte(req.URL.EscapedPath()), new([pathVarsMax][]byte))
	if f.front == nil || n == nil {
		return false
	}
	for method, r := range n.byMethod {
		if method.String() != req.Method || r.access == broker.Anywhere {
			continue
		}
		// Retention may be for all of a cluster's topics.
		if (len(r.vars) == 0 && !r.is(namesInBody)) || r.is(anyTopic) || r.path == "/broker/retention" {
			req.Header.Set("Ayder-Cluster", routing.Main)
		}
		return true
	}
	return false
}
