package routing

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/api/proxy"
	"ayder/broker/problem"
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

func send(t *testing.T, c *Cluster, method string) (*proxy.Answer, error) {
	head := &httpparse.Request{MethodText: []byte(method), Target: []byte("/kv/a/b")}
	r := proxy.NewRequest(head, c.nodes[0].Target, nil, false, proxy.Client{})
	r.Write, r.AwaitMemory = method != "GET", func(int) error { return nil }
	return c.Do(t.Context(), r, nil, false, nil)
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
		if a, err := send(t, c, "POST"); err != nil || a.Status != want {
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

func TestARequestGivesUpOnNodesThatAreSlowerThanAnElection(t *testing.T) {
	const election = 60 * time.Millisecond
	var rounds atomic.Int32
	c := clusterOf(t, func(w http.ResponseWriter, _ *http.Request) {
		if rounds.Add(1) <= 5 { // then it leads, so that the test ends
			time.Sleep(election)
			w.WriteHeader(http.StatusTemporaryRedirect)
		}
	})
	c.options.Election = election
	if _, err := send(t, c, "POST"); !errors.Is(err, problem.ClusterUnreachable) || rounds.Load() > 3 {
		t.Errorf("after %d rounds: %v", rounds.Load(), err)
	}
}

func TestALongPollWaitsThroughASecondElection(t *testing.T) {
	const election = 300 * time.Millisecond
	var rounds atomic.Int32
	c := clusterOf(t, func(w http.ResponseWriter, _ *http.Request) {
		switch rounds.Add(1) {
		case 1:
			w.WriteHeader(http.StatusTemporaryRedirect)
		case 2: // it leads, and holds the poll until it is deposed
			time.Sleep(3 * election)
			w.WriteHeader(http.StatusTemporaryRedirect)
		}
	})
	c.options.Election = election
	if _, err := send(t, c, "GET"); err != nil {
		t.Errorf("after %d rounds: %v", rounds.Load(), err)
	}
}

func TestAWriteGivesUpWhileOthersAreRateLimited(t *testing.T) {
	const election = 300 * time.Millisecond
	began := time.Now()
	c := clusterOf(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // which needs no leader
			w.WriteHeader(http.StatusTooManyRequests)
		} else if time.Since(began) < 10*election { // then it leads, so that the test ends
			w.WriteHeader(http.StatusTemporaryRedirect)
		}
	})
	c.options.Election = election
	var reads sync.WaitGroup
	var done atomic.Bool
	reads.Go(func() {
		for ; !done.Load(); time.Sleep(election / 3) {
			_, _ = send(t, c, "GET")
		}
	})
	_, err := send(t, c, "POST")
	done.Store(true)
	reads.Wait()
	if !errors.Is(err, problem.ClusterUnreachable) {
		t.Errorf("after %v: %v", time.Since(began), err)
	}
}
