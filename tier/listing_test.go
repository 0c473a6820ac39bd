package tier_test

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/broker/problem"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
)

func TestIdleTopicsAreListedOnceADay(t *testing.T) {
	n := start(t).withFiles(1)
	n.create("empty", 1)
	n.tier("*", 0)
	n.restart()
	n.settle()
	lists, gets := n.bucket.count("list"), n.bucket.count("get")
	n.Pass(day)
	testkit.Eventually(t, "both are listed", func() bool { return n.bucket.count("list") >= 2 })
	n.Pass(time.Hour)
	n.settle()
	if lists != 0 || n.bucket.count("list") != 2 || n.bucket.count("get") != gets || n.manifest("empty") != nil {
		t.Errorf("%d listings at first, then %d, and %d reads", lists, n.bucket.count("list"), n.bucket.count("get"))
	}
}

func TestMissingAndDamagedFilesAreUploadedAgain(t *testing.T) {
	n := start(t).withFiles(4)
	names := n.files("t")
	n.deleteBefore("t", 0, 10)
	n.bucket.remove(names[0]) // it is dead
	n.bucket.remove(names[1])
	n.bucket.set(names[2], n.bucket.snapshot()[names[2]][:100])
	n.bucket.intercept(failing("put", errors.New("access denied")))
	n.Pass(day)
	st := n.awaitState("t", tier.StateFailing)
	if st.MissingFiles != 2 || path.Base(st.Missing[0].Name) != path.Base(names[1]) ||
		!slices.Equal(st.Missing[0].Offsets, []tier.OffsetRange{{FirstOffset: 10, NextOffset: 20}}) {
		t.Errorf("%+v", st)
	}
	n.mustHaveLogged("offsets 10 to 19 of partition 0")
	n.bucket.intercept(nil)
	n.await("t", "none is missing", func(st tier.Status) bool { return st.MissingFiles == 0 })
	n.mustHold("t", span(10, 40))
}

func TestAFolderThatHasVanishedIsUploadedAgain(t *testing.T) {
	n := start(t).withFiles(2)
	for _, name := range n.files("t") {
		n.bucket.remove(name)
	}
	n.Pass(day)
	n.awaitHolds("t", span(0, 20))
}

func TestOnlyTheLeftoversOfOwnWritesAreDeletedUnasked(t *testing.T) {
	n := start(t).withFiles(1)
	own, folder := n.files("t")[0], n.manifest("t").Folder
	stranger := path.Dir(own) + "/0000000000-abcdefgh.parquet"
	hidden := path.Dir(own) + "/." + path.Base(own) + ".ABC234.tmp"
	for _, name := range []string{own + ".ABC234.tmp", hidden, stranger, folder + "/mine.parquet"} {
		n.bucket.set(name, []byte("x"))
	}
	n.Pass(day)
	st := n.await("t", "it has listed", func(st tier.Status) bool { return st.UnknownFiles > 0 })
	if len(n.files("t")) != 3 || st.UnknownFiles != 1 || folder+"/"+st.Unknown[0] != stranger {
		t.Errorf("%v: %+v", n.files("t"), st)
	}
	if pruned := n.prune("*"); !slices.Equal(pruned, []string{stranger}) || n.status("t").UnknownFiles != 0 {
		t.Errorf("pruned %v", pruned)
	}
	if want := []string{own, folder + "/mine.parquet"}; !slices.Equal(n.files("t"), want) {
		t.Error(n.files("t"))
	}
}

var withBackup = []string{"--backup-to=" + servertest.BackupDir, "--restore-if-empty"}

// forked returns a stopped node with three files in its bucket, and a backup from after the first.
func forked(t *testing.T) *node {
	n := start(t, withBackup...).withFiles(1)
	testkit.Must(t, n.Stop())
	saved := n.BackupDisk().Clone()
	n.started()
	for range 2 {
		n.produce("t", 0, 10)
		n.awaitUploaded("t")
	}
	n.deleteBefore("t", 0, 5)
	n.erase()
	testkit.Must(t, n.Stop())
	n.SetBackupDisk(saved)
	return n
}

func TestARestoredLogLeavesTheFilesAloneUntilResume(t *testing.T) {
	original := forked(t)
	n := newNode(t, original.bucket)
	_, err := original.Backup().Restore(t.Context(), n.Disk(), servertest.Dir, backup.Target{}, func(_, _ int64) {})
	testkit.Must(t, err)
	before := n.bucket.snapshot()
	n.started().produce("t", 0, 5)
	n.create("new", 1)
	n.limit("new", evictAll)
	n.produce("new", 0, 5)
	n.awaitState("new", tier.StatePaused)
	n.Pass(time.Minute)
	if st := n.status("t"); st.State != tier.StatePaused || !maps.EqualFunc(before, n.bucket.snapshot(), slices.Equal) {
		t.Errorf("%v: %+v", n.bucket.names(), st)
	}
	if _, err := n.Tiers().Prune(n.call(), "t"); !errors.Is(err, problem.TierConflict) {
		t.Error("prune:", err)
	}
	if topics := n.resume("*"); topics != 2 {
		t.Errorf("%d topics were resumed", topics)
	}
	n.awaitUploaded("t")
	n.await("t", "the undone files are unknown", func(st tier.Status) bool { return st.UnknownFiles == 2 })
	if pruned := n.prune("t"); len(pruned) != 2 {
		t.Errorf("pruned %v", pruned)
	}
	n.awaitHolds("t", span(0, 15)) // with what the undone history had erased
}

func TestAServerThatTakesOverABackupResumesByItself(t *testing.T) {
	original := forked(t)
	n := newNode(t, original.bucket, append(withBackup, "--backup-every=100ms")...)
	n.SetBackupDisk(original.BackupDisk())
	n.started().produce("t", 0, 5)
	n.awaitUploaded("t")
	n.await("t", "the undone files are unknown", func(st tier.Status) bool { return st.UnknownFiles == 2 })
}

func TestARepairsGapsArePassedOver(t *testing.T) {
	n := start(t, "--tier-keep-deleted=0").withFiles(5)
	names := n.files("t")
	n.tier("t", time.Hour)
	n.produce("t", 0, 1)
	n.produce("t", 0, 1, []byte(" is lost")...)
	n.produce("t", 0, 1)
	testkit.Must(t, n.Stop())
	n.damage([]byte(" is lost"))
	for range 2 { // as pending, and as an entry
		n.damage([]byte(path.Base(names[2])))
	}
	var out strings.Builder
	if _, err := (backup.Repair{FS: n.Disk(), Cut: true, Apply: true}).Run(servertest.Dir, &out); err != nil {
		t.Fatal(err, &out)
	}
	n.started().resume("t")
	n.Pass(time.Hour)
	if st := n.awaitUploaded("t"); st.SkippedMessages != 0 || st.MissingFiles != 0 {
		t.Errorf("%+v\n%s", st, &out)
	}
	if pruned := n.prune("t"); !slices.Equal(pruned, names[2:]) { // their messages were uploaded again
		t.Errorf("pruned %v", pruned)
	}
	n.mustHaveLogged("whose entries a repair has lost")
	n.mustHold("t", append(span(0, 51), 52))
	n.deleteBefore("t", 0, 40)
	n.await("t", "the dead files are deleted", func(tier.Status) bool { return n.manifest("t").First == 2 })
	n.deleteBefore("t", 0, 53)
	n.await("t", "all files are deleted", func(st tier.Status) bool { return st.Files == 0 })
	if left := n.files("t"); len(left) > 0 {
		t.Errorf("left are %v", left)
	}
}

func TestADeletedTopicIsNotForgottenInAnotherStore(t *testing.T) {
	n := start(t, "--tier-keep-deleted=1h").withFiles(2)
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	n.settle()
	mount := n.bucket.unmount()
	n.restart()
	n.awaitState("witness", tier.StatePaused)
	n.Pass(time.Hour)
	if st := n.Tiers().Glance(n.Broker())[0]; !st.Deleted || st.State != tier.StatePaused {
		t.Fatalf("%+v", st)
	}
	mount()
	n.awaitHolds("t", nil)
}

func TestAnInterruptedDeletionIsFinished(t *testing.T) {
	n := start(t, "--tier-keep-deleted=0").withFiles(1)
	n.bucket.intercept(func(ctx context.Context, verb, name string, do func() error) error {
		err := do()
		if verb != "delete" {
			return err
		}
		return frozen(ctx, verb, name, do)
	})
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	n.awaitHolds("t", nil)
	n.bucket.intercept(nil)
	n.restart()
	testkit.Eventually(t, "it is forgotten", func() bool { return n.Tiers().Glance(n.Broker()) == nil })
}

func TestAnInterruptedErasureOutlastsTheRemovalOfAnOlderNote(t *testing.T) {
	n := start(t, "--tier-keep-deleted=1h").withFiles(2)
	n.deleteBefore("t", 0, 10)
	n.settle()
	n.Pass(30 * time.Minute)
	n.deleteBefore("t", 0, 20)
	n.settle()
	last := n.files("t")[1]
	n.bucket.intercept(func(ctx context.Context, verb, name string, do func() error) error {
		err := do()
		if verb != "delete" || name != last {
			return err
		}
		return frozen(ctx, verb, name, do)
	})
	n.Tiers().BeginErasing(n.Broker().Engine(), "")
	n.awaitHolds("t", nil)
	testkit.Must(t, n.Kill())
	n.bucket.intercept(nil)
	n.started().Pass(40 * time.Minute)
	testkit.Eventually(t, "the first file is gone", func() bool { return n.manifest("t").First == 1 })
	n.restart()
	n.produce("t", 0, 10)
	n.settle()
	n.mustHold("t", span(20, 30))
}
