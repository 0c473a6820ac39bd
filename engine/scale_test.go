package engine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"ayder/test/testkit"
)

func TestCaptureInTurnsIsOfItsFirstMoment(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := sampleWorld(t, 1+int(seed%3))
		w.retention(RetentionUpdate{Scope: EveryTopic, SetTTL: true, Policy: Policy{TTLMs: 1500}})
		s := w.e.Shard(random.IntN(len(w.e.shards)))
		var captures []*Capture
		var want [][]byte
		complete := map[*Capture]bool{}
		for turn := 0; len(complete) < 3; turn++ {
			if turn < 3 {
				captures, want = append(captures, s.BeginCapture()), append(want, s.AppendCheckpoint(nil))
			}
			w.changeAtRandom(random, fmt.Sprint("new", turn))
			for _, c := range captures {
				if !complete[c] && c.Collect(1+random.IntN(3)) {
					complete[c] = true
				}
			}
			if turn == 0 && len(complete) > 0 {
				t.Fatal("all partitions were collected in one turn")
			}
		}
		for i, c := range captures {
			if !bytes.Equal(c.appendTo(nil), want[i]) {
				t.Fatalf("seed %d: capture %d shows what happened after it began", seed, i)
			}
		}
		if len(s.captures) > 0 {
			t.Fatal("the shard keeps captures that are complete")
		}
	}
}

func (w *world) changeAtRandom(random *rand.Rand, name string) {
	w.later(400) // keys and messages expire
	w.topic(name, 2)
	topics := w.e.Topics()
	topic := topics[random.IntN(len(topics))]
	p := topic.Partition(random.Uint32N(topic.Partitions()))
	w.produce(p, "v", name)
	w.commitOffset(p, "g1", p.Next())
	w.commit()
	switch random.IntN(4) {
	case 0:
		w.drop(topic.Name())
	case 1:
		w.grow(topic.Name(), topic.Partitions()+1)
	case 2:
		w.retain()
	}
}

// Bytes allocated stand in for time, which depends on the machine: what makes a start slow is copying the catalogue.
func TestStartCopiesLittlePerTopic(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	const topics = 10_000
	w := newWorld(t, Config{})
	for i := range topics {
		spec := TopicSpec{Name: fmt.Sprint("t", i), Partitions: 1, TTLMs: 1000}
		if _, err := w.catalogue().CreateTopic(w.open[0], spec); err != nil {
			t.Fatal(err)
		}
	}
	w.commit()
	for after, checkpoint := range map[int][]byte{0: nil, len(w.frames): w.checkpoint()} {
		var before, now runtime.MemStats
		runtime.ReadMemStats(&before)
		e := w.recovered(Config{}, checkpoint, after)
		runtime.ReadMemStats(&now)
		if n := (now.TotalAlloc - before.TotalAlloc) / topics; n > 1500 {
			t.Errorf("replay after frame %d: %d bytes per topic", after, n)
		}
		sameState(t, w.e, e)
	}
}

func TestNamesThatShareABucket(t *testing.T) {
	var names nameTable
	topics := make([]*Topic, 2*nameBuckets)
	for i := range topics {
		topics[i] = &Topic{spec: TopicSpec{Name: fmt.Sprint(i)}}
		names.set(topics[i].Name(), topics[i])
	}
	for i := 0; i+1 < len(topics); i += 3 {
		topics[i], topics[i+1] = nil, new(*topics[i+1])
		names.set(fmt.Sprint(i), nil)
		names.set(fmt.Sprint(i+1), topics[i+1])
	}
	for i, want := range topics {
		if got := names.get(fmt.Append(nil, i)); got != want {
			t.Fatalf("name %d: %p, want %p", i, got, want)
		}
	}
}

func TestRetainCountsPartitions(t *testing.T) {
	w := newWorld(t, Config{})
	for i := range retainStepsMax/TopicPartitionsMax + 1 {
		w.topic(fmt.Sprint("t", i), TopicPartitionsMax)
	}
	w.retention(RetentionUpdate{Scope: EveryTopic, SetTTL: true, Policy: Policy{TTLMs: 1}})
	for _, want := range []bool{false, true} {
		if _, done := w.e.Shard(0).Floors().Retain(w.open[0], 1); done != want {
			t.Fatalf("done: %v, want %v", done, want)
		}
	}
}
