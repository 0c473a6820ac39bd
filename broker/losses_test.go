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
	if !strings.Contains(text, `had not read" group=g topic=t partition=0 lost=3`) {
		t.Errorf("the log has %s", text)
	}
	losses, err := f.Losses()
	testkit.Must(t, err)
	now := f.NowMs()
	if len(losses) != 1 || !losses[0].Recent(now) || losses[0].Recent(now+uint64(LossRecent.Milliseconds())) {
		t.Errorf("at %d the losses are %+v", now, losses)
	}

	f.sweep(groupTicks+1, other)
	var writers []engine.Writer
	f.on(p.Stream(), func(*Loop) { writers = slices.Collect(p.Writers().All) })
	if len(writers) != 0 {
		t.Errorf("an expired group has left %v", writers)
	}
}
