package broker

import (
	"errors"
	"testing"

	"ayder/broker/eval"
	"ayder/engine"
	"ayder/test/testkit"
)

func (f *fixture) awaitMessages(topic string, n uint64) {
	f.t.Helper()
	p := f.Engine().Topic([]byte(topic)).Partition(0)
	testkit.Eventually(f.t, "messages in "+topic, func() bool { return p.Next() == n })
}

func (f *fixture) awaitObstacle(pipeline string) {
	f.t.Helper()
	testkit.Eventually(f.t, pipeline+" to wait", func() bool {
		s, _ := f.call().Pipeline(pipeline)
		return s.State == stateWaiting && s.Counts != nil && s.Counts.Scanned > 0
	})
}

func TestDeadLettersThatCannotBeWrittenGoToTheNextTopic(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	in := f.create("in", 1).Partition(0)
	d := eval.Definition{Into: "p", DeadLetterTopic: "closed"}
	d.Query = []byte(`{"source":{"topic":"in"},"filter":[{"field":"n","op":"gt","value":1}]}`)
	_, _, err := f.call().CreatePipeline("p", d)
	testkit.Must(t, err)
	err = f.call().ConfigureTopic("closed", false, func(to *engine.TopicSpec) (none engine.RetentionUpdate, _ error) {
		to.Configs = TopicMove{To: "elsewhere"}.In(to.Configs)
		return none, nil
	})
	testkit.Must(t, errors.Join(err, <-f.append(in, "no JSON")))
	f.awaitObstacle("p")
	d.DeadLetterTopic = "open"
	_, err = f.call().ReplacePipeline("p", d, "discard")
	testkit.Must(t, err)
	f.awaitMessages("open", 1)
}

// A worker fails with the old definition just as the new one arrives.
func TestAReplacementOutlivesAFailureOfTheOldDefinition(t *testing.T) {
	f := newFixture(t, 1)
	f.create("in", 1)
	d := eval.Definition{Into: "p", Query: []byte(`{"source":{"topic":"in"}}`)}
	f.pipeline("p", string(d.Query))
	old := f.caughtUp("p")
	_, err := f.call().ReplacePipeline("p", d, "discard")
	testkit.Must(t, err)
	f.on(Catalogue, func(l *Loop) {
		l.pipelines.reconcile()
		p := l.pipelines.running[old.ID()]
		p.dropExecutor()
		p.executor = eval.NewExecutor(&f.env, old.Pipeline, old.Progress)
		p.onError(&eval.Failure{Reason: "its saved state is damaged"})
	})
	f.caughtUp("p")
}
