package aof_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// floors is a Liveness by floors that the test moves.
type floors map[record.Stream]uint64

func (f floors) live() aof.Liveness {
	return aof.Floors(func(s record.Stream) uint64 { return f[s] })
}

// cover makes both checkpoints at the end of the log, and a little more.
func (r *rig) cover() {
	r.t.Helper()
	for range 2 {
		last := r.put(300)
		if err := r.log.WriteCheckpoint(last, []byte("state")); err != nil {
			r.t.Fatal(err)
		}
		r.o.ReplayAfter = last
	}
}

// reclaim gives space back and fails the test if that does not work.
func (r *rig) reclaim(live aof.Liveness) aof.Reclaimed {
	r.t.Helper()
	done, err := r.log.Reclaim(live, aof.ReclaimOptions{})
	if err != nil {
		r.t.Fatal(err)
	}
	return done
}

// offsets reads every offset of s that there is, by pages of a few, and checks what the records say.
func (r *rig) offsets(s record.Stream) (got []uint64) {
	r.t.Helper()
	reader := r.log.NewReader()
	defer reader.Close()
	for at := uint64(0); at < r.next[s]; {
		pages := 0
		next, err := reader.Read(s, at, r.next[s], true, func(sec record.Section) bool {
			it := sec.Records()
			for n := sec.Base; n < sec.Base+uint64(sec.Count); n++ {
				rec, _ := it.Next()
				if want := fmt.Sprintf("%v %d", s, n); !strings.HasPrefix(string(rec.Value), want) {
					r.t.Fatalf("offset %d of %v holds %.20q", n, s, rec.Value)
				}
				if n >= at {
					got = append(got, n)
				}
			}
			pages++
			return pages < 3
		})
		if err != nil {
			r.t.Fatal(err)
		}
		if pages < 3 {
			return got
		}
		at = next
	}
	return got
}

// from is the offsets from first up to but not including next.
func from(first, next uint64) (all []uint64) {
	for ; first < next; first++ {
		all = append(all, first)
	}
	return all
}

// reopenAndExpect checks the files, reopens the log, and compares what is in it.
func (r *rig) reopenAndExpect(want map[record.Stream][]uint64) {
	r.t.Helper()
	for range 2 {
		for s, all := range want {
			mustEqual(r.t, r.offsets(s), all)
		}
		if err := r.log.Close(); err != nil {
			r.t.Fatal(err)
		}
		mustCheck(r.t, r.fs)
		r.mustOpen()
	}
}

// mixed puts frames of two streams in turn until the log has n segments.
func (r *rig) mixed(n int64, size int) {
	r.t.Helper()
	for i := 0; r.log.Segments() < n; i++ {
		r.add(0, []record.Stream{one, two}[i%2], size)
		r.loops[0].sub.CompleteAll()
		r.log.Step()
	}
	r.log.Step()
}

func TestReclaimRemovesDeadSegmentsFromTheFront(t *testing.T) {
	r := newRig(t, small)
	r.fill(8, 3000)
	r.cover()
	before := r.log.DiskBytes()
	floor := r.next[one] - 5
	done := r.reclaim(floors{one: floor}.live())
	if done.Dropped < 5 || done.Rewritten > 1 || before-r.log.DiskBytes() != done.Freed ||
		done.Freed < int64(done.Dropped)*rigSegment {
		t.Fatalf("%+v", done)
	}
	mustEqual(t, r.reclaim(floors{one: floor}.live()), aof.Reclaimed{})
	all := r.offsets(one)
	if all[0] > floor || all[0] == 0 {
		t.Errorf("begins with %d, the floor is %d", all[0], floor)
	}
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(all[0], r.next[one])})
}

// What is dead in the middle goes, what is alive around it stays, and the log has no gap.
func TestReclaimRewrites(t *testing.T) {
	r := newRig(t, small)
	r.mixed(10, 2000)
	r.cover()
	two1 := r.next[two]
	before := r.log.DiskBytes()
	dead := r.next[one] - 2 // the checkpoints' frames are of stream one
	done := r.reclaim(floors{one: dead}.live())
	if done.Rewritten < 7 || done.Files > (done.Rewritten+1)/2 || done.Freed < before/3 {
		t.Fatalf("%+v of %d", done, before)
	}
	mustEqual(t, r.reclaim(floors{one: dead}.live()), aof.Reclaimed{})
	r.add(0, two, 500)
	r.loops[0].sub.CompleteAll()
	all := r.offsets(one)
	r.reopenAndExpect(map[record.Stream][]uint64{two: from(0, two1+1), one: from(all[0], r.next[one])})
	first := r.log.FirstIndex()
	if _, err := r.log.ReadFrame(first, nil); err != nil || first < 10 {
		t.Error(first, err)
	}
	_, err := r.log.ReadFrame(first-1, nil)
	mustBe(t, err, aof.ErrNotFound)
	_, _, err = r.log.Entry(1, nil)
	mustBe(t, err, aof.ErrNotFound)
}

// A part of the log of which nothing is left is a file that says so, and neighbours of it do not grow in number.
func TestReclaimLeavesNoGap(t *testing.T) {
	r := newRig(t)
	for range 3 {
		r.mixed(r.log.Segments()+1, 3000) // the first segments have both
		for n := r.log.Segments() + 4; r.log.Segments() < n; r.log.Step() {
			r.add(0, two, 3000)
			r.loops[0].sub.CompleteAll()
		}
	}
	r.cover()
	dead := r.next[two]
	done := r.reclaim(floors{two: dead}.live())
	if done.Rewritten < 10 {
		t.Fatalf("%+v", done)
	}
	if n := r.log.Segments(); n > 4 {
		t.Errorf("%d segments are left", n)
	}
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one]), two: r.offsets(two)})
	r.put(500)
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one])})
}

// set is a Liveness by offsets, of stream one; of others everything is alive.
type set func(offset uint64) bool

func (f set) Count(s record.Stream, first, next uint64) (n uint64) {
	for _, r := range f.Alive(nil, s, first, next) {
		n += r.Next - r.First
	}
	return n
}

func (f set) Alive(dst []aof.Range, s record.Stream, first, next uint64) []aof.Range {
	for at := first; at < next; at++ {
		n := len(dst)
		if s != one || f(at) {
			if n > 0 && dst[n-1].Next == at {
				dst[n-1].Next++
			} else {
				dst = append(dst, aof.Range{First: at, Next: at + 1})
			}
		}
	}
	return dst
}

// many appends a frame with a section of n records.
func (r *rig) many(s record.Stream, n, size int) {
	r.t.Helper()
	l := r.loops[0]
	if errors.Is(l.w.Admit(), aof.ErrBusy) {
		r.log.Step()
	}
	b := record.NewBatch()
	b.AppendCommand(record.SectionGroupCommit, s, 0, []byte("group"))
	for range n {
		value := bytes.Repeat([]byte{'.'}, size)
		copy(value, fmt.Sprintf("%v %d", s, r.next[s]))
		b.AppendRecord(s, r.next[s], &record.Record{Value: value})
		r.next[s]++
	}
	b.Done = func(*record.Batch, error) {}
	l.w.Append(b)
	l.sub.CompleteAll()
	r.log.Step()
}

// Of a section only what is alive is kept: its front, its end, single records.
func TestReclaimCutsSections(t *testing.T) {
	t.Parallel()
	for what, alive := range map[string]set{
		"every third":      func(n uint64) bool { return n%3 == 0 },
		"runs":             func(n uint64) bool { return n%50 < 20 },
		"from the middle":  func(n uint64) bool { return n >= 333 },
		"up to the middle": func(n uint64) bool { return n < 100 },
		"one":              func(n uint64) bool { return n == 77 },
	} {
		t.Run(what, func(t *testing.T) {
			r := newRig(t, small)
			for r.log.Segments() < 7 {
				r.many(one, 37, 120)
			}
			n := r.next[one]
			for range 2 {
				r.many(two, 1, 200)
				if err := r.log.WriteCheckpoint(r.log.LastIndex(), nil); err != nil {
					t.Fatal(err)
				}
			}
			r.o.ReplayAfter = r.log.LastIndex()
			left := r.log.FirstIndex()
			r.reclaim(alive)
			if r.log.FirstIndex() <= left {
				t.Fatal("nothing was rewritten")
			}
			want, got := []uint64{}, r.offsets(one)
			last := got[len(got)-1]
			whole := got[0]
			for i := range got {
				if got[i]+uint64(len(got)-1-i) == last { // the untouched rest
					whole = got[i]
					break
				}
			}
			for at := range n {
				if at >= whole || alive(at) {
					want = append(want, at)
				}
			}
			mustEqual(t, got, want)
			if again := r.reclaim(alive); again.Rewritten != 0 {
				t.Errorf("once more: %+v", again)
			}
			r.reopenAndExpect(map[record.Stream][]uint64{one: want})
		})
	}
}

func TestReclaimWaitsForCheckpoints(t *testing.T) {
	r := newRig(t, small)
	r.fill(6, 3000)
	dead := floors{one: aof.AllDead}.live()
	done := r.reclaim(dead)
	if done.Dropped+done.Rewritten != 0 || done.Waiting < 4*rigSegment {
		t.Fatalf("without a checkpoint: %+v", done)
	}
	if err := r.log.WriteCheckpoint(1, nil); err != nil {
		t.Fatal(err)
	}
	r.cover()
	done = r.reclaim(dead)
	if done.Dropped < 5 || done.Waiting != 0 {
		t.Fatalf("with two: %+v", done)
	}
}

// Where small messages die beside large ones, their number says little about how much is alive. No file gets much
// larger than a segment for that, every segment is done, and the next pass has nothing to do.
func TestReclaimEndsAFileThatIsFull(t *testing.T) {
	r := newRig(t, small)
	const each = 40
	for r.log.Segments() < 12 {
		r.many(one, each-1, 12)
		r.many(one, 1, 6000)
	}
	n := r.next[one]
	r.many(two, 1, 200)
	r.cover()
	large := set(func(offset uint64) bool { return offset%each == each-1 || offset >= n })
	done := r.reclaim(large)
	if done.Rewritten < 11 || done.Files < 5 {
		t.Errorf("%+v", done)
	}
	for _, p := range r.fs.Paths() {
		if b, _ := r.fs.Get(p); len(b) > 2*rigSegment {
			t.Errorf("%s has %d bytes", p, len(b))
		}
	}
	mustEqual(t, r.reclaim(large), aof.Reclaimed{})
	all := r.offsets(one)
	for offset := range n {
		if large(offset) && !slices.Contains(all, offset) {
			t.Fatalf("offset %d is lost", offset)
		}
	}
	r.reopenAndExpect(map[record.Stream][]uint64{one: all})
}

// ending has the log told to end when a segment is about to be rewritten.
type ending struct {
	aof.Liveness
	log *aof.Log
}

func (e ending) Alive(dst []aof.Range, s record.Stream, first, next uint64) []aof.Range {
	e.log.EndReclaim()
	return e.Liveness.Alive(dst, s, first, next)
}

// Nobody waits for a file that is being made, and nothing is left of it.
func TestReclaimEndsInTheMiddleOfASegment(t *testing.T) {
	r := newRig(t, small)
	r.mixed(8, 2000)
	r.cover()
	live := floors{one: r.next[one] - 2}.live()
	done, err := r.log.Reclaim(ending{live, r.log}, aof.ReclaimOptions{})
	mustBe(t, err, aof.ErrClosed)
	mustEqual(t, []int{done.Rewritten, countFiles(r.fs, ".tmp")}, []int{0, 0})
	mustEqual(t, r.offsets(two), from(0, r.next[two]))
	r.reopen()
	if r.reclaim(live).Rewritten == 0 {
		t.Error("then nothing is rewritten")
	}
}

// Whichever checkpoint is damaged, a start needs nothing that was given back: also while there is only one, or when one
// that was there before is.
func TestReclaimSurvivesADamagedCheckpoint(t *testing.T) {
	spoil := func(b []byte) { b[len(b)-1] ^= 1 }
	dead := floors{one: aof.AllDead}.live()
	load := func(r *rig) {
		r.t.Helper()
		r.mustClose()
		var err error
		if r.o.ReplayAfter, _, err = aof.LoadCheckpoint(r.fs, rigDir, nil); err != nil {
			r.t.Fatal(err)
		}
		r.mustOpen()
	}
	t.Run("the only one", func(t *testing.T) {
		r := newRig(t, small)
		r.fill(6, 3000)
		r.mustCheckpoint(r.log.LastIndex(), "state")
		r.reclaim(dead)
		r.edit(r.path(".ckp", 0), spoil)
		load(r)
		mustEqual(t, r.o.ReplayAfter, 0)
	})
	for n, what := range []string{"older", "newer"} {
		t.Run("the "+what, func(t *testing.T) {
			r := newRig(t, small)
			r.fill(6, 3000)
			r.cover()
			r.edit(r.path(".ckp", n), spoil)
			load(r)
			if done := r.reclaim(dead); done.Dropped != 0 || done.Waiting == 0 {
				t.Fatalf("on the strength of one checkpoint: %+v", done)
			}
			good := r.o.ReplayAfter
			r.mustCheckpoint(r.put(300), "state")
			if done := r.reclaim(dead); done.Dropped < 5 {
				t.Fatalf("with two again: %+v", done)
			}
			r.edit(r.path(".ckp", 1), spoil)
			load(r)
			mustEqual(t, r.o.ReplayAfter, good)
		})
	}
}

// Dead data is kept for another node only within a budget, and what that node will need last stays longest.
func TestReclaimKeepsNeededEntriesWithinABudget(t *testing.T) {
	r := newRig(t, small)
	r.fill(10, 3000)
	r.cover()
	segments, needed := r.log.Segments(), uint64(15)
	o := aof.ReclaimOptions{Needed: func() uint64 { return needed }, NeededBytes: math.MaxInt64}
	_, err := r.log.Reclaim(floors{one: r.next[one]}.live(), o)
	if first := r.log.FirstIndex(); err != nil || first == 1 || first > needed {
		t.Fatal("the log begins at", first, err)
	}
	o.NeededBytes = 3 * rigSegment
	_, err = r.log.Reclaim(floors{one: r.next[one]}.live(), o)
	if left := r.log.Segments(); err != nil || left != 3+1 { // and the active one
		t.Fatal(left, "segments are left of", segments, err)
	}
}

// What others may need as it is stays: the newest segments of a replicated log, and all of them while somebody says so.
func TestReclaimKeepsAndHolds(t *testing.T) {
	r := newRig(t, small)
	r.mixed(8, 2000)
	r.cover()
	live := floors{one: r.next[one]}.live()
	done, err := r.log.Reclaim(live, aof.ReclaimOptions{Needed: func() uint64 { return 1 }, NeededBytes: math.MaxInt64})
	mustEqual(t, []any{done.Rewritten, err}, []any{0, nil})
	if done, err = r.log.Reclaim(live, aof.ReclaimOptions{KeepBytes: 4*rigSegment + 1}); err != nil ||
		done.Rewritten == 0 {
		t.Fatal(done, err)
	}
	if n := r.log.LastIndex() - r.log.FirstIndex(); n < 4*(rigSegment-aof.BlockBytes)/2000 {
		t.Errorf("%d entries are kept", n)
	}
	first := r.log.FirstIndex()
	r.reclaim(live)
	if r.log.FirstIndex() <= first {
		t.Error("nothing was kept")
	}
}

// Damage in what should be copied leaves its segment as it is; where nothing is alive nobody has to read.
func TestReclaimMeetsDamage(t *testing.T) {
	r := newRig(t, small)
	r.mixed(8, 2000)
	r.cover()
	path := r.path(".aof", 2)
	r.edit(path, func(b []byte) { b[bytes.Index(b, []byte("{2 7}"))] ^= 1 })
	was, _ := r.fs.Get(path)
	live := floors{one: r.next[one]}.live()
	r.reclaim(live)
	r.reclaim(live) // its neighbours
	if now, _ := r.fs.Get(path); !bytes.Equal(was, now) {
		t.Error("the damaged segment was replaced")
	}
	mustEqual(t, r.reclaim(live).Rewritten, 0)
	for _, p := range r.fs.Paths() {
		if strings.HasSuffix(p, ".tmp") {
			t.Error("left over:", p)
		}
	}
	done := r.reclaim(floors{one: aof.AllDead, two: aof.AllDead}.live())
	if done.Dropped < 4 {
		t.Errorf("%+v", done)
	}
}

// A full disk, a disk that fails, no descriptors: nothing is lost, and what can go on goes on.
func TestReclaimOnABadDisk(t *testing.T) {
	for what, fault := range map[string]func(*aoftest.MemFS){
		"full":           func(m *aoftest.MemFS) { m.SetSpace(9000) },
		"no descriptors": func(m *aoftest.MemFS) { m.FailOpens(errors.New("too many")) },
	} {
		r := newRig(t, small)
		r.mixed(8, 2000)
		r.cover()
		live := floors{one: r.next[one] - 2}.live()
		fault(r.fs)
		_, err := r.log.Reclaim(live, aof.ReclaimOptions{})
		if err == nil || r.log.Err() != nil {
			t.Fatal(what, err, r.log.Err())
		}
		r.fs.SetSpace(-1)
		r.fs.FailOpens(nil)
		r.reopenAndExpect(map[record.Stream][]uint64{two: from(0, r.next[two]), one: from(0, r.next[one])})
		if r.reclaim(live).Rewritten == 0 {
			t.Error(what, "then nothing is rewritten")
		}
		r.reopenAndExpect(map[record.Stream][]uint64{two: from(0, r.next[two])})
	}
	r := newRig(t, small)
	r.mixed(8, 2000)
	r.cover()
	r.fs.FailSync(1)
	_, err := r.log.Reclaim(floors{one: r.next[one]}.live(), aof.ReclaimOptions{})
	mustBe(t, err, aof.ErrFailed)
	r.fs.Crash()
	r.log.Abandon()
	r.mustOpen()
	mustEqual(t, r.offsets(two), from(0, r.next[two]))
}

// Where no descriptor is left to sync names with, the files that a new one stands for must stay, because a power cut
// could undo the rename. The next pass removes them.
func TestReclaimWithoutADescriptorLeavesNothing(t *testing.T) {
	fs := &poorFS{}
	r := newRig(t, small, func(o *aof.Options) { fs.FS, o.FS = o.FS, fs })
	r.mixed(8, 2000)
	r.cover()
	fs.noSync = ".idx"
	if _, err := r.log.Reclaim(floors{one: r.next[one] - 2}.live(), aof.ReclaimOptions{}); err == nil {
		t.Fatal("no segment was rewritten")
	}
	mustEqual(t, int64(countFiles(r.fs, ".aof")) > r.log.Segments(), true)
	fs.noSync = ""
	r.reclaim(floors{}.live())
	mustEqual(t, countFiles(r.fs, ".aof"), r.log.Segments())
	mustEqual(t, countFiles(r.fs, ".tmp"), 0)
	r.reopenAndExpect(map[record.Stream][]uint64{two: from(0, r.next[two])})
}

// The power goes at every step. What is found is the log before or the log after, or one that has files of both;
// afterwards the rest of it can be done.
func TestReclaimPowerLoss(t *testing.T) {
	testkit.Slow(t)
	withSeeds(t, 6, func(t *testing.T, first, end uint64) {
		left := 0
		for seed := first; seed < end; seed++ {
			o := aof.ReclaimOptions{}
			if seed%2 == 1 { // the same pass compresses
				o = compressing
			}
			for step := 1; ; step++ {
				s := &stepFS{MemFS: aoftest.NewMemFS(seed), left: forever}
				r := newRig(t, small, (*aof.Options).Compressing, func(o *aof.Options) { o.FS = s })
				r.fs = s.MemFS
				r.mixed(9, 2000)
				r.cover()
				f := floors{one: r.next[one] - 2}
				s.left = step
				_, err := r.log.Reclaim(f.live(), o)
				if err == nil {
					mustEqual(t, r.coldBytes() > 0, o.CompressAfter > 0)
					break
				}
				mustBe(t, err, errDark)
				r.log.Abandon()
				s.left = forever
				if report := mustCheck(t, r.fs); strings.Contains(fmt.Sprint(report.Warnings), "replaced by") {
					left++
				}
				r.mustOpen()
				mustEqual(t, r.offsets(two), from(0, r.next[two]))
				r.reclaim(f.live())
				r.add(0, two, 600)
				r.loops[0].sub.CompleteAll()
				r.reopenAndExpect(map[record.Stream][]uint64{two: from(0, r.next[two])})
			}
		}
		if left == 0 {
			t.Error("the power never went between the new file's name and the removal of what it stands for")
		}
	})
}

// Readers on other goroutines see every live message all the time, whether from memory or from files, and hold no
// removed file.
func TestReclaimBesideReaders(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, tail := range []int64{rigSegment, 60 * rigSegment} {
		x := newThreaded(t, func(o *aof.Options, _ *aof.ThreadOptions) { o.TailBytes = tail })
		const frames = 400
		for range frames {
			x.append(x.batch(2000))
		}
		if !x.thread.WaitDurable(frames) {
			t.Fatal("not durable")
		}
		for i := range uint64(2) {
			if err := x.log.WriteCheckpoint(frames-1+i, nil); err != nil {
				t.Fatal(err)
			}
		}
		stop := make(chan struct{})
		var readers sync.WaitGroup
		for n := range 3 {
			readers.Go(func() { readLive(t, x, stop, frames, n == 0) })
		}
		for _, share := range []uint64{7, 5, 3, 2} {
			live := set(func(n uint64) bool { return n%32 < 2 || (n/4)%share == 0 })
			testkit.Eventually(t, "a log without its first half", func() bool { // the indexer may be behind
				if _, err := x.log.Reclaim(live, aof.ReclaimOptions{}); err != nil {
					t.Fatal(err)
				}
				return x.log.FirstIndex() >= frames/2
			})
		}
		close(stop)
		readers.Wait()
		x.close()
	}
}

// readLive reads everything, over and over, and misses no offset that is always alive.
func readLive(t *testing.T, x *threaded, stop chan struct{}, end uint64, byIndex bool) {
	r := x.log.NewReader()
	defer r.Close()
	for {
		select {
		case <-stop:
			return
		default:
		}
		if byIndex {
			for i := uint64(1); i <= end; i += 9 {
				if _, err := x.log.ReadFrame(i, nil); err != nil && !errors.Is(err, aof.ErrNotFound) {
					t.Errorf("frame %d: %v", i, err)
					return
				}
			}
			continue
		}
		next, seen := uint64(0), 0
		_, err := r.Read(one, 0, end, true, func(sec record.Section) bool {
			if sec.Base < next {
				t.Errorf("offset %d behind %d", sec.Base, next)
			}
			next = sec.Base + uint64(sec.Count)
			for n := sec.Base; n < next; n++ {
				if n%32 < 2 {
					seen++
				}
			}
			return true
		})
		if want := int(end/32*2 + min(end%32, 2)); err != nil || seen != want {
			t.Errorf("%d messages of %d: %v", seen, want, err)
			return
		}
	}
}

// A reader that is not asked again does not keep a removed file.
func TestReclaimClosesFilesOfReaders(t *testing.T) {
	const fds = "/proc/self/fd"
	if _, err := os.ReadDir(fds); err != nil {
		t.Skip("no", fds)
	}
	dir := t.TempDir()
	l := mustOpen(t, aof.Options{
		Dir: dir, SegmentBytes: rigSegment, FrameBytesMax: rigFrame, TailBytes: 2 * rigSegment,
	})
	loop := newPoolLoop(t, l)
	loop.produce(t, one, 300, 2000)
	for i := range uint64(2) {
		if err := l.WriteCheckpoint(299+i, nil); err != nil {
			t.Fatal(err)
		}
	}
	r := l.NewReader()
	defer r.Close()
	if _, err := r.Read(one, 0, 2, true, func(record.Section) bool { return true }); err != nil {
		t.Fatal(err)
	}
	for { // the indexer may be behind
		done, err := l.Reclaim(aof.Floors(func(record.Stream) uint64 { return 290 }), aof.ReclaimOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if done.Dropped > 0 {
			break
		}
	}
	all, err := os.ReadDir(fds)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range all {
		if to, _ := os.Readlink(fds + "/" + e.Name()); strings.HasPrefix(to, dir) &&
			strings.HasSuffix(to, "(deleted)") {
			t.Error("still open:", to)
		}
	}
	loop.stop()
	mustCloseLog(t, l)
}

// A log may seal a segment before it is full.
func TestRoll(t *testing.T) {
	r := newRig(t)
	if r.log.Roll() {
		t.Error("an empty log rolls")
	}
	r.put(500)
	r.log.Step()
	if !r.log.Roll() || r.log.Roll() {
		t.Error("it does not roll once")
	}
	r.log.Step()
	r.log.Step()
	mustEqual(t, countFiles(r.fs, ".idx"), 1)
	r.crash()
	r.mustOpen()
	r.put(600)
	r.put(700)
	if !r.log.Roll() {
		t.Error("it does not roll after a restart")
	}
	r.put(800)
	r.reopen()
	r.read(one, r.next[one])
	r.fs.SetSpace(0)
	for r.log.Roll() {
		r.put(500)
		r.log.Step()
	}
	for r.loops[0].w.Admit() == nil { // what was admitted still has its capacity
		r.put(rigFrame)
	}
	r.fs.SetSpace(-1)
	r.reopen()
	r.read(one, r.next[one])
}

// countFiles is how many files have this suffix.
func countFiles(fs *aoftest.MemFS, suffix string) (n int) {
	for _, p := range fs.Paths() {
		if strings.HasSuffix(p, suffix) {
			n++
		}
	}
	return n
}
