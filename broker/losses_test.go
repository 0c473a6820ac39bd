package broker

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"ayder/engine"
	"ayder/test/testkit"
)

// lines passes on what is logged, as far as it has space.
type lines chan string

func (l lines) Write(b []byte) (int, error) {
	select {
	case l <- string(b):
	default:
	}
	return len(b), nil
}

func TestALossIsLoggedAndStopsBeingRecent(t *testing.T) {
	logged := make(lines, 100)
	f := newFixture(t, 1, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(logged, nil)) })
	topic := f.create("t", 2)
	p, other := topic.Partition(0), topic.Partition(1)
	testkit.Must(t, <-f.append(p, "a", "b", "c"))
	f.commitAt(other, 0, "g")
	_, _, err := f.call().DeleteBefore("t", 0, 3)
	testkit.Must(t, err)

	f.AdvanceTimers(retentionRest * retentionEvery)
	text := ""
	for len(logged) > 0 {
		text += <-logged
	}
	if !strings.Contains(text, `not committed yet" group=g topic=t partition=0 deleted=3`) {
		t.Errorf("the log has %s", text)
	}
	losses, err := f.Losses()
	testkit.Must(t, err)
	now := f.NowMs()
	if len(losses) != 1 || losses[0].LostAtMs != 0 || !IsRecentLoss(losses[0].UnreadAtMs, now) ||
		IsRecentLoss(losses[0].UnreadAtMs, now+uint64(LossRecent.Milliseconds())) {
		t.Errorf("at %d the losses are %+v", now, losses)
	}

	f.sweep(groupTicks+1, other)
	var writers []engine.Writer
	f.on(p.Stream(), func(*Loop) { writers = slices.Collect(p.Writers().All) })
	if len(writers) != 0 {
		t.Errorf("an expired group has left %v", writers)
	}
}

// Kafka's clients begin at the end by default, and commit only where they have read.
func TestAKafkaGroupOwesOnlyWhatFollowsItsFirstCommit(t *testing.T) {
	f := newFixture(t, 2)
	topic := f.create("t", 2)
	read, quiet := topic.Partition(0), topic.Partition(1)
	testkit.Must(t, <-f.append(quiet, "a", "b", "c"))
	commit := func() {
		offsets := map[*engine.Partition]Committed{read: {}}
		_, err := f.call().SetOffsets([]byte("g"), offsets, func() error { return nil })
		testkit.Must(t, err)
	}
	check := func(deleteBefore, wantLag, wantLost uint64) {
		t.Helper()
		_, _, err := f.call().DeleteBefore("t", 1, deleteBefore)
		testkit.Must(t, err)
		var lag, lost uint64
		_, err = f.call().Backlogs("g", func(p Position) { lag, lost = lag+p.Lag(), lost+p.Lost })
		if err != nil || lag != wantLag || lost != wantLost {
			t.Errorf("from %d on, the lag is %d and %d are lost: %v", deleteBefore, lag, lost, err)
		}
	}
	commit()
	check(0, 0, 0)
	testkit.Must(t, <-f.append(quiet, "d", "e"))
	commit()
	check(2, 2, 0)
	check(4, 1, 1)
}
