package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Compaction leaves every other message of compressed batches, which makes several segments of one.
func TestBackupsGoOnAcrossASplit(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const batches = 12
	s := servertest.Start(t, servertest.Options{Args: []string{"--backup-to", servertest.BackupDir}})
	s.HoldBackground()
	c, dest := s.Connect(t), t.TempDir()
	backUp := func() (index uint64, messages []testkit.Message) {
		index = c.MustProduce(t, "other", 0, []byte("x")).BatchID
		clitest.Must(t, s.Addr, "", "backup", dest)
		testkit.Eventually(t, "the continuous backup has caught up", func() bool {
			s.Pass(10 * time.Second)
			return cleanerMetric(t, s, "backup_index") >= float64(index)
		})
		return index, allOf(t, c, "t", 0, 0)
	}
	for i := range batches {
		c.MustDo(t, "POST", "/broker/topics/t/produce-ndjson?envelope=1&partition=0", batchOfLines(func(n int) string {
			return fmt.Sprintf(`{"key":"%d-%d","value":"%1500d"}`, i, n/2, n)
		}))
	}
	before, all := backUp()
	doAll(t, c, `POST /broker/topics/t/compaction {"compact":true}`)
	erase(t, s)
	_, kept := backUp()
	segments := filesLike(s, "0*.aof")
	mustBeEqual(t, "it was compacted and split", len(kept) == len(all)/2 && len(segments) > 2, true)

	for index, want := range map[*uint64][]testkit.Message{&before: all, nil: kept} {
		target := backup.Target{Index: index}
		incremental, continuous := t.TempDir(), t.TempDir()
		_, err := backup.Restore(aof.OS(), dest, incremental, target)
		testkit.Must(t, err)
		_, err = s.Backup().Restore(t.Context(), aof.OS(), continuous, target, func(done, total int64) {})
		testkit.Must(t, err)
		for _, dir := range []string{incremental, continuous} {
			mustBeEqual(t, "restored messages", allOf(t, serveDir(t, dir), "t", 0, 0), want)
		}
	}

	testkit.Must(t, s.Stop())
	s.Disk().Delete(segments[1])
	snapshots, err := s.Backup().Snapshots(t.Context())
	testkit.Must(t, err)
	var said strings.Builder
	sound, err := backup.Repair{FS: s.Disk(), Snapshots: snapshots, Apply: true}.Run(servertest.Dir, &said)
	if !sound || err != nil {
		t.Fatalf("%v\n%s", err, &said)
	}
	s.Start()
	mustBeEqual(t, "repaired messages", allOf(t, s.Connect(t), "t", 0, 0), kept)
}
