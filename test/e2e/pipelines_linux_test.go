package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/pipetest"
	"ayder/test/testkit/proc"
)

// Pipelines whose state takes many steps to save and to close. The long form has a million open groups, and a join that
// buffers 256 MiB.

// largeState is the pipeline "p" on a single server or a cluster.
type largeState struct {
	*pipetest.Driver
	g      *cluster.Fixture
	stream *pipetest.Stream
}

// eachLargeState runs a test for a window and for a join. It gets the pipeline with its state built up.
func eachLargeState(t *testing.T, nodes int, test func(t *testing.T, l largeState) error) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	for _, s := range []pipetest.Stream{
		{Kind: pipetest.Tumbling, Keys: testkit.BriefOrLong(60_000, 1_000_000)},
		{Kind: pipetest.Join, Keys: testkit.BriefOrLong(8<<10, 256<<10), PadBytes: 1 << 10},
	} {
		s.Topic, s.Partitions = "p", 2
		t.Run(string(s.Kind), func(t *testing.T) {
			testkit.Retry(t, func() error {
				l := beginLargeState(t, nodes, s)
				defer l.g.Crash(l.g.Nodes...)
				return test(t, l)
			})
		})
	}
}

func beginLargeState(t *testing.T, nodes int, s pipetest.Stream) largeState {
	// With little memory, the pieces of a state are smaller.
	o := proc.Options{Args: testkit.BriefOrLong([]string{"--memory-limit=128MiB"}, nil), DefaultSizes: testkit.Long()}
	if nodes > 1 {
		o.Args = append(o.Args, cluster.IgnorePriorities)
		o.Args = append(o.Args, testkit.BriefOrLong(nil, cluster.LongTimeouts)...)
	}
	g := cluster.Prepare(t, nodes, o)
	if nodes == 1 {
		g.Nodes[0].Members = nil
	}
	g.Start(g.Nodes...)
	l := largeState{&pipetest.Driver{TB: t, Do: g.Do}, g, &s}
	l.Begin(&s)
	d := l.feed(s.Keys)
	t.Logf("%d bytes of input, %d of state, %d of memory", s.Bytes, d.StateBytes, d.MemoryBytes)
	if d.StateBytes < s.Keys*s.PadBytes || (s.Kind == pipetest.Tumbling && d.Rows > 0) {
		t.Fatalf("the state is too small: %+v", d)
	}
	return l
}

func (l largeState) feed(messages int) pipetest.Description {
	l.Helper()
	l.Feed(l.stream, messages)
	return l.Settled("p")
}

func (l largeState) ask(what string) { l.Must(200, "POST", "/broker/pipelines/p/"+what, "") }

// save pauses the pipeline, which then saves its state and leaves memory. It returns how many steps that took.
func (l largeState) save() (steps int) {
	l.Helper()
	before := l.Describe("p").Steps
	l.ask("pause")
	after := l.Await("p", "leaves memory", func(d pipetest.Description) bool { return d.MemoryBytes == 0 })
	return after.Steps - before
}

// crash kills the node that runs the pipeline. In a cluster, another one takes over before it comes back.
func (l largeState) crash(n *cluster.Node) {
	l.g.Crash(n)
	if len(l.g.Nodes) > 1 {
		l.g.Leader()
	}
	l.g.Start(n)
}

func (l largeState) leader() *cluster.Node {
	if len(l.g.Nodes) == 1 {
		return l.g.Nodes[0]
	}
	return l.g.Leader()
}

// appended is how many messages and rows the nodes have written since they started, without one of them.
func (l largeState) appended(t *testing.T, without *cluster.Node) (sum int) {
	for _, n := range l.g.Others(without) {
		sum += gaugeOf(t, n.Addr(), "ayder_messages_appended_total")
	}
	return sum
}

// awaitSave returns how many steps a paused pipeline has made since it was at before. One whose save of so many pieces
// was interrupted saves again, and so takes more than that.
func (l largeState) awaitSave(before pipetest.Description, pieces int) (steps int) {
	l.Helper()
	return l.Await("p", "has saved", func(d pipetest.Description) bool {
		return d.Steps-before.Steps >= pieces-1 && d.MemoryBytes == 0
	}).Steps - before.Steps
}

// crashWhileSaving tries until a crash has left a save incomplete.
func (l largeState) crashWhileSaving(t *testing.T, pieces int) {
	stateBytes := l.Describe("p").StateBytes
	for attempt := 1; ; attempt++ {
		before, n := l.feed(l.stream.Keys/32), l.leader()
		l.ask("pause")
		l.Await("p", "begins to save", func(d pipetest.Description) bool { return d.Steps > before.Steps })
		l.crash(n)
		whole := (pieces-1)*before.StateBytes/stateBytes + 1 // the state grows, and this may be one short
		saved := l.awaitSave(before, whole)
		t.Logf("%d steps for about %d pieces", saved, whole)
		l.ask("resume")
		if saved > whole+1 {
			return
		}
		if attempt == 20 {
			t.Fatal("every crash has come too late")
		}
	}
}

// surviveCrashes returns an error if the last crash has come too late, when all windows were closed.
func surviveCrashes(t *testing.T, l largeState) error {
	some := l.stream.Keys / 32
	l.crash(l.leader())
	l.feed(some)
	pieces := l.save()
	l.ask("resume")
	l.crashWhileSaving(t, pieces)
	l.feed(some)
	l.crash(l.leader()) // the journal has steps on both sides of the incomplete save
	before, n := l.feed(some), l.leader()

	appended := l.appended(t, n)
	l.Post(l.stream.End()...)
	l.Await("p", "begins to close", func(d pipetest.Description) bool { return d.Rows > before.Rows })
	l.crash(n)
	l.Verify("p", l.stream)
	rest := l.appended(t, nil) - appended
	t.Logf("a crash before the last %d of %d rows", rest, l.Describe("p").Rows)
	l.g.Stop(l.g.Nodes...)
	for _, n := range l.g.Nodes {
		testkit.Must(t, n.Options.CheckData())
	}
	if rest == 0 {
		return errors.New("the crash has come too late")
	}
	return nil
}

func TestLargeStateSurvivesKills(t *testing.T) { eachLargeState(t, 1, surviveCrashes) }

func TestLargeStateSurvivesFailovers(t *testing.T) { eachLargeState(t, 3, surviveCrashes) }

// restore replaces the server's data by a backup, and starts it with a new continuous backup, which it returns.
func (l largeState) restore(t *testing.T, from string, flags ...string) (dest string) {
	n := l.g.Nodes[0]
	l.g.Stop(n)
	testkit.Must(t, os.RemoveAll(n.Options.Dir))
	mustExit(t, 0, "restored into", append([]string{"restore", from, n.Options.Dir}, flags...)...)
	testkit.Must(t, os.RemoveAll(from))
	dest = t.TempDir()
	n.Options.Args = append(n.Options.Args, "--backup-to", dest)
	l.g.Start(n)
	testkit.Eventually(t, "the backup has everything", func() bool {
		return gaugeOf(t, n.Addr(), "ayder_backup_index") >= l.index(t)
	})
	return dest
}

func (l largeState) index(t *testing.T) int {
	return gaugeOf(t, l.g.Nodes[0].Addr(), "ayder_log_last_index")
}

// halfway does some work, and returns the flag that restores to the middle of it.
func (l largeState) halfway(t *testing.T, work func()) string {
	from := l.index(t)
	work()
	return fmt.Sprint("--index=", (from+l.index(t))/2)
}

func TestLargeStateSurvivesRestores(t *testing.T) {
	eachLargeState(t, 1, func(t *testing.T, l largeState) error {
		some, dest := l.stream.Keys/32, filepath.Join(t.TempDir(), "backup")
		l.save()
		l.ask("resume")
		l.feed(some)
		clitest.Must(t, l.g.Nodes[0].Addr(), "", "backup", dest)
		dest = l.restore(t, dest)

		before, pieces := l.feed(some), 0
		dest = l.restore(t, dest, l.halfway(t, func() { pieces = l.save() }))
		saved := l.awaitSave(before, pieces) - pieces
		l.ask("resume")

		before = l.feed(some)
		l.restore(t, dest, l.halfway(t, func() {
			l.Post(l.stream.End()...)
			l.AwaitRows("p", l.stream)
		}))
		l.Verify("p", l.stream)
		rest, closed := l.appended(t, nil), l.Describe("p").Rows-before.Rows
		t.Logf("restored to %d of %d pieces, and to before the last %d of %d rows", saved, pieces, rest, closed)
		if saved <= 0 || saved >= pieces || rest == 0 || rest >= closed {
			t.Error("a restore has missed the middle")
		}
		return nil
	})
}
