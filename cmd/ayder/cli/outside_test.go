package cli

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/internal/health"
	"ayder/test/testkit"
)

// hide gives the members addresses that lead nowhere. The leader is in touch with all of them.
func hide(t *testing.T, all []*staged) {
	nowhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(nowhere.Close)
	for _, n := range all {
		n.self["http_addr"], n.self["last_contact_ms"] = nowhere.Listener.Addr().String(), 1
	}
}

// surveyOf is a node's survey of all three.
func surveyOf(problems ...health.Problem) any {
	l := &health.List{}
	for _, p := range problems {
		l.Add(p)
	}
	return struct {
		OK bool `json:"ok"`
		*health.List
		Nodes []health.Summary `json:"nodes"`
	}{true, l, []health.Summary{{NodeID: "n1", Role: new("leader")}, {NodeID: "n2"}, {NodeID: "n3"}}}
}

func TestClusterStatusFromOutside(t *testing.T) {
	missed := func(node string) health.Problem {
		return health.Problem{
			Kind: health.Unreachable, Node: node, Reason: "it does not respond at inside",
			Advice: "restart it; if it exited on its own, its log says why; if it will not come back: " +
				"ayder cluster remove " + node,
		}
	}
	for name, c := range map[string]struct {
		change func([]*staged)
		ask    []int
		code   int
		want   []string
	}{
		"the survey of an old node": {
			func(a []*staged) { a[1].survey = map[string]any{"ok": true} }, []int{1}, 1, []string{oldServer},
		},
		"a survey": {
			func(a []*staged) { a[1].survey = surveyOf() },
			[]int{1},
			0,
			[]string{" leader ", "n1, n3 cannot be reached from here, so another node has asked"},
		},
		"no survey, through the leader": {
			func([]*staged) {}, []int{0}, 0, []string{"only contact with the cluster was checked; asking through"},
		},
		"no survey, and a node is far behind": {
			func(a []*staged) { a[2].self["lag"] = health.LagMax + 1 }, []int{0}, 1, []string{"n3: it is 10001 "},
		},
		"no survey, through a follower": {
			func([]*staged) {}, []int{1}, 1, []string{"n3: it cannot be reached from here, so its state is unknown"},
		},
		"no survey, but every port": {func([]*staged) {}, []int{2, 1, 0}, 0, []string{"1.2.3\n\nnothing is wrong"}},
		"the survey of a node that has lost its list": {
			func(a []*staged) { a[1].survey = map[string]any{"ok": true, "nodes": []health.Summary{{NodeID: "n2"}}} },
			[]int{1},
			1,
			[]string{"n3: it cannot be reached from here, so its state is unknown"},
		},
		"the nodes cannot ask each other": {
			func(a []*staged) { a[0].survey = surveyOf(missed("n2"), missed("n3")) },
			[]int{0, 1},
			1,
			[]string{"n2: it does not respond at inside\n  it was running a moment ago", "found: 2"},
		},
		"a hidden node is catching up": {
			func(a []*staged) {
				a[0].survey = surveyOf(health.Problem{
					Kind: health.Lagging, Node: "n3",
					Advice: "wait for it: ayder cluster wait-ready --server http://inside",
				})
			},
			[]int{0},
			1,
			[]string{"until ayder cluster status --nodes-only exits with 0"},
		},
		"a given server of another cluster has the name of a silent node": {
			func(a []*staged) {
				maps.Copy(a[2].says, map[string]any{"cluster_id": "c2", "role": "leader", "term": 4})
				a[0].survey, a[2].survey = surveyOf(missed("n3")), surveyOf()
			},
			[]int{0, 2},
			1,
			[]string{"n3: it does not respond at inside", "found: 1"},
		},
		"a given node is in no cluster": {
			func(a []*staged) {
				a[2].empty()
				a[0].says["peers"], a[0].survey = []any{a[0].self, a[1].self}, surveyOf()
			},
			[]int{2, 0},
			1,
			[]string{"n3: no leader is known", "ayder cluster add n3", "found: 1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			all := stage(t)
			hide(t, all)
			c.change(all)
			var servers []string
			for _, i := range c.ask {
				servers = append(servers, all[i].URL)
			}
			out, code := run(t, strings.Join(servers, ","), "cluster", "status", "--timeout", "1m")
			mustShow(t, out, code, c.code, c.want...)
			if strings.Contains(out, "cluster remove") {
				t.Errorf("it advises removing a node that is running:\n%s", out)
			}
		})
	}
}

func TestStatusOfANamedClusterFromOutside(t *testing.T) {
	all := stage(t)
	hide(t, all)
	inside := []string{"http://" + testkit.MustFreeAddr(t)}
	all[0].says = maps.Clone(all[0].says) // which is also its answer to /broker/routes
	all[0].says["cluster"] = "a"
	all[0].says["clusters"] = []any{
		map[string]any{"name": "a", "urls": inside}, map[string]any{"name": "b", "urls": inside},
	}
	out, code := run(t, all[0].URL, "cluster", "status", "--cluster", "a", "--timeout", "1m")
	mustShow(t, out, code, 0, "nothing is wrong")
	out, code = run(t, all[0].URL, "cluster", "status", "--cluster", "b", "--timeout", "1m")
	mustShow(t, out, code, 1, "leave it out and name one of its nodes")
}

func TestANodeIsNotShownAnotherNodesAnswer(t *testing.T) {
	var turn atomic.Int64
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"node_id":"n%d","of":"n%[1]d"}`, turn.Add(1)%3+1)
	}))
	defer balancer.Close()
	at, err := url.Parse(balancer.URL)
	testkit.Must(t, err)
	s := &session{client: &client{}}
	var got struct{ Of string }
	q := getCall("/admin/host", nil)
	err = s.nodeClient("n1", at).fetch(t.Context(), q, &got)
	if err != nil || got.Of != "n1" {
		t.Errorf("%+v, %v", got, err)
	}
	if err := s.nodeClient("n4", at).fetch(t.Context(), q, &got); !errors.Is(err, errOtherNode) {
		t.Error(err)
	}
}

func TestARejectedDefaultTokenSaysThatNoneWasGiven(t *testing.T) {
	n := stage(t)[0]
	n.refuses = true
	for _, command := range [][]string{{"doctor", "--timeout", "1m"}, {"topic", "list"}} {
		out, code := run(t, n.URL, command...)
		mustShow(t, out, code, exitDenied, "no token was given", "AYDER_TOKEN")
		if out, _ := run(t, n.URL, append(command, "--token", "dev")...); strings.Contains(out, "no token was given") {
			t.Error(out)
		}
	}
}

// Where the other nodes' own addresses work, the cause is one that the user can mend, such as a certificate.
func TestTheOnlyHiddenNodeIsNamedWithTheCause(t *testing.T) {
	all := stage(t)
	all[2].self["last_contact_ms"], all[2].refuses = 1, true
	all[0].survey = surveyOf()
	out, code := run(t, all[0].URL, "cluster", "status", "--timeout", "1m")
	mustShow(t, out, code, 0, "n3 cannot be reached from here", "(n3: A valid token is required")
}
