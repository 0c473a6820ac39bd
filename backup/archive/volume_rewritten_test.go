package archive_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// A cold segment that loses a few messages has not grown, and a restore needs next to nothing more than the log.
func TestRewritingColdSegmentsRaisesNoFalseWarningOfTheVolume(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	args := []string{"--backup-to", servertest.BackupDir}
	s, bucket := servertest.New(t, servertest.Options{Args: args}), newStore(nil)
	s.SetBackupStore(func() objstore.Store { return bucket })
	s.Start()
	s.HoldBackground()
	c := s.Connect(t)
	backUp := func() {
		index := c.MustProduce(t, "other", 0, []byte("x")).BatchID
		testkit.Eventually(t, "the backup", func() bool {
			s.Pass(10 * time.Second)
			src, err := s.Backup().Source(t.Context(), backup.Target{})
			return err == nil && src.Index >= index
		})
	}
	const path, batches = "/broker/topics/t/produce-ndjson?envelope=1&partition=0", 60
	for i := range batches {
		var lines strings.Builder
		for n := range 600 {
			fmt.Fprintf(&lines, `{"key":"%d-%d","value":"%1500d"}`+"\n", i, n/2, n)
		}
		c.MustDo(t, "POST", path, lines.String())
	}
	c.MustDo(t, "POST", "/broker/topics/t/compaction", `{"compact":true}`)
	c.MustDo(t, "POST", "/admin/erase", "")
	backUp()
	s.Pass(25 * time.Hour) // for a point
	for i := range batches {
		c.MustDo(t, "POST", path, fmt.Sprintf(`{"key":"%d-0","value":"newer"}`, i))
	}
	backUp()
	bucket.mu.Lock()
	bucket.refuse = func(string, []byte) error { return errFault }
	bucket.mu.Unlock()
	c.MustDo(t, "POST", "/admin/erase", "")
	const free = 16 << 20
	for range 30 {
		s.Disk().SetSpace(free)
		s.Pass(10 * time.Second)
	}
	problems := string(c.MustDo(t, "GET", "/admin/problems", "").Body)
	var volume int64 // without any of the free space
	for _, path := range s.Disk().Paths() {
		size, _ := aof.FileSize(s.Disk(), path) // it may have gone
		volume += size
	}
	_, err := s.Backup().Restore(t.Context(), diskOf(volume), servertest.Dir, backup.Target{}, noProgress)
	testkit.Must(t, err)
	if strings.Contains(problems, "a restore may not fit") {
		t.Errorf("a restore fits the %d bytes that the log takes, but the problems are %s", volume, problems)
	}
}
