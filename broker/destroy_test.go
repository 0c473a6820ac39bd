package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/test/testkit"
)

func TestWhatDestroysDataLogsTheStateBefore(t *testing.T) {
	var said testkit.Output
	f := newFixture(t, 1, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&said, nil)) })
	for _, p := range PartitionsOf(f.create("t", 2)) {
		testkit.Must(t, <-f.append(p, "a", "b", "c"))
	}
	_, _, err := f.call().ConfigureQueue("t", "q", false, func(*engine.QueueSettings) {})
	testkit.Must(t, err)
	_, err = f.call().ResetGroup(Reset{Group: "g", Topic: "t", Offset: 1})
	testkit.Must(t, err)

	for _, step := range []struct {
		want string
		do   func(c *Call) error
	}{
		{`"deleted messages" topic=t partition=1 before_offset=1`, func(c *Call) error {
			_, _, err := c.DeleteBefore("t", 1, 1)
			return err
		}},
		{`"deleted messages" topic=t before_offset=2`, func(c *Call) error {
			_, _, err := c.DeleteAllBefore("t", 2)
			return err
		}},
		{`"deleted a group's offsets" group=g`, func(c *Call) error {
			_, err := c.DeleteGroup("g")
			return err
		}},
		{`"purged a queue group" topic=t group=q`, func(c *Call) error {
			_, err := c.PurgeQueue("t", "q")
			return err
		}},
		{`"deleted a queue group" topic=t group=q`, func(c *Call) error { return c.DeleteQueue("t", "q") }},
		{`"deleted a topic" topic=t`, func(c *Call) error { return c.DeleteTopic("t") }},
	} {
		var index, lastMs uint64
		f.log.Set(func(l *brokertest.Log) { index = l.Index })
		from, began := len(said.String()), time.Now()
		testkit.Must(t, step.do(f.call()))
		f.log.Set(func(l *brokertest.Log) { lastMs = l.TimeMs })
		_ = step.do(f.call()) // it finds nothing, or is refused
		lines := said.String()[from:]
		line := fmt.Sprintf(`^\S+ level=INFO msg=%s restore_time=(\S+) restore_index=%d\n$`, step.want, index)
		found := regexp.MustCompile(line).FindStringSubmatch(lines)
		if found == nil {
			t.Fatalf("want %s, got:\n%s", line, lines)
		}
		at, err := time.Parse(time.RFC3339, found[1])
		if err != nil || uint64(at.UnixMilli()) >= lastMs || at.Before(began.Add(-time.Minute)) {
			t.Errorf("%v is not just before %d: %v", at, lastMs, err)
		}
	}

	f.create("u", 1)
	f.log.Set(func(l *brokertest.Log) { l.Failure = errors.New("a planted fault") })
	if f.call().DeleteTopic("u") == nil || !strings.Contains(said.String(), `"may have deleted a topic" topic=u`) {
		t.Errorf("a deletion whose commit has failed:\n%s", said.String())
	}
}

// Raft's goroutine sets the time of a batch in flight, so a step that waits for such a batch must not read it there.
func TestAStepDoesNotReadTheTimeOfABatchInFlight(t *testing.T) {
	f := newFixture(t, 1)
	p := f.create("t", 1).Partition(0)
	f.hold()
	appended := f.append(p, "in flight")
	f.awaitCommits(1)
	c, result := f.call(), make(chan error, 1)
	f.on(p.Stream(), func(l *Loop) {
		b := l.LastBatch()
		closedMs := b.TimeMs
		b.TimeMs = 1
		wait := func(*Loop) (command, error) { return command{batch: b}, nil }
		l.Run(&stepTask{c, wait, func(err error) { result <- err }})
		b.TimeMs = closedMs
		if c.first.timeMs != closedMs {
			t.Errorf("the step has the time %d, want %d", c.first.timeMs, closedMs)
		}
	})
	f.log.Release()
	testkit.Must(t, errors.Join(<-appended, <-result))
}
