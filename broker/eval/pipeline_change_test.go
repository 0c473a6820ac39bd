package eval

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
)

// produceRecord writes a message as it is, and tells its partition nothing of whose timestamp it has.
func (f *store) produceRecord(topic string, m record.Record) {
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Produce(b, f.topic(topic).Partition(0), &m, engine.ProduceOptions{})
	})
}

func (s *stepper) sendLettersTo(topic string) {
	s.update(engine.PipelineUpdate{Text: s.pipe.Spec().Text, DeadLetters: s.f.topic(topic).Partition(0).Stream()})
}

func TestADeadLetterTopicThatIsAddedGetsHeaders(t *testing.T) {
	f := newStore(t, 1, "l", "dead")
	s := f.pipeline("p", countByID, "l")
	s.drain()
	s.sendLettersTo("dead")
	f.produceRecord("l", record.Record{Value: []byte("?"), Headers: record.AppendHeader(nil, []byte("trace"), nil)})
	for r := s.once(); r.More; r = s.once() {
		if r.Letters != nil && bytes.Contains(r.Letters.Records[0].Headers, []byte("trace")) {
			return
		}
	}
	t.Errorf("no letter has the message's header: %q", s.letters)
}

func TestLettersDoNotFollowIntoAnotherTopic(t *testing.T) {
	f := newStore(t, 1, "l", "first", "second")
	s := f.pipeline("p", countByID, "l")
	s.sendLettersTo("first")
	f.produceTo("l", 0, "no JSON")
	s.drain()
	s.sendLettersTo("second")
	s.drain()
	s.restart()
	s.drain()
	if len(s.letters) != 1 {
		t.Errorf("%q", s.letters)
	}
}

func TestDiscardingWithMoreLatenessReopensNoWindow(t *testing.T) {
	for _, restart := range []bool{false, true} {
		f := newStore(t, 1, "l")
		const window = `"size_ms":1000,"ts_field":"ts","allowed_lateness_ms":`
		s := f.pipeline("p", counting(window+"1000"), "l")
		f.produceTo("l", 0, `{"ts":1}`, `{"ts":2500}`)
		s.drain()
		s.update(engine.PipelineUpdate{Text: []byte("{" + counting(window+"5000") + "}"), Discard: true})
		if restart {
			s.restart()
		}
		f.produceTo("l", 0, `{"ts":2}`, `{"ts":1002}`, `{"ts":9000}`)
		s.drain()
		if len(s.rows) != 3 || s.counts.Late != 1 {
			t.Errorf("restart %v: %d late, %s", restart, s.counts.Late, strings.Join(s.rows, " "))
		}
	}
}

// It has needed most of the budget when another one took the rest for a while.
func TestAPipelineThatFitsAloneComesBack(t *testing.T) {
	f := newStore(t, 1, "l")
	s := f.pipeline("p", countByID, "l")
	f.produceTo("l", 0, timed(0, 2000)...)
	s.drain()
	size := s.memoryBytes()
	s.Close()
	s.claim.budget = NewStateMemory(size + size/16)
	f.env.StateMemory = s.claim.budget
	other := memoryClaim{budget: s.claim.budget}
	other.resize(size / 2)
	shortage, short := errors.AsType[*MemoryShortage](s.run().Err)
	if !short {
		t.Fatal("both fit")
	}
	other.resize(size / 100)
	s.restart()
	s.WantedBytes = shortage.Bytes
	s.drain()
}
