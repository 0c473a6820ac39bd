package aof_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/aof/repair"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// replica returns a log of 42 frames, of two streams in turn, with checkpoints at the last two. Segments of 32 KiB hold
// five frames each. Whatever the size, the frames are the same.
func replica(t *testing.T, segmentBytes int64) *rig {
	r := newRig(t, func(o *aof.Options) {
		o.SegmentBytes = segmentBytes
		o.TailBytes = 1
		o.Refillable = true
	})
	for i := range 40 {
		r.add(0, []record.Stream{one, two}[i%2], 5000)
		r.loops[0].sub.CompleteAll()
		r.log.Step()
	}
	r.cover()
	r.log.Step()
	return r
}

// inFrame is a byte of the n-th frame of a segment.
func inFrame(n int) int { return aof.BlockBytes + n*5000 + 3000 }

func (r *rig) segment(first int) string { return filepath.Join(rigDir, segmentName(first)) }

func (r *rig) sidecar(first int) string { return strings.TrimSuffix(r.segment(first), "aof") + "idx" }

func segmentName(first int) string { return fmt.Sprintf("%020d.aof", first) }

func (r *rig) verifyAll() {
	for _, first := range r.log.Verifiable() {
		if err := r.log.Verify(first); err != nil {
			mustBe(r.t, err, aof.ErrDamaged)
		}
	}
}

// refill refills all that is known to be damaged.
func (r *rig) refill(from ...*rig) (err error) {
	var sources []aof.Source
	for _, other := range from {
		sources = append(sources, other.log.Excerpt)
	}
	for _, first := range r.log.Damaged() {
		err = errors.Join(err, r.log.Refill(first, sources, func() error { return nil }))
	}
	return err
}

// mustBeWhole checks a replica that has all its frames as they were written.
func (r *rig) mustBeWhole() {
	r.t.Helper()
	r.verifyAll()
	mustEqual(r.t, len(r.log.Damaged()), 0)
	mustEqual(r.t, r.log.FirstIndex(), 1)
	for index := uint64(1); index <= r.log.LastIndex(); index++ {
		f, err := r.log.ReadFrame(index, nil)
		testkit.Must(r.t, err)
		if got := valueOf(f); !bytes.Equal(got, r.values[index]) {
			r.t.Fatalf("index %d holds %.20q, appended was %.20q", index, got, r.values[index])
		}
	}
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one]), two: from(0, r.next[two])})
}

// mustNotSkip reads each offset alone: it is there, or the reader says that it is damaged.
func (r *rig) mustNotSkip() (unreadable int) {
	r.t.Helper()
	reader := r.log.NewReader()
	defer reader.Close()
	for _, s := range []record.Stream{one, two} {
		for at := range r.next[s] {
			next, err := reader.Read(s, at, at+1, true, func(record.Section) bool { return true })
			if errors.Is(err, aof.ErrDamaged) {
				unreadable++
			} else if err != nil || next != at+1 {
				r.t.Fatalf("offset %d of %v: next %d, %v", at, s, next, err)
			}
		}
	}
	return unreadable
}

// Whatever happens to a segment before the checkpoint, and whether or not the log is open meanwhile: no message is
// skipped, and the frames come back as they were from a replica whose segments end elsewhere.
func TestRefill(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(r *rig){
		"a frame":           func(r *rig) { r.edit(r.segment(11), flip(inFrame(2))) },
		"the first frame":   func(r *rig) { r.edit(r.segment(1), flip(aof.BlockBytes)) },
		"the last frame":    func(r *rig) { r.edit(r.segment(11), flip(inFrame(4))) },
		"all frames":        func(r *rig) { r.edit(r.segment(11), func(b []byte) { clear(b[aof.BlockBytes:]) }) },
		"a header":          func(r *rig) { r.edit(r.segment(11), flip(30)) },
		"the first header":  func(r *rig) { r.edit(r.segment(1), flip(30)) },
		"a missing file":    func(r *rig) { r.fs.Delete(r.segment(11)) },
		"two missing files": func(r *rig) { r.fs.Delete(r.segment(11)); r.fs.Delete(r.segment(16)) },
		"a short file": func(r *rig) {
			b, _ := r.fs.Get(r.segment(11))
			r.fs.Put(r.segment(11), b[:inFrame(2)])
		},
	} {
		for _, when := range []string{"open", "closed", "closed, without sidecars"} {
			t.Run(name+", "+when, func(t *testing.T) {
				r, other := replica(t, rigSegment), replica(t, 48<<10)
				if when != "open" {
					r.mustClose()
				}
				damage(r)
				if strings.HasSuffix(when, "sidecars") {
					for _, first := range []int{1, 11, 16} {
						r.fs.Delete(r.sidecar(first))
					}
				}
				if when != "open" {
					r.mustOpen()
				}
				mustEqual(t, r.log.LastIndex(), 42)
				r.mustNotSkip()
				r.verifyAll()
				if len(r.log.Damaged()) == 0 {
					t.Fatal("nothing was found")
				}
				r.reclaim(floors{}.live())
				testkit.Must(t, r.refill(other))
				r.mustBeWhole()
			})
		}
	}
}

func TestRefillOfTheOldestFile(t *testing.T) {
	r := replica(t, rigSegment)
	r.mustClose()
	r.fs.Delete(r.segment(1))
	r.mustOpen()
	testkit.Must(t, r.refill(replica(t, 48<<10)))
	r.mustBeWhole()
}

func TestRefillOfUnreadableBlocks(t *testing.T) {
	t.Parallel()
	for _, at := range []int64{0, 3 * aof.BlockBytes} {
		r := replica(t, rigSegment)
		r.mustClose()
		disk := &deadBlocks{r.fs, map[string][2]int64{segmentName(11): {at, at + aof.BlockBytes}}}
		r.o.FS = disk
		r.mustOpen()
		r.verifyAll()
		testkit.Must(t, r.refill(replica(t, 48<<10)))
		disk.dead = nil // other blocks hold the file now
		r.mustBeWhole()
	}
}

// A frame needs one good copy, wherever that is. While it has none, an attempt writes nothing.
func TestRefillFromReplicasThatAreDamagedToo(t *testing.T) {
	t.Parallel()
	r := replica(t, rigSegment)
	second := replica(t, rigSegment)
	third := replica(t, rigSegment)
	for x, frames := range map[*rig][]int{r: {1, 3}, second: {0, 2, 3}, third: {0, 1, 2, 4}} {
		for _, n := range frames {
			x.edit(x.segment(11), flip(inFrame(n)))
		}
		x.verifyAll()
	}
	mustEqual(t, r.mustNotSkip(), 2)
	for attempt := range 2 {
		before := r.fs.Traffic()
		if err := r.refill(second); err == nil || !strings.Contains(err.Error(), "no copy of index 14") {
			t.Fatal(err)
		}
		if written := r.fs.Traffic().Sub(before).WrittenBytes; attempt > 0 && written > 0 {
			t.Errorf("%d bytes were written in vain", written)
		}
	}
	testkit.Must(t, errors.Join(r.refill(second, third), third.refill(second, r), second.refill(third)))
	for _, x := range []*rig{r, second, third} {
		x.mustBeWhole()
	}
}

// Frames as they were written are preferred. Others make a rewritten segment, if there is a checkpoint after it.
func TestRefillFromAReplicaThatHasReclaimed(t *testing.T) {
	t.Parallel()
	for name, dead := range map[string]floors{
		"rewritten": {two: aof.AllDead}, "dropped": {one: 15, two: aof.AllDead},
	} {
		t.Run(name, func(t *testing.T) {
			r, reclaimed := replica(t, rigSegment), replica(t, 48<<10)
			reclaimed.reclaim(dead.live())
			r.edit(r.segment(11), flip(inFrame(2)))
			r.verifyAll()
			testkit.Must(t, r.refill(reclaimed, replica(t, 48<<10)))
			r.mustBeWhole()

			r.edit(r.segment(11), flip(inFrame(2)))
			r.verifyAll()
			sources := []aof.Source{reclaimed.log.Excerpt}
			mustBe(t, r.log.Refill(11, sources, func() error { return errNames }), errNames)
			mustEqual(t, r.log.Damaged(), []uint64{11})
			testkit.Must(t, r.refill(reclaimed))
			mustEqual(t, r.log.FirstIndex(), 16)
			got := slices.DeleteFunc(r.offsets(one), func(offset uint64) bool { return offset < dead[one] })
			mustEqual(t, got, from(dead[one], r.next[one]))
			r.reopenAndExpect(nil)
		})
	}
}

// Its empty excerpt would pass for compaction's work.
func TestNoRefillFromAReplicaThatHasLostItsOldestFiles(t *testing.T) {
	r, other := replica(t, rigSegment), replica(t, 48<<10)
	other.loseFront(2)
	other.checkFront(oldestOfOne)
	r.edit(r.segment(11), flip(inFrame(2)))
	r.verifyAll()
	if err := r.refill(other); err == nil {
		t.Errorf("the refill has left offsets %v", r.offsets(one))
	}
}

// The frames behind a damaged header are sound, but only another replica knows that they are as they were written.
func TestRefillWaitsALittleForAReplica(t *testing.T) {
	t.Parallel()
	r := replica(t, rigSegment)
	r.mustClose()
	r.edit(r.segment(11), flip(30))
	r.mustOpen()
	down := []aof.Source{func(_, _ uint64) (*aof.Excerpt, error) { return nil, errNames }}
	failed := 0
	for failed < 10 && r.log.Refill(11, down, func() error { return nil }) != nil {
		failed++
	}
	mustEqual(t, failed, 4)
	mustEqual(t, r.log.FirstIndex(), 16)
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one]), two: from(0, r.next[two])})
}

// A rewritten segment skips indexes, so damage in it must not pass for frames that were dead.
func TestRefillOfARewrittenSegment(t *testing.T) {
	t.Parallel()
	for n := range 5 {
		for _, reclaimedToo := range []bool{false, true} {
			r, other := replica(t, rigSegment), replica(t, 48<<10)
			dead := floors{two: aof.AllDead}
			r.reclaim(dead.live())
			if reclaimedToo {
				other.reclaim(dead.live())
			}
			r.edit(r.segment(1), flip(inFrame(n)))
			r.verifyAll()
			if r.refill() == nil {
				t.Fatal("it needs no other replica")
			}
			testkit.Must(t, r.refill(other))
			r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one])})
		}
	}
}

func TestRefillRefusesAWrongExcerpt(t *testing.T) {
	r, other := replica(t, rigSegment), replica(t, rigSegment)
	r.edit(r.segment(11), flip(inFrame(2)))
	r.verifyAll()
	for name, spoil := range map[string]func(*aof.Excerpt){
		"a bit":               func(x *aof.Excerpt) { x.Frames[100] ^= 1 },
		"a frame is left out": func(x *aof.Excerpt) { x.Frames = x.Frames[5000:] },
		"cut short":           func(x *aof.Excerpt) { x.Frames = x.Frames[:5000] },
		"too far":             func(x *aof.Excerpt) { x.Last, x.Reduced = 99, true },
		"no progress":         func(x *aof.Excerpt) { *x = aof.Excerpt{Reduced: true} },
	} {
		source := func(from, to uint64) (*aof.Excerpt, error) {
			x, err := other.log.Excerpt(from, to)
			spoil(x)
			return x, err
		}
		if r.log.Refill(11, []aof.Source{source}, nil) == nil {
			t.Fatal(name)
		}
	}
}

// The power fails at every sync of a refill.
func TestRefillInterrupted(t *testing.T) {
	t.Parallel()
	r, other := replica(t, rigSegment), replica(t, 48<<10)
	r.edit(r.segment(11), flip(inFrame(2)))
	r.verifyAll()
	var disks []*aoftest.MemFS
	r.fs.Pace(func(int) { disks = append(disks, r.fs.Clone(), r.fs.Clone()) })
	testkit.Must(t, r.refill(other))
	r.fs.Pace(nil)
	r.mustClose()
	for _, disk := range disks {
		disk.Crash()
		r.fs, r.o.FS = disk, disk
		r.mustOpen()
		r.verifyAll()
		if r.mustNotSkip() > 1 {
			t.Fatal("more is damaged than before")
		}
		testkit.Must(t, r.refill(other))
		r.mustBeWhole()
		r.mustClose()
	}
}

// The damaged file is kept where there is disk space, and the refill works where there is not.
func TestRefillKeepsTheDamagedFile(t *testing.T) {
	t.Parallel()
	for space, want := range map[int64]int{-1: 1, 2 * rigSegment: 0} {
		r := replica(t, rigSegment)
		r.edit(r.segment(11), flip(inFrame(2)))
		r.verifyAll()
		r.fs.SetSpace(space)
		testkit.Must(t, r.refill(replica(t, rigSegment)))
		files, err := repair.EmptyQuarantine(r.fs, rigDir)
		testkit.Must(t, err)
		mustEqual(t, files, want)
	}
}

// After a clean stop the checkpoint lies within the last segment.
func TestDamageOnEitherSideOfACheckpointInOneSegment(t *testing.T) {
	t.Parallel()
	prepare := func(frame int) *rig {
		r := replica(t, 64<<10) // twelve frames each, and the checkpoints at 41 and 42
		r.put(5000)
		r.put(5000)
		r.put(300)
		r.mustClose()
		r.edit(r.segment(37), flip(inFrame(frame)))
		return r
	}
	t.Run("before", func(t *testing.T) {
		r := prepare(1)
		r.mustOpen()
		mustEqual(t, r.log.LastIndex(), 45)
		r.mustNotSkip()
		testkit.Must(t, r.refill(replica(t, rigSegment)))
		r.put(300)
		r.mustBeWhole()
	})
	t.Run("after", func(t *testing.T) {
		r := prepare(5)
		mustBe(t, r.open(), aof.ErrDamaged)
		loss := r.diagnosed(false)
		testkit.Must(t, repair.Quarantine(r.fs, rigDir, loss))
		mustEqual(t, []uint64{loss.From, loss.Index}, []uint64{44, 45})
		r.mustOpen()
		mustEqual(t, r.log.LastIndex(), 43)
		r.next[one] -= 2
		r.put(5000)
		r.mustBeWhole()
	})
	t.Run("both", func(t *testing.T) {
		r := prepare(1)
		r.edit(r.segment(37), flip(inFrame(5)))
		mustBe(t, r.open(), aof.ErrDamaged)
	})
}

// Damage in what must be replayed costs that tail, and the older segments are not even read.
func TestQuarantineLeavesCoveredSegments(t *testing.T) {
	r := replica(t, rigSegment)
	r.fill(10, 5000)
	r.put(300)
	r.put(300)
	r.mustClose()
	last := r.path(".aof", 9)
	r.edit(last, flip(aof.BlockBytes+100))
	r.edit(r.segment(1), flip(inFrame(1)))
	r.edit(r.segment(11), flip(30))
	r.fs.Delete(r.segment(21))
	mustBe(t, r.open(), aof.ErrDamaged)
	before := r.fs.Traffic()
	loss, err := repair.DiagnoseLoss(r.fs, rigDir, false)
	testkit.Must(t, err)
	if read := r.fs.Traffic().Sub(before).ReadBytes; read > 12*rigSegment {
		t.Errorf("%d bytes were read", read)
	}
	mustEqual(t, loss.Files, []string{filepath.Base(last)})
	testkit.Must(t, repair.Quarantine(r.fs, rigDir, loss))
	r.mustOpen()
	r.verifyAll()
	mustEqual(t, r.log.Damaged(), []uint64{1, 11, 21})
}

// A rewrite that meets damage gives up that segment alone, and only until all in it is dead.
func TestARewriteBlamesOneSegment(t *testing.T) {
	r := replica(t, rigSegment)
	r.edit(r.segment(6), flip(inFrame(1)))
	dead := floors{two: aof.AllDead}
	r.reclaim(dead.live())
	r.reclaim(dead.live())
	mustEqual(t, r.log.Damaged(), []uint64{6})
	if size, err := aof.FileSize(r.fs, r.segment(1)); err != nil || size == rigSegment {
		t.Error("its neighbour was not rewritten", err)
	}
	r.reclaim(aliveBut{5, dead.live()})
	mustEqual(t, len(r.log.Damaged()), 0)
}

// aliveBut is a Liveness to which the run that ends at an offset is dead.
type aliveBut struct {
	next uint64
	aof.Liveness
}

func (a aliveBut) Count(s record.Stream, first, next uint64) uint64 {
	if next == a.next {
		return 0
	}
	return a.Liveness.Count(s, first, next)
}

func (a aliveBut) Alive(dst []aof.Range, s record.Stream, first, next uint64) []aof.Range {
	if next == a.next {
		return dst
	}
	return a.Liveness.Alive(dst, s, first, next)
}

// The damaged file still claims the frames that were copied from it, until it is refilled.
func TestAStartBetweenASplitAndItsRefill(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(r *rig){
		"a later checkpoint":    (*rig).cover,
		"the damage has passed": func(r *rig) { r.edit(r.segment(37), flip(inFrame(1))) },
	} {
		t.Run(name, func(t *testing.T) {
			r := replica(t, 64<<10)
			r.fill(5, 5000) // the checkpoint's segment gets a sidecar
			r.mustClose()
			r.edit(r.segment(37), flip(inFrame(1)))
			r.mustOpen()
			meanwhile(r)
			r.reopen()
			r.mustNotSkip()
			testkit.Must(t, r.refill(replica(t, rigSegment)))
			r.mustBeWhole()
		})
	}
}

// Without a sidecar, damage costs only the frames that it hits.
func TestSoundFramesOfABlindStandInCanBeRead(t *testing.T) {
	t.Parallel()
	for n := range 5 {
		r := replica(t, rigSegment)
		r.mustClose()
		r.edit(r.segment(11), flip(inFrame(n)))
		r.fs.Delete(r.sidecar(11))
		r.mustOpen()
		mustEqual(t, r.mustNotSkip(), 1)
		s, reader := []record.Stream{one, two}[n%2], r.log.NewReader()
		next, err := reader.Read(s, 0, r.next[s], true, func(record.Section) bool { return true })
		mustBe(t, err, aof.ErrDamaged)
		mustEqual(t, next, 5+n/2)
		_, err = reader.ReadSince(s, 0, r.next[s], math.MaxUint64, func(record.Section) bool { return true })
		mustBe(t, err, aof.ErrDamaged)
		reader.Close()
		testkit.Must(t, r.refill(replica(t, 48<<10)))
		r.mustBeWhole()
	}
}

// A follower may become the last node to have what is sound in a segment that it has fetched.
func TestSpliceKeepsWhatIsSoundInADamagedSegment(t *testing.T) {
	t.Parallel()
	for _, shared := range []int{0, 3} { // with 3, the follower has the beginning of that segment
		l, f := replica(t, 48<<10), newRig(t, func(o *aof.Options) { o.Refillable = true })
		x := &replicas{t: t, leader: l, follower: f}
		for i := range shared {
			f.add(0, []record.Stream{one, two}[i%2], 5000)
			f.loops[0].sub.CompleteAll()
			f.log.Step()
		}
		f.log.Roll()
		f.log.Step()
		l.edit(l.segment(1), flip(inFrame(5)))
		names, err := x.splice(l.log.Durable())
		testkit.Must(t, err)
		x.moveIntoPlace(names)
		f.mustOpen()
		mustEqual(t, f.log.Damaged(), []int{shared + 1})
		mustEqual(t, f.mustNotSkip(), 1)
		testkit.Must(t, f.refill(replica(t, rigSegment)))
		f.mustBeWhole()
	}
}

// A partly indexed placeholder excuses only the messages that it may hold, and not those of a lost oldest segment.
func TestEndsOfAStreamWithABlindStandIn(t *testing.T) {
	for unindexed, want := range map[int]uint64{6: 0, 11: 3} {
		r := replica(t, rigSegment)
		r.mustClose()
		r.edit(r.segment(unindexed), flip(30))
		for _, path := range []string{r.segment(1), r.sidecar(1), r.sidecar(unindexed)} {
			r.fs.Delete(path)
		}
		r.mustOpen()
		mustEqual(t, r.log.OffsetRange(one), aof.Range{First: want, Next: r.next[one]})
	}
}
