package tier_test

import (
	"bytes"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
)

func (n *node) awaitLost(files uint64) tier.Status {
	n.t.Helper()
	return n.await("t", "so many files are lost", func(st tier.Status) bool { return st.LostFiles == files })
}

func TestALostFileStaysReportedAndBlocksNothing(t *testing.T) {
	n := start(t).evicted(3)
	names, before := n.files("t"), n.bucket.snapshot()
	n.bucket.remove(names[0])
	n.bucket.set(names[1], before[names[1]][1:])
	n.Pass(day)
	first := n.awaitLost(2).Missing[0]
	offsets := []tier.OffsetRange{{FirstOffset: 0, NextOffset: 10}}
	if first.Problem != tier.FileMissing || !first.OnlyCopy || !slices.Equal(first.Offsets, offsets) {
		t.Fatalf("%+v", first)
	}
	n.restart()
	n.awaitLost(2)
	n.resume("t")
	n.produce("t", 0, 10)
	st := n.awaitLocalOffset(40)
	if st.LostFiles != 2 || st.Missing[1].Problem != tier.FileDamaged || len(n.files("t")) != 3 {
		t.Fatalf("%+v", st)
	}

	moved := strings.Replace(names[0], "day=2", "day=1", 1)
	n.bucket.set(moved, before[names[0]])
	if files, err := n.Tiers().Prune(n.call(), "t"); err == nil {
		t.Errorf("pruned %v", files)
	}
	n.bucket.set(names[1], before[names[1]])
	n.Pass(time.Hour)
	n.awaitLost(1)
	n.deleteBefore("t", 0, 10)
	n.awaitLost(0)
	if files := n.prune("t"); len(files) != 1 {
		t.Errorf("pruned %v", files)
	}
}

func TestNothingIsEvictedBesideFilesThatAreAllLost(t *testing.T) {
	n := start(t).evicted(2)
	before := n.bucket.snapshot()
	n.bucket.unmount()
	n.restart()
	n.awaitState("t", tier.StatePaused)
	if _, err := n.Tiers().Prune(n.call(), "t"); !errors.Is(err, problem.TierConflict) {
		t.Error("prune:", err)
	}
	n.resume("t")
	for range 2 {
		n.produce("t", 0, 10)
		n.awaitUploaded("t")
		if st := n.awaitHeld("another"); st.LostFiles != 2 || st.Partitions[0].LocalOffset != 20 {
			t.Fatalf("%+v", st)
		}
		n.restart()
	}
	n.deleteBefore("t", 0, 10)
	if kept := n.erase(); !strings.Contains(kept, "may be another") {
		t.Errorf("kept: %q", kept)
	}
	for name, data := range before {
		n.bucket.set(name, data)
	}
	n.Pass(time.Hour)
	n.awaitLocalOffset(40)
}

const monthly = "--tier-reread=719h"

func TestTheScrubReadsASample(t *testing.T) {
	t.Parallel()
	n := newNode(t, newBucket())
	n.SetTierFileBytes(1) // a file for each message
	n.started().create("t", 1)
	n.limit("t", evictAll)
	n.produce("t", 0, 64)
	n.awaitLocalOffset(64)
	scrubbed := func(files uint64) {
		testkit.Eventually(t, "they are read", func() bool { return n.Tiers().Stats().Scrubbed >= files })
		n.settle()
		if got := n.Tiers().Stats().Scrubbed; got > files+2 { // a month has parts of two cycles
			t.Errorf("%d files were read, want %d", got, files)
		}
	}
	n.Pass(719 * time.Hour)
	scrubbed(1)
	n.Pass(31 * 719 * time.Hour)
	scrubbed(64)
}

func TestTheScrubCanReadEachEvictedFileOnceAMonth(t *testing.T) {
	n := start(t, monthly).evicted(3)
	name := n.files("t")[1]
	n.bucket.set(name, flipped(n.bucket.snapshot()[name]))
	for range 2 {
		n.Pass(719 * time.Hour / 2)
		n.settle()
	}
	testkit.Eventually(t, "all are read", func() bool { return n.Tiers().Stats().Scrubbed >= 3 })
	n.Pass(time.Minute)
	n.resume("t") // its listing sees the right size
	n.settle()
	if st := n.awaitLost(1); !strings.HasSuffix(name, st.Missing[0].Name) || n.Tiers().Stats().Scrubbed != 3 {
		t.Errorf("%+v, %+v", st, n.Tiers().Stats())
	}
}

func TestTheScrubMakesUpForTheTimeWithoutALeader(t *testing.T) {
	testkit.Slow(t)
	n := start(t, monthly).evicted(3)
	scrubbedAfter := func(downtime time.Duration) uint64 {
		testkit.Must(t, n.Stop())
		n.Pass(downtime)
		n.started()
		for range 4 { // a turn reads one file, or ends a step
			n.settle()
		}
		return n.Tiers().Stats().Scrubbed
	}
	if got := [...]uint64{scrubbedAfter(0), scrubbedAfter(100 * day), scrubbedAfter(0)}; got != [...]uint64{0, 3, 0} {
		t.Errorf("the starts have read %v files", got)
	}

	name := n.files("t")[1]
	n.bucket.set(name, flipped(n.bucket.snapshot()[name]))
	for _, downtime := range []time.Duration{30 * day, 0, 40 * day} {
		scrubbedAfter(downtime)
		n.awaitLost(1)
	}
}

func TestEraseRewritesTheOnlyCopyFromItself(t *testing.T) {
	n := start(t).evicted(2)
	n.deleteBefore("t", 0, 13)
	spoiled := false
	n.bucket.intercept(func(_ context.Context, verb, name string, do func() error) error {
		err := do()
		if verb == "put" && !spoiled {
			spoiled = true
			n.bucket.set(name, flipped(n.bucket.snapshot()[name]))
		}
		return err
	})
	if kept := n.erase(); kept != "" {
		t.Fatal(kept)
	}
	n.mustHold("t", span(13, 20))
}

func TestEraseLeavesADamagedOnlyCopy(t *testing.T) {
	n := start(t).evicted(2)
	name := n.files("t")[1]
	right := n.bucket.snapshot()[name]
	n.bucket.set(name, flipped(right))
	n.deleteBefore("t", 0, 13)
	if kept := n.erase(); !strings.Contains(kept, name+" is damaged") {
		t.Errorf("kept: %q", kept)
	}
	n.awaitLost(1)
	if !bytes.Equal(n.bucket.snapshot()[name], flipped(right)) {
		t.Fatal("it was replaced")
	}
	n.bucket.set(name, right)
	if kept := n.erase(); kept != "" {
		t.Error(kept)
	}
	n.mustHold("t", span(13, 20))
	n.Pass(time.Hour)
	n.awaitLost(0)
}

func TestErasedMessagesThatComeBackAreErasedFromTheOnlyCopy(t *testing.T) {
	n := start(t).evicted(1)
	name := n.files("t")[0]
	whole := n.bucket.snapshot()[name]
	n.deleteBefore("t", 0, 3)
	n.erase()
	n.bucket.set(name, whole) // as a late request would
	n.Pass(day)
	n.awaitHolds("t", span(3, 10))
}

func TestErasingADeletedTopicInAnotherStoreIsNotComplete(t *testing.T) {
	n := start(t).withFiles(2)
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	n.bucket.unmount()
	n.restart()
	if kept := n.erase(); !strings.Contains(kept, "--tier-to") {
		t.Errorf("kept: %q", kept)
	}
	n.resume("t")
	if kept := n.erase(); kept != "" {
		t.Error(kept)
	}
}

func TestFailingDeletionsDoNotSlowEviction(t *testing.T) {
	n := start(t, "--tier-keep-deleted=0").evicted(1)
	n.bucket.intercept(failing("delete", errors.New("access denied")))
	n.deleteBefore("t", 0, 10)
	n.awaitState("t", tier.StateFailing)
	n.produce("t", 0, 10)
	n.Pass(time.Minute)
	n.awaitLocalOffset(20)
}

// So it is for a moment after each start and each election.
func TestAResumeCountsAlthoughNoRunnerHasBegun(t *testing.T) {
	original := start(t).withFiles(1)
	n := copyOf(original)
	original.started().produce("t", 0, 10)
	original.awaitUploaded("t")
	_, _, err := n.started().call().Define(tier.Kind, tier.Kind, func(*engine.Definition) (*engine.Definition, error) {
		return nil, nil
	})
	testkit.Must(t, err)
	n.restart()
	n.resume("t")
	n.produce("t", 0, 10)
	n.settle()
	if st := n.status("t"); st.State != tier.StateRunning || st.LagMessages > 0 {
		t.Errorf("%+v", st)
	}
}

func TestARestoreWarnsOfPruning(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir).withFiles(1)
	if warning := original.Tiers().PruneWarning(original.call(), "t"); warning != "" {
		t.Error(warning)
	}
	testkit.Must(t, original.Stop())
	n := restoredFrom(original, backup.Target{}).started()
	reason := n.status("t").Reason
	n.resume("t")
	n.restart()
	for _, text := range []string{reason, n.Tiers().PruneWarning(n.call(), "t")} {
		if !strings.Contains(text, "only copy") {
			t.Errorf("no warning in %q", text)
		}
	}
}

// lostInARepair has three files of ten messages. The log has lost offset 15, which is in the second.
func lostInARepair(t *testing.T) *node {
	n := start(t).withFiles(1)
	n.tier("t", time.Hour)
	n.produce("t", 0, 5)
	n.produce("t", 0, 1, []byte(" is lost")...)
	n.produce("t", 0, 4)
	n.tier("t", time.Millisecond)
	n.awaitUploaded("t")
	n.produce("t", 0, 10)
	n.awaitUploaded("t")
	testkit.Must(t, n.Stop())
	n.damage([]byte(" is lost"))
	return n
}

func (n *node) repairAndResume() {
	n.t.Helper()
	var out strings.Builder
	if _, err := (backup.Repair{FS: n.Disk(), Cut: true, Apply: true}).Run(servertest.Dir, &out); err != nil {
		n.t.Fatal(err, &out)
	}
	n.started().resume("t")
}

func TestAFileKeepsWhatARepairHasLost(t *testing.T) {
	n := lostInARepair(t)
	n.repairAndResume()
	n.deleteBefore("t", 0, 12)
	n.erase()
	n.limit("t", evictAll)
	n.awaitLocalOffset(30)
	n.mustHold("t", span(12, 30))
}

func TestAFileWithWhatARepairHasLostIsNotPruned(t *testing.T) {
	n := lostInARepair(t)
	name := n.files("t")[1]
	for range 2 { // as pending, and as an entry
		n.damage([]byte(path.Base(name)))
	}
	n.repairAndResume()
	n.awaitUploaded("t")
	if pruned := n.prune("t"); slices.Contains(pruned, name) {
		t.Fatal("it was pruned")
	}
	n.deleteBefore("t", 0, 16)
	if pruned := n.prune("t"); !slices.Contains(pruned, name) {
		t.Errorf("pruned %v", pruned)
	}
}

// A repair counts a partition's bytes anew, without those that the log lacks, and cannot change the entries.
func TestEvictionBySizeGoesOnAfterARepairHasRecountedBytes(t *testing.T) {
	n := start(t).withFiles(1)
	n.bucket.intercept(failing("put", errors.New("access denied")))
	n.produce("t", 0, 10)
	n.awaitState("t", tier.StateFailing)
	change := func(edit func(*engine.Manifest)) {
		old := n.manifest("t")
		next := *old
		edit(&next)
		_, err := n.call().PutManifest(old.Topic, old, &next, nil)
		testkit.Must(t, err)
	}
	end := n.manifest("t").Pending.Parts[0].End
	change(func(m *engine.Manifest) {
		m.Pending = new(*m.Pending)
		m.Pending.Parts = slices.Clone(m.Pending.Parts)
		m.Pending.Parts[0].End.Bytes += 1 << 40
	})
	n.bucket.intercept(nil)
	n.Pass(time.Minute)
	n.awaitUploaded("t")
	change(func(m *engine.Manifest) { m.Ends = []engine.TierEnd{end} })
	n.limit("t", evictAll)
	n.awaitLocalOffset(20)
	n.produce("t", 0, 10)
	n.awaitLocalOffset(30)
}

func TestAStoreThatHangsMakesALocalLimitLate(t *testing.T) {
	for name, to := range map[string]engine.TierSettings{"age": {LocalMs: 1000}, "size": evictAll} {
		t.Run(name, func(t *testing.T) {
			n := start(t).withFiles(1)
			n.bucket.intercept(frozen)
			to.UploadMs = uint64(30 * day.Milliseconds())
			n.limit("t", to)
			n.produce("t", 0, 10)
			n.Pass(2 * time.Minute)
			if st := n.status("t"); !st.Late {
				t.Errorf("%+v", st)
			}
		})
	}
}
