package warn

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// history is a Topics with its own clock.
type history struct {
	Topics
	now time.Duration
}

// pass has a topic get so many writes every ten seconds.
func (h *history) pass(d time.Duration, name string, refused, stored int) {
	for end := h.now + d; h.now < end; h.now += 10 * time.Second {
		for i := range refused + stored {
			Count(&h.Topics, name)
			if i < refused {
				h.Refuse(name, true, "why", h.now)
			}
		}
	}
}

func (h *history) expect(t *testing.T, when string, topics int) {
	t.Helper()
	if got := h.MostlyRefused(h.now); len(got) != topics {
		t.Errorf("%s: %v", when, got)
	}
}

func TestOnlyTheLastMinutesCount(t *testing.T) {
	var h history
	h.pass(time.Hour, "t", 1, 9)
	h.expect(t, "with few refusals", 0)
	h.pass(50*time.Second, "t", 100, 0)
	h.expect(t, "within the first minute", 0)
	h.pass(20*time.Second, "t", 100, 0)
	h.expect(t, "after it", 1)
	h.pass(time.Hour, "t", 100, 0)
	h.pass(2*time.Minute, "t", 1, 9)
	h.expect(t, "with few refusals again", 0)
	h.pass(quietAfter, "t", 0, 1)
	h.expect(t, "without any", 0)
	if h.watched.Load() != nil {
		t.Error("the writes are still counted")
	}
}

func TestASenderThatRetriesOnceAMinuteIsFound(t *testing.T) {
	var h history
	for _, topics := range []int{0, 0, 1, 1} {
		h.pass(10*time.Second, "t", 1, 0)
		h.now += 55 * time.Second
		h.expect(t, fmt.Sprint("after ", h.now), topics)
	}
	h.now += quietAfter
	h.pass(10*time.Second, "t", 5, 0)
	h.expect(t, "after a pause", 0)
}

func TestMadeUpNamesAreBoundedAndHideNoTopic(t *testing.T) {
	var h history
	flood := func() {
		for i := range 2 * topicsMax {
			h.Refuse(fmt.Sprint(h.now, i), false, strings.Repeat("é", reasonBytesMax), h.now)
		}
	}
	for range 7 {
		flood()
		h.pass(10*time.Second, "t", 1, 0)
	}
	h.expect(t, "in a flood", 1)
	for name, watched := range h.all() {
		if len(h.all()) > topicsMax || len(watched.reason) > reasonBytesMax {
			t.Fatal(len(h.all()), name, watched.reason)
		}
	}
}

func TestCountingAllocatesNothing(t *testing.T) {
	var ts Topics
	name := []byte(strings.Repeat("t", 200))
	ts.Refuse(string(name), true, "why", 0)
	if n := testing.AllocsPerRun(100, func() { Count(&ts, name) }); n > 0 {
		t.Error(n)
	}
}
