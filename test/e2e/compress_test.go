package e2e

import (
	"bytes"
	"fmt"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The first backup is taken only once the data is cold, and still restores to an index inside it.
func TestBackupOfColdSegments(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := onServer(t, proc.Run(t, proc.Options{Args: []string{"--compress-after=1ms"}}))
	b.fill()
	b.change(1)
	early, then := b.list().Index, show(t, b.server.Addr)
	stop := b.load()
	testkit.Eventually(t, "a segment is compressed", func() bool {
		return !bytes.Contains(b.must("GET", "/metrics", "").Body, []byte("\nayder_log_compressed_bytes 0\n"))
	})
	stop()
	b.backup()
	same(t, "inside cold data", b.restored("--index", fmt.Sprint(early)), then)

	now, dir := show(t, b.server.Addr), b.restore("--compress")
	mustExit(t, 0, "compressed to", "dump", dir)
	s := proc.Run(t, proc.Options{Dir: dir})
	same(t, "restored compressed", show(t, s.Addr), now)
	testkit.Must(t, s.Stop())
	testkit.Must(t, s.CheckData())
}
