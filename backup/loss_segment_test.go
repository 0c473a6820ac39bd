package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"ayder/aof"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// A checkpoint is made when a segment is sealed, and has what the loops applied since: messages of the next segment.
func TestMessagesOfALostNewestSegmentAreMissing(t *testing.T) {
	l := &sampleLog{T: t, e: engine.New(engine.Config{Shards: 2})}
	p := l.topic("orders", 1).Partition(0)
	dir := t.TempDir()
	log, err := aof.Open(aof.Options{Dir: dir, SegmentBytes: 1 << 20, FrameBytesMax: 128 << 10}, nil)
	testkit.Must(l, err)
	thread := log.NewThread(aof.ThreadOptions{})
	store := func() {
		f, b := l.frames[len(l.frames)-1], record.NewBatch()
		b.Load(&f.Header, f.Payload)
		testkit.Must(l, thread.Append([]*record.Batch{b}))
		thread.WaitDurable(b.Index)
	}
	store()
	for range 14 {
		l.commit(p.Shard(), func(s *engine.Shard, b *record.Batch) error {
			_, err := s.Produce(b, p, &record.Record{Value: make([]byte, 100<<10)}, engine.ProduceOptions{})
			return err
		})
		store()
	}
	var segments []string
	testkit.Eventually(t, "a second segment has been named", func() bool {
		segments, _ = filepath.Glob(filepath.Join(dir, "0*.aof"))
		return len(segments) >= 2
	})
	var newest uint64
	_, err = fmt.Sscanf(filepath.Base(segments[1]), "%d.aof", &newest)
	testkit.Must(l, err)
	state := engine.EncodeCaptures([]*engine.Capture{l.e.Shard(0).Capture(), l.e.Shard(1).Capture()})
	testkit.Must(l, log.WriteCheckpoint(newest-1, state))
	thread.Close()
	testkit.Must(l, log.Close())
	testkit.Must(l, os.Remove(segments[1]))

	o, err := OpenOffline(aof.OS(), dir)
	testkit.Must(l, err)
	defer o.Close()
	c, err := o.Contents(t.Context())
	testkit.Must(l, err)
	held, _ := o.log.Stream(p.Stream())
	if o.missing == "" || !c.Incomplete {
		t.Errorf("the state has offsets up to %d, the log up to %d: nothing is missing, and a backup is complete",
			o.state.Topic([]byte("orders")).Partition(0).Next()-1, held.Next-1)
	}
}
