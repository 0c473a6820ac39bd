package client

// Records that the program finishes by itself, in virtual time.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// pool is a loop whose records take the given milliseconds, each on its own goroutine. A negative time ends in a
// failure. The body breaks at the first record without a time.
func (s *script) pool(g Group, takes ...time.Duration) func(context.Context, *Client) {
	g.ManualDone = true
	return func(ctx context.Context, c *Client) {
		consumer := c.NewConsumer(g)
		for r, err := range consumer.Records(ctx) {
			if err != nil {
				s.note("error %v", err)
			} else if int(r.Offset) >= len(takes) {
				break
			} else if d := takes[r.Offset] * time.Millisecond; d < 0 {
				time.AfterFunc(-d, func() { consumer.Fail(errors.New("no luck")) })
			} else {
				time.AfterFunc(d, func() { consumer.Done(r) })
			}
		}
	}
}

func TestOnlyTheFinishedPrefixIsCommitted(t *testing.T) {
	const withGaps = `{"generation":1,"messages":[{"topic":"t"},{"topic":"t","offset":2},{"topic":"t","offset":3}],` +
		`"partitions":[{"topic":"t","next_offset":9}],"page":"A"}`
	s := &script{polls: []string{withGaps}}
	s.run(t, Options{}, s.pool(Group{}, 10, 0, 1000, 20),
		"0 poll 1 start", "0 poll 1 A", "100 commit @1 linger_ms=100", "1100 commit @9 linger_ms=100")
}

func TestALoopWaitsForRoomAndCommitsMeanwhile(t *testing.T) {
	s := &script{polls: []string{scriptedPage(0, 4, `,"page":"A"`)}}
	s.run(t, Options{}, s.pool(Group{MaxUnfinished: 2}, 200, 1000, 10, 500),
		"0 poll 1 start", "0 poll 1 A", "300 commit @1 linger_ms=100", "1100 commit @3 linger_ms=100",
		"1600 commit @4 linger_ms=100")
}

func TestAFailureEndsTheLoopAtOnce(t *testing.T) {
	var w warnings
	s := &script{polls: []string{scriptedPage(0, 5, `,"page":"A"`)}}
	s.run(t, w.options(), s.pool(Group{}, 10, -50, 20, 1000, -60),
		"0 poll 1 start", "0 poll 1 A", "50 commit @1", "50 error no luck")
	w.want(t, "no luck")
}

func TestABreakWaitsForTheOtherRecords(t *testing.T) {
	var w warnings
	s := &script{polls: []string{scriptedPage(0, 3, "")}}
	s.run(t, w.options(), s.pool(Group{}, 50, 30), "0 poll 1 start", "50 commit @2")
	w.want(t)
}

// The heartbeat that shows the new generation comes while the loop waits for room.
func TestAHandOverWaitsForUnfinishedRecordsForItsTime(t *testing.T) {
	for _, tt := range []struct {
		takes    time.Duration
		want     []string
		warnings []string
	}{
		{1500, []string{"1500 commit @1", "1500 poll 2 start"}, nil},
		{4000, []string{"3000 describe", "3000 poll 2 start"}, []string{"not done after 2s", "will repeat"}},
	} {
		var w warnings
		s := &script{heartbeat: `{"generation":2}`, polls: []string{
			scriptedPage(0, 2, ""), `{"generation":2,"revoked":[{"topic":"t"}]}`,
		}}
		g := Group{Session: 3 * time.Second, MaxUnfinished: 1, HandOver: 2 * time.Second}
		want := append([]string{"0 poll 1 start", "1000 poll 1 start @1"}, tt.want...)
		s.run(t, w.options(), s.pool(g, tt.takes), want...)
		w.want(t, tt.warnings...)
	}
}

func TestALateDoneFinishesNoOtherMessage(t *testing.T) {
	page := func(history string) string {
		return `{"generation":1,"messages":[{"topic":"t"}],"page":"A",` +
			`"partitions":[{"topic":"t","next_offset":1,"history":"` + history + `"}]}`
	}
	s := &script{polls: []string{page("lost"), "fenced", page("new")}}
	s.run(t, new(warnings).options(), func(ctx context.Context, c *Client) {
		consumer := c.NewConsumer(Group{ManualDone: true})
		for r := range consumer.Records(ctx) {
			takes := map[string]time.Duration{"lost": time.Second, "new": 2 * time.Second}[r.History]
			time.AfterFunc(takes, func() { consumer.Done(r) })
		}
	}, "0 poll 1 start", "0 poll 1 A", "0 join", "0 poll 1 start", "0 poll 1 A", "2100 commit @1 linger_ms=100")
}

func TestCommitCoversOnlyWhatIsDone(t *testing.T) {
	s := &script{polls: []string{scriptedPage(0, 4, "")}}
	s.run(t, new(warnings).options(), func(ctx context.Context, c *Client) {
		consumer := c.NewConsumer(Group{ManualDone: true, ManualCommit: true})
		var kept []Record
		for kept = range consumer.Batches(ctx, 4, 0) {
			consumer.Done(kept[3], kept[0])
			_ = consumer.Commit(ctx)
			break
		}
		consumer.Done(kept[1:3]...)
		_ = consumer.Commit(ctx)
	}, "0 poll 1 start", "0 commit @1", "0 commit @4")
}

func TestDoneIsNeverIgnoredInSilence(t *testing.T) {
	simulate(t, "a", Options{}, (&backlog{count: 2}).serve, func(t *testing.T, c *Client) {
		var said string
		for _, err := range c.Consume(t.Context(), Group{ManualDone: true}) {
			said += fmt.Sprintln(err)
		}
		consumer := c.NewConsumer(Group{})
		for r, err := range consumer.Records(t.Context()) {
			if err != nil {
				said += fmt.Sprintln(err)
			} else {
				consumer.Done(r)
			}
		}
		if !strings.Contains(said, "NewConsumer") || !strings.Contains(said, "Done needs ManualDone") {
			t.Error(said)
		}
	})
}

// Done would reach only the later loop.
func TestAConsumerWithManualDoneHasOneLoopAtATime(t *testing.T) {
	simulate(t, "a", Options{}, (&backlog{count: 2}).serve, func(t *testing.T, c *Client) {
		consumer := c.NewConsumer(Group{ManualDone: true})
		first := func(then func()) (err error) {
			for _, err = range consumer.Records(t.Context()) {
				then()
				break
			}
			return err
		}
		var during error
		before := first(func() { during = first(func() {}) })
		if after := first(func() {}); before != nil || after != nil || during == nil {
			t.Errorf("the first loop: %v; one during it: %v; one after it: %v", before, during, after)
		}
	})
}
