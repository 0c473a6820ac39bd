package eval

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/test/testkit"
)

const countByID = `"query":{"source":{"topic":"l"},"window":{"size_ms":1000000,"ts_field":"ts"},
	"aggregate":{"group_by":["id"],"measures":[{"op":"count"}]}}`

func TestAJournalIsSmallerThanTheInput(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", countByID, "l")
	input, saves := 0, map[uint64]bool{}
	for round := range 100 {
		lines := timed(round%20*100, round%20*100+100)
		f.produceTo("l", 0, lines...)
		s.drain()
		input += len(strings.Join(lines, ""))
		saves[s.progress().JournalFirst] = true
		if s.unsavedBytes > s.stateBytes() {
			t.Fatalf("a replay would read %d bytes for a state of %d", s.unsavedBytes, s.stateBytes())
		}
	}
	if s.logged > input || len(saves) < 3 {
		t.Errorf("%d bytes of journal in %d saves, for %d of input", s.logged, len(saves), input)
	}
}

func TestALargeStateIsSavedOnlyAfterAPause(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", countByID, "l")
	f.produceTo("l", 0, timed(0, 10_000)...)
	s.drain()
	s.mustSave = true
	s.drain()
	first := s.progress().JournalFirst
	s.savedAt = netpoll.Now() + int64(time.Hour) // however slow the machine is
	for s.unsavedBytes < 3*s.stateBytes() {
		f.produceTo("l", 0, timed(0, 5000)...)
		if r := s.run(); r.Err != nil || s.progress().JournalFirst != first {
			t.Fatalf("%d bytes of state are saved again at once: %v", s.stateBytes(), r.Err)
		}
	}
	s.retryAt = 0
	if s.saveDue() || s.retryAt != s.savedAt+int64(pipeSavePause) {
		t.Errorf("without further messages, it looks again at %d", s.retryAt)
	}
	s.savedAt = netpoll.Now() - int64(pipeSavePause)
	s.drain()
	if s.unsavedBytes > 0 || s.progress().JournalFirst == first {
		t.Error("no save after the pause")
	}
}

func TestAnInterruptedSaveIsPassedOver(t *testing.T) {
	f := newStore(t, 1, "l")
	f.env.Memory = 32 << 20 // for small pieces
	s := f.pipeline("p", countByID, "l")
	f.produceTo("l", 0, timed(0, 20_000)...)
	s.drain()
	want, first := s.state(), s.progress().JournalFirst
	s.mustSave = true
	s.once()
	if s.saving == nil {
		t.Fatal("the state is one piece")
	}
	s.restart()
	s.drain()
	if s.state() != want || s.progress().JournalFirst != first {
		t.Error("another state after the restart")
	}
}

func TestPipelinesTakeTurnsInMemory(t *testing.T) {
	f := newStore(t, 1, "l")
	first, second := f.pipeline("first", countByID, "l"), f.pipeline("second", countByID, "l")
	f.produceTo("l", 0, timed(0, 20_000)...)
	first.drain()
	budget := NewStateMemory(first.memoryBytes() * 7 / 4)
	f.env.StateMemory = budget
	first.restart()
	second.restart()
	first.drain()
	shortage, short := errors.AsType[*MemoryShortage](second.run().Err)
	if !short || second.unsavedSteps > 0 {
		t.Fatalf("%v, with %d unsaved steps", shortage, second.unsavedSteps)
	}
	second.restart()
	second.WantedBytes = shortage.Bytes
	if r := second.once(); r.Err == nil {
		t.Fatal("it has come back into the space that it has left")
	}
	f.produceTo("l", 0, `{"ts":2e6}`)
	first.releaseAfter = 0
	first.drain()
	second.drain()
	if len(first.rows) != 20_000 || !slices.Equal(first.rows, second.rows) {
		t.Errorf("%d and %d rows", len(first.rows), len(second.rows))
	}
	if used, limit := budget.Use(); used > limit/8 {
		t.Errorf("%d bytes of %d are reserved after the windows have closed", used, limit)
	}
}

func TestATenantGetsHalfOfTheMemory(t *testing.T) {
	const mib = 1 << 20
	m := NewStateMemory(64 * mib)
	for i, c := range []struct {
		tenant string
		bytes  int64
		fits   bool
	}{
		{"a.", 33 * mib, false},
		{"a.", 32 * mib, true},
		{"a.", 1, false},
		{"", 25 * mib, false}, // the last eighth is for small ones
		{"b.", 24 * mib, true},
		{"b.", 2 * mib, false},
		{"b.", mib, true},
	} {
		if claim := (memoryClaim{budget: m, tenant: c.tenant}); claim.resize(c.bytes) != c.fits {
			t.Errorf("%d: %+v", i, c)
		}
	}
	if use := m.UseOf("a.", 32*mib, 0); !use.NearLimit || use.Room > 32*mib {
		t.Errorf("%+v", use)
	}
}

func TestAPausedPipelineSavesAndLeaves(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", countByID, "l")
	f.produceTo("l", 0, timed(0, 1000)...)
	s.drain()
	f.produceTo("l", 0, timed(0, 1)...)
	s.drain()
	s.update(engine.PipelineUpdate{Paused: true})
	f.produceTo("l", 0, `{"ts":2e6}`)
	if err := s.run().Err; !errors.Is(err, ErrPaused) || s.progress().Positions[0].Saved != 1001 || s.rows != nil {
		t.Fatalf("%v at %+v, with %d rows", err, s.progress().Positions, len(s.rows))
	}
	s.update(engine.PipelineUpdate{})
	s.restart()
	s.drain()
	if len(s.rows) != 1000 {
		t.Errorf("%d rows", len(s.rows))
	}
}

// The steps before the change are replayed with the old filter, also if the executor never saw the change come.
func TestAReplacedPipelineKeepsOrDiscardsItsWindows(t *testing.T) {
	text := func(least int) string {
		return fmt.Sprintf(`"query":{"source":{"topic":"l"},"filter":[{"field":"id","op":"ge","value":%d}],
			"window":{"size_ms":1000,"ts_field":"ts"},"aggregate":{"measures":[{"op":"count"}]}}`, least)
	}
	for _, discard := range []bool{false, true} {
		for _, restart := range []bool{false, true} {
			f := newStore(t, 1, "l")
			s := f.pipeline("p", text(0), "l")
			for _, ms := range []int{0, 1000, 1001} {
				f.produceTo("l", 0, timed(ms, ms+1)...)
				s.drain()
			}
			s.update(engine.PipelineUpdate{Text: []byte("{" + text(1500) + "}"), Discard: discard})
			for line := range strings.FieldsSeq(
				`{"id":2000,"ts":1} {"id":1400,"ts":1400} {"id":1600,"ts":1600} {"ts":5000}`) {
				f.produceTo("l", 0, line)
				if restart {
					s.restart()
				}
				s.drain()
			}
			want := map[bool]string{false: `"count":3`, true: `"count":1`}[discard]
			if len(s.rows) != 2 || !strings.Contains(s.rows[1], want) || s.counts.Late != 1 || s.counts.Scanned != 7 {
				t.Errorf("discard %v, restart %v: %q, %+v", discard, restart, s.rows, s.counts)
			}
		}
	}
}

func TestAReplayMakesTheLastDeadLettersAgain(t *testing.T) {
	f := newStore(t, 1, "l", "dead")
	s := f.pipelineOf(&engine.PipelineSpec{
		Name: "p", Text: []byte("{" + countByID + "}"), DeadLetters: f.topic("dead").Partition(0).Stream(),
	}, "l")
	f.produceTo("l", 0, "first", `{"ts":2e6}`)
	s.drain()
	f.produceTo("l", 0, "no JSON", `{"ts":1}`)
	s.once()
	s.restart()
	s.drain()
	if len(s.letters) != 5 || !slices.Equal(s.letters[1:3], s.letters[3:]) ||
		!strings.HasSuffix(s.letters[4], `{"ts":1}`) {
		t.Errorf("%q", s.letters)
	}
}

func TestAMessageWithTooManyPartnersIsSkipped(t *testing.T) {
	f := newStore(t, 1, "l", "r")
	f.env.StepBytesMax = 16 << 20
	s := f.pipeline("p", `"join":{"left":{"topic":"l"},"right":{"topic":"r"},
		"on":{"left_key":"id","right_key":"id"},"window":{"size_ms":1000,"ts_field":"ts"}}`, "l", "r")
	f.produceTo("l", 0, slices.Repeat([]string{`{"id":1,"ts":1}`}, 100)...)
	f.produceTo("r", 0, `{"id":0,"ts":1}`)
	s.drain()
	f.produceTo("r", 0, fmt.Sprintf(`{"id":1,"ts":2,"pad":%q}`, strings.Repeat("x", 100_000)), `{"id":1,"ts":3}`)
	s.drain()
	s.restart()
	s.drain()
	small := slices.DeleteFunc(s.rows, func(row string) bool { return len(row) > 1000 })
	why := s.firstSkipped[1].Reason
	if len(small) != 100 || s.counts.Skipped != 1 || !strings.Contains(why, "so many") {
		t.Errorf("%d rows, %+v, %s", len(small), s.counts, why)
	}
}

func TestAMessageIsSkippedByHand(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", countByID, "l")
	f.produceTo("l", 0, append(timed(0, 3), `{"ts":2e6}`)...)
	s.Skip = []MessageID{{offset: 1}}
	s.drain()
	if len(s.rows) != 2 || s.counts.Skipped != 1 {
		t.Errorf("%q, %+v", s.rows, s.counts)
	}
}

// A full disk takes messages that a journal needs. Closed windows must stay closed.
func TestAReplayWithoutItsMessagesRepeatsNoRow(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", `"query":{"source":{"topic":"l"},"window":{"size_ms":1000,"ts_field":"ts",
		"allowed_lateness_ms":1000},"aggregate":{"group_by":["id"],"measures":[{"op":"count"}]}}`, "l")
	f.produceTo("l", 0, timed(999, 2000)...)
	s.drain()
	s.mustSave = true
	s.drain()
	f.produceTo("l", 0, timed(2000, 2001)...)
	frame := len(f.log.Frames) - 1
	s.drain()
	f.deleteBefore("l", 1002)
	f.log.Set(func(l *brokertest.Log) { l.Frames = slices.Delete(l.Frames, frame, frame+1) })
	for range 2 {
		s.restart()
		s.drain()
	}
	f.produceTo("l", 0, `{"ts":9000}`)
	s.drain()
	if len(s.rows) != 1001 || s.progress().Lost != 1 {
		t.Errorf("%d rows, %d lost", len(s.rows), s.progress().Lost)
	}
}

func (f *store) deleteBefore(topic string, offset uint64) {
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Floors().CutBefore(b, f.topic(topic).Partition(0), engine.Mark{Offset: offset})
	})
}

func TestAPatternFollowsItsTopics(t *testing.T) {
	f := newStore(t, 1, "d.1", "other")
	s := f.pipeline("p", `"query":{"source":{"pattern":"*","topic_field":"of"},
		"filter":[{"field":"id","op":"gt","value":0}]}`, "d.*")
	f.produceTo("d.1", 0, `{"id":1}`)
	f.produceTo("other", 0, `{"id":2}`)
	s.drain()
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Catalogue().CreateTopic(b, engine.TopicSpec{Name: "d.2", Partitions: 1})
	})
	f.produceTo("d.2", 0, `{"id":3}`)
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Catalogue().GrowTopic(b, []byte("d.2"), 2)
	})
	f.produceTo("d.1", 0, `{"id":4}`)
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Catalogue().DeleteTopic(b, []byte("d.1"))
	})
	s.drain()
	f.produceTo("d.2", 1, `{"id":5}`)
	s.restart()
	testkit.Must(t, s.run().Err)
	got := strings.Join(s.rows, " ")
	if len(s.rows) != 3 || strings.Count(got, `"of":"d.2"`) != 2 || s.progress().Lost != 1 {
		t.Errorf("%s; %d lost", got, s.progress().Lost)
	}
}

// Each topic's messages are within the lateness, so the order in which the topics are read must not make one late.
func TestAPatternLeavesTheLatenessToEachTopic(t *testing.T) {
	f := newStore(t, 1, "d.1", "d.2")
	s := f.pipeline("p", `"query":{"source":{"pattern":"d.*"},"aggregate":{"measures":[{"op":"count"}]},
		"window":{"size_ms":30,"ts_field":"ts","allowed_lateness_ms":12}}`, "d.*")
	for _, topic := range []string{"d.1", "d.2"} {
		f.produceTo(topic, 0, `{"ts":30}`, `{"ts":25}`, `{"ts":55}`)
	}
	if read := s.drain(); read != 6 || s.counts.Late > 0 {
		t.Errorf("%+v", s.counts)
	}
}

func TestEmptyMessagesCountTowardsASave(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", countByID, "l")
	f.produceTo("l", 0, make([]string, 1000)...)
	s.drain()
	if !s.progress().HasSave {
		t.Error("a restart reads all of them again")
	}
}

// The log keeps nothing for a pipeline whose position the floor has passed, even if that has the messages in a page.
func TestMessagesThatWereDeletedBeforeTheirStepAreSavedSoon(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", countByID, "l")
	f.produceTo("l", 0, timed(0, 1000)...)
	s.drain()
	s.mustSave, s.forcedAt = true, netpoll.Now()
	s.drain()
	f.produceTo("l", 0, timed(0, 1)...)
	step := s.work(s.worker).Step
	f.deleteBefore("l", 1001)
	f.commit(func(shard *engine.Shard, b *record.Batch) (any, error) {
		return nil, shard.Steps().Add(b, f.topic("out").Partition(0), &step.PipelineStep, step.Rows)
	})
	s.drain()
	if wait := time.Duration(s.saveAt - s.forcedAt); s.unsavedSteps > 0 && (s.saveAt == 0 || wait > 10*time.Second) {
		t.Errorf("%d bytes of state are saved after %v", s.stateBytes(), wait)
	}
}

func TestMemoryFollowsANewCreator(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipelineOf(&engine.PipelineSpec{
		Name: "p", Text: []byte("{" + countByID + "}"), Creator: engine.PipelineCreator{Token: "a", Tenant: "a."},
	}, "l")
	s.drain()
	s.update(engine.PipelineUpdate{Text: s.pipe.Spec().Text, Creator: engine.PipelineCreator{Token: "b", Tenant: "b."}})
	s.drain()
	if of := f.env.StateMemory.byTenant; len(of) != 1 || of["b."] == 0 {
		t.Error(of)
	}
}
