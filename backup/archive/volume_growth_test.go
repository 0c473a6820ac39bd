package archive_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Compacted batches grow before compression, and take next to no space. That must not hide what the log has deleted.
func TestGrownSegmentsDoNotHideThatARestoreOutgrowsTheVolume(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	for name, compact := range map[string]bool{"without compaction": false, "with compaction": true} {
		t.Run(name, func(t *testing.T) {
			s := servertest.Start(t, servertest.Options{Args: []string{"--backup-to", servertest.BackupDir}})
			s.HoldBackground()
			c, noise := s.Connect(t), make([]byte, 900_000)
			backUp := func() {
				index := c.MustProduce(t, "other", 0, []byte("x")).BatchID
				testkit.Eventually(t, "the backup", func() bool {
					s.Pass(10 * time.Second)
					src, err := s.Backup().Source(t.Context(), backup.Target{})
					return err == nil && src.Index >= index
				})
			}
			for i := range 90 {
				var lines strings.Builder
				for n := range 600 {
					fmt.Fprintf(&lines, `{"key":"%d-%d","value":"%1500d"}`+"\n", i, n/2, n)
				}
				c.MustDo(t, "POST", "/broker/topics/t/produce-ndjson?envelope=1&partition=0", lines.String())
			}
			for range 42 {
				rand.Read(noise)
				c.MustProduce(t, "junk", 0, noise)
			}
			c.MustDo(t, "POST", "/admin/erase", "")
			backUp()
			c.MustDo(t, "POST", "/broker/topics/t/compaction", fmt.Sprintf(`{"compact":%v}`, compact))
			c.MustDo(t, "DELETE", "/broker/topics/junk", "")
			backUp()
			c.MustDo(t, "POST", "/admin/erase", "")
			const free = 8 << 20 // somebody else has taken the rest
			for range 30 {
				s.Disk().SetSpace(free)
				s.Pass(10 * time.Second)
			}
			problems := c.MustDo(t, "GET", "/admin/problems", "").Body
			volume := int64(free)
			for _, path := range s.Disk().Paths() {
				size, _ := aof.FileSize(s.Disk(), path) // it may have gone
				volume += size
			}
			_, err := s.Backup().Restore(t.Context(), diskOf(volume), servertest.Dir, backup.Target{}, noProgress)
			if err != nil && !strings.Contains(string(problems), "a restore may not fit") {
				t.Errorf("%v, and the problems are %s", err, problems)
			}
		})
	}
}
