package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
	"ayder/test/testkit/proc"
)

// What pipelines cost, by counts. bench/pipelines measures the times.

func drive(t *testing.T, s *proc.Server) *pipetest.Driver {
	c := s.Connect(t)
	return &pipetest.Driver{TB: t, Do: func(method, target string, body []byte) testkit.Response {
		t.Helper()
		r, err := c.Do(method, target, body)
		testkit.Must(t, err)
		return r
	}}
}

// journalBytes adds up the journals' records in the log of a server that has ended: the pieces of saves, and the rest.
func journalBytes(t *testing.T, dir string) (saves, steps int) {
	const stepRecord = 1 // its first byte: see FORMAT.md
	visit := func(f *record.Frame, _, _ int64) {
		sections := f.Iter()
		for s, ok := sections.Next(); ok; s, ok = sections.Next() {
			records := s.Records()
			for r, ok := records.Next(); ok && engine.IsJournal(s.Stream); r, ok = records.Next() {
				if r.Value[0] == stepRecord {
					steps += len(r.Value)
				} else {
					saves += len(r.Value)
				}
			}
		}
	}
	segments, _ := filepath.Glob(filepath.Join(dir, "*.aof")) // The pattern is valid.
	for _, path := range segments {
		size, err := aof.FileSize(aof.OS(), path)
		testkit.Must(t, err)
		testkit.Must(t, repair.SweepPiece(aof.OS(), path, size, visit))
	}
	return saves, steps
}

// The input comes in small batches, and each is read before the next, so there are many steps for little input.
func TestLoggedStateIsAtMostTheInput(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, kind := range pipetest.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			// One segment holds everything, so nothing is reclaimed before it is counted.
			server := proc.Run(t, proc.Options{Args: []string{"--compress-batches=off", "--segment-bytes=16MiB"}})
			p := drive(t, server)
			s := &pipetest.Stream{Topic: "p", Kind: kind, Keys: 3000, Partitions: 1}
			p.Begin(s)
			for s.Sent < 10*s.Keys {
				p.Feed(s, 150)
				p.Settled("p")
			}
			p.Post(s.End()...)
			p.Verify("p", s)
			testkit.Must(t, server.Kill())
			saves, steps := journalBytes(t, server.Dir)
			t.Logf("%d bytes of input, %d of saved state, %d of steps", s.Bytes, saves, steps)
			if saves == 0 || saves > s.Bytes || steps > s.Bytes/50 {
				t.Fail()
			}
		})
	}
}

func TestAThousandIdlePipelinesWriteNothing(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	server := proc.Run(t, proc.Options{})
	c := server.Connect(t)
	for _, topic := range []string{"in", "other", "rows"} {
		testkit.Must(t, c.CreateTopic(topic, 2))
	}
	c.MustDoMany(t, pipetest.IdleMax, "POST", func(i int) (target, body string) {
		return "/broker/pipelines", pipetest.Idle(i)
	})
	c.MustProduce(t, "in", 0, []byte(pipetest.IdleMessage))
	c.MustProduce(t, "other", 0, []byte(pipetest.IdleMessage))
	mustRest := func() {
		t.Helper()
		testkit.Eventually(t, "all pipelines have read the messages", func() bool {
			list := string(c.MustDo(t, "GET", "/broker/pipelines", "").Body)
			return strings.Count(list, `"state":"running","reason":null,"lag":0,`) == pipetest.IdleMax
		})
		last, since := 0, time.Now()
		testkit.Eventually(t, "four seconds without a write", func() bool {
			time.Sleep(200 * time.Millisecond)
			if now := gaugeOf(t, server.Addr, "ayder_log_last_index"); now != last {
				last, since = now, time.Now()
			}
			return time.Since(since) > 4*time.Second
		})
	}
	mustRest()
	steps := func() (sum int) {
		var list struct{ Pipelines []pipetest.Description }
		decode(t, c.MustDo(t, "GET", "/broker/pipelines", "").Body, &list)
		for _, d := range list.Pipelines {
			sum += d.Steps
		}
		return sum
	}
	before := steps()
	testkit.Must(t, server.Kill())
	server = server.Again(t)
	c = server.Connect(t)
	mustRest()
	if after := steps(); after != before || before > 3*pipetest.IdleMax {
		t.Errorf("%d steps for two messages, and %d after a restart", before, after)
	}
}

// Together their windows need several times the budget. Those that fit close theirs, and so make room for the others.
func TestTwentyPipelinesTakeTurnsInLittleMemory(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	const limit, pipelines = 128 * mib, 20
	server := proc.Run(t, inGroup(t, proc.Options{}, limit))
	p := drive(t, server)
	keys := testkit.BriefOrLong(12_000, 60_000)
	s := &pipetest.Stream{Topic: "in", Kind: pipetest.Tumbling, Keys: keys, Partitions: 1}
	p.Post(s.Topics()...)
	for i := range pipelines {
		p.Post(s.Pipeline(fmt.Sprint("p", i)))
	}
	p.Feed(s, s.Keys)
	waiting := 0
	testkit.Eventually(t, "some pipelines have read everything, and the others wait for memory", func() bool {
		waiting = 0
		for i := range pipelines {
			if d := p.Describe(fmt.Sprint("p", i)); d.State == "waiting" && strings.Contains(d.Reason, "memory") {
				waiting++
			} else if d.State != "running" || d.Lag > 0 {
				return false
			}
		}
		return waiting < pipelines
	})
	if waiting == 0 {
		t.Fatal("no pipeline waits")
	}
	t.Logf("%d of %d pipelines wait", waiting, pipelines)
	p.Must(201, "POST", "/broker/topics", `{"name":"new","partitions":1}`)
	p.Post(s.End()...)
	for i := range pipelines {
		p.Verify(fmt.Sprint("p", i), s)
	}
	mustHaveSurvived(t, server, limit)
}
