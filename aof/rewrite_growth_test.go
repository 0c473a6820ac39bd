package aof_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
	"ayder/test/testkit"
)

const growthSegment = 64 << 10

// scattered leaves runs that are too short to be compressed.
var scattered = set(func(offset uint64) bool { return offset%3 != 0 })

func withCompressedBatches(o *aof.Options) {
	o.SegmentBytes, o.FrameBytesMax = growthSegment, growthSegment/2
	o.TailBytes = 3 * growthSegment
	o.CompressedBatches = func() bool { return true }
	o.CheckpointBytes = func() int64 { return 100 }
}

// batches fills n segments with compressed batches of stream one, whose values end in filler, and covers them.
func (r *rig) batches(n int64, count int, filler func() []byte) {
	for l := r.loops[0]; r.log.Segments() <= n; r.log.Step() {
		rest := filler()
		c, ok := recordbatch.Compress(recordbatch.Zstd, count, func(i int) *record.Record {
			return &record.Record{Value: fmt.Appendf(nil, "%v %d %s", one, r.next[one]+uint64(i), rest)}
		})
		mustEqual(r.t, ok, true)
		testkit.Must(r.t, l.w.Admit())
		b := l.batch()
		b.AppendCompressed(one, r.next[one], &c)
		b.Done = func(_ *record.Batch, err error) { testkit.Must(r.t, err) }
		l.w.Append(b)
		l.sub.CompleteAll()
		r.next[one] += uint64(count)
	}
	r.log.Step()
	r.cover()
}

func spaces() []byte { return fmt.Appendf(nil, "%400s", "") }

// mustHave fails unless stream one has all that is live, and returns how many dead messages it has too.
func (r *rig) mustHave(live set) (dead int) {
	r.t.Helper()
	has := r.offsets(one)
	alive := slices.DeleteFunc(slices.Clone(has), func(offset uint64) bool { return !live(offset) })
	mustEqual(r.t, uint64(len(alive)), live.Count(one, 0, r.next[one]))
	return len(has) - len(alive)
}

// bytesOf is the size of the files whose names end so.
func (r *rig) bytesOf(suffixes ...string) (bytes int64) {
	for _, path := range r.fs.Paths() {
		if slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(path, suffix) }) {
			size, err := aof.FileSize(r.fs, path)
			testkit.Must(r.t, err)
			bytes += size
		}
	}
	return bytes
}

func (r *rig) largestPiece() (bytes int64) {
	c, err := r.log.Contents(nil)
	testkit.Must(r.t, err)
	for _, p := range c.Pieces {
		bytes = max(bytes, p.Size)
	}
	return bytes
}

func (r *rig) erase(live aof.Liveness) []aof.Unerased {
	e := aof.Erasure{Live: live, Obsolete: func(*record.Section) bool { return false }}
	c, err := r.log.Contents(nil)
	testkit.Must(r.t, err)
	_, left, err := r.log.Erase(e, c.Pieces[len(c.Pieces)-1].First-1)
	testkit.Must(r.t, err)
	return left
}

// roomySegments are large enough for the tables of a cold file not to matter.
func roomySegments(o *aof.Options) { o.SegmentBytes, o.TailBytes = 512<<10, 2<<20 }

func TestCompactingCompressedBatchesFreesSpace(t *testing.T) {
	t.Parallel()
	r := newRig(t, withCompressedBatches, roomySegments)
	r.batches(1, 600, spaces)
	before, reserve := r.bytesOf(".aof", ".idx"), r.bytesOf(".reserve")
	done := r.reclaim(scattered)
	r.log.Step()
	if after := r.bytesOf(".aof", ".idx"); done.Rewritten != 1 || done.Files < 8 || after >= before {
		t.Errorf("%+v: from %d to %d bytes", done, before, after)
	}
	mustEqual(t, r.bytesOf(".reserve"), reserve)
	mustEqual(t, r.largestPiece() <= r.o.SegmentBytes, true) // so no segment grows beyond the format's limit
	for range 2 {
		mustEqual(t, r.mustHave(scattered) <= 600/3+1, true) // those of the active segment
		r.mustClose()
		mustCheck(t, r.fs)
		r.mustOpen()
	}
}

// repeats has values that shrink only beside each other, and are too long to share a block of a cold file.
func repeats(t *testing.T) (r *rig, live set) {
	r = newRig(t, withCompressedBatches, func(o *aof.Options) {
		o.SegmentBytes, o.FrameBytesMax = 256<<10, 128<<10
		o.TailBytes = 1 << 20
	})
	random := rand.NewChaCha8([32]byte{})
	r.batches(1, 12, func() []byte {
		noise := make([]byte, 70<<10)
		_, _ = random.Read(noise) // it never fails
		return noise
	})
	return r, func(offset uint64) bool { return offset%2 == 0 }
}

func TestARewriteThatWouldTakeSpaceIsGivenUp(t *testing.T) {
	t.Parallel()
	r, live := repeats(t)
	before := r.bytesOf(".aof", ".idx", ".tmp")
	r.fs.SetSpace(r.o.SegmentBytes) // and it needs no more than a copy does to find that out
	r.reclaim(live)
	mustEqual(t, r.bytesOf(".aof", ".idx", ".tmp") <= before, true)
	r.mustHave(live)

	r.fs.SetSpace(-1)
	traffic := r.fs.Traffic()
	mustEqual(t, r.reclaim(live).Postponed, false)
	mustEqual(t, r.fs.Traffic().Sub(traffic).WrittenBytes, 0)

	fewer := set(func(offset uint64) bool { return offset == 0 || offset >= 36 })
	mustEqual(t, r.reclaim(fewer).Rewritten, 1)
	mustEqual(t, r.mustHave(fewer), 0)
}

func TestErasingTakesSpaceOnlyIfThereIsEnough(t *testing.T) {
	t.Parallel()
	r, live := repeats(t)
	r.fs.SetSpace(4*r.o.SegmentBytes + r.o.SegmentBytes/2)
	left := r.erase(live)
	mustEqual(t, len(left) == 1 && aof.NoSpace(left[0].Err), true)
	r.log.Step()
	mustBe(t, r.loops[0].w.Admit(), nil)

	r.fs.SetSpace(-1)
	mustEqual(t, len(r.erase(live)), 0)
	mustEqual(t, r.mustHave(live) <= 12/2+1, true)
}

func TestPowerLossWhileASegmentIsSplit(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	leftovers := 0
	for step := 1; ; step += testkit.BriefOrLong(2, 1) {
		s := &stepFS{MemFS: aoftest.NewMemFS(uint64(step)), left: forever}
		r := newRig(t, withCompressedBatches, func(o *aof.Options) { o.FS = s })
		r.fs = s.MemFS
		r.batches(1, 40, func() []byte { return spaces()[:80] })
		c, err := r.log.Contents(nil)
		testkit.Must(t, err)
		s.left = step
		_, _, err = r.log.Erase(aof.Erasure{Live: scattered}, c.Pieces[len(c.Pieces)-1].First-1)
		if err == nil {
			mustEqual(t, r.log.Segments() > 3, true)
			break
		}
		mustBe(t, err, errDark)
		r.log.Abandon()
		s.left = forever
		if strings.Contains(fmt.Sprint(mustCheck(t, r.fs).Warnings), "replaced by") {
			leftovers++
		}
		r.mustOpen()
		r.mustHave(scattered)
		mustEqual(t, len(r.erase(scattered)), 0)
		mustEqual(t, r.mustHave(scattered) <= 40/3+2, true)
		mustEqual(t, countFiles(r.fs, ".tmp"), 0)
	}
	if leftovers == 0 {
		t.Error("the power never went between the later files' names and that of the first")
	}
}

// fullOfGrownSegments is a log as earlier releases left it, with the rest of compressed batches uncompressed, and a
// function that makes a pass of today's.
func fullOfGrownSegments(t *testing.T, withReserve bool) (r *rig, pass func() aof.Reclaimed) {
	upgraded := false
	r = newRig(t, withCompressedBatches, roomySegments, func(o *aof.Options) {
		o.CompressedBatches = func() bool { return upgraded }
	})
	r.batches(1, 600, spaces)
	mustEqual(t, len(r.erase(scattered)), 0)
	mustEqual(t, r.coldBytes(), 0)
	r.log.Step()
	if !withReserve {
		r.fs.Delete(rigDir + "/log.reserve")
	}
	r.fs.SetSpace(0)
	r.fill(r.log.Segments()+1, 8000)
	mustBe(t, r.loops[0].w.Admit(), aof.ErrNoSpace)
	upgraded = true
	return r, func() aof.Reclaimed {
		done, err := r.log.Reclaim(floors{}.live(), aof.ReclaimOptions{CompressFor: 1 << 62})
		testkit.Must(t, err)
		r.log.Step()
		return done
	}
}

func TestADiskFullOfGrownSegmentsRecovers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r, pass := fullOfGrownSegments(t, true)
	pass()
	mustBe(t, r.loops[0].w.Admit(), nil)
}

// Without Options.ColdBefore, the time for another attempt must come all the same.
func TestAGrownSegmentIsCompressedOnceItsCopyFits(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r, pass := fullOfGrownSegments(t, false)
	mustEqual(t, aof.NoSpace(pass().NotCompressed), true)
	for range r.log.Segments() { // a full disk has a pass every second
		pass()
	}
	r.fs.SetSpace(2 * r.o.SegmentBytes)
	for range r.log.Segments() {
		pass()
	}
	mustBe(t, r.loops[0].w.Admit(), nil)
}

func TestAFollowerKeepsGrownSegmentsCompressed(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	x := &replicas{t: t, leader: newRig(t, withCompressedBatches, roomySegments), follower: newRig(t, roomySegments)}
	x.leader.batches(1, 600, spaces)
	x.leader.reclaim(scattered)
	names, err := x.splice(x.leader.log.Durable())
	testkit.Must(t, err)
	x.moveIntoPlace(names)
	x.follower.mustOpen()
	x.follower.mustHave(scattered)
	mustEqual(t, x.follower.bytesOf(".aof") <= x.leader.bytesOf(".aof"), true)
}

// An install removes the files that it does not know by name.
func TestASegmentThatASpliceKeepsIsNotSplit(t *testing.T) {
	t.Parallel()
	x := &replicas{t: t, leader: newRig(t, withCompressedBatches), follower: newRig(t, withCompressedBatches)}
	x.follower.batches(1, 100, spaces)
	x.leader.batches(1, 100, spaces)
	x.leader.batches(2, 100, spaces)
	names, err := x.splice(x.leader.log.Durable())
	testkit.Must(t, err)
	mustEqual(t, len(x.follower.erase(scattered)), 0)
	x.moveIntoPlace(names)
	x.follower.mustOpen()
	x.follower.mustHave(scattered)
}
