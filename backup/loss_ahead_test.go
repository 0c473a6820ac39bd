package backup

import (
	"path/filepath"
	"testing"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// Release 0.3.0 could list a checkpoint as reaching no further than the backup, although it had one more write.
func TestNoRestoreHasACheckpointAheadOfItsLog(t *testing.T) {
	for name, c := range map[string]struct {
		dropped bool // the first segment, so that the log cannot be replayed without the checkpoint
		loses   bool
	}{"the log is replayed instead": {}, "the index is not used again": {true, true}} {
		t.Run(name, func(t *testing.T) {
			l, dir := &sampleLog{T: t, e: engine.New(engine.Config{Shards: 2})}, t.TempDir()
			p := l.topic("orders", 1).Partition(0)
			for range 12 {
				l.commit(p.Shard(), func(s *engine.Shard, b *record.Batch) error {
					_, err := s.Produce(b, p, &record.Record{Value: make([]byte, 100<<10)}, engine.ProduceOptions{})
					return err
				})
			}
			last := uint64(len(l.frames))
			log, err := aof.Open(aof.Options{Dir: dir, SegmentBytes: 1 << 20, FrameBytesMax: 128 << 10}, nil)
			testkit.Must(t, err)
			defer log.Close()
			thread := log.NewThread(aof.ThreadOptions{})
			for _, f := range l.frames {
				b := record.NewBatch()
				b.Load(&f.Header, f.Payload)
				testkit.Must(t, thread.Append([]*record.Batch{b}))
			}
			thread.WaitDurable(last)
			state := engine.EncodeCaptures([]*engine.Capture{l.e.Shard(0).Capture(), l.e.Shard(1).Capture()})
			testkit.Must(t, log.WriteCheckpoint(last-1, state))
			testkit.Eventually(t, "a sealed segment", func() bool { return len(log.Verifiable()) > 0 })
			if c.dropped {
				testkit.Must(t, log.DropBefore(last))
			}
			copied, restored := t.TempDir(), filepath.Join(t.TempDir(), "data")
			forgetful := &Offline{log: log, committed: func() uint64 { return last - 1 }}
			_, err = Run(t.Context(), forgetful, aof.OS(), copied, Options{})
			testkit.Must(t, err)

			r, err := Restore(aof.OS(), copied, restored, Target{})
			testkit.Must(t, err)
			o, err := OpenOffline(aof.OS(), restored)
			testkit.Must(t, err)
			defer o.Close()
			if reach := o.state.Reach(); reach > o.log.LastIndex() || (len(r.Lost) > 0) != c.loses {
				t.Errorf("the state reaches index %d, the log %d: %+v", reach, o.log.LastIndex(), r)
			}
		})
	}
}
