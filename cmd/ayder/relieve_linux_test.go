package main

import (
	"os"
	"path/filepath"
	"testing"

	"ayder/internal/testkit/proc"
)

// All that is dead lies in the segment that was sealed last, and no frame follows the checkpoint made then: writes are refused, and
// there is nothing to delete.
func TestWayOutOfADiskFullOfOldValues(t *testing.T) {
	volume(t)
	t.Parallel()
	dir := filepath.Join(memoryDisk(t, 20<<20).Mount, "data")
	s := proc.Run(t, proc.Options{Dir: dir, Args: append([]string{"--loops", "1"}, smallSegments...)})
	u := &tenant{t: t, addr: s.Addr}
	value := counted(0, slabBytes)
	put := func() bool { return u.write("/kv/ns/k", value) }
	for i := 0; i < 100 && put(); i++ {
	}
	mustStop(t, s) // which makes a checkpoint at the last frame
	checkpoints, _ := filepath.Glob(filepath.Join(dir, "*.ckp"))
	for _, older := range checkpoints[:len(checkpoints)-1] { // whether there is one depends on timing
		if err := os.Remove(older); err != nil {
			t.Fatal(err)
		}
	}
	s.Again(t)
	u.until("the value is taken", put)
}
