package together

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/objstore"
	"ayder/internal/health"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// landmark is a state that was a backup's newest at some age of the trial.
type landmark struct {
	index uint64
	age   time.Duration
}

// healthyIndex returns ayder_backup_index, or why the backup is not healthy.
func (n *node) healthyIndex() (uint64, error) {
	values, err := n.metrics("ayder_backup_index", "ayder_backup_failing")
	if err == nil {
		err = n.problem(health.Backup)
	}
	if err == nil && values[1] != 0 {
		err = errors.New("ayder_backup_failing is 1")
	}
	if err != nil {
		return 0, err
	}
	return uint64(values[0]), nil
}

func (tr *trial) backupHasAll(n *node) error {
	index, err := n.healthyIndex()
	if want := tr.load.acknowledged(); err == nil && index < want {
		return fmt.Errorf("it has index %d of %d", index, want)
	}
	return err
}

// notePromise holds a healthy backup to its word, and says what that was.
func (tr *trial) notePromise(n *node) (says string) {
	if !n.Running() {
		return "its node is down"
	}
	index, err := n.healthyIndex()
	if err != nil {
		return "it is not healthy now: " + err.Error()
	}
	n.promised = max(n.promised, index)
	return fmt.Sprint("it says that it is healthy, with index ", index)
}

// checkBackup restores the newest state, if the backup has ever said that it is healthy. What it says now does not
// matter, because nothing that happens to its node or to its requests may spoil what it had.
func (tr *trial) checkBackup(n *node) (index uint64) {
	says := tr.notePromise(n)
	if n.promised == 0 {
		return 0
	}
	index, err := tr.restore(n, n.place.snapshot(), "newest state", backup.Target{})
	if err == nil && index < n.promised {
		err = fmt.Errorf("it ends at index %d", index)
	}
	if err != nil {
		tr.fatalf("the backup of %s was healthy with index %d, and does not restore (%s): %v",
			n.ID, n.promised, says, err)
	}
	return index
}

func (tr *trial) restoreInto(dir string, from *place, target backup.Target) (*backup.Restored, error) {
	a, err := archive.Open(aof.OS(), objstore.Location{URL: servertest.BackupDir}, "")
	testkit.Must(tr.t, err)
	return a.On(from).Restore(tr.t.Context(), aof.OS(), dir, target, func(int64, int64) {})
}

// restoresAll returns an error unless the newest state has the last write. It compares nothing.
func (tr *trial) restoresAll(from *place) error {
	dir := tr.tempDir()
	defer os.RemoveAll(dir)
	r, err := tr.restoreInto(dir, from, backup.Target{})
	if want := tr.load.acknowledged(); err == nil && r.Index < want {
		return fmt.Errorf("it restores index %d of %d", r.Index, want)
	}
	return err
}

// restore returns the error of a restore that fails. One that succeeds must match the model.
func (tr *trial) restore(n *node, from *place, what string, target backup.Target) (index uint64, err error) {
	dir := tr.tempDir()
	defer os.RemoveAll(dir)
	target.Compress = tr.random.IntN(4) == 0
	r, err := tr.restoreInto(dir, from, target)
	if err != nil {
		return 0, err
	}
	if (target.Index != nil && r.Index != *target.Index) ||
		(target.Time != nil && int64(r.TimeMs) > target.Time.UnixMilli()) {
		tr.fatalf("a restore of an %s of %s has missed it: index %d, time %d, want %v or %v",
			what, n.ID, r.Index, r.TimeMs, *cmp.Or(target.Index, new(uint64)), target.Time)
	}
	tr.checkRestored("continuous backup, "+what, n, dir, r.Index, tr.random.IntN(4) == 0)
	return r.Index, nil
}

// setLandmark is checkBackup for a backup that has every write.
func (tr *trial) setLandmark(n *node) {
	age := tr.age()
	n.landmarks = append(n.landmarks, landmark{tr.checkBackup(n), age})
}

// checkLandmark restores the oldest landmark that is well within --backup-keep.
func (tr *trial) checkLandmark(n *node) {
	from := n.place.snapshot()
	n.landmarks = slices.DeleteFunc(n.landmarks, func(l landmark) bool { return tr.age()-l.age > tr.keep*3/4 })
	if len(n.landmarks) == 0 {
		return
	}
	l := n.landmarks[0]
	if _, err := tr.restore(n, from, "earlier newest state", backup.Target{Index: &l.index}); err != nil {
		tr.fatalf("the backup of %s keeps %v, and has lost index %d, its newest state %v ago: %v",
			n.ID, tr.keep, l.index, (tr.age() - l.age).Round(time.Second), err)
	}
}

// checkEarlierState asks for any index or time. That may have expired, or have never been backed up.
func (tr *trial) checkEarlierState(n *node) {
	what, target := "earlier index", backup.Target{Index: new(n.promised - tr.random.Uint64N(min(n.promised, 300)))}
	if !tr.jumped && tr.random.IntN(2) == 0 {
		ago := time.Duration(tr.random.Int64N(int64(min(tr.age(), tr.keep))))
		what, target = "earlier time", backup.Target{Time: new(n.machine.Now().Add(-ago))}
	}
	if _, err := tr.restore(n, n.place.snapshot(), what, target); err != nil {
		tr.event("%s cannot restore an %s: %v", n.ID, what, err)
		tr.counts.add("restores refused: "+what, 1)
	}
}
