package servertest

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/backup"
	"ayder/test/testkit"
)

func TestABackupGoesToMemory(t *testing.T) {
	t.Parallel()
	s := Start(t, Options{Args: []string{"--backup-to", BackupDir}})
	s.BackupDisk().SetSpace(0)
	s.Connect(t).MustProduce(t, "t", 0, []byte("x"))
	testkit.Eventually(t, "a full backup disk is noticed", func() bool {
		s.Pass(time.Minute)
		return strings.Contains(s.Log(), "no space")
	})
	s.BackupDisk().SetSpace(-1)
	testkit.Must(t, s.Stop())

	restored := New(t, Options{})
	_, err := s.Backup().Restore(t.Context(), restored.Disk(), Dir, backup.Target{}, func(done, total int64) {})
	testkit.Must(t, err)
	successor := New(t, Options{Args: []string{"--backup-to", BackupDir, "--restore-if-empty"}})
	successor.SetBackupDisk(s.BackupDisk())
	for _, s := range []*Server{restored, successor} {
		s.Start()
		s.Connect(t).MustFind(t, "t", 0, 0, []byte("x"))
	}
}

// The power fails during a stop, which ends with an upload of the last writes.
func TestAPowerCutCutsTheBackupOff(t *testing.T) {
	t.Parallel()
	const every = 17 * time.Second // no other job has this period
	s := Start(t, Options{Args: []string{"--backup-to", BackupDir, "--backup-every", every.String()}})
	s.HoldBackground()
	var jobs []*job
	testkit.Eventually(t, "the backup's first round has ended", func() bool {
		s.clock.mu.Lock()
		defer s.clock.mu.Unlock()
		jobs = slices.DeleteFunc(slices.Clone(s.clock.jobs), func(j *job) bool { return j.period != every })
		return len(jobs) == 1
	})
	s.Connect(t).MustProduce(t, "t", 0, []byte("x"))
	n, before := s.running(), s.BackupDisk().Paths()

	// The stop waits for the background work, and this job for the cut.
	jobs[0].mu.Lock()
	var helpers sync.WaitGroup
	helpers.Go(func() {
		<-n.isolated
		jobs[0].mu.Unlock()
	})
	helpers.Go(func() { _ = s.Stop() })
	<-jobs[0].ctx.Done()
	testkit.Must(t, s.PowerCut())
	helpers.Wait()
	if after := s.BackupDisk().Paths(); !slices.Equal(before, after) {
		t.Errorf("the backup had %v, and after the cut %v", before, after)
	}
}
