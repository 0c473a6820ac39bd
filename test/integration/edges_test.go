package integration

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/broker"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/clock"
	"ayder/link/edges"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// callAs is a request of an idle push into the topic "to".
func (s *linkSite) callAs(name string) {
	s.t.Helper()
	s.must("POST", "/broker/topics/to/link-open", `{"link":"`+name+`","history":"h","partitions":1}`)
}

// awaitEdges waits for a list such as "a push silent, b pull connected".
func (s *linkSite) awaitEdges(want string) []edges.Edge {
	s.t.Helper()
	var page struct{ Edges []edges.Edge }
	var got []string
	if !testkit.Within(testkit.HangGuard, func() bool {
		got = nil
		testkit.Must(s.t, s.must("GET", "/broker/edges", "").JSON(&page))
		for _, e := range page.Edges {
			got = append(got, e.Name+" "+e.Direction+" "+e.State)
		}
		return strings.Join(got, ", ") == want
	}) {
		s.t.Fatalf("the edges are %q, want %s", got, want)
	}
	return page.Edges
}

func (s *linkSite) wantText(target, text string) {
	s.t.Helper()
	if body := string(s.must("GET", target, "").Body); !strings.Contains(body, text) {
		s.t.Errorf("%s lacks %s: %.2000s", target, text, body)
	}
}

func TestACentreListsItsEdges(t *testing.T) {
	t.Parallel()
	for direction, spec := range map[string]string{"push": pushLink, "pull": pullLink} {
		r := startLinkRig(t, spec, 1, "--partitions=1")
		r.source.createTopic("from", 1)
		r.define("")
		edge := r.centre.awaitEdges("l " + direction + " connected")[0]
		r.edge.awaitEdges("")
		addr := r.centre.machines[0].Addr
		for format, want := range map[string]string{"table": "connected", "json": `"edges":[{"name":"l"`} {
			if out := clitest.Must(t, addr, "", "link", "list", "-o", format); !strings.Contains(out, want) {
				t.Errorf("%s lacks %s", out, want)
			}
		}
		testkit.Must(t, r.edge.machines[0].PowerCut())
		labels := fmt.Sprintf(`{direction=%q,name="l",topic=%q}`, direction, edge.Topic)
		shows := func(path, text string) bool {
			return strings.Contains(string(r.centre.must("GET", path, "").Body), text)
		}
		testkit.Eventually(t, "the list, the metrics and the problems show the edge as silent", func() bool {
			r.centre.machines[0].Pass(6 * time.Minute) // its last request may arrive at any of these steps
			return shows("/broker/edges", "silent") && shows("/metrics", "ayder_edge_silent"+labels+" 1") &&
				shows("/admin/problems", "the edge l of topic "+edge.Topic+" has been silent")
		})
		clitest.Must(t, addr, "", "link", "forget", "l", edge.Topic)
		r.centre.awaitEdges("")
	}
}

func TestEdgesOutlastTheirCentresRestarts(t *testing.T) {
	t.Parallel()
	s := startLinkSite(t, 1)
	m := s.machines[0]
	s.callAs("dead")
	s.callAs("retired")
	s.callAs("alive")
	m.Pass(4 * time.Minute)
	s.callAs("dead")
	last := s.awaitEdges("alive push connected, dead push connected, retired push connected")[1].LastContactMs
	testkit.Must(t, m.Stop())
	m.Pass(oneDay)
	m.Start()
	s.awaitEdges("alive push expected, dead push expected, retired push expected")
	s.must("DELETE", "/broker/topics/to/edges?name=retired", "")
	m.Pass(4 * time.Minute)
	s.callAs("alive")
	m.Pass(2 * time.Minute)
	s.awaitEdges("alive push connected, dead push silent")
	awaitStoredEdges(t, m, "silent", 1)
	testkit.Must(t, m.PowerCut())
	m.Start()
	if got := s.awaitEdges("alive push expected, dead push silent")[1].LastContactMs; got != last {
		t.Errorf("its last contact was at %d, and is now said to be at %d", last, got)
	}
	s.wantText("/broker/topics/to/writers", "link.retired.h.0")
	s.must("DELETE", "/broker/topics/to", "")
	s.awaitEdges("")
}

// awaitStoredEdges waits until the log has so many edges whose positions end alike.
func awaitStoredEdges(t *testing.T, m *servertest.Server, ending string, want int) {
	t.Helper()
	c, cancel := m.Broker().OwnCall()
	defer cancel()
	testkit.Eventually(t, "the edges are stored", func() bool {
		m.Pass(time.Second)
		n := 0
		testkit.Must(t, c.Visit(broker.Partitions(c.Engine.Topics()...), func(p *engine.Partition) {
			for _, w := range p.EdgeWriters() {
				if strings.HasSuffix(w.Position, ending) {
					n++
				}
			}
		}))
		return n == want
	})
}

func TestEdgesOutlastAFailover(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := startLinkSite(t, 3)
	s.callAs("dead")
	last := s.awaitEdges("dead push connected")[0].LastContactMs
	old := s.cluster.Leader()
	awaitStoredEdges(t, s.cluster.Machine(old), fmt.Sprint(last), 1)
	testkit.Must(t, s.cluster.Machine(old).PowerCut())
	s.cluster.Leader(old)
	s.awaitEdges("dead push expected")
	s.cluster.Pass(6 * time.Minute)
	if got := s.awaitEdges("dead push silent")[0].LastContactMs; got != last {
		t.Errorf("its last contact was at %d, and is now said to be at %d", last, got)
	}
}

// sweptClock is a server's, but its background work runs when a test says so.
type sweptClock struct {
	clock.System
	server *servertest.Server
	sweeps chan struct{}
}

func (c sweptClock) Read() (time.Time, time.Duration) {
	now := c.server.Now()
	return now, time.Duration(now.UnixNano())
}

func (c sweptClock) Poll(_ context.Context, _ time.Duration, _ clock.Alarm, f func(time.Time) time.Duration) {
	for range c.sweeps {
		f(c.server.Now())
	}
}

// The table is the test's own, to spare it 150,000 requests.
func TestIdleEdgesCostFewCommits(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const fleet = 10_000
	s := startLinkSite(t, 1)
	s.createTopic("to", 1)
	m := s.machines[0]
	b, swept := m.Broker(), sweptClock{server: m, sweeps: make(chan struct{})}
	defer close(swept.sweeps)
	c, cancel := b.OwnCall()
	defer cancel()
	table, before := edges.New(swept, budget.Budget(0)), b.Applied()
	go table.Run(t.Context(), b)
	for round := range 13 {
		for i := range fleet {
			table.NoteContact(c, "to", edges.Push, fmt.Sprint("plant-", i))
		}
		swept.sweeps <- struct{}{}
		if round == 0 {
			awaitStoredEdges(t, m, "", fleet)
		}
		m.SetClock(m.Now().Add(4 * time.Minute))
	}
	if commits := b.Applied() - before; commits > fleet/50 {
		t.Errorf("%d commits within an hour", commits)
	}
	s.callAs("one-more") // the edges take no room from the writers of their links
}

func TestATenantSeesOnlyTheEdgesOfItsTopics(t *testing.T) {
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	testkit.Must(t, os.WriteFile(tokens, []byte("dev@read+write+admin\ntenant@read+write+admin/own.\n"), 0o600))
	s := startLinkSite(t, 1, "--bearer-tokens-file", tokens)
	s.callAs("foreign")
	s.must("POST", "/broker/topics/own.t/link-open", `{"link":"mine","history":"h","partitions":1}`)
	s.machines[0].Pass(time.Hour)
	for _, command := range []string{"link list", "doctor"} {
		out, _ := clitest.Run(t, s.machines[0].Addr, "", append(strings.Fields(command), "--token", "tenant")...)
		if !strings.Contains(out, "mine") || strings.Contains(out, "foreign") {
			t.Errorf("%s: %s", command, out)
		}
	}
}

func TestAnEdgeThatHasFollowedItsTopicIsNotSilent(t *testing.T) {
	t.Parallel()
	s := startLinkSite(t, 1)
	s.callAs("early")
	clitest.Must(t, s.machines[0].Addr, "", "topic", "move", "to", "new")
	s.awaitEdges("early push connected")
	s.machines[0].Pass(6 * time.Minute)
	s.awaitEdges("")
}
