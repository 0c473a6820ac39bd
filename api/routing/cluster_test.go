package routing

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/api/proxy"
	"ayder/httpparse"
	"ayder/internal/remote"
	"ayder/internal/textfile"
	"ayder/test/testkit"
)

func clusterOf(t *testing.T, nodes ...http.HandlerFunc) *Cluster {
	var urls []string
	for _, serve := range nodes {
		s := httptest.NewServer(serve)
		t.Cleanup(s.Close)
		urls = append(urls, s.URL)
	}
	path := filepath.Join(t.TempDir(), "remotes")
	testkit.Must(t, os.WriteFile(path, []byte("a "+strings.Join(urls, ",")), 0o600))
	remotes, err := remote.Open(textfile.OS, path)
	testkit.Must(t, err)
	r := &Router{options: Options{
		Remotes: remotes, AnswerBytes: 1 << 20, IdleTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
	}}
	c, err := r.cluster("a", 8)
	testkit.Must(t, err)
	return c
}

func leaderWithoutRoom(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/leader" {
		w.Header().Set("Ayder-Routes", "a hash "+stageDone)
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	fmt.Fprintf(w, `{"error":"overloaded","message":%q}`, proxy.ConnLimitMessage)
}

func TestANodeAtItsLimitOfConnectionsIsPassedOver(t *testing.T) {
	for want, second := range map[int]http.HandlerFunc{
		http.StatusOK:                 func(http.ResponseWriter, *http.Request) {},
		http.StatusServiceUnavailable: leaderWithoutRoom,
	} {
		c := clusterOf(t, leaderWithoutRoom, second)
		head := &httpparse.Request{MethodText: []byte("POST"), Target: []byte("/kv/a/b")}
		r := proxy.NewRequest(head, c.nodes[0].Target, nil, false, proxy.Client{})
		r.Write, r.AwaitMemory = true, func(int) error { return nil }
		if a, err := c.Do(t.Context(), r, nil, false, nil); err != nil || a.Status != want {
			t.Errorf("got %+v, %v, want the status %d", a, err, want)
		}
	}
}

func TestALeaderAtItsLimitOfConnectionsStillLeads(t *testing.T) {
	c := clusterOf(t, http.NotFound, leaderWithoutRoom)
	testkit.Eventually(t, "the cluster is well", func() bool { return c.check(t.Context(), "hash").State == stateOK })
	if c.current.Load() != 0 {
		t.Error("requests go to the node that has no room for them")
	}
}
