package e2e

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// The first backup is taken only once the data is cold, and still restores to an index inside it.
func TestBackupOfColdSegmentsAndTheWayBack(t *testing.T) {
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
	for _, cold := range []bool{true, false} {
		if strings.Contains(mustExit(t, 0, "", "dump", dir), "compressed to") != cold {
			t.Errorf("compressed: %v", !cold)
		}
		s := proc.Run(t, proc.Options{Dir: dir})
		same(t, fmt.Sprint("compressed ", cold), show(t, s.Addr), now)
		mustExit(t, 1, "in use", "decompress", dir)
		testkit.Must(t, s.Stop())
		testkit.Must(t, s.CheckData())
		mustExit(t, 0, "segments decompressed", "decompress", dir)
	}
}
