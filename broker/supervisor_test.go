package broker

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/test/testkit"
)

func supervising(t *testing.T, run RunFunc) *fixture {
	return newFixture(t, 1, func(o *Options) {
		o.Cluster, o.Runners = new(leadingCluster), map[string]RunFunc{"k": run}
	})
}

func (f *fixture) define(name string, body []byte) (*engine.Definition, error) {
	_, d, err := f.call().Define("k", name, func(*engine.Definition) (*engine.Definition, error) {
		return &engine.Definition{Body: body}, nil
	})
	return d, err
}

func TestRunnersFollowDefinitionsAndTerms(t *testing.T) {
	events := make(chan string)
	f := supervising(t, func(r *Runner) error {
		events <- "start " + string(r.Definition.Body)
		<-r.Context().Done()
		events <- "stop " + string(r.Definition.Body)
		return nil
	})
	expect := func(all ...string) {
		t.Helper()
		for _, want := range all {
			if got := <-events; got != want {
				t.Fatalf("%s, want %s", got, want)
			}
		}
	}
	f.define("n", []byte("1"))
	expect("start 1")
	for _, body := range []string{"2", "3"} { // while the first has not returned
		f.define("n", []byte(body))
	}
	expect("stop 1", "start 3")
	f.define("n", []byte("3"))
	f.BeginTerm()
	expect("stop 3", "start 3")
	f.EndTerm()
	expect("stop 3")
	testkit.Eventually(t, "the runner to be forgotten", func() bool {
		return f.supervisor.find(&engine.Definition{Kind: "k", Name: "n"}) == nil
	})
}

func TestFailingRunnerStartsAgain(t *testing.T) {
	var obsolete atomic.Bool
	f := supervising(t, func(*Runner) error {
		if obsolete.Load() {
			return ErrObsolete
		}
		return problem.DiskFull
	})
	d, err := f.define("n", []byte("1"))
	testkit.Must(t, err)
	testkit.Eventually(t, "its reason", func() bool {
		s := f.RunnerStatus(d)
		return s.State == RunnerFailing && s.Reason == problem.DiskFull.Message && s.Failures > 0
	})
	obsolete.Store(true)
	testkit.Eventually(t, "its deletion", func() bool { return f.Engine().Definitions().Find(d.Kind, d.Name) == nil })
}

func TestDefinitionsHaveALimit(t *testing.T) {
	f := supervising(t, func(*Runner) error { return nil })
	for i := range 5 { // the fifth replaces the first
		_, err := f.define(fmt.Sprint(i%4), bytes.Repeat([]byte{byte(i)}, 1<<20-64))
		testkit.Must(t, err)
	}
	if _, err := f.define("more", make([]byte, 256)); !errors.Is(err, problem.LimitReached) {
		t.Error(err)
	}
}
