package broker

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"ayder/engine"
	"ayder/internal/clock"
	"ayder/internal/record"
	"ayder/test/testkit"
)

func TestStampsWaitForAClockThatWasSetBack(t *testing.T) {
	var by time.Duration
	c := logClock{source: clock.System{}, correction: func() time.Duration { return by }}
	before := c.stamp()
	by = -30 * time.Second
	if c.stamp() < before {
		t.Error("the time of messages fell")
	}
	next := logClock{source: clock.System{}, correction: c.correction}
	next.start(before, ClockNotes{}, true)
	next.resumeStamps()
	if next.stamp() < before {
		t.Error("it fell with a restart")
	}
	by = -time.Hour
	if c.stamp() >= before {
		t.Error("a clock that was an hour ahead is waited for")
	}
}

func TestStampsDoNotWaitForAClockThatWasAheadOnlyAtTheStart(t *testing.T) {
	by := 30 * time.Second
	c := logClock{source: clock.System{}, correction: func() time.Duration { return by }}
	c.start(uint64(time.Now().UnixMilli()), ClockNotes{}, false)
	c.resumeStamps()
	by = 0
	if stamp, now := c.stamp(), c.now(); stamp > now {
		t.Errorf("messages get a time that is %d ms after their frame's", stamp-now)
	}
}

// The window of an idempotency key begins with its write, not when the batch was opened.
func TestAnIdempotencyKeyInAnOldBatchLastsItsWindow(t *testing.T) {
	const window = time.Hour
	var passed atomic.Int64
	f := newFixture(t, 1, func(o *Options) {
		o.Engine = engine.New(engine.Config{Shards: 1, IdemWindowMs: uint64(window.Milliseconds()), IdemKeysMax: 100})
		o.ClockCorrection = func() time.Duration { return time.Duration(passed.Load()) }
	})
	p := f.create("t", 1).Partition(0)
	var got engine.Append
	produce := func(l *Loop) (*record.Batch, error) {
		to, err := l.Appender(1, 100, p)
		if err == nil {
			got, err = to.Append(p, &record.Record{HasIdem: true, Idem: []byte("once")}, engine.ProduceOptions{})
		}
		if got.Duplicate {
			return nil, err
		}
		return to.Batch(), err
	}
	f.hold()
	for i := range 2 {
		f.append(p, "in flight")
		f.awaitCommits(i + 1)
	}
	f.append(p, "opens the batch")
	passed.Store(int64(window))
	first := f.write(p.Stream(), produce)
	f.log.Release()
	testkit.Must(f.t, <-first)
	testkit.Must(f.t, <-f.write(p.Stream(), produce))
	if !got.Duplicate {
		t.Error("a retry within the window was stored again")
	}
}

// A board that boots in 1970 every day keeps few notes, and among them its first and the one that was undone.
func TestNotesOfJumpsStayFew(t *testing.T) {
	const day, d = 86_400_000, clockSetMsMin / 86_400_000
	c := logClock{logger: slog.New(slog.DiscardHandler)}
	c.notes.Store(&ClockNotes{Jumps: []ClockJump{
		{FirstMs: 1, FromMs: 1000, ToMs: d * day}, {FromMs: d * day, ToMs: (d + 1) * day, UndoneMs: day},
	}})
	for i := uint64(d + 3); i < d+400; i++ {
		c.firstMs.Store(i * day)
		c.recordJump(i*day+1000, i*day+day/2)
	}
	if n := len(c.notes.Load().Jumps); n != jumpsMax {
		t.Errorf("%d jumps are noted", n)
	}
	for frameMs, want := range map[uint64]uint64{
		1000: (d + 1) * day, d * day: (d + 1) * day,
		(d + 399) * day: (d+399)*day + day/2 - 1000, (d + 400) * day: (d + 400) * day,
	} {
		if got := c.written(frameMs, (d+401)*day); got != want {
			t.Errorf("a frame of %d counts from %d, want %d", frameMs, got, want)
		}
	}
}

// Each pause in the log is a jump for a follower that catches up.
func TestCatchingUpKeepsTheNotesThatLast(t *testing.T) {
	const hour, at = 3_600_000, clockSetMsMin
	c := logClock{logger: slog.New(slog.DiscardHandler)}
	c.notes.Store(&ClockNotes{Jumps: []ClockJump{{FirstMs: at, FromMs: at, ToMs: at + hour}}})
	for ms := uint64(at + hour); ms < at+2*hour; ms += 15_000 {
		c.recordJump(ms, ms+15_000)
	}
	if got := c.written(at, at+3*hour); got != at+hour {
		t.Errorf("the frame counts from %d, want %d", got, at+hour)
	}
}

// A delay is stored as the distance from the batch's stamp, so it must not include a step of the clock.
func TestADelayInABatchFromBeforeTheClockWasSet(t *testing.T) {
	var by atomic.Int64
	correction := func() time.Duration { return time.Duration(by.Load()) }
	f := newFixture(t, 1, func(o *Options) { o.ClockCorrection = correction })
	p := f.create("t", 1).Partition(0)
	testkit.Must(t, <-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
		to, err := l.Appender(1, 100, p)
		if err != nil {
			return nil, err
		}
		by.Store(int64(24 * time.Hour))
		if to.NowMs()-to.TimeMs() > 3_600_000 {
			t.Errorf("a delay grows by %d ms", to.NowMs()-to.TimeMs())
		}
		_, err = to.Append(p, &record.Record{}, engine.ProduceOptions{})
		return to.Batch(), err
	}))
}
