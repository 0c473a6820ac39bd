package server

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/internal/slow"
	"ayder/netpoll"
	"ayder/server/config"
	"ayder/server/internal/maintenance"
	"ayder/test/testkit"
)

// storeOptions are for a store in an empty directory.
func storeOptions(t *testing.T, args ...string) *Options {
	t.Helper()
	args = append([]string{"--segment-bytes=4MiB", "--body-bytes=64KiB", "--loops=1"}, args...)
	c, err := config.Parse(args, func(string) string { return "" })
	testkit.Must(t, err)
	o := &Options{Config: c, Logger: slog.New(slog.DiscardHandler), FS: aoftest.NewMemFS(1), OtherFS: aof.OS()}
	_, err = resolveConfig(o)
	testkit.Must(t, err)
	return o
}

// mustOpen opens a store without loops.
func mustOpen(t *testing.T, o *Options) *store {
	t.Helper()
	st, err := openStore(o, slow.New(slow.Options{Now: netpoll.Now}))
	testkit.Must(t, err)
	return st
}

func TestSegmentsAreWholeBlocks(t *testing.T) {
	testkit.Must(t, mustOpen(t, storeOptions(t, "--body-bytes=1MiB", "--segment-bytes=4200001")).close())
}

// While nothing is written, the loops are not asked for their state again and again.
func TestNoCheckpointOfWhatHasOne(t *testing.T) {
	st := mustOpen(t, storeOptions(t))
	defer st.close()
	asked := 0
	checkpointer := func(done func([]*engine.Capture)) {
		asked++
		done(st.captureStopped())
	}
	st.checkpoints.capture.Store(&checkpointer)
	if !st.CheckpointBoth() || asked > 0 {
		t.Errorf("asked %d times", asked)
	}
}

// Otherwise a server that crashes now and then would never make one, and each start would replay more.
func TestReplayedFramesCountTowardsACheckpoint(t *testing.T) {
	o := storeOptions(t)
	st := mustOpen(t, o)
	thread := st.log.NewThread(aof.ThreadOptions{})
	b := record.NewBatch()
	st.engine.Shard(0).KV().AddNoop(b)
	testkit.Must(t, thread.Append([]*record.Batch{b}))
	testkit.Eventually(t, "it is durable", func() bool { return st.log.Durable() == 1 })
	thread.Close()
	st.end()
	testkit.Must(t, st.log.Close()) // without the last checkpoint

	st = mustOpen(t, o)
	defer st.close()
	st.checkpoints.capture.Store(new(func(done func([]*engine.Capture)) { done(st.captureStopped()) }))
	st.checkpoints.bytes.Store(o.Config.SegmentBytes/maintenance.LogBytesPerCheckpointByte + 1)
	st.sealed(1)
	if st.checkpoints.newest.Load() != 1 {
		t.Error("only the growth since the start has counted")
	}
}

// A deposed leader makes a checkpoint, and then loses the frames that were never committed. No others may come.
func TestCheckpointsAreRenewedAfterATruncation(t *testing.T) {
	st := mustOpen(t, storeOptions(t))
	defer st.close()
	st.checkpoints.capture.Store(new(func(done func([]*engine.Capture)) { done(st.captureStopped()) }))
	thread := st.log.NewThread(aof.ThreadOptions{})
	defer thread.Close()
	for range 5 {
		b := record.NewBatch()
		st.engine.Shard(0).KV().AddNoop(b)
		testkit.Must(t, thread.Append([]*record.Batch{b}))
	}
	testkit.Eventually(t, "they are durable", func() bool { return st.log.Durable() == 5 })
	st.Checkpoint(1)
	testkit.Must(t, st.log.Truncate(3))
	if !st.CheckpointBoth() {
		t.Error("the checkpoints stay as they are")
	}
	if !st.log.CheckpointAhead() { // the same state, which may as well have come from another node
		t.Error("the new checkpoints have forgotten how far the state may reach")
	}
}

// Reclaiming and erasing both ask for checkpoints, and the one that began first may finish last.
func TestOvertakenCheckpointsChangeNothing(t *testing.T) {
	st := mustOpen(t, storeOptions(t))
	defer st.close()
	thread := st.log.NewThread(aof.ThreadOptions{})
	defer thread.Close()
	pad := func() {
		b, want := record.NewBatch(), st.log.Durable()+1
		st.engine.Shard(0).KV().AddNoop(b)
		testkit.Must(t, thread.Append([]*record.Batch{b}))
		testkit.Eventually(t, "it is durable", func() bool { return st.log.Durable() == want })
	}
	st.checkpoints.capture.Store(new(func(done func([]*engine.Capture)) {
		if st.log.Durable() == 1 {
			pad()
			st.CheckpointBoth()
		}
		done(st.captureStopped())
	}))
	pad()
	if !st.CheckpointBoth() || st.checkpoints.both.Load() != 2 {
		t.Errorf("both checkpoints are said to be at %d, not at 2", st.checkpoints.both.Load())
	}
}

// A store that is closed does not wait until all space is given back.
func TestStoreClosesWhileSpaceIsGivenBack(t *testing.T) {
	st := mustOpen(t, storeOptions(t))
	st.o.Config.CompressAfter = 0 // which would need a clock, and only a server has one
	st.tasks.Go(func() {          // as if there were always more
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
	o := storeOptions(t, "--loops=2", "--shards=2")
	st := mustOpen(t, o)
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
	testkit.Must(t, st.close())
	st = mustOpen(t, o)
	defer st.close()
	if st.engine.Topic([]byte("b")) == nil {
		t.Errorf("the log has %d batches, and the second one's topic is missing", st.log.LastIndex())
	}
}

// The next write would take an index that the checkpoint has already, and the start after that would skip it.
func TestNoStartWithACheckpointAheadOfTheLog(t *testing.T) {
	o := storeOptions(t)
	st := mustOpen(t, o)
	thread, b := st.log.NewThread(aof.ThreadOptions{}), record.NewBatch()
	st.engine.Shard(0).KV().AddNoop(b)
	testkit.Must(t, thread.Append([]*record.Batch{b}))
	thread.Close()
	b = record.NewBatch()
	_, err := st.engine.Shard(0).Catalogue().CreateTopic(b, engine.TopicSpec{Name: "later", Partitions: 1})
	testkit.Must(t, err)
	f, err := record.ReadFrame(b.Seal(record.Header{Index: 2, Term: 1}, 1), 1)
	testkit.Must(t, errors.Join(err, st.engine.Shard(0).Apply(f)))
	testkit.Must(t, st.close())
	if _, err := openStore(o, st.slow); !errors.Is(err, aof.ErrDamaged) {
		t.Errorf("the start: %v", err)
	}
	o.Config.HA = &config.HA{NodeID: "founder"} // No other node has that frame either.
	if _, err := openStore(o, st.slow); !errors.Is(err, aof.ErrDamaged) {
		t.Errorf("the start of a cluster: %v", err)
	}
}
