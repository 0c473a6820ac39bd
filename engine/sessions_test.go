package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"ayder/engine/internal/dedupe"
	"ayder/internal/codec"
	"ayder/internal/record"
)

func callKey(session, number int) []byte { return fmt.Appendf(nil, "session-%05d.%d", session, number) }

// call produces one message as a session's call, the way that the broker does.
func (w *world) call(p *Partition, key []byte) (Append, error) {
	found, err := p.owner.FindCall(p, key, w.now)
	if err != nil {
		return Append{}, err
	}
	r := &record.Record{Value: []byte("v"), HasIdem: true, Idem: key}
	return p.owner.Produce(w.open[p.Shard()], p, r, ProduceOptions{InSession: true, First: found.First})
}

func callOnT(session, number int) func(*world) {
	return func(w *world) { _, _ = w.call(partitionT(w.e), callKey(session, number)) }
}

func atomicCall(w *world) {
	ks, b := &w.e.requestKeys, w.open[CatalogueShard]
	if index, pending := ks.Find(b, "", callKey(9, 1)); index == 0 && pending == nil {
		ks.Add(b, "", callKey(9, 1), true)
	}
}

func showSessions(e *Engine) any {
	var all []any
	for _, key := range [][]byte{callKey(1, 1), callKey(1, 2), callKey(2, 1), callKey(9, 1)} {
		for _, stream := range []record.Stream{{Topic: 1}, requestStream} {
			found, err := e.findCall(stream, key, dedupe.Sum(key))
			all = append(all, found, err)
		}
	}
	return all
}

func TestSessionsTakeMemoryForClientsAndNotForCalls(t *testing.T) {
	w := newWorld(t, Config{Shards: 3})
	topic := w.topic("t", 64)
	size := 0
	for number := range 1000 {
		for session := range 4 {
			if got, err := w.call(topic.Partition(uint32(number+session)%64), callKey(session, number)); err != nil ||
				got.Duplicate {
				t.Fatal(got, err)
			}
		}
		w.commit()
		if number == 300 {
			size = len(w.checkpoint())
		}
	}
	if st := w.e.Sessions(); st.Count != 4 || st.Bytes > 1000 {
		t.Errorf("4 clients have %+v", st)
	}
	if now := len(w.checkpoint()); now > size+size/4 { // the index of each partition grows a little
		t.Errorf("the checkpoint has grown from %d to %d bytes", size, now)
	}
	for _, s := range w.e.shards {
		if len(s.keys.pending) > 0 || w.e.IdempotencyKeyBytes() > 0 {
			t.Error("calls have left keys behind")
		}
	}
}

// Checkpoints are captured at different moments and encoded later still, sessions are evicted, and the number of shards
// changes. A call that was stored must never look new, unless the engine says that it may have forgotten it.
func TestACallIsNeverNewOnceItIsStored(t *testing.T) {
	type stored struct {
		key       []byte
		partition uint32
		offset    uint64
		timeMs    uint64
	}
	for seed := range uint64(9) {
		random := rand.New(rand.NewPCG(seed, 0))
		config := Config{Shards: 3, SessionBytesMax: []int64{0, 2000, 2000}[seed%3]}
		width := []int{3, 3, 100}[seed%3]
		w := newWorld(t, config)
		w.topic("t", 100)
		var all []stored
		numbers := make([]int, 20)
		write := func() {
			w.later(1 + random.Uint64N(100)*random.Uint64N(2000))
			session := random.IntN(len(numbers))
			numbers[session]++
			key := callKey(session, numbers[session])
			for _, n := range random.Perm(100)[:1+random.IntN(width)] {
				got, err := w.call(w.e.TopicByID(1).Partition(uint32(n)), key)
				if err != nil || got.Duplicate {
					t.Fatal(seed, got, err)
				}
				all = append(all, stored{key, uint32(n), got.Offset, w.now})
			}
			w.commit()
		}
		for range 10 {
			from := len(w.frames)
			var captures []*Capture
			for _, s := range w.e.shards {
				captures = append(captures, s.Capture())
				for range random.IntN(8) {
					write()
				}
			}
			config.Shards = 1 + random.IntN(4)
			w.start(w.recovered(config, EncodeCaptures(captures), from))
			if config.SessionBytesMax == 0 && w.e.Sessions().Evicted > 0 {
				t.Fatal("sessions are evicted below their limit")
			}
			for _, s := range all {
				p := w.e.TopicByID(1).Partition(s.partition)
				found, err := p.owner.FindCall(p, s.key, w.now)
				known := found.First.Duplicate && found.First.Offset == s.offset
				_, number, _ := dedupe.ParseCall(s.key)
				var session int
				_, _ = fmt.Sscanf(string(s.key), "session-%d", &session)
				last := int(number) == numbers[session] && width == 3 // wide calls get trimmed
				if !known && found.ForgottenMs < s.timeMs && (last || !errors.Is(err, ErrSuperseded)) {
					t.Fatalf("seed %d: %s in partition %d: %+v %v", seed, s.key, s.partition, found, err)
				}
			}
		}
	}
}

// wideCall writes to every partition of a topic, in one frame for each shard.
func (w *world) wideCall(topic *Topic, key []byte) {
	w.later(1)
	for i := range topic.Partitions() {
		_, _ = w.call(topic.Partition(i), key)
	}
	w.commit()
}

func TestAWideCallTakesFewBytesAndGivesThemBack(t *testing.T) {
	w := newWorld(t, Config{})
	topic := w.topic("t", TopicPartitionsMax)
	w.wideCall(topic, callKey(0, 1))
	w.wideCall(topic, callKey(0, 2))
	if st := w.e.Sessions(); st.Bytes > 6*TopicPartitionsMax {
		t.Errorf("%+v", st)
	}
	for i := range topic.Partitions() {
		if got, err := w.call(topic.Partition(i), callKey(0, 2)); err != nil || !got.Duplicate || got.Offset != 1 {
			t.Fatal(i, got, err)
		}
	}
	for number := range 2 {
		callOnT(0, 3+number)(w)
		w.commit()
	}
	if st := w.e.Sessions(); st.Bytes != 160 {
		t.Errorf("after narrow calls: %+v", st)
	}
}

func TestWideCallsPutNoOtherRetryInDoubt(t *testing.T) {
	config := Config{Shards: 3, SessionBytesMax: 8000}
	w := newWorld(t, config)
	topic := w.topic("t", 200)
	callOnT(99, 1)(w)
	for session := range 20 {
		w.wideCall(topic, callKey(session, 1))
	}
	if st := w.e.Sessions(); st.Count != 21 || st.Evicted == 0 || st.Bytes > 8000 || st.LiveEvictedMs != w.now {
		t.Errorf("%+v", st)
	}
	engines := []*Engine{w.e, w.recovered(config, w.checkpoint(), len(w.frames))}
	for _, e := range engines {
		p := partitionT(e)
		for _, c := range []struct {
			key       []byte
			duplicate bool
			err       error
		}{
			{callKey(0, 1), false, ErrSuperseded}, // trimmed
			{callKey(0, 2), false, nil},
			{callKey(19, 1), true, nil},
			{callKey(99, 1), true, nil},
			{callKey(50, 1), false, nil}, // a session whose first call was lost
		} {
			found, err := p.owner.FindCall(p, c.key, w.now)
			if found.ForgottenMs != 0 || found.First.Duplicate != c.duplicate || !errors.Is(err, c.err) {
				t.Errorf("%s: %+v %v", c.key, found, err)
			}
		}
	}
	for _, s := range w.e.shards {
		sessions, _ := s.Capture().copySessions(s.LastApplied())
		if len(sessions) < 20 {
			t.Errorf("a shard's checkpoint has %d sessions, so it lacks the trimmed ones", len(sessions))
		}
	}
}

func TestSilentSessionsExpireAndLeaveTheirTime(t *testing.T) {
	w := newWorld(t, Config{})
	p := w.topic("t", 1).Partition(0)
	wrote := w.now
	for session := range 100 {
		_, _ = w.call(p, callKey(session, 1))
	}
	w.commit()
	w.later(dedupe.SessionMs)
	_, _ = w.call(p, callKey(0, 2))
	w.commit()
	found, err := p.owner.FindCall(p, callKey(1, 1), w.now)
	if st := w.e.Sessions(); st.Count != 1 || st.Evicted != 0 || found.ForgottenMs != wrote || err != nil {
		t.Errorf("%+v %+v %v", st, found, err)
	}
	sameState(t, w.e, w.recovered(Config{Shards: 2}, w.checkpoint(), len(w.frames)))
}

func TestACallOfAKnownSessionAllocatesNothing(t *testing.T) {
	w := newWorld(t, Config{})
	c, _ := dedupe.CallOf(callKey(1, 1), dedupe.Hash{})
	if n := testing.AllocsPerRun(100, func() {
		c.Number++
		w.e.sessions.Judge(c, requestStream)
		w.e.sessions.Put(c, dedupe.Result{Count: 1}, 1)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestOptionalExtensionMayBeAWriterWithoutAPosition(t *testing.T) {
	w := newWorld(t, Config{})
	body := bytes.Repeat([]byte("x"), 300)
	name := append(binary.LittleEndian.AppendUint32(nil, optionalTagMin+9), body...)
	tag, content := uint32(writersTag), appendPrefixed([]byte(wrapperStart), string(name), "")
	inner, unwrapped := unwrapExtension(tag, codec.NewReader(content))
	if got := unwrapped.Rest(); inner != optionalTagMin+9 || !bytes.Equal(got, body) {
		t.Errorf("unwrapped as %d %q", inner, got)
	}
	writer := appendPrefixed([]byte(wrapperStart), string(binary.LittleEndian.AppendUint32(nil, sessionsTag)), "1")
	if inner, _ := unwrapExtension(writersTag, codec.NewReader(writer)); inner != writersTag {
		t.Errorf("a real writer is taken for extension %d", inner)
	}
	unknown := codec.NewReader(body)
	if err := w.e.restoreExtension(optionalTagMin+9, &unknown); err != nil {
		t.Error(err)
	}
}

// The checkpoint has forgotten a session, and replay brings it back with the call before its last.
func TestAnEarlierCallDoesNotVouchForAForgottenOne(t *testing.T) {
	config := Config{Shards: 3, SessionBytesMax: 500}
	w := newWorld(t, config)
	topic := w.topic("t", 2)
	early, late := topic.Partition(0), topic.Partition(1)
	from, captures := len(w.frames), make([]*Capture, config.Shards)
	captures[early.Shard()] = early.owner.Capture()
	write := func(p *Partition, key []byte) {
		w.later(1)
		_, _ = w.call(p, key)
		w.commit()
	}
	write(early, callKey(0, 1))
	write(late, callKey(0, 2))
	wrote := w.now
	for session := range 5 {
		write(late, callKey(1+session, 1))
	}
	for i, s := range w.e.shards {
		if s != early.owner {
			captures[i] = s.Capture()
		}
	}
	e := w.recovered(config, EncodeCaptures(captures), from)
	p := e.Partition(late.stream)
	if found, err := p.owner.FindCall(p, callKey(0, 2), w.now); err != nil || found.ForgottenMs < wrote {
		t.Errorf("a call of %d looks new: %+v %v", wrote, found, err)
	}
}

// In a cluster with an older member a call is an ordinary key, which the limits of keys may drop.
func TestACallThatWasDroppedAsAKeyCountsAsForgotten(t *testing.T) {
	for _, config := range []Config{{IdemKeysMax: 3}, {IdemBytesMax: 2*dedupe.WindowBytes + 6*dedupe.KeyBytes}} {
		w := newWorld(t, config)
		p := w.topic("t", 1).Partition(0)
		write := func(key []byte) {
			w.later(1)
			w.produce(p, "v", string(key))
			w.e.requestKeys.Add(w.open[CatalogueShard], "", key, false)
			w.commit()
		}
		flood := func() {
			for range 20 {
				write(fmt.Append(nil, w.now))
			}
		}
		forgottenMs := func(e *Engine, key []byte) uint64 {
			p := e.Partition(p.stream)
			produce, _ := p.owner.FindCall(p, key, w.now)
			request, _ := e.requestKeys.FindCall(key)
			return min(produce.ForgottenMs, request.ForgottenMs)
		}
		flood()
		if ms := forgottenMs(w.e, callKey(1, 1)); ms != 0 {
			t.Errorf("other programs' keys put calls up to %d in doubt", ms)
		}
		write(callKey(1, 1))
		wrote := w.now
		flood()
		if ms := forgottenMs(w.e, callKey(1, 1)); ms != wrote {
			t.Errorf("a call of %d was dropped, and calls up to %d are in doubt", wrote, ms)
		}
		if ms := forgottenMs(w.recovered(config, w.checkpoint(), len(w.frames)), callKey(1, 1)); ms < wrote {
			t.Errorf("after a restart calls up to %d are in doubt, not up to %d", ms, wrote)
		}
		_, _ = w.call(p, callKey(2, 1))
		write(callKey(2, 2))
		wrote = w.now
		flood()
		if ms := forgottenMs(w.e, callKey(2, 2)); ms != wrote {
			t.Errorf("a known session's call of %d was dropped, and calls up to %d are in doubt", wrote, ms)
		}
	}
}
