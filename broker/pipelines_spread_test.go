package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/broker/brokertest"
	"ayder/broker/eval"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/test/testkit"
)

const keyedRows = "SELECT n AS _key FROM src"

// table creates the topic src, and a pipeline p from there into a compacted topic of eight partitions.
func (f *fixture) table(d eval.Definition) (src *engine.Partition, out *engine.Topic) {
	f.t.Helper()
	src, d.Into = f.create("src", 1).Partition(0), "out"
	spec := engine.TopicSpec{Name: "out", Partitions: 8, Compaction: engine.DefaultCompaction()}
	_, _, err := f.call().CreateTopic(spec)
	testkit.Must(f.t, err)
	_, _, err = f.call().CreatePipeline("p", d)
	testkit.Must(f.t, err)
	return src, f.Engine().Topic([]byte("out"))
}

// expectRows waits for so many rows of keyedRows, which must be in order, each once, in the partitions that of gives.
func (f *fixture) expectRows(out *engine.Topic, rows int, of func(n int) uint32) {
	f.t.Helper()
	want := make([][]string, out.Partitions())
	for n := range rows {
		want[of(n)] = append(want[of(n)], fmt.Sprintf(`{"_key":%d}`, n))
	}
	if s := f.caughtUp("p"); s.Progress.Rows != uint64(rows) {
		f.t.Errorf("it counts %d rows, not %d", s.Progress.Rows, rows)
	}
	for n, p := range Partitions(out) {
		if got := f.read(p.Stream(), 0, 1<<62); !slices.Equal(got, want[n]) {
			f.t.Errorf("partition %d has %d rows, want %d: %.100q", n, len(got), len(want[n]), fmt.Sprint(got))
		}
	}
}

func partitionOfKey(n int) uint32 { return PartitionOfKey(fmt.Append(nil, n), 8) }

func TestRowsGoToTheirKeysPartitionsOnce(t *testing.T) {
	t.Parallel()
	for _, loops := range []int{1, 4} {
		f := newFixture(t, loops)
		src, out := f.table(eval.Definition{SQL: keyedRows, DeadLetterTopic: "dead"})
		const batches, each = 60, 40
		rng := rand.New(rand.NewPCG(1, 2))
		for i := range batches {
			testkit.Must(t, <-f.append(src, append(numbered(i*each, (i+1)*each), "no JSON")...))
			if i%5 == 0 {
				f.awaitMessages("dead", uint64(i+1))
				continue
			}
			f.on(out.Partition(0).Stream(), func(l *Loop) {
				for _, p := range l.pipelines.running {
					if rng.IntN(2) == 0 {
						l.pipelines.stop(p)
					} else {
						p.wait("as a test")
					}
				}
				l.pipelines.reconcile()
			})
			f.settle(out)
		}
		f.expectRows(out, batches*each, partitionOfKey)
		f.awaitMessages("dead", batches)
		if n := f.producedMessages(); n != batches*(each+2) {
			t.Errorf("%d messages count as produced", n)
		}
	}
}

// settle has a pipeline that was dropped begin again as soon as it can.
func (f *fixture) settle(out *engine.Topic) {
	testkit.Eventually(f.t, "an executor", func() (runs bool) {
		f.on(out.Partition(0).Stream(), func(l *Loop) {
			l.pipelines.reconcile()
			for _, p := range l.pipelines.running {
				runs = p.executor != nil
			}
		})
		return runs
	})
}

func TestAStepAndItsSharesAreOneFrame(t *testing.T) {
	f := newFixture(t, 4)
	src, out := f.table(eval.Definition{SQL: keyedRows})
	testkit.Must(t, <-f.append(src, numbered(0, 100)...))
	f.expectRows(out, 100, partitionOfKey)
	f.log.Set(func(l *brokertest.Log) {
		for _, b := range l.Frames {
			h, _ := record.ReadHeader(b)
			frame := record.Frame{Header: h, Payload: b[record.FrameHeaderBytes:h.Size]}
			it := frame.Iter()
			var rows, steps int
			for s, ok := it.Next(); ok; s, ok = it.Next() {
				if s.Type == record.SectionJournaledStep {
					steps++
				} else if s.Type == record.SectionRecords && s.Stream.Topic == out.ID() {
					rows += int(s.Count)
				}
			}
			if rows > 0 && (rows != 100 || steps != 1) {
				t.Errorf("a frame has %d rows and %d steps", rows, steps)
			}
		}
	})
}

func TestANamedPartitionGetsAllRows(t *testing.T) {
	for partition, d := range map[uint32]eval.Definition{
		0: {SQL: "CREATE PIPELINE p INTO out WITH (into_partition = 0) AS " + keyedRows},
		3: {SQL: keyedRows, IntoPartition: 3},
	} {
		f := newFixture(t, 2)
		src, out := f.table(d)
		testkit.Must(t, <-f.append(src, numbered(0, 50)...))
		f.expectRows(out, 50, func(int) uint32 { return partition })
	}
}

// Otherwise a key would have its old value in partition 0, and a reader of single partitions could end with that.
func TestAPipelineFromBeforeTheUpgradeKeepsItsPartition(t *testing.T) {
	f := newFixture(t, 2, func(o *Options) { o.Cluster, o.Version = new(leadingCluster), raftlog.VersionDeadlines })
	src, out := f.table(eval.Definition{SQL: keyedRows})
	testkit.Must(t, <-f.append(src, numbered(0, 50)...))
	f.caughtUp("p")
	f.RaiseVersion(raftlog.VersionDeadlines)
	testkit.Eventually(t, "the version", f.env.Upgraded)
	testkit.Must(t, <-f.append(src, numbered(50, 100)...))
	f.expectRows(out, 100, func(int) uint32 { return 0 })
}

func TestRowsFollowTheirKeysWhileCompactionIsOff(t *testing.T) {
	f := newFixture(t, 2)
	src, out := f.table(eval.Definition{SQL: keyedRows})
	testkit.Must(t, f.call().SetCompaction("out", func(c *engine.Compaction) error {
		c.On = false
		return nil
	}))
	testkit.Must(t, <-f.append(src, numbered(0, 50)...))
	f.expectRows(out, 50, partitionOfKey)
}

func TestAStepThatARoundRefusesIsWrittenLater(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	f := newFixture(t, 2, func(o *Options) { o.FullForMessages = full.Load })
	src, out := f.table(eval.Definition{SQL: keyedRows})
	full.Store(true)
	testkit.Must(t, <-f.append(src, numbered(0, 50)...))
	f.awaitObstacle("p")
	full.Store(false)
	f.expectRows(out, 50, partitionOfKey)
}

// A reader that had the frontier earlier would take rows for read that it cannot see yet.
func TestAFrontierWaitsForTheLoopsOfAllRows(t *testing.T) {
	f := newFixture(t, 2)
	src, out := f.table(eval.Definition{SQL: keyedRows})
	id := f.caughtUp("p").ID()
	home, other := out.Partition(0), out.Partition(1)
	resume := make(chan struct{})
	testkit.Must(t, f.pipelineWorkers.Do(t.Context(), nil, func(*eval.Worker) error { // the only one
		defer f.hold()
		return <-f.append(src, numbered(0, 50)...)
	}))
	f.awaitCommits(1)
	f.owner(other.Stream()).net.Post(func() { <-resume })
	f.log.Release()
	testkit.Eventually(t, "the step", func() bool { return home.Next() > 0 })
	holds := func() (held bool) {
		f.on(home.Stream(), func(l *Loop) { held = len(l.pipelines.running[id].frontiers) > 0 })
		return held
	}
	f.on(home.Stream(), func(l *Loop) {
		applied, _ := l.shard.Steps().Count(home, id)
		l.pipelines.running[id].holdFrontier(&eval.Frontier{Steps: applied})
		l.pipelines.writeSteps()
	})
	if !holds() {
		t.Error("the frontier is published")
	}
	close(resume)
	testkit.Eventually(t, "the frontier", func() bool { return !holds() })
}

func TestRowsInAllPartitionsMayNotCloseACycle(t *testing.T) {
	f := newFixture(t, 1)
	f.table(eval.Definition{SQL: keyedRows})
	back := eval.Definition{Into: "src", Query: []byte(`{"source":{"topic":"out","partition":1}}`)}
	if _, _, err := f.call().CreatePipeline("back", back); err == nil || !strings.Contains(err.Error(), "cycle") {
		t.Error(err)
	}
}
