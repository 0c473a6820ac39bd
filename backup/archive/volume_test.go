package archive_test

import (
	"crypto/rand"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func diskOf(bytes int64) *aoftest.MemFS {
	disk := aoftest.NewMemFS(1)
	disk.SetVolume(bytes)
	return disk
}

// The log deletes all that it was given, and somebody else takes the space. Only a point can then make a restore fit.
func TestARestoreThatOutgrowsTheVolumeIsAProblemUntilTheNextPoint(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	args := []string{"--backup-to", servertest.BackupDir}
	s, bucket := servertest.New(t, servertest.Options{Args: args}), newStore(nil)
	s.SetBackupStore(func() objstore.Store { return bucket })
	s.Start()
	c, noise := s.Connect(t), make([]byte, 900_000)
	rounds := func(what string, done func(problems string) bool) {
		testkit.Eventually(t, what, func() bool {
			s.Pass(10 * time.Second)
			return done(string(c.MustDo(t, "GET", "/admin/problems", "").Body))
		})
	}
	backedUp := func(index uint64) {
		rounds("the backup", func(string) bool {
			src, err := s.Backup().Source(t.Context(), backup.Target{})
			return err == nil && src.Index >= index
		})
	}
	for range 16 {
		rand.Read(noise)
		c.MustProduce(t, "junk", 0, noise)
	}
	backedUp(c.MustProduce(t, "junk", 0, noise).BatchID)
	c.MustDo(t, "DELETE", "/broker/topics/junk", "")
	index := c.MustProduce(t, "t", 0, []byte("kept")).BatchID
	backedUp(index)
	refuse := func(err error) {
		bucket.mu.Lock()
		defer bucket.mu.Unlock()
		bucket.refuse = func(string, []byte) error { return err }
	}
	refuse(errFault)
	c.MustDo(t, "POST", "/admin/erase", "")
	const said, free = "a restore may not fit this volume", 10 << 20
	rounds("the problem", func(problems string) bool {
		s.Disk().SetSpace(free)
		return strings.Contains(problems, said)
	})
	refuse(nil)
	began := s.Now()
	rounds("the point", func(problems string) bool { return !strings.Contains(problems, said) })
	if waited := s.Now().Sub(began); waited > time.Hour {
		t.Errorf("only the daily point has ended it, after %v", waited)
	}
	got, err := s.Backup().Restore(t.Context(), diskOf(free), servertest.Dir, backup.Target{}, noProgress)
	if err != nil || got.Index < index || got.Messages != 1 {
		t.Errorf("%+v, %v", got, err)
	}
}

// withSegments has backed up so many segments, with no checkpoint.
func withSegments(t *testing.T, segments int, write func(*rig, int)) *rig {
	r := newRig(t)
	r.write(100)
	r.round()
	for len(r.segmentIDs()) < segments {
		write(r, 1_000_000)
	}
	r.round()
	return r
}

func TestARestoreCompressesWhatWouldNotFit(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r, disk := withSegments(t, 5, (*rig).write), diskOf(14<<20)
	var said []string
	target := backup.Target{Warn: func(text string) { said = append(said, text) }}
	_, err := r.archive(r.store).Restore(t.Context(), disk, servertest.Dir, target, noProgress)
	if err != nil || len(said) != 1 || !strings.Contains(said[0], "segments are compressed") {
		t.Fatalf("%v after %q", err, said)
	}
	s := servertest.New(t, servertest.Options{})
	disk.SetVolume(32 << 20)
	s.SetDisk(disk)
	s.Start()
	c := s.Connect(t)
	for offset, m := range r.written {
		c.MustFind(t, "t", 0, uint64(offset), m.value)
	}
}

func TestARestoreThatCannotFitSaysSoBeforeItBegins(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	r, disk := withSegments(t, 3, (*rig).writeNoise), diskOf(10<<20)
	a := r.archive(r.store)
	_, err := a.Restore(t.Context(), disk, servertest.Dir, backup.Target{}, noProgress)
	mustSay(t, err, "to fit: it needs about 16 MiB")
	if slices.ContainsFunc(disk.Paths(), func(path string) bool { return !strings.HasSuffix(path, "LOCK") }) {
		t.Errorf("it has made %v", disk.Paths())
	}
	said := ""
	forced := backup.Target{Force: true, Warn: func(text string) { said += text }}
	_, err = a.Restore(t.Context(), disk, servertest.Dir, forced, noProgress)
	mustSay(t, err, "no space left")
	if !strings.HasPrefix(said, "the restore may not fit") {
		t.Errorf("it says %q", said)
	}
	disk.SetVolume(14 << 20) // What the attempt has left counts as room, and the estimate errs on the large side.
	got, err := a.Restore(t.Context(), disk, servertest.Dir, backup.Target{}, noProgress)
	if err != nil || got.Index != r.index() {
		t.Errorf("%+v, %v", got, err)
	}
}

// understatedDisk holds more than it says, as one does that compresses, or that is still freeing deleted files.
type understatedDisk struct{ aof.FS }

func (understatedDisk) Space(string) (free, size uint64) { return 1 << 20, 1 << 30 }

func TestNoEstimateKeepsAServerFromRestoringAtItsStart(t *testing.T) {
	t.Parallel()
	r := withSegments(t, 1, nil)
	var said strings.Builder
	s := successor(servertest.Dir)
	s.FS, s.Logger = understatedDisk{aoftest.NewMemFS(1)}, slog.New(slog.NewTextHandler(&said, nil))
	got, err := r.archive(r.store).TakeOver(t.Context(), s)
	if err != nil || got.Index != r.index() || !strings.Contains(said.String(), "the restore may not fit") {
		t.Errorf("%+v, %v: %s", got, err, &said)
	}
}
