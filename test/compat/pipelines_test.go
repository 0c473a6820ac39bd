package compat

import (
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/pipetest"
	"ayder/test/testkit/proc"
)

// everyState is a pipeline of each kind with a small state, and one with a large state. A release logs the small state
// with every step. It logs the large one seldom, if that has a single partition, and the steps since then are replayed.
type everyState struct {
	*pipetest.Driver
	streams []*pipetest.Stream
}

func beginEveryState(t *testing.T, g *cluster.Fixture, smallPartitions int) everyState {
	e := everyState{Driver: &pipetest.Driver{TB: t, Do: g.Do}}
	for _, kind := range pipetest.Kinds {
		e.streams = append(e.streams,
			&pipetest.Stream{Topic: "small-" + string(kind), Kind: kind, Keys: 4, Partitions: smallPartitions},
			&pipetest.Stream{Topic: "large-" + string(kind), Kind: kind, Keys: 400, Partitions: 1, PadBytes: 8})
	}
	for _, s := range e.streams {
		e.Begin(s)
	}
	return e
}

// feed produces so many quarters of a round, and waits until the pipelines have read them.
func (e everyState) feed(quarters int) {
	for _, s := range e.streams {
		e.Feed(s, quarters*s.Keys/4)
	}
	for _, s := range e.streams {
		e.Await(s.Topic, "reads on", func(d pipetest.Description) bool {
			return d.Lag == 0 || (s.Kind == pipetest.Join && d.Lag < s.Keys) // it may wait for a partner's time
		})
	}
}

func (e everyState) verify() {
	for _, s := range e.streams {
		e.Post(s.End()...)
	}
	for _, s := range e.streams {
		e.Verify(s.Topic, s)
	}
}

// eachRelease runs a test for every release, side by side.
func eachRelease(t *testing.T, test func(t *testing.T, older, newer string)) {
	for _, r := range proc.Releases {
		r.Binary(t) // before any test runs in parallel, because a build would starve its cluster
	}
	newer := proc.Binary(t)
	t.Parallel()
	for _, r := range proc.Releases {
		t.Run(r.Version, func(t *testing.T) {
			t.Parallel()
			test(t, r.Binary(t), newer)
		})
	}
}

// runAlone starts a single server.
func runAlone(t *testing.T, bin string) *cluster.Fixture {
	g := cluster.Prepare(t, 1, proc.Options{Bin: bin})
	g.Nodes[0].Members = nil
	g.Start(g.Nodes...)
	return g
}

// crashInto kills a node, and starts it with that program.
func crashInto(g *cluster.Fixture, n *cluster.Node, bin string) {
	g.Crash(n)
	n.Options.Bin = bin
	g.Start(n)
}

func TestWindowsOfAnOldReleaseContinue(t *testing.T) {
	eachRelease(t, func(t *testing.T, older, newer string) {
		g := runAlone(t, older)
		e, n := beginEveryState(t, g, 2), g.Nodes[0]
		for range 3 { // some windows have closed then, and the others are open
			e.feed(13)
		}
		crashInto(g, n, newer)
		e.feed(1) // too little for a save, so the journal continues from the release's state
		crashInto(g, n, newer)
		e.feed(30)
		crashInto(g, n, newer)
		e.verify()
		g.Stop(n)
		testkit.Must(t, n.Options.CheckData())
	})
}

func TestPipelineThatAnOldReleaseHasFailedForItsSizeContinues(t *testing.T) {
	older, newer := proc.V07.Binary(t), proc.Binary(t)
	t.Parallel()
	g := runAlone(t, older)
	p := &pipetest.Driver{TB: t, Do: g.Do}
	s := &pipetest.Stream{Topic: "p", Kind: pipetest.Join, Keys: 5000, Partitions: 1, PadBytes: 1000}
	p.Begin(s)
	p.Feed(s, s.Keys)
	testkit.Eventually(t, "the release fails it, when it next logs the state", func() bool {
		p.Feed(s, 1)
		r := p.Must(200, "GET", "/broker/pipelines/p?consistency=leader", "")
		return strings.Contains(string(r.Body), "state too large")
	})
	crashInto(g, g.Nodes[0], newer)
	testkit.Eventually(t, "it runs again", func() bool {
		r := p.Must(200, "GET", "/broker/pipelines/p?consistency=leader", "")
		return strings.Contains(string(r.Body), `"state":"running"`)
	})
	p.Feed(s, s.Keys/4)
	p.Post(s.End()...)
	p.Verify("p", s)
}

// The last release logs the steps of such a pipeline without a journal, until it finds one.
func TestPipelinesWithoutStateComeFromAndGoBackToAnOldRelease(t *testing.T) {
	older, newer := newest.Binary(t), proc.Binary(t)
	t.Parallel()
	g := runAlone(t, older)
	n, p := g.Nodes[0], &pipetest.Driver{TB: t, Do: g.Do}
	s := &pipetest.Stream{Topic: "in", Kind: pipetest.Tumbling, Keys: 100, Partitions: 1}
	p.Post(s.Topics()...)
	const definition = `"into":"rows.p","query":{"source":{"topic":"in"},
		"filter":[{"field":"k","op":"eq","value":0}],"transform":{"left_fields":["n"]}}}`
	p.Must(201, "POST", "/broker/pipelines", `{"name":"p",`+definition)
	feed := func() {
		p.Feed(s, 3*s.Keys)
		p.CaughtUp("p")
	}
	feed()
	crashInto(g, n, newer)
	feed()
	g.Stop(n) // it writes a checkpoint
	g.Start(n)
	feed()
	crashInto(g, n, older)
	p.Must(200, "PUT", "/broker/pipelines/p", `{"open_windows":"discard",`+definition) // as Upgrading says
	feed()
	rows := 0
	p.Rows("p", func(row []byte) {
		if want := fmt.Sprintf(`{"n":%d}`, rows*s.Keys); string(row) != want {
			t.Fatalf("row %d is %s, want %s", rows, row, want)
		}
		rows++
	})
	if rows != s.Sent/s.Keys {
		t.Errorf("%d rows, want %d", rows, s.Sent/s.Keys)
	}
}
