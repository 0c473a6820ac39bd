package tier_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ayder/backup/objstore"
	"ayder/broker/problem"
	"ayder/tier"
)

// takeFiles empties the folder of "t", as a lost mount does, and returns what puts its files back.
func (n *node) takeFiles() (putBack func()) {
	names, before := n.files("t"), n.bucket.snapshot()
	for _, name := range names {
		n.bucket.remove(name)
	}
	return func() {
		for _, name := range names {
			n.bucket.set(name, before[name])
		}
	}
}

// resumedAndBack resumes "t" in an empty store that takes no file, and then brings the real one back. The leader reads
// both files and finds them sound, so it neither writes nor lists.
func resumedAndBack(t *testing.T) *node {
	n := start(t).withFiles(2)
	putBack := n.takeFiles()
	n.Pass(day)
	n.awaitState("t", tier.StatePaused)
	n.bucket.intercept(failing("put", objstore.ErrUnavailable))
	n.resume("t")
	n.awaitState("t", tier.StateFailing)
	putBack()
	n.Pass(time.Minute)
	n.await("t", "both files are found", func(st tier.Status) bool {
		return st.State == tier.StateRunning && st.MissingFiles == 0
	})
	n.bucket.intercept(nil)
	return n
}

func TestFilesThatWereReadAfterAResumeAndVanishPauseAgain(t *testing.T) {
	n := resumedAndBack(t)
	n.limit("t", evictAll)
	n.awaitLocalOffset(20)
	n.takeFiles()
	n.Pass(day)
	if st := n.awaitLost(2); st.State != tier.StatePaused {
		t.Errorf("it is %s, although all files have vanished a second time", st.State)
	}
}

func TestAnOldResumeDoesNotCompleteAnErasureInAnotherStore(t *testing.T) {
	n := resumedAndBack(t)
	putBack := n.takeFiles()
	n.deleteBefore("t", 0, 15)
	kept := n.erase()
	putBack()
	if kept == "" {
		t.Errorf("erase kept nothing, but %v", n.holds("t", span(15, 20)))
	}
}

// The leader itself suspects another store, and holds eviction for that reason.
func TestAnErasureIsNotCompleteWhileNoEvictedFileIsInTheStore(t *testing.T) {
	n := start(t).evicted(2)
	putBack := n.takeFiles()
	n.restart()
	n.awaitState("t", tier.StatePaused)
	n.resume("t")
	n.settle()
	n.deleteBefore("t", 0, 10)
	kept := n.erase()
	putBack()
	if kept == "" {
		t.Errorf("erase kept nothing, but %v", n.holds("t", span(10, 20)))
	}
}

// The prune's own listing pauses the topic again, so a resume is the wrong advice.
func TestAPruneWithAllFilesLostAsksForTheFiles(t *testing.T) {
	n := start(t).evicted(2)
	n.takeFiles()
	n.restart()
	n.awaitState("t", tier.StatePaused)
	n.resume("t")
	n.settle()
	_, err := n.Tiers().Prune(n.call(), "t")
	if !errors.Is(err, problem.TierConflict) || !strings.Contains(err.Error(), "put the lost files back") {
		t.Error("prune:", err)
	}
}
