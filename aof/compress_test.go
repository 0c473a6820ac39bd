package aof_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// compressing are the options of a pass that compresses one segment with all its frames.
var compressing = aof.ReclaimOptions{CompressAfter: time.Hour, CompressFor: time.Nanosecond}

// compress compresses all that is due.
func (r *rig) compress() {
	r.t.Helper()
	for len(r.log.DueForCompression()) > 0 {
		done, err := r.log.Reclaim(floors{}.live(), compressing)
		testkit.Must(r.t, errors.Join(err, done.NotCompressed))
		if done.Compressed+done.Rewritten == 0 {
			return
		}
	}
}

func (r *rig) coldBytes() int64 {
	stored, _ := r.log.Compressed()
	return stored
}

// events appends a frame with a command, and a record of JSON for each of the streams. Its time is its index.
func (r *rig) events(streams ...record.Stream) {
	l := r.loops[0]
	b := l.batch()
	testkit.Must(r.t, l.w.Admit())
	b.TimeMs = r.log.LastIndex() + 1
	b.Done = func(b *record.Batch, _ error) { l.spare = append(l.spare, b) }
	b.AppendCommand(record.SectionGroupCommit, one, 0, []byte("group"))
	random := rand.New(rand.NewPCG(b.TimeMs, 0))
	for _, s := range streams {
		value := fmt.Appendf(nil, `%v %d {"type":"order.placed","id":"%016x","customer":%d,"total":%.2f,`+
			`"currency":"EUR","shipping":{"method":"standard","insured":false}}`,
			s, r.next[s], random.Uint64(), random.IntN(1e5), 100*random.Float64())
		b.AppendRecord(s, r.next[s], &record.Record{Value: value, TimeMs: b.TimeMs})
		r.next[s]++
	}
	l.w.Append(b)
	l.sub.CompleteAll()
	r.log.Step()
}

// eventLog has some full segments behind its checkpoints. Every frame in them has a record of one and of two.
func eventLog(t *testing.T, segments int64) *rig {
	r := newRig(t, (*aof.Options).Compressing, func(o *aof.Options) { o.SegmentBytes, o.TailBytes = 128<<10, 1 })
	for r.log.Segments() <= segments {
		r.events(one, two)
	}
	r.cover()
	return r
}

func (r *rig) everything() map[record.Stream][]uint64 {
	return map[record.Stream][]uint64{one: from(0, r.next[one]), two: from(0, r.next[two])}
}

// exported is all that a backup, a follower or a node that is far behind can get of the log.
func (r *rig) exported() []byte {
	c, err := r.log.Contents(nil)
	testkit.Must(r.t, err)
	all := fmt.Append(nil, c)
	for _, p := range c.Pieces {
		for at, b := int64(0), make([]byte, 50_000); at < p.Size; {
			n, err := r.log.ReadPiece(p.Name, p.ID, b, at, c.Index)
			testkit.Must(r.t, err)
			all, at = append(all, b[:n]...), at+int64(n)
		}
	}
	files, _, err := r.log.Files(nil)
	testkit.Must(r.t, err)
	for _, f := range files {
		in, err := r.log.OpenFile(f.Name, f.ID)
		testkit.Must(r.t, err)
		b, err := io.ReadAll(in)
		testkit.Must(r.t, errors.Join(err, in.Close()))
		all = append(all, b...)
	}
	for index := uint64(1); index <= c.Index; index++ {
		h, payload, err := r.log.Entry(index, nil)
		testkit.Must(r.t, err)
		all = append(fmt.Append(all, h), payload...)
	}
	x, err := r.log.Excerpt(7, c.Index)
	testkit.Must(r.t, err)
	return append(all, x.Frames...)
}

func TestCompressionShowsOnlyOnTheDisk(t *testing.T) {
	t.Parallel()
	r := eventLog(t, 3)
	exported := r.exported()
	disk := r.log.DiskBytes()
	before := r.fs.Clone()
	r.compress()
	stored, plain := r.log.Compressed()
	if plain != 3*r.o.SegmentBytes || stored > plain/4 || r.log.DiskBytes() != disk-plain+stored {
		t.Fatalf("%d bytes have become %d", plain, stored)
	}
	if !bytes.Equal(r.exported(), exported) {
		t.Error("others see a difference")
	}
	traffic := r.fs.Traffic()
	r.compress()
	mustEqual(t, r.fs.Traffic(), traffic)
	mustEqual(t, r.reclaim(floors{}.live()), aof.Reclaimed{})
	r.fs.Delete(r.sidecar(1))
	r.reopenAndExpect(r.everything())

	r.mustClose()
	for _, path := range before.Paths() {
		if was, _ := before.Get(path); strings.HasSuffix(path, ".aof") && !bytes.Equal(original(t, r.fs, path), was) {
			t.Error(path, "is not as it was")
		}
	}
}

// Sidecars count, both for the disk and for the reads.
func TestColdPartitionsAreSmallAndReadAlone(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	for _, partitions := range []int{64, 1000} {
		r := newRig(t, (*aof.Options).Compressing, func(o *aof.Options) { o.SegmentBytes, o.TailBytes = 12<<20, 1 })
		random := rand.New(rand.NewPCG(1, 2))
		for n := 0; r.log.Segments() < 2; n++ {
			var streams []record.Stream
			for range 20 {
				streams = append(streams, record.Stream{Topic: 3, Partition: uint32(random.IntN(partitions))})
			}
			if n%50 == 0 {
				streams = append(streams, two)
			}
			r.events(streams...)
		}
		r.cover()
		exported := r.exported()
		r.compress()
		r.reopen()
		side, _ := r.fs.Get(r.sidecar(1))
		ratio := float64(r.o.SegmentBytes) / float64(r.coldBytes()+int64(len(side)))
		for _, s := range []record.Stream{{Topic: 3, Partition: 17}, two} {
			before := r.fs.Traffic()
			mustEqual(t, r.offsets(s), from(0, r.next[s]))
			read := float64(r.fs.Traffic().Sub(before).ReadBytes) / float64(r.log.BytesFrom(s, 0))
			t.Logf("%d partitions: %.1f times smaller; %v reads %.2f times its bytes", partitions, ratio, s, read)
			if ratio < 4 || read > 3 {
				t.Fail()
			}
		}
		before := r.fs.Traffic()
		same := bytes.Equal(r.exported(), exported)
		if !same || r.fs.Traffic().Sub(before).ReadBytes > 5*r.coldBytes() {
			t.Error("exported:", same, r.fs.Traffic().Sub(before))
		}
	}
}

func TestColdSearchByTime(t *testing.T) {
	t.Parallel()
	r := eventLog(t, 3)
	r.compress()
	reader := r.log.NewReader()
	defer reader.Close()
	for since := uint64(1); since < r.next[two]; since += 37 {
		var got []uint64
		_, err := reader.ReadSince(two, 5, r.next[two], since, func(sec record.Section) bool {
			got = append(got, sec.FrameMs)
			return true
		})
		testkit.Must(t, err)
		mustEqual(t, got, from(max(since, 6), r.next[two]+1))
	}
}

func TestWhatIsYoungOrWillNotLastStaysPlain(t *testing.T) {
	r, before := eventLog(t, 1), uint64(100)
	r.o.ColdBefore = func() uint64 { return before }
	r.reopen()
	r.compress()
	mustEqual(t, r.coldBytes(), 0)
	o := compressing
	o.Floors, o.ExpiringBytes = floors{}.live().(aof.Floors), math.MaxInt64
	o.Expiry = func(run aof.Run) (time.Duration, bool) { return time.Minute, run.Stream == one }
	for _, hours := range []uint64{0, 2, 3} { // for which it has been due
		before = 1000 + hours*uint64(time.Hour.Milliseconds())
		done, err := r.log.Reclaim(o.Floors, o)
		testkit.Must(t, err)
		mustEqual(t, done.Compressed == 1, hours == 3)
	}
}

func TestRewritingAndCompressingAreOnePass(t *testing.T) {
	t.Parallel()
	r := eventLog(t, 3)
	before, dead := r.fs.Traffic(), floors{two: r.next[two] - 1}
	done, err := r.log.Reclaim(dead.live(), compressing)
	testkit.Must(t, err)
	mustEqual(t, []int{done.Rewritten, done.Compressed, len(r.log.DueForCompression())}, []int{3, 0, 0})
	if written := r.fs.Traffic().Sub(before).WrittenBytes; written > 2*r.coldBytes() {
		t.Errorf("%d bytes were written for %d", written, r.coldBytes())
	}
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one]), two: {dead[two]}})
}

func TestErasingAndReclaimingColdSegments(t *testing.T) {
	t.Parallel()
	r := eventLog(t, 3)
	r.compress()
	before, dead := r.coldBytes(), floors{two: 3}
	erasure := aof.Erasure{Live: dead.live(), Obsolete: func(*record.Section) bool { return false }}
	erased, left, err := r.log.Erase(erasure, r.log.Verifiable()[2])
	mustEqual(t, fmt.Sprint(erased, left, err), "1 [] <nil>")
	b := original(t, r.fs, r.segment(1))
	mustEqual(t, []bool{bytes.Contains(b, []byte("{2 7} 2 ")), bytes.Contains(b, []byte("{2 7} 3 "))}, "[false true]")

	dead[two] = r.next[two] - 1
	if done := r.reclaim(dead.live()); done.Rewritten != 3 || done.Freed <= 0 || r.coldBytes() >= before {
		t.Errorf("%+v, %d of %d bytes are left", done, r.coldBytes(), before)
	}
	r.reopenAndExpect(map[record.Stream][]uint64{one: from(0, r.next[one]), two: {dead[two]}})
}

// garbling is a disk that stores one byte of each new segment wrongly.
type garbling struct {
	aof.FS
	at int64
}

type garbledFile struct {
	aof.File
	at int64
}

func (g garbling) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := g.FS.Open(path, mode)
	if err == nil && strings.HasSuffix(path, ".aof.tmp") {
		f = garbledFile{f, g.at}
	}
	return f, err
}

func (f garbledFile) WriteAt(p []byte, off int64) (int, error) {
	if i := f.at - off; i >= 0 && i < int64(len(p)) {
		p = slices.Clone(p)
		p[i] ^= 1
	}
	return f.File.WriteAt(p, off)
}

func TestTheOriginalStaysUnlessTheColdFileReadsBack(t *testing.T) {
	r := eventLog(t, 1)
	for at := int64(30); at < 6*aof.BlockBytes; at += aof.BlockBytes {
		r.o.FS = garbling{r.fs, at}
		r.reopen()
		paths := r.fs.Paths()
		done, err := r.log.Reclaim(floors{}.live(), compressing)
		if err != nil || !strings.Contains(fmt.Sprint(done.NotCompressed), "does not read back") {
			t.Fatal(at, done, err)
		}
		mustEqual(t, fmt.Sprint(r.coldBytes(), r.log.Damaged(), r.fs.Paths()), fmt.Sprint(0, []int{}, paths))
	}
	r.reopenAndExpect(r.everything())
}

// coldDamage is ways to damage the first file of a compressed eventLog, and how many of its two streams each costs.
var coldDamage = map[string]struct {
	streams int
	edit    func(b []byte) []byte
}{
	"the header":    {0, func(b []byte) []byte { clear(b[:aof.BlockBytes]); return b }},
	"a layout":      {0, func(b []byte) []byte { b[aof.BlockBytes+20] ^= 1; return b }},
	"the last byte": {0, func(b []byte) []byte { b[len(b)-1] ^= 1; return b }},
	"a block":       {1, func(b []byte) []byte { b[aof.BlockBytes+1000] ^= 1; return b }},
	"all blocks":    {2, func(b []byte) []byte { clear(b[aof.BlockBytes:]); return b }},
	"the end":       {0, func(b []byte) []byte { return b[:len(b)-5000] }},
}

func TestRefillOfAColdSegment(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	other := eventLog(t, 1)
	other.compress()
	for name, damage := range coldDamage {
		for _, when := range []string{"open", "closed", "closed, without its sidecar"} {
			t.Run(name+", "+when, func(t *testing.T) {
				r := eventLog(t, 1)
				r.compress()
				b, _ := r.fs.Get(r.segment(1))
				r.fs.Put(r.segment(1), damage.edit(b))
				unindexed := strings.HasSuffix(when, "sidecar")
				if unindexed {
					r.fs.Delete(r.sidecar(1))
				}
				r.o.Refillable = true
				if when != "open" {
					r.reopen()
				}
				lost := r.mustNotSkip()
				if !unindexed {
					mustEqual(t, lost, damage.streams*int(r.next[two]-1))
				}
				r.verifyAll()
				mustEqual(t, r.log.Damaged(), "[1]")
				testkit.Must(t, r.refill(other))
				if !unindexed && r.coldBytes() == 0 {
					t.Error("the new file is not compressed")
				}
				r.reopenAndExpect(r.everything())
			})
		}
	}
}

// Although every frame has a section in the damaged block, a repair keeps all other sections.
func TestRepairOfAColdSegment(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, damage := range coldDamage {
		for _, backup := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", backup ", backup), func(t *testing.T) {
				r := eventLog(t, 2)
				o, lost := repair.SalvageOptions{FS: r.fs, Dir: rigDir}, damage.streams
				if backup {
					b, _ := r.fs.Get(r.segment(1))
					r.fs.Put("/copy", b)
					o.Backup, lost = []repair.BackupFile{{Path: "/copy", Piece: aof.Piece{Name: segmentName(1)}}}, 0
				}
				r.compress()
				want := r.everything()
				for _, s := range []record.Stream{one, two}[:lost] {
					want[s] = want[s][r.log.Verifiable()[1]-1:]
				}
				r.mustClose()
				b, _ := r.fs.Get(r.segment(1))
				r.fs.Put(r.segment(1), damage.edit(b))
				if report, err := repair.Check(r.fs, rigDir, nil); err != nil || report.OK() {
					t.Fatal(report, err)
				}
				s, err := repair.NewSalvage(o)
				testkit.Must(t, err)
				if (backup && !s.Exact()) || (lost == 1 && s.Exact()) {
					t.Error("exact:", s.Exact())
				}
				testkit.Must(t, s.Rebuild(repair.RebuildOptions{NewState: []byte("state"), NewLogID: true}))
				r.o.ReplayAfter += 2
				r.mustOpen()
				r.reopenAndExpect(want)
			})
		}
	}
}

func TestSpliceCompressesWhatArrives(t *testing.T) {
	t.Parallel()
	x := &replicas{t: t, leader: eventLog(t, 3), follower: newRig(t, small, (*aof.Options).Compressing)}
	x.leader.compress()
	names, err := x.splice(math.MaxUint64)
	testkit.Must(t, err)
	x.install(names)
	mustEqual(t, x.follower.coldBytes(), x.leader.coldBytes())
}

// Without a cut, a backup that has only some of the damaged frames must not cost the other sections of the rest.
func TestAPatchKeepsWhatOnlyTheColdFileHas(t *testing.T) {
	t.Parallel()
	r := eventLog(t, 2)
	b, _ := r.fs.Get(r.segment(1))
	r.fs.Put("/copy", b[:len(b)/2])
	r.compress()
	r.mustClose()
	r.edit(r.segment(1), flip(aof.BlockBytes+1000))
	copies := []repair.BackupFile{{Path: "/copy", Piece: aof.Piece{Name: segmentName(1)}}}
	s, err := repair.NewSalvage(repair.SalvageOptions{FS: r.fs, Dir: rigDir, Backup: copies})
	testkit.Must(t, err)
	testkit.Must(t, s.Patch())
	r.mustOpen()
	mustEqual(t, r.offsets(two), from(0, r.next[two]))
}
