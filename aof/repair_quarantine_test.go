package aof_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// A log of four segments with five frames of 5000 bytes each, and a few in the fifth; index 1 to 22.
func damageRig(t *testing.T) *rig {
	r := newRig(t)
	r.fill(5, 5000)
	for r.log.LastIndex() < 22 {
		r.put(5000)
	}
	r.log.Step()
	return r
}

func flip(at int) func(b []byte) { return func(b []byte) { b[at] ^= 0x10 } }

// diagnosed is what a log that does not open has lost.
func (r *rig) diagnosed(everything bool) *repair.Loss {
	r.t.Helper()
	before := contents(r)
	loss, err := repair.DiagnoseLoss(r.fs, rigDir, everything)
	if err != nil {
		r.t.Fatal(err)
	}
	mustEqual(r.t, contents(r) == before, true)
	return loss
}

func TestQuarantine(t *testing.T) {
	t.Parallel()
	const frame = aof.BlockBytes + 2*5000 + 3000 // in the third frame of a segment
	for _, c := range []struct {
		name   string
		mark   uint64 // checkpoint
		damage func(r *rig)
		want   repair.Loss // From, Index, Seen, Term, EndUnknown
		last   uint64      // of the log that is left
		reason string
	}{
		{
			"a frame of a sealed segment", 0, func(r *rig) { r.edit(r.path(".aof", 2), flip(frame)) },
			repair.Loss{From: 11, Index: 22, Seen: 22, Term: 1},
			10, "checksum",
		},
		{
			"two segments", 0,
			func(r *rig) { r.edit(r.path(".aof", 1), flip(frame)); r.edit(r.path(".aof", 3), flip(frame)) },
			repair.Loss{From: 6, Index: 22, Seen: 22, Term: 1},
			5, "checksum",
		},
		{
			"the first frame of all", 0, func(r *rig) { r.edit(r.path(".aof", 0), flip(aof.BlockBytes+100)) },
			repair.Loss{From: 1, Index: 22, Seen: 22, Term: 1},
			0, "checksum",
		},
		{
			"the last segment, and frames behind it", 0,
			func(r *rig) { r.edit(r.path(".aof", 4), flip(aof.BlockBytes+100)) },
			repair.Loss{From: 21, Index: 22, Seen: 22, Term: 1},
			20, "checksum",
		},
		{
			"the last frame, which a checkpoint knows", 22,
			func(r *rig) { r.edit(r.path(".aof", 4), flip(aof.BlockBytes+5000+100)) },
			repair.Loss{From: 22, Index: 22, Seen: 21, Term: 1},
			21, "",
		},
		{
			"a header", 0, func(r *rig) { r.edit(r.path(".aof", 2), flip(30)) },
			repair.Loss{From: 11, Index: 22, Seen: 22, Term: 1},
			10, "header",
		},
		{
			"the first header", 0, func(r *rig) { r.edit(r.path(".aof", 0), flip(30)) },
			repair.Loss{From: 1, Index: 22, Seen: 22, Term: 1},
			0, "header",
		},
		{
			"the last header", 0, func(r *rig) { r.edit(r.path(".aof", 4), flip(30)) },
			repair.Loss{From: 21, Index: 20, Seen: 20, Term: 1, EndUnknown: true},
			20, "header",
		},
		{
			"the last header, and a checkpoint", 22, func(r *rig) { r.edit(r.path(".aof", 4), flip(30)) },
			repair.Loss{From: 21, Index: 22, Seen: 20, Term: 1, EndUnknown: true},
			20, "header",
		},
		{
			"the header of an unused spare", 0, func(r *rig) { r.edit(r.path(".ready", 0), flip(30)) },
			repair.Loss{From: 23, Index: 22, Seen: 22, Term: 1},
			22, "header",
		},
		{
			"the header of a spare that may have had frames", 0,
			func(r *rig) { r.edit(r.path(".ready", 0), func(b []byte) { b[30], b[aof.BlockBytes] = ^b[30], 1 }) },
			repair.Loss{From: 23, Index: 22, Seen: 22, Term: 1, EndUnknown: true},
			22, "header",
		},
		{
			"a segment is gone", 0, func(r *rig) { r.fs.Delete(r.path(".aof", 2)) },
			repair.Loss{From: 11, Index: 22, Seen: 22, Term: 1},
			10, "index 16 where 11",
		},
		{
			"the newest segment is gone", 22, func(r *rig) { r.fs.Delete(r.path(".aof", 4)) },
			repair.Loss{From: 21, Index: 22, Seen: 20, Term: 1},
			20, "",
		},
		{
			"everything is gone but a checkpoint", 22, func(r *rig) {
				for _, p := range r.fs.Paths() {
					if !strings.HasSuffix(p, ".ckp") {
						r.fs.Delete(p)
					}
				}
			},
			repair.Loss{From: 1, Index: 22},
			0, "",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := damageRig(t)
			if c.mark > 0 {
				r.log.Step()
				if err := r.log.WriteCheckpoint(c.mark, []byte("state")); err != nil {
					t.Fatal(err)
				}
			}
			r.mustClose()
			c.damage(r)
			before := files(r)
			loss := r.diagnosed(false)
			if c.reason != "" && !strings.Contains(loss.Reason, c.reason) {
				t.Errorf("reason %q lacks %q", loss.Reason, c.reason)
			}
			got := *loss
			got.Files, got.Reason = nil, ""
			mustEqual(t, fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", c.want))
			if err := repair.Quarantine(r.fs, rigDir, loss); err != nil {
				t.Fatal(err)
			}
			mustEqual(t, files(r), before)
			r.mustOpen()
			mustEqual(t, r.log.LastIndex(), c.last)
			r.next[one] = c.last
			mustEqual(t, r.put(300), c.last+1)
			r.reopen()
		})
	}
}

// files are the contents of all files that hold something, with their names, wherever they are.
func files(r *rig) string {
	var all []string
	for _, p := range r.fs.Paths() {
		data, _ := r.fs.Get(p)
		name := filepath.Base(p)
		if strings.HasPrefix(name, "spare-") {
			continue
		}
		all = append(all, fmt.Sprintf("%s %x", name, data[:min(len(data), 64)]))
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

// A log whose front was dropped needs a checkpoint that stays; without one all of it goes.
func TestQuarantineOfALogWithoutItsFront(t *testing.T) {
	for _, c := range []struct{ older, newer, last uint64 }{{21, 22, 0}, {12, 22, 20}} {
		r := damageRig(t)
		for _, index := range []uint64{c.older, c.newer} {
			if err := r.log.WriteCheckpoint(index, []byte("state")); err != nil {
				t.Fatal(err)
			}
		}
		if err := r.log.DropBefore(11); err != nil {
			t.Fatal(err)
		}
		mustEqual(t, r.log.FirstIndex(), 11)
		r.mustClose()
		r.edit(r.path(".aof", 2), flip(aof.BlockBytes+100)) // 21
		loss := r.diagnosed(false)
		mustEqual(t, loss.Index, 22)
		mustEqual(t, loss.From, c.last+1)
		if err := repair.Quarantine(r.fs, rigDir, loss); err != nil {
			t.Fatal(err)
		}
		r.o.ReplayAfter, _, _ = aof.LoadCheckpoint(r.fs, rigDir, nil)
		if c.last > 0 {
			mustEqual(t, r.o.ReplayAfter, c.older)
		}
		r.mustOpen()
		mustEqual(t, r.log.LastIndex(), c.last)
	}
}

// What was taken out of rewritten segments is in a checkpoint: without one that covers them they are no beginning.
func TestQuarantineOfARewrittenLog(t *testing.T) {
	for _, c := range []struct{ damaged, last uint64 }{{1, 40}, {18, 40}, {26, 25}, {36, 35}} {
		r := newRig(t, func(o *aof.Options) { o.SegmentBytes, o.FrameBytesMax = 16<<10, 8<<10 })
		r.mustClose()
		for _, p := range r.fs.Paths() {
			r.fs.Delete(p)
		}
		names, err := filepath.Glob("testdata/v2/*")
		if err != nil || len(names) == 0 {
			t.Fatal(err)
		}
		for _, name := range names {
			data, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			r.fs.Put(filepath.Join(rigDir, filepath.Base(name)), data)
		}
		newest, _ := r.fs.Get(filepath.Join(rigDir, "00000000000000000036.aof"))
		// left over: the first segment stands for it
		r.fs.Put(filepath.Join(rigDir, "00000000000000000005.aof"), newest)
		r.edit(filepath.Join(rigDir, fmt.Sprintf("%020d.aof", c.damaged)), flip(aof.BlockBytes+200))
		before := files(r)
		loss := r.diagnosed(false)
		mustEqual(t, loss.From, c.last+1)
		if err := repair.Quarantine(r.fs, rigDir, loss); err != nil {
			t.Fatal(err)
		}
		mustEqual(t, files(r), before)
		index, _, err := aof.LoadCheckpoint(r.fs, rigDir, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.o.ReplayAfter, r.o.Refillable = index, true
		log, err := aof.Open(r.o, nil)
		if err != nil {
			t.Fatal(err)
		}
		mustEqual(t, log.LastIndex(), c.last)
		log.Abandon()
	}
}

// Everything goes where that is asked for, also from a log that is good.
func TestQuarantineOfEverything(t *testing.T) {
	r := damageRig(t)
	r.mustClose()
	if files, bytes, err := repair.QuarantineUsage(r.fs, rigDir); err != nil || files != 0 || bytes != 0 {
		t.Error("in quarantine: ", files, bytes, err)
	}
	loss := r.diagnosed(true)
	mustEqual(t, loss.From, 1)
	mustEqual(t, loss.Index, 22)
	if err := repair.Quarantine(r.fs, rigDir, loss); err != nil {
		t.Fatal(err)
	}
	moved, size, err := repair.QuarantineUsage(r.fs, rigDir)
	if err != nil || moved != len(loss.Files) || size < 4*r.o.SegmentBytes {
		t.Error("in quarantine: ", moved, size, err)
	}
	r.mustOpen()
	mustEqual(t, r.log.LastIndex(), 0)
	r.mustClose()
	report, err := repair.Check(r.fs, rigDir, nil)
	var said strings.Builder
	if err != nil || report.Print(&said) != nil ||
		!strings.Contains(said.String(), fmt.Sprintf("note: %d files of %d bytes are in quarantine", moved, size)) {
		t.Error(said.String(), err)
	}
	for n := range 2 { // names that are taken
		r.fs.Put(filepath.Join(rigDir, "00000000000000000001.aof"), []byte("x"))
		if err := repair.Quarantine(r.fs, rigDir,
			&repair.Loss{Files: []string{"00000000000000000001.aof"}}); err != nil {
			t.Fatal(err)
		}
		if _, ok := r.fs.Get(fmt.Sprintf("%s/quarantine/00000000000000000001.aof.%d", rigDir, n+1)); !ok {
			t.Error(r.fs.Paths())
		}
	}
}

// A log that is good loses nothing; a torn end is no loss.
func TestNothingToQuarantine(t *testing.T) {
	r := damageRig(t)
	r.add(0, one, 5000)
	r.kill()
	loss := r.diagnosed(false)
	mustEqual(t, len(loss.Files), 0)
	mustEqual(t, loss.From, 23)
	mustEqual(t, loss.Index, 22)
}

// faultyNames fails at the n-th rename.
type faultyNames struct {
	aof.FS
	left int
}

var errNames = errors.New("no more names")

func (f *faultyNames) Rename(from, to string) error {
	f.left--
	if f.left < 0 {
		return errNames
	}
	return f.FS.Rename(from, to)
}

// However often it is interrupted, by a crash too: what was there is there, the log opens with what is before the
// damage at most, and no index in it is wrong.
func TestQuarantineInterrupted(t *testing.T) {
	t.Parallel()
	for moves := range 12 {
		r := damageRig(t)
		if err := r.log.WriteCheckpoint(12, []byte("state")); err != nil {
			t.Fatal(err)
		}
		r.mustClose()
		r.edit(r.path(".aof", 2), flip(aof.BlockBytes+100))
		before := files(r)
		for tries := 0; ; tries++ {
			if tries == 20 {
				t.Fatal("it never ends")
			}
			loss := r.diagnosed(false)
			err := repair.Quarantine(&faultyNames{r.fs, moves + tries}, rigDir, loss)
			if err == nil {
				break
			}
			mustBe(t, err, errNames)
			r.fs.Crash()
		}
		mustEqual(t, files(r), before)
		r.mustOpen()
		mustEqual(t, r.log.LastIndex(), 10)
	}
}

func TestVerify(t *testing.T) {
	r := damageRig(t)
	mustEqual(t, r.log.Verifiable(), []uint64{1, 6, 11, 16})
	r.verifyAll()
	mustEqual(t, len(r.log.Damaged()), 0)
	r.edit(r.segment(11), flip(aof.BlockBytes+6000))
	var d *aof.Damage
	if err := r.log.Verify(11); !errors.As(err, &d) || d.Index != 12 || d.Lost != 15 {
		t.Error(err)
	}
	mustEqual(t, r.log.Damaged(), []uint64{11})
	r.edit(r.segment(11), flip(aof.BlockBytes+6000)) // as a read error may pass
	r.verifyAll()
	mustEqual(t, len(r.log.Damaged()), 0)
}

// Who meets damage while reading says so, once for a segment.
func TestOnDamage(t *testing.T) {
	var noticed []error
	r := newRig(t, func(o *aof.Options) {
		o.OnDamage = func(err error) { noticed = append(noticed, err) }
		o.TailBytes = 1
	})
	r.fill(4, 5000)
	r.log.Step()
	r.edit(r.path(".aof", 0), flip(aof.BlockBytes+6000))
	if _, _, err := r.log.Entry(2, nil); !errors.Is(err, aof.ErrDamaged) || len(noticed) != 1 {
		t.Error(err, noticed)
	}
	if _, _, err := r.log.Entry(99, nil); !errors.Is(err, aof.ErrNotFound) || len(noticed) != 1 {
		t.Error(err, noticed)
	}
	reader := r.log.NewReader()
	defer reader.Close()
	_, err := reader.Read(one, 0, 5, true, func(record.Section) bool { return true })
	if !errors.Is(err, aof.ErrDamaged) || len(noticed) != 1 {
		t.Error(err, noticed)
	}
}

// A backup may hold all of the old file, and would take the new one for a log that was rolled back.
func TestWhatQuarantineCutsHasAnotherID(t *testing.T) {
	r := damageRig(t)
	mustBe(t, r.log.WriteCheckpoint(12, []byte("state")), nil)
	cut := func() aof.Piece {
		c, err := r.log.Contents(nil)
		mustBe(t, err, nil)
		return c.Pieces[slices.IndexFunc(c.Pieces, func(p aof.Piece) bool { return p.First == 11 })]
	}
	before := cut()
	r.mustClose()
	r.edit(r.segment(11), flip(inFrame(3)))
	mustBe(t, repair.Quarantine(r.fs, rigDir, r.diagnosed(false)), nil)
	r.mustOpen()
	if after := cut(); after.Last != 13 || after.ID == before.ID {
		t.Errorf("%+v has become %+v", before, after)
	}
}
