package engine

import (
	"bytes"
	"slices"
	"testing"
)

func TestCheckpointsKeepFormerSizesForTheWindow(t *testing.T) {
	w := newWorld(t, Config{Shards: 3})
	restart := func(e *Engine) *Engine {
		var captures []*Capture
		for _, s := range e.shards {
			captures = append(captures, s.Capture())
		}
		next := New(Config{Shards: 2})
		if err := next.Restore(EncodeCaptures(captures)); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(next.AppendState(nil), e.AppendState(nil)) {
			t.Error("the state differs")
		}
		return next
	}
	for _, name := range []string{"deleted", "long-ago", "never", "once", "twice"} {
		w.topic(name, 2)
	}
	w.grow("long-ago", 3)
	w.later(w.e.config.IdemWindowMs + growthSlackMs)
	w.grow("deleted", 3)
	w.drop("deleted")
	w.grow("once", 5)
	w.grow("twice", 3)
	w.must(w.grow("twice", 7).Partition(6), "value", "key", Append{Count: 1})
	w.commit()

	e := restart(restart(w.e))
	now := e.shards[0].timeMs
	for name, want := range map[string][]uint32{"long-ago": nil, "never": nil, "once": {2}, "twice": {3, 2}} {
		topic := e.Topic([]byte(name))
		if got := slices.Collect(e.FormerSizes(topic, now)); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
		if got := slices.Collect(e.FormerSizes(topic, now+e.config.IdemWindowMs+growthSlackMs)); got != nil {
			t.Errorf("%s after the window: %v", name, got)
		}
	}
}
