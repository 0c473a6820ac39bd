package engine

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// pieces is a checkpoint's file, and knows the largest transfer.
type pieces struct {
	bytes.Buffer
	largest int
	err     error
}

func (f *pieces) WriteAt(p []byte, at int64) (int, error) {
	f.largest = max(f.largest, len(p))
	if int(at) == f.Len() {
		f.Write(p)
	} else if old := f.Bytes()[at:][:len(p)]; bytes.Equal(old, make([]byte, len(p))) {
		copy(old, p)
	} else {
		panic("more than zeros are replaced")
	}
	return len(p), f.err
}

func (f *pieces) Read(p []byte) (int, error) {
	f.largest = max(f.largest, len(p))
	return f.Buffer.Read(p)
}

func TestCheckpointsAreWrittenAndReadInPieces(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const pieceMax, least = checkpointPieceBytes * 9 / 8, checkpointPieceBytes * 5 / 4
	long := strings.Repeat("x", 240)
	produce := func(w *world, p *Partition) { w.produce(p, "v", "") }
	stream := func(w *world, path string) {
		shard, b := w.streamShard()
		shard.Streams().Create(b, &StreamSpec{}, &StreamWrite{Path: []byte(path), Data: pathS, NowMs: w.now})
	}
	for _, row := range []struct {
		name string
		n    int
		add  func(w *world, name string, i int)
	}{
		{"keys", 1500, func(w *world, name string, _ int) { w.kvPut("ns", name, "v", KVOptions{}) }},
		{"streams", 1500, func(w *world, name string, _ int) { stream(w, name) }},
		{"topics", 1500, func(w *world, name string, _ int) { createTopic(TopicSpec{Name: name, Partitions: 1})(w) }},
		{"partitions", 10, func(w *world, name string, _ int) {
			for _, p := range w.topic(name, 1000).partitions {
				produce(w, p)
			}
		}},
		{"idempotency keys", 18_000, func(w *world, name string, _ int) { w.produce(partitionT(w.e), "v", name[:6]) }},
		{"offsets", 1500, func(w *world, name string, _ int) { w.commitOffset(partitionT(w.e), name, 0) }},
		{"metadata", 400, func(w *world, name string, _ int) {
			p, metadata := partitionT(w.e), strings.Repeat(long, 4)
			testkit.Must(t, p.owner.Offsets().CommitWith(w.open[p.Shard()], p, []byte(name[:6]), 0, metadata))
		}},
		{"writers", 1500, func(w *world, name string, _ int) {
			partitionT(w.e).MoveWriter(w.open[partitionT(w.e).Shard()], name, "1")
		}},
		{"producers", 4000, func(w *world, _ string, i int) {
			w.sequenced(partitionT(w.e), Sequence{Producer: uint64(i), Count: 1})
		}},
		{"members", 700, func(w *world, name string, _ int) { w.join(name, long, "t") }},
		{"schemas", 400, func(w *world, name string, _ int) {
			w.register(Schema{Type: schemaAvro, Text: strings.Repeat(name, 4)})
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			w := newWorld(t, Config{Shards: 2})
			w.topic("t", 1)
			for i := range row.n {
				row.add(w, fmt.Sprintf("%06d%s", i, long), i)
				if i%500 == 0 {
					w.commit()
				}
			}
			w.commit()
			captures := []*Capture{w.e.Shard(0).Capture(), w.e.Shard(1).Capture()}
			var file pieces
			size, err := WriteCaptures(&file, captures, nil)
			failed, failure := WriteCaptures(&pieces{err: io.ErrShortWrite}, captures, nil)
			if failed != size || !errors.Is(failure, io.ErrShortWrite) {
				t.Errorf("a failed write says %d bytes of %d, and %v", failed, size, failure)
			}
			if whole := EncodeCaptures(captures); err != nil || size < least || !bytes.Equal(file.Bytes(), whole) {
				t.Fatalf("%d bytes in pieces, %d at once: %v", size, len(whole), err)
			}
			e := New(Config{})
			testkit.Must(t, e.RestoreFrom(&file, size))
			sameState(t, w.e, e)
			if file.largest > pieceMax {
				t.Errorf("%d of %d bytes were in memory at once", file.largest, size)
			}
		})
	}
}

// One change in each leaf would copy a whole tree.
func TestChangesBesideLongWorkCopyLittle(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	const keys = 50_000
	w := newWorld(t, Config{})
	put := func(step int) {
		for i := 0; i < keys; i += step {
			w.kvPut("ns", fmt.Sprintf("%06d", i), "v", KVOptions{})
			shard, b := w.streamShard()
			path := fmt.Appendf(nil, "%06d/%d", i, step)
			shard.Streams().Create(b, &StreamSpec{}, &StreamWrite{Path: path, Data: pathS, NowMs: w.now})
			if i%500 == 0 {
				w.commit()
			}
		}
		w.commit()
	}
	put(1)
	capture, snapshots := w.e.Shard(0).Capture(), w.e.Shard(0).LiveSnapshots()
	put(25)
	with := liveHeap()
	list := NewLiveRecords(snapshots, nil)
	capture.Release()
	without := liveHeap()
	count := list.Count(StreamLog, 0, keys) + list.Count(KVStream(KVBucketOf([]byte("ns"))), 0, keys)
	listed := without - liveHeap()
	if kept := with - without + listed; kept > w.e.KVBytes()/2 || count != 2*keys || listed > 3*2*keys {
		t.Errorf("%d bytes were kept beside keys of %d; the list of %d has %d", kept, w.e.KVBytes(), count, listed)
	}
}
