package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ayder/internal/health"
	"ayder/test/testkit"
)

// Clusters that are only their answers, in states that real ones are seldom in. Real ones:
// test/integration/cluster_command_test.go.

// staged is a node that says what a test wants.
type staged struct {
	*httptest.Server
	says    map[string]any
	self    map[string]any // as a member
	routes  map[string]any // the answers below /admin/
	survey  any            // the problems of all nodes
	unready string
	before  func() // called when it is asked
	refuses bool   // the token
}

func (n *staged) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if n.before != nil {
		n.before()
	}
	var answer any = n.says
	switch {
	case n.refuses:
		w.WriteHeader(http.StatusUnauthorized)
		answer = map[string]any{"ok": false, "error": "unauthorized", "message": "A valid token is required"}
	case r.URL.Path == "/ready" && n.unready != "":
		w.WriteHeader(http.StatusServiceUnavailable)
		answer = map[string]any{"ready": false, "reason": n.unready}
	case r.URL.Path == "/ready":
		answer = map[string]any{"ready": true}
	case r.URL.Path == "/admin/problems" && !r.URL.Query().Has("local"):
		if answer = n.survey; answer == nil {
			w.WriteHeader(http.StatusNotFound)
		}
	case strings.HasPrefix(r.URL.Path, "/admin/"):
		if answer = n.routes[r.URL.Path]; answer == nil {
			w.WriteHeader(http.StatusNotFound)
			answer = map[string]any{"error": "not_found"}
		}
	default:
		if ahead, ok := n.says["ahead"].(time.Duration); ok {
			says := maps.Clone(n.says) // it may be asked twice at a time
			says["clock_ms"] = time.Now().Add(ahead).UnixMilli()
			answer = says
		}
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// stage starts three nodes, all well, the first of which leads.
func stage(t *testing.T) []*staged {
	t.Helper()
	var all []*staged
	var members []any
	for i, id := range []string{"n1", "n2", "n3"} {
		n := &staged{routes: map[string]any{"/admin/problems": struct{}{}}}
		n.Server = httptest.NewServer(n)
		t.Cleanup(n.Close)
		role := "follower"
		if i == 0 {
			role = "leader"
		}
		raft := id + ":7000"
		n.self = map[string]any{
			"node_id": id, "raft_addr": raft, "http_addr": n.Listener.Addr().String(), "voter": true,
			"connected": true, "lag": i,
		}
		n.says = map[string]any{
			"node_id": id, "role": role, "term": 3, "leader": map[string]any{"node_id": "n1"}, "advertise_addr": raft,
			"version":         "1.2.3",
			"disk_free_bytes": 5 << 30, "ahead": time.Duration(0), "cluster_id": "c1", "applied_index": 9,
		}
		members = append(members, n.self)
		all = append(all, n)
	}
	for _, n := range all {
		n.says["peers"] = members
	}
	return all
}

// downgrade makes it a node that has no routes below /admin/, and does not tell its time.
func (n *staged) downgrade() {
	clear(n.routes)
	delete(n.says, "ahead")
}

// empty makes it a node that the others refuse, because it has started on an empty directory.
func (n *staged) empty() {
	n.says["role"] = "learner"
	n.says["leader"] = nil
	n.says["peers"] = []any{}
	n.says["cluster_id"], n.says["applied_index"] = "", 0
	n.unready, n.self["connected"] = "no leader is known", false
}

// refound is empty for a founder that has found nobody.
func (n *staged) refound() {
	peers := n.says["peers"]
	n.empty()
	n.says["role"] = "candidate"
	n.says["peers"] = peers
	n.says["cluster_id"] = "c2"
}

const replaceN3 = "ayder cluster remove n3 && ayder cluster add n3 n3:7000 && ayder cluster promote n3 --wait"

// run runs a command against a server; out is both of its outputs.
func run(t *testing.T, server string, args ...string) (out string, code int) {
	t.Helper()
	var b bytes.Buffer
	args = append(args, "--server", server)
	code = Run(t.Context(), args, func(string) string { return "" }, Streams{Out: &b, Err: &b})
	return b.String(), code
}

func TestClusterStatusNamesTheCause(t *testing.T) {
	deposed := func(all []*staged) {
		for _, n := range all {
			n.says["role"] = "follower"
			n.says["leader"] = nil
			n.unready = "no leader is known"
		}
	}
	for name, c := range map[string]struct {
		change func([]*staged)
		want   []string // nothing: all is well
		ask    int
	}{
		"all is well": {change: func([]*staged) {}},
		"silent": {
			func(a []*staged) { a[2].Close() },
			[]string{"n3: it does not respond at 127", "refused", "ayder cluster remove n3"},
			0,
		},
		"the leader is silent": {
			func(a []*staged) { a[0].Close() }, []string{"\n\nn1: it does not respond at 127"}, 1,
		},
		"catching up": {
			func(a []*staged) { a[1].unready = "catching up: 7 entries behind" },
			[]string{"n2: catching up: 7 entries behind\n", "wait-ready --server http://127"},
			0,
		},
		"damaged": {
			func(a []*staged) { a[1].unready, a[1].says["lost_index"] = "entries were damaged", 9 },
			[]string{"n2: entries were damaged\n", "wait"},
			0,
		},
		"not connected": {
			func(a []*staged) { a[1].unready, a[1].self["connected"] = "no leader is known", false },
			[]string{"n2: no leader is known\n", "the leader, n1, has no connection", "n2:7000"},
			0,
		},
		"full disk": {
			func(a []*staged) { a[2].says["disk_full"] = true }, []string{"n3: the disk is full", "free some space"}, 0,
		},
		"damage": {
			func(a []*staged) { a[2].says["damaged_segments"] = 2 },
			[]string{"n3: its log has damaged segments: 2", "refills them"},
			0,
		},
		"behind for want of space": {
			func(a []*staged) { a[2].says["disk_full"], a[2].unready = true, "the disk is full: 3 entries" },
			[]string{"n3: the disk is full: 3 entries\n", "free some space", "found: 1"},
			0,
		},
		"clock ahead": {
			func(a []*staged) { a[1].says["ahead"] = time.Hour }, []string{"n2: its clock is ", "s ahead\n"}, 0,
		},
		"leader's clock": {
			func(a []*staged) { a[0].says["ahead"], a[0].says["clock_correction_ms"] = -time.Hour, 3600_000 },
			[]string{"n1: its clock is ", "s behind\n"},
			0,
		},
		"this clock is off": {change: func(a []*staged) {
			a[0].says["ahead"] = time.Hour
			a[1].says["ahead"] = time.Hour
			a[2].says["ahead"] = time.Hour
		}},
		"moved": {
			func(a []*staged) { a[1].says["advertise_addr"], a[1].unready = "new:7000", "no leader is known" },
			[]string{"n2: no leader is known\n", "configured at new:7000, but the cluster has it at n2:7000"},
			0,
		},
		"behind a proxy": {change: func(a []*staged) { a[1].says["advertise_addr"] = "inside:7000" }},
		"another one there": {
			func(a []*staged) { a[2].says["node_id"] = "n2" }, []string{"n3: its address 127", "is answered by n2"}, 0,
		},
		"no address": {
			func(a []*staged) { a[2].self["http_addr"] = "" }, []string{"n3: it has never responded"}, 0,
		},
		"another token": {
			func(a []*staged) { a[2].refuses = true },
			[]string{"n3: it rejects the token", "AYDER_BEARER_TOKENS"},
			0,
		},
		"an election": {deposed, []string{"no leader is known, although 3 of 3 voters responded"}, 0},
		"not a majority": {
			func(a []*staged) { deposed(a); a[0].Close(); a[1].Close() },
			[]string{
				"1 of 3 voters responded, which is not a majority", "until 2 are running",
				"n1: it does not", "n2: it does not",
			},
			2,
		},
		"no majority leader": {
			func(a []*staged) { a[0].unready = "no recent contact with a majority" },
			[]string{"n1: no recent contact with a majority\n"},
			0,
		},
		"removed": {func(a []*staged) {
			rest := []any{a[0].self, a[1].self}
			a[0].says["peers"] = rest
			a[1].says["peers"] = rest
			a[2].says["peers"] = rest
			a[2].says["leader"], a[2].unready = nil, "this node was removed from the cluster"
		}, []string{"n3: this node was removed from the cluster\n", "ayder cluster add n3 n3:7000"}, 2},
		"not in a cluster": {func(a []*staged) {
			a[2].says["leader"] = nil
			a[2].says["peers"] = []any{}
			a[2].unready = "no leader is known"
		}, []string{"n3: no leader is known\n", "not in a cluster yet: ayder cluster add n3 n3:7000"}, 2},
		"emptied": {func(a []*staged) { a[2].empty() }, []string{"has lost its directory: " + replaceN3}, 0},
		"an emptied standby": {
			func(a []*staged) { a[2].empty(); a[2].self["voter"] = false },
			[]string{"ayder cluster remove n3 && ayder cluster add n3 n3:7000;"},
			0,
		},
		"emptied, and asked alone": {
			func(a []*staged) { a[2].empty() }, []string{"ayder cluster remove n3 comes first"}, 2,
		},
		"just added": {
			func(a []*staged) { a[2].empty(); a[2].self["connected"] = true }, []string{"is sending the log"}, 0,
		},
		"emptied, and needed for a majority": {
			func(a []*staged) { deposed(a); a[0].Close(); a[2].empty() },
			[]string{"only 1 of 3 voters responded with the cluster's log"},
			1,
		},
		"an emptied founder": {
			func(a []*staged) { a[2].refound() },
			[]string{"n3: it belongs to another cluster than n1", "AYDER_HA_FOUNDER; then " + replaceN3, "found: 1"},
			2,
		},
		"an emptied founder, and no leader": {
			func(a []*staged) { deposed(a); a[0].refound(); a[1].Close() },
			[]string{"n1: it belongs to another cluster than n3", "only 1 of 3 voters"},
			0,
		},
		"another cluster with data": {
			func(a []*staged) { a[2].refound(); a[2].says["applied_index"] = 1 },
			[]string{"n3: it belongs to another cluster", "before you empty any directory"},
			0,
		},
		"an address that only the leader knows": {change: func(a []*staged) {
			unknown := maps.Clone(a[2].self)
			unknown["http_addr"] = ""
			a[1].says["peers"] = []any{a[0].self, a[1].self, unknown}
		}, ask: 1},
		"an old follower": {func(a []*staged) { a[1].downgrade() }, []string{oldServer, "upgrade it", "found: 1"}, 0},
		"an address that is out of date": {change: func(a []*staged) {
			stale := maps.Clone(a[2].self)
			stale["http_addr"] = a[0].self["http_addr"]
			a[1].says["peers"] = []any{stale, a[0].self, a[1].self}
		}, ask: 1},
		"one node at two addresses": {
			func(a []*staged) { deposed(a); a[0].Close(); a[2].says["node_id"] = "n2" },
			[]string{"1 of 3 voters responded, which is not a majority"},
			1,
		},
		"an old list": {
			func(a []*staged) { a[1].says["peers"] = []any{a[0].self, a[1].self}; a[2].says["disk_full"] = true },
			[]string{"n3: the disk is full", "free some space"},
			1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			all := stage(t)
			c.change(all)
			out, code := run(t, all[c.ask].URL, "cluster", "status", "--timeout", "1m")
			want, wantCode := append(c.want, "faults found: "), 1
			if len(c.want) == 0 {
				want, wantCode = []string{"nothing is wrong\n"}, 0
			}
			for _, part := range want {
				if code != wantCode || !strings.Contains(out, part) {
					t.Errorf("exit status %d, want %d with %q:\n%s", code, wantCode, part, out)
				}
			}
		})
	}
}

func TestClusterStatusLooksPastANodeInNoCluster(t *testing.T) {
	all := stage(t)
	all[2].empty()
	servers := all[2].URL + "," + all[1].URL
	out, code := run(t, servers, "cluster", "status", "--timeout", "1m")
	mustShow(t, out, code, 1, "\nn1 ", "\nn2 ", "\nn3 ", replaceN3, "found: 1", "learner   yes   ? ")

	rest := []any{all[0].self, all[1].self}
	all[0].says["peers"], all[1].says["peers"] = rest, rest
	out, code = run(t, servers, "cluster", "status", "--timeout", "1m")
	mustShow(t, out, code, 1, "\nn1 ", "\nn3 ", "add n3 n3:7000, with --server set to a member\n", "found: 1")
}

func TestClusterStatusShowsADiskWithNothingFree(t *testing.T) {
	all := stage(t)
	all[2].says["disk_free_bytes"], all[2].says["disk_size_bytes"] = 0, 1<<30
	out, code := run(t, all[0].URL, "cluster", "status", "--timeout", "1m")
	mustShow(t, out, code, 1, " 0.0 GiB ")
}

// Behind NAT, or over TLS without https_port, only the given address leads to a node.
func TestClusterStatusBelievesTheOnlyNodeThatItReaches(t *testing.T) {
	all := stage(t)
	for _, n := range all {
		n.self["http_addr"] = ""
	}
	out, code := run(t, all[1].URL, "cluster", "status", "--timeout", "1m")
	if code != 1 || strings.Contains(out, "no leader") {
		t.Errorf("exit status %d:\n%s", code, out)
	}
}

// Each node of these answers when both others have been asked.
func TestClusterStatusAsksAllNodesAtATime(t *testing.T) {
	all := stage(t)
	var asked sync.WaitGroup
	asked.Add(2)
	for _, n := range all[1:] {
		var once sync.Once
		n.before = func() { once.Do(asked.Done); asked.Wait() }
	}
	if out, code := run(t, all[0].URL, "cluster", "status", "--timeout", "1m"); code != 0 {
		t.Errorf("exit status %d:\n%s", code, out)
	}
}

func TestClusterStatusShowsASilentNode(t *testing.T) {
	testkit.Slow(t)
	all := stage(t)
	end := make(chan struct{})
	defer close(end)
	all[2].before = func() { <-end }
	for timeout := time.Second; ; timeout *= 2 { // the others take what this machine needs
		out, code := run(t, all[0].URL, "cluster", "status", "--timeout", timeout.String())
		if strings.Count(out, "no response within") == 1 &&
			strings.Contains(out, "n3: it does not respond") && code == 1 {
			return
		}
		if timeout > time.Minute {
			t.Fatalf("exit status %d:\n%s", code, out)
		}
	}
}

func TestClusterStatusAsJSON(t *testing.T) {
	all := stage(t)
	delete(all[0].says, "version") // as while its file system hangs
	delete(all[0].says, "disk_free_bytes")
	all[2].Close()
	var got struct {
		OK    bool
		Nodes []health.Summary
		Wrong []fault
	}
	out, code := run(t, all[0].URL, "cluster", "status", "--json-answer", "--timeout", "1m")
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&got); err != nil || code != 1 || got.OK {
		t.Fatalf("exit status %d, %v:\n%s", code, err, out)
	}
	if len(got.Nodes) != 3 || *got.Nodes[1].Role != "follower" || *got.Nodes[1].DiskFree != 5<<30 ||
		*got.Nodes[2].Lag != 2 || got.Nodes[2].Role != nil ||
		got.Nodes[0].DiskFree != nil || got.Nodes[0].Version != nil || len(got.Wrong) != 1 ||
		got.Wrong[0].NodeID != "n3" || got.Wrong[0].Next == "" {
		t.Errorf("%s", out)
	}
}

func TestPromoteWaitsUntilTheNodeHasCaughtUp(t *testing.T) {
	var asked atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) < 3 {
			w.WriteHeader(http.StatusConflict)
			_, _ = w.Write([]byte(`{"ok":false,"error":"node_conflict","message":"node n4 is 7 entries behind"}`))
			return
		}
		_, _ = w.Write([]byte(`{"ok":true,"node_id":"n4","voter":true}`))
	}))
	defer s.Close()
	out, code := run(t, s.URL, "cluster", "promote", "n4")
	if code != exitConflict || !strings.Contains(out, "7 entries behind") {
		t.Errorf("without waiting: exit status %d: %s", code, out)
	}
	if out, code := run(t, s.URL, "cluster", "promote", "n4", "--wait"); code != 0 ||
		!strings.Contains(out, "waiting for n4: ") || !strings.Contains(out, `"voter":true`) || asked.Load() != 3 {
		t.Errorf("exit status %d after %d attempts: %s", code, asked.Load(), out)
	}
}

func TestPromoteEndsWithItsTimeout(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		select {
		case <-r.Context().Done():
		case <-time.After(time.Minute):
		}
	}))
	defer s.Close()
	out, code := run(t, s.URL, "cluster", "promote", "n4", "--wait", "--timeout", "50ms", "--retry", "5m")
	if code != 1 || !strings.Contains(out, "deadline") {
		t.Errorf("exit status %d: %s", code, out)
	}
}

func TestWaitReady(t *testing.T) {
	n := stage(t)[1]
	asked := 0
	n.unready = "catching up: 7 entries behind the leader"
	n.before = func() {
		asked++
		if asked == 3 {
			n.unready = ""
		}
	}
	out, code := run(t, n.URL, "cluster", "wait-ready", "--quiet")
	if code != 0 || out != "{\"ready\":true}\n" || asked != 3 {
		t.Errorf("exit status %d after %d attempts: %s", code, asked, out)
	}
}

func TestWaitReadySaysWhomItWaitsFor(t *testing.T) {
	for name, dead := range map[string]http.HandlerFunc{
		"not ready": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"silent":    func(http.ResponseWriter, *http.Request) { time.Sleep(time.Minute) },
	} {
		synctest.Test(t, func(t *testing.T) {
			out, err := handling(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Host == "127.0.0.1:2" {
					dead(w, r)
				}
			}).run(t.Context(), "cluster", "wait-ready", "--server", "127.0.0.1:1,127.0.0.1:2", "--timeout", "35s")
			if told := strings.Count(out, "waiting for 127.0.0.1:2: "); told < 3 || told > 4 ||
				strings.Contains(out, "127.0.0.1:1") || err == nil || !strings.HasPrefix(err.Error(), "127.0.0.1:2: ") {
				t.Errorf("%s: %v, after:\n%s", name, err, out)
			}
			time.Sleep(time.Minute) // for the last handler
		})
	}
}

// What a server said last counts, not that the time was over before it said more.
func TestWaitReadyEndsWithTheLastReason(t *testing.T) {
	n := stage(t)[1]
	n.unready = "catching up: 7 entries behind the leader"
	one, err := newClient(n.URL, "", "", 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	tried := 0
	err = retryUntil(t.Context(), time.Millisecond, func(ctx context.Context) error {
		tried++
		if tried > 1 {
			<-ctx.Done()
			return ctx.Err()
		}
		_, _, err := one.do(t.Context(), call{method: http.MethodGet, path: "/ready"})
		return err
	}, func(error) bool { return true })
	if err == nil || err.Error() != "not ready: "+n.unready {
		t.Error(err)
	}
}

// promote --wait waits out conflicts only, yet an attempt that is cut off must not hide the last of them.
func TestWaitingKeepsTheReasonWhenAnAttemptIsCutOff(t *testing.T) {
	ctx, cutOff := context.WithCancel(t.Context())
	defer cutOff()
	behind, tried := errors.New("7 entries behind"), 0
	err := retryUntil(ctx, time.Hour, func(ctx context.Context) error {
		tried++
		if tried == 1 {
			return behind
		}
		cutOff()
		return ctx.Err()
	}, func(err error) bool { return err == behind })
	if err != behind {
		t.Error(err)
	}
}
