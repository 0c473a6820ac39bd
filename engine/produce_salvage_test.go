package engine

import "testing"

// A start takes a log that begins after a compacted topic's creation for damaged, so a repair must mend that too.
func TestALogWithoutTheCreationOfACompactedTopicHasLostItsFront(t *testing.T) {
	w := newWorld(t, Config{})
	topic := w.topic("t", 1)
	w.catalogue().SetCompaction(w.open[CatalogueShard], []byte("t"), DefaultCompaction())
	for range 2 {
		w.commit()
		w.produce(topic.Partition(0), "v", "")
	}
	w.commit()
	end := uint64(len(w.frames))
	for begin, want := range map[uint64]int{topic.Created(): 0, topic.Created() + 1: 1} {
		v := NewSalvager(w.recovered(Config{}, w.checkpoint(), len(w.frames)))
		v.NoteMissing([]Range{{1, begin}})
		if err := v.NotePresent(w.frame(len(w.frames))); err != nil {
			t.Fatal(err)
		}
		if lost, err := v.Finish(Damage{Checkpoint: end, End: end}); err != nil || len(lost) != want {
			t.Errorf("from index %d: %q, %v", begin, lost, err)
		}
	}
}
