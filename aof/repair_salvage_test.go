package aof_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// The logs here are damageRig's: 22 frames, five to a segment. Whole repairs, with the state of a server, are tested in
// test/e2e and by tools/damagetest; these are the cases that need a certain place in a file, or a power cut at a
// certain moment.

const inSecondFrame = aof.BlockBytes + 7500

// backup files copies the open log as a backup does.
func (r *rig) donors() (all []repair.BackupFile) {
	listed, err := r.log.Contents(nil)
	mustBe(r.t, err, nil)
	for _, p := range listed.Pieces {
		d := repair.BackupFile{Path: "/copies/" + p.Name + "@" + p.ID, Piece: p}
		b, _ := r.fs.Get(filepath.Join(rigDir, p.Name))
		r.fs.Put(d.Path, b)
		all = append(all, d)
	}
	return all
}

func mustSalvage(t *testing.T, fsys aof.FS, donors []repair.BackupFile) *repair.Salvage {
	t.Helper()
	s, err := repair.NewSalvage(repair.SalvageOptions{FS: fsys, Dir: rigDir, Backup: donors})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func holesOf(s *repair.Salvage) (text string) {
	for _, h := range s.Holes() {
		text += fmt.Sprintf("%d-%d ", h.First, h.Last)
	}
	return text + fmt.Sprint("of ", s.End)
}

func TestFramesOutliveTheirSegmentsHeader(t *testing.T) {
	r := damageRig(t)
	r.mustClose()
	r.fs.Delete(r.path(".idx", 1))
	r.edit(r.path(".aof", 1), func(b []byte) { clear(b[:aof.BlockBytes]) })
	s := mustSalvage(t, r.fs, nil)
	mustEqual(t, holesOf(s), "of 22")
	mustBe(t, s.Rebuild(repair.RebuildOptions{}), nil)
	r.mustOpen()
	mustEqual(t, r.log.LastIndex(), uint64(22))
}

func TestPatchDoesNotHideAnUnknownEnd(t *testing.T) {
	r := damageRig(t)
	donors := r.donors()
	r.put(5000)
	r.mustClose()
	r.fs.Delete(r.path(".aof", 4))
	mustBe(t, mustSalvage(t, r.fs, donors).Patch(), nil)
	s := mustSalvage(t, r.fs, nil)
	mustEqual(t, holesOf(s), "of 22")
	mustEqual(t, s.EndUnknown, true)
	_, err := aof.Open(r.o, nil)
	mustBe(t, err, aof.ErrDamaged)
}

func TestASidecarProvesItsMissingSegment(t *testing.T) {
	r := damageRig(t)
	r.mustClose()
	r.fs.Delete(r.path(".aof", 4))
	r.fs.Delete(r.path(".aof", 3))
	_, err := aof.Open(r.o, nil)
	mustBe(t, err, aof.ErrDamaged)
	report, err := repair.Check(r.fs, rigDir, nil)
	mustEqual(t, err == nil && !report.OK(), true)
	mustEqual(t, holesOf(mustSalvage(t, r.fs, nil)), "16-20 of 20")
	loss := r.diagnosed(false)
	mustEqual(t, loss.Index, uint64(20))
	mustBe(t, repair.Quarantine(r.fs, rigDir, loss), nil)
	r.mustOpen()
}

// Whenever the power goes, the log is the damaged one or, after Finish, the repaired one.
func TestPowerCutDuringRebuild(t *testing.T) {
	t.Parallel()
	cut := repair.RebuildOptions{NewState: []byte("state"), NewLogID: true}
	finished := 0
	for step, done := 1, false; !done; step++ {
		r := damageRig(t)
		r.mustClose()
		r.edit(r.path(".aof", 1), flip(inSecondFrame))
		disk := &stepFS{r.fs, 1 << 30}
		s := mustSalvage(t, disk, nil)
		disk.left = step
		done = s.Rebuild(cut) == nil
		report, err := repair.Check(r.fs, rigDir, nil)
		if errors.Is(err, aof.ErrRepairing) {
			finished++
			_, err = repair.Finish(r.fs, rigDir)
		} else if err == nil && !report.OK() {
			s = mustSalvage(t, r.fs, nil)
			mustEqual(t, holesOf(s), "7-7 of 22")
			err = s.Rebuild(cut)
		}
		mustBe(t, err, nil)
		report, err = repair.Check(r.fs, rigDir, func(record.Frame) {})
		if err != nil || !report.OK() || report.Messages != 21 || len(report.Checkpoints) != 2 ||
			report.Quarantined != 1 {
			t.Fatalf("step %d: %+v, %v", step, report, err)
		}
	}
	if finished < 10 {
		t.Errorf("only %d repairs were left to finish", finished)
	}
}

func TestABackupReadsAroundABadBlock(t *testing.T) {
	disk := &deadBlocks{dead: map[string][2]int64{}}
	r := newRig(t, func(o *aof.Options) { disk.FS, o.FS = o.FS, disk })
	r.fill(4, 5000)
	r.reopen() // so that old segments are not in memory
	d := r.donors()[0]
	disk.dead[d.Name] = [2]int64{3 * aof.BlockBytes, 4 * aof.BlockBytes}
	want, _ := r.fs.Get(d.Path)
	clear(want[3*aof.BlockBytes : 4*aof.BlockBytes])
	got := make([]byte, d.Size)
	n, err := r.log.ReadPiece(d.Name, d.ID, got, aof.BlockBytes, d.Last)
	mustBe(t, err, nil)
	mustEqual(t, string(got[:n]) == string(want[aof.BlockBytes:d.Size]), true)
}

func TestPatchTakesAHeaderFromACopy(t *testing.T) {
	r := damageRig(t)
	donors := r.donors()
	r.mustClose()
	r.edit(r.path(".aof", 1), flip(30))
	mustBe(t, mustSalvage(t, r.fs, donors).Patch(), nil)
	r.mustOpen()
}
