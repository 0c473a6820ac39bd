package integration

import (
	"bytes"
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// A node loses frames that its backup has, and is sent them again. It notices the first kind of damage, and cuts the
// segment. The second looks like a torn write, so the segment keeps its id.
func TestTheContinuousBackupGoesOnAfterANodeHasHealed(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, servertest.Options{Args: []string{"--backup-to", servertest.BackupDir}})
	want := c.more("t", nil, 5)
	n := c.Others(c.Leader())[0]
	m := c.Machine(n)
	writeAndBackUp := func(values ...string) {
		var index uint64
		for _, value := range values {
			index = c.Machine(c.Leader()).Connect(t).MustProduce(t, "t", 0, []byte(value)).BatchID
			want = append(want, []byte(value))
		}
		testkit.Eventually(t, "the backup has "+values[0], func() bool {
			c.Pass(10 * time.Second)
			return c.backupGauge(n, "index") >= float64(index)
		})
	}
	testkit.Must(t, m.Stop()) // It leaves a checkpoint in the middle of the segment.
	c.Start(n)
	for _, damage := range []struct {
		value string
		do    func(rest []byte)
	}{
		{"a flipped bit", func(rest []byte) { rest[0] ^= 1 }},
		{"a lost end", func(rest []byte) { clear(rest) }},
	} {
		writeAndBackUp(damage.value, "b", "c", "d", "e")
		c.powerCut(n)
		segments := filesLike(m, "0*.aof")
		path := segments[len(segments)-1]
		data, _ := m.Disk().Get(path)
		damage.do(data[bytes.Index(data, []byte(damage.value)):])
		m.Disk().Put(path, data)
		c.Start(n)
		writeAndBackUp("what follows the damage")

		dir := t.TempDir()
		_, err := m.Backup().Restore(t.Context(), aof.OS(), dir, backup.Target{}, func(done, total int64) {})
		testkit.Must(t, err)
		mustHoldPrefix(t, serveDir(t, dir), want, len(want))
	}
}
