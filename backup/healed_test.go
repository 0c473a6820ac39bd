package backup

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// follower is the log of a cluster node, which can lose frames and be sent them again, and its backup.
type follower struct {
	*testing.T
	frames       []record.Frame // the leader's; all but the first have a message
	data, backup string
}

func newFollower(t *testing.T) *follower {
	l := &sampleLog{T: t, e: engine.New(engine.Config{})}
	p := l.topic("orders", 1).Partition(0)
	for range 11 {
		l.commit(p.Shard(), func(s *engine.Shard, b *record.Batch) error {
			_, err := s.Produce(b, p, &record.Record{Value: make([]byte, 5000)}, engine.ProduceOptions{})
			return err
		})
	}
	for i := range l.frames {
		l.frames[i].TimeMs = uint64(1000 + i)
	}
	return &follower{t, l.frames, t.TempDir(), t.TempDir()}
}

// with opens the log for a while.
func (f *follower) with(use func(*aof.Log)) {
	o := aof.Options{Dir: f.data, SegmentBytes: 128 << 10, FrameBytesMax: 16 << 10}
	log, err := aof.Open(o, nil)
	testkit.Must(f, err)
	use(log)
	testkit.Must(f, log.Close())
}

// receive stores the frames up to an index, so many in a write. Their marks depend on that.
func (f *follower) receive(last, together int) {
	f.with(func(log *aof.Log) {
		thread := log.NewThread(aof.ThreadOptions{})
		defer thread.Close()
		for frames := range slices.Chunk(f.frames[log.LastIndex():last], together) {
			var batches []*record.Batch
			for _, frame := range frames {
				b := record.NewBatch()
				b.Load(&frame.Header, frame.Payload)
				batches = append(batches, b)
			}
			testkit.Must(f, thread.Append(batches))
			thread.WaitDurable(log.LastIndex())
		}
	})
}

func (f *follower) backUp() (err error) {
	f.with(func(log *aof.Log) { _, err = Run(f.Context(), &Offline{log: log}, aof.OS(), f.backup, Options{}) })
	return err
}

// edit changes the first segment.
func (f *follower) edit(change func([]byte) []byte) {
	path := filepath.Join(f.data, "00000000000000000001.aof")
	b, err := os.ReadFile(path)
	testkit.Must(f, err)
	testkit.Must(f, os.WriteFile(path, change(b), 0o600))
}

// loseFrom takes the frames from an index on out of the file, which keeps its id.
func (f *follower) loseFrom(index uint64) {
	f.with(func(log *aof.Log) { testkit.Must(f, log.Truncate(index-1)) })
}

// cutAsBefore is what release 0.3.0 made of a damaged segment: a shorter one with the same id.
func (f *follower) cutAsBefore() {
	f.loseFrom(6)
	f.edit(func(b []byte) []byte {
		const size, crcAt = 7 * aof.BlockBytes, aof.BlockBytes - 4
		binary.LittleEndian.PutUint64(b[16:], size)
		binary.LittleEndian.PutUint32(b[crcAt:], crc32.Checksum(b[:crcAt], crc32.MakeTable(crc32.Castagnoli)))
		return b[:size]
	})
}

func (f *follower) quarantine() {
	f.with(func(log *aof.Log) { testkit.Must(f, log.WriteCheckpoint(3, nil)) })
	f.edit(func(b []byte) []byte {
		b[7*aof.BlockBytes] ^= 1
		return b
	})
	loss, err := repair.DiagnoseLoss(aof.OS(), f.data, false)
	testkit.Must(f, err)
	testkit.Must(f, repair.Quarantine(aof.OS(), f.data, loss))
	testkit.Must(f, os.Remove(filepath.Join(f.data, "checkpoint-00000000000000000003.ckp")))
}

// mustRestore wants every file to be sound, and every point to restore from its own files.
func (f *follower) mustRestore(points int) {
	l, err := Load(aof.OS(), f.backup)
	testkit.Must(f, err)
	for i := range l.Files {
		testkit.Must(f, l.Files[i].verify(aof.OS(), f.backup))
	}
	if len(l.Points) != points {
		f.Fatalf("%d points, want %d", len(l.Points), points)
	}
	for _, p := range l.Points {
		var got Restored
		stored := func(file *File, use func(string) error) error { return use(file.path(f.backup)) }
		w := l.planFrom(&p, p.Index)
		write := func(to *destination) error { return got.copy(w, to, stored) }
		testkit.Must(f, restoreInto(aof.OS(), f.TempDir(), w, Target{}, write))
		if got.Messages != p.Index-1 {
			f.Errorf("point %d, at index %d, has %d messages", p.Seq, p.Index, got.Messages)
		}
	}
}

func TestABackupGoesOnAfterANodeHasHealed(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*follower){
		"quarantine":                     (*follower).quarantine,
		"the quarantine of 0.3.0":        (*follower).cutAsBefore,
		"damage that looked like a tear": func(f *follower) { f.loseFrom(8) },
	} {
		for _, sameHistory := range []bool{true, false} {
			f := newFollower(t)
			t.Log(name, sameHistory)
			f.receive(10, 10)
			testkit.Must(t, f.backUp())
			lose(f)
			for i := 7; i < len(f.frames) && !sameHistory; i++ {
				f.frames[i].TimeMs += 100
			}
			f.receive(12, 1)
			err := f.backUp()
			if sameHistory {
				testkit.Must(t, err)
				f.mustRestore(2)
			} else if !errors.Is(err, errDiverged) {
				t.Error("another history: ", err)
			}
		}
	}
}

// A node that has lost a segment's header lists the segment with one that it has made up.
func TestALostHeaderCostsABackupNoCopy(t *testing.T) {
	f := newFollower(t)
	f.receive(5, 5)
	testkit.Must(t, f.backUp())
	f.receive(12, 12)
	f.with(func(log *aof.Log) {
		c, err := log.Contents(nil)
		testkit.Must(t, err)
		l, err := Load(aof.OS(), f.backup)
		testkit.Must(t, err)
		r := &copyJob{
			ctx: t.Context(), src: &Offline{log: log}, fs: aof.OS(), dir: f.backup, list: l, result: &Result{},
		}
		c.Pieces[0].Rewritten = true
		_ = r.copyPieces(c) // The file is not what the list says, which is an error of its own.
	})
	f.mustRestore(1)
}

func TestPointsSurviveSegmentsThatEndElsewhere(t *testing.T) {
	segment := func(id string, first, last, from, to uint64) File {
		return File{Piece: aof.Piece{Name: "same", ID: id, First: first, Last: last}, From: from, To: to}
	}
	l := &List{
		Points: []Point{{Seq: 1, Index: 5, WholeFrom: 5}, {Seq: 2, Index: 9, WholeFrom: 8}},
		Files:  []File{segment("a", 1, 5, 1, 1), segment("b", 1, 9, 2, 2)},
	}
	if got := l.Ranges(); !slices.Equal(got, []Range{{5, 9}}) {
		t.Errorf("after a repair has replaced a segment: %v", got)
	}

	// The node has lost its second segment, and has appended those frames to the first.
	l = &List{Points: []Point{{Seq: 1, Index: 9}}, Files: []File{segment("a", 1, 5, 1, 1), segment("b", 6, 9, 1, 1)}}
	grown := segment("a", 1, 10, 0, 0)
	r := &copyJob{fs: aof.OS(), dir: t.TempDir(), list: l, result: &Result{}, fetched: []File{grown}}
	testkit.Must(t, r.finish(&aof.Contents{Index: 10, WholeFrom: 10, Pieces: []aof.Piece{grown.Piece}}))
	if got := l.Ranges(); !slices.Equal(got, []Range{{1, 10}}) {
		t.Errorf("after a sealed segment has grown: %v", got)
	}
}
