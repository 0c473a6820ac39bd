package broker

import (
	"fmt"
	"strings"
	"testing"

	"ayder/broker/brokertest"
	"ayder/broker/eval"
	"ayder/test/testkit"
)

func TestPipelinesDoNotRunAheadOfTheLog(t *testing.T) {
	const pipelines, rowBytes = 30, 200_000
	f := newFixture(t, 1, func(o *Options) { o.Memory = 32 << 20 })
	in, l := f.create("in", 1).Partition(0), f.loops[0]
	for i := range pipelines {
		f.pipeline(fmt.Sprint("p", i), `{"source":{"topic":"in"}}`)
		f.caughtUp(fmt.Sprint("p", i))
	}
	f.hold()
	produced := f.append(in, fmt.Sprintf(`{"text":"%s"}`, strings.Repeat("x", rowBytes)))
	f.awaitCommits(1)
	f.log.Set(func(l *brokertest.Log) { // only the message, and none of the steps that follow it
		l.Held[0]()
		l.Held = nil
	})
	testkit.Must(t, <-produced)

	waiting := 0
	testkit.Eventually(t, "no pipeline can go on", func() (stuck bool) {
		f.on(in.Stream(), func(*Loop) {
			busy := 0
			waiting = 0
			for _, p := range l.pipelines.running {
				if p.step != nil {
					waiting += p.step.Size
				} else if p.busy {
					busy++
				}
			}
			stuck = waiting > 0 && busy == len(l.pipelines.unwritten.postponed) && f.log.Commits() > 0
		})
		return stuck
	})
	if limit := f.options.Memory.Share(unwrittenStepsBytesMax); waiting > limit+(f.parallel+1)*rowBytes {
		t.Errorf("steps of %d bytes wait for the log, the limit is %d", waiting, limit)
	}

	f.log.Release()
	for i := range pipelines {
		if rows := f.rows(fmt.Sprint("p", i)); len(rows) != 1 {
			t.Errorf("pipeline %d has written %d rows", i, len(rows))
		}
	}
	if left := l.pipelines.unwritten.bytes.Load(); left != 0 {
		t.Errorf("%d bytes are still counted", left)
	}
}

func TestDeadLettersDoNotRunAheadOfTheLog(t *testing.T) {
	const pipelines, letterBytes = 30, 200_000
	f := newFixture(t, 1, func(o *Options) { o.Memory = 32 << 20 })
	in, l := f.create("in", 1).Partition(0), f.loops[0]
	for i := range pipelines {
		name := fmt.Sprint("p", i)
		d := eval.Definition{Into: name, DeadLetterTopic: "dead", SQL: `SELECT n FROM "in"`}
		_, _, err := f.call().CreatePipeline(name, d)
		testkit.Must(t, err)
		f.caughtUp(name)
	}
	f.hold()
	produced := f.append(in, strings.Repeat("x", letterBytes))
	f.awaitCommits(1)
	f.log.Set(func(l *brokertest.Log) {
		l.Held[0]()
		l.Held = nil
	})
	testkit.Must(t, <-produced)

	waiting := 0
	testkit.Eventually(t, "no pipeline can go on", func() (stuck bool) {
		f.on(in.Stream(), func(*Loop) {
			waiting = 0
			for _, p := range l.pipelines.running {
				if p.letters != nil && p.step == nil {
					waiting++
				}
			}
			stuck = waiting == pipelines ||
				(l.pipelines.tooManyUnwritten() && waiting+len(l.pipelines.unwritten.postponed) == pipelines)
		})
		return stuck
	})
	if most := f.options.Memory.Share(unwrittenStepsBytesMax)/letterBytes + f.parallel + 1; waiting > most {
		t.Errorf("%d dead letters wait for the log, want at most %d", waiting, most)
	}

	f.log.Release()
	f.awaitMessages("dead", pipelines)
	testkit.Eventually(t, "nothing is counted", func() bool { return l.pipelines.unwritten.bytes.Load() == 0 })
}
