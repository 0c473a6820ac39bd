package tier_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
)

// These tests are about what the log's own upkeep does to tiering: backups, restores, compression and erasing.

// restoredFrom returns a node that has not started, with another's backup and bucket.
func restoredFrom(original *node, to backup.Target) *node {
	t := original.t
	n := newNode(t, original.bucket)
	_, err := original.Backup().Restore(t.Context(), n.Disk(), servertest.Dir, to, func(_, _ int64) {})
	testkit.Must(t, err)
	return n
}

func TestARestoreIsRememberedThroughAFullDisk(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir).withFiles(2)
	testkit.Must(t, original.Stop())
	n := restoredFrom(original, backup.Target{})
	n.Disk().SetSpace(0)
	n.started().deleteBefore("t", 0, 1)
	if !n.Broker().EpochIsDue() {
		t.Fatal("the disk had room for the epoch")
	}
	if st := n.status("t"); st.State != tier.StatePaused || n.Tiers().Stats().Requests > 0 {
		t.Fatalf("%+v after %+v", st, n.Tiers().Stats())
	}
	testkit.Must(t, n.Kill())
	n.Disk().SetSpace(1 << 30)
	if st := n.started().status("t"); st.State != tier.StatePaused {
		t.Fatalf("%+v", st)
	}
	n.resume("t")
	for range 2 {
		n.restart()
		n.produce("t", 0, 1)
		n.awaitUploaded("t")
	}
}

func TestEraseLeavesNoNameOfADeletedTopic(t *testing.T) {
	n := start(t)
	n.create("secret", 1)
	n.tier("secret", time.Millisecond)
	n.produce("secret", 0, 10)
	n.awaitUploaded("secret")
	n.client.MustDo(t, "DELETE", "/broker/topics/secret", "")
	n.bucket.intercept(func(_ context.Context, _, _ string, do func() error) error {
		time.Sleep(50 * time.Millisecond) // the store is slower than the disk
		return do()
	})
	if kept := n.erase(); kept != "" {
		t.Fatal(kept)
	}
	for _, path := range n.Disk().Paths() {
		if data, _ := n.Disk().Get(path); bytes.Contains(data, []byte("secret")) {
			t.Errorf("%s has the name", path)
		}
	}
}

func TestEraseIsNotCompleteOverAnUnknownFile(t *testing.T) {
	n := start(t).withFiles(2)
	name, before := n.files("t")[0], n.bucket.snapshot()
	n.deleteBefore("t", 0, 10)
	n.erase()
	n.bucket.set(name, before[name]) // as a late request would
	n.Pass(day)
	n.await("t", "it is unknown", func(st tier.Status) bool { return st.UnknownFiles == 1 })
	if kept := n.erase(); !strings.Contains(kept, "--prune") {
		t.Errorf("kept: %q", kept)
	}
	n.prune("t")
	if kept := n.erase(); kept != "" {
		t.Error(kept)
	}
}

func TestEntriesSurviveReclaimingCompressionAndARestoreToATime(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	original := newNode(t, newBucket(), "--backup-to="+servertest.BackupDir, "--segment-bytes=4MiB",
		"--compress-after=1s", "--compress-batches=off", "--tier-keep-deleted=0").started().withFiles(1)
	original.create("filler", 1)
	grow := func(files int) {
		for range files {
			for range 3 {
				original.produce("filler", 0, 40, bytes.Repeat([]byte("."), 20<<10)...)
			}
			original.produce("t", 0, 10)
			original.awaitUploaded("t")
			original.Pass(time.Minute)
		}
	}
	grow(7)
	original.deleteBefore("t", 0, 20)
	original.deleteBefore("filler", 0, 200)
	original.awaitHolds("t", span(20, 80))
	original.erase() // rewrites the segments that have the entries
	grow(2)
	then := original.Now()
	original.Pass(time.Minute)
	grow(2)
	testkit.Eventually(t, "segments are compressed", func() bool {
		original.Pass(time.Second)
		metrics := original.client.MustDo(t, "GET", "/metrics", "")
		return !strings.Contains(string(metrics.Body), "\nayder_log_compressed_bytes 0\n")
	})
	if pruned := original.prune("t"); pruned != nil {
		t.Errorf("pruned %v", pruned)
	}
	testkit.Must(t, original.Stop())

	names := original.files("t")
	original.bucket.remove(names[0])
	n := restoredFrom(original, backup.Target{Time: &then, Compress: true}).started()
	n.resume("t")
	if pruned := n.prune("t"); !slices.Equal(pruned, names[8:]) {
		t.Errorf("pruned %v of %v", pruned, names)
	}
	n.produce("t", 0, 10)
	n.awaitHolds("t", span(20, 110))
}
