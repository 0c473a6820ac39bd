package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/pipetest"
	"ayder/internal/testkit/proc"
)

// All that is dead lies in the segment that was sealed last, and no frame follows the checkpoint made then: writes are
// refused, and there is nothing to delete.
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
		must(t, os.Remove(older))
	}
	s.Again(t)
	testkit.Eventually(u.t, "the value is taken", put)
}

// A pipeline lets go of deleted messages with its next step, and on a full disk there is none.
func TestWayOutOfADiskThatAPipelineHolds(t *testing.T) {
	volume(t)
	t.Parallel()
	dir := filepath.Join(memoryDisk(t, 48<<20).Mount, "data")
	s := proc.Run(t, proc.Options{Dir: dir, Args: append([]string{"--loops", "1"}, smallSegments...)})
	u := &tenant{t: t, addr: s.Addr}
	p := &pipetest.Driver{TB: t, Do: u.ask}
	p.CountByK(1, `{"size_ms":1000,"ts_field":"ts"}`)
	p.ProduceKeys(500, 1) // a state too large to be logged with every step
	for range 25 {
		u.must("POST", "/broker/topics/in/produce?partition=0",
			`{"k":0,"ts":1,"x":"`+strings.Repeat("x", slabBytes)+`"}`)
	}
	p.CaughtUp("p")
	u.fillTopic("other")
	u.must("POST", "/broker/delete-before", `{"topic":"in","partition":0,"before_offset":525}`)
	u.resumes("delete-before")
}
