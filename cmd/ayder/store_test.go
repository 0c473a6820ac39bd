package main

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/cmd/ayder/internal/config"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/internal/testkit"
)

// newStore opens a store in an empty directory, without loops.
func newStore(t *testing.T) *store {
	t.Helper()
	c, err := config.Parse([]string{"--data-dir", t.TempDir(), "--segment-bytes", "64MiB", "--loops", "1"},
		func(string) string { return "" })
	must(t, err)
	st, err := openStore(&c, slog.New(slog.DiscardHandler))
	must(t, err)
	return st
}

// While nothing is written, the loops are not asked for their state again and again.
func TestNoCheckpointOfWhatHasOne(t *testing.T) {
	st := newStore(t)
	defer st.close()
	asked := 0
	checkpointer := func(done func([]byte)) {
		asked++
		done(nil)
	}
	st.checkpointer.Store(&checkpointer)
	r := &reclaimer{st: st}
	if r.checkpoint() || asked > 0 {
		t.Errorf("asked %d times", asked)
	}
}

// A store that is closed does not wait until all space is given back.
func TestStoreClosesWhileSpaceIsGivenBack(t *testing.T) {
	st := newStore(t)
	st.tasks.Go(func() { // as if there were always more
		for err := error(nil); !errors.Is(err, aof.ErrClosed); {
			_, err = st.log.Reclaim(aof.Floors(func(record.Stream) uint64 { return 0 }), aof.ReclaimOptions{})
		}
	})
	closed := make(chan error, 1)
	go func() { closed <- st.close() }()
	select {
	case err := <-closed:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(testkit.HangGuard):
		t.Fatal("never closed")
	}
}

// A loop that has given up on a slow disk, or lost its ring, does not learn that another loop's write made its batch
// durable.
func TestLastCheckpointSkipsNoBatch(t *testing.T) {
	args := []string{"--data-dir", t.TempDir(), "--segment-bytes", "4MiB", "--body-bytes", "64KiB", "--loops", "2"}
	c, err := config.Parse(args, func(string) string { return "" })
	must(t, err)
	open := func() *store {
		st, err := openStore(&c, slog.New(slog.DiscardHandler))
		must(t, err)
		return st
	}
	st := open()
	var disk [2]aoftest.Submitter
	woken := make(chan struct{}, 16)
	staying := st.log.NewWriter(&disk[0], func() { woken <- struct{}{} })
	ended := st.log.NewWriter(&disk[1], func() {})
	for staying.Admit() != nil {
		<-woken
	}
	shard := st.engine.Shard(engine.CatalogueShard)
	create := func(w *aof.Writer, name string) {
		b := record.NewBatch()
		if _, err := shard.Catalogue().CreateTopic(b, engine.TopicSpec{Name: name, Partitions: 1}); err != nil {
			t.Fatal(err)
		}
		b.Done = func(b *record.Batch, err error) {
			if err := errors.Join(err, shard.Apply(b.Frame())); err != nil {
				t.Error(err)
			}
		}
		w.Append(b)
	}
	create(staying, "a")
	disk[0].CompleteAll()
	create(ended, "b")
	staying.Flush()
	disk[0].CompleteAll()
	must(t, st.close())
	st = open()
	defer st.close()
	if st.engine.Topic([]byte("b")) == nil {
		t.Errorf("the log has %d batches, and the second one's topic is missing", st.log.LastIndex())
	}
}
