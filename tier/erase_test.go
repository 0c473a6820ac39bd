package tier_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
)

func (n *node) withVersions() *node {
	n.bucket.locked(func() { n.bucket.old = map[objstore.Version][]byte{} })
	return n
}

// oldFiles returns the names of the files that have old versions with data.
func (n *node) oldFiles() (names []string) {
	n.bucket.locked(func() {
		for v := range maps.Keys(n.bucket.old) {
			if !v.Marker && !strings.HasPrefix(v.Name, claims) {
				names = append(names, v.Name)
			}
		}
	})
	slices.Sort(names)
	return names
}

func TestEraseRemovesOnlyTheOldVersionsWithDeletedMessages(t *testing.T) {
	n := start(t).withVersions().evicted(3)
	names, stranger := n.files("t"), "t/zzzzzz-abcdef/day=2027-01-01/0000000000-abcdefgh.parquet"
	for _, name := range []string{names[2], stranger, "notes.txt"} {
		n.bucket.set(name, []byte("x"))
		testkit.Must(t, n.bucket.Delete(t.Context(), name))
	}
	n.deleteBefore("t", 0, 15)
	if kept := n.erase(); kept != "" {
		t.Error(kept)
	}
	want := slices.Sorted(slices.Values([]string{"notes.txt", names[2], stranger}))
	if !slices.Equal(n.oldFiles(), want) {
		t.Errorf("there are old versions of %v, want %v", n.oldFiles(), want)
	}
}

func TestEraseLeavesNothingInABucketWithVersions(t *testing.T) {
	n := start(t, "--tier-keep-deleted=0").withVersions().evicted(2)
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	testkit.Eventually(t, "it is forgotten", func() bool { return n.Tiers().Glance(n.Broker()) == nil })
	n.bucket.intercept(failing("delete old", errors.New("access denied")))
	if kept := n.erase(); !strings.Contains(kept, "topic t ") || !strings.Contains(kept, "s3:DeleteObjectVersion") {
		t.Errorf("kept: %q", kept)
	}
	n.bucket.intercept(nil)
	if kept := n.erase(); kept != "" || n.bucket.size() > 0 {
		t.Errorf("%d objects are left: %s", n.bucket.size(), kept)
	}
	n.evicted(1)
}

func TestEraseKeepsTheOldVersionsOfAFileThatIsLost(t *testing.T) {
	n := start(t).withVersions().evicted(1)
	n.deleteBefore("t", 0, 5)
	n.bucket.intercept(failing("delete old", errors.New("access denied")))
	n.erase()
	n.bucket.intercept(nil)
	name := n.files("t")[0]
	testkit.Must(t, n.bucket.Delete(t.Context(), name))
	if kept := n.erase(); !strings.Contains(kept, name+" is missing") || len(n.oldFiles()) != 2 {
		t.Errorf("%v: %s", n.oldFiles(), kept)
	}
}

func TestAFollowerErasesOldVersionsAndArchives(t *testing.T) {
	c, n := startCluster(t, "AYDER_TIER_KEEP_DELETED_MS=31536000000")
	n.withVersions().withFiles(2).deleteBefore("t", 0, 15)
	s := c.Machine(c.Nodes[2])
	follower := &node{s, t, n.bucket, s.Connect(t)}
	testkit.Eventually(t, "the version has risen", func() bool { return s.Broker().RequireArchives() == nil })
	if kept := follower.erase(); !strings.Contains(kept, "--archives t") {
		t.Errorf("kept: %q", kept)
	}
	if kept := follower.erase("t"); kept != "" || n.oldFiles() != nil {
		t.Errorf("%v: %s", n.oldFiles(), kept)
	}
	n.mustHold("t", span(15, 20))
}

func TestEraseTakesAnArchiveOnlyWhenThatIsConfirmed(t *testing.T) {
	for name, c := range map[string]struct{ arg, retention string }{
		"files are kept for years": {"--tier-keep-deleted=87600h", `"ttl_ms":0`},
		"retention has deleted":    {"--tier-keep-deleted=720h", `"ttl_ms":86400000`},
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t, c.arg).withFiles(3)
			n.post("/broker/retention", `{"topic":"t",%s}`, c.retention)
			if kept := n.erase(); kept != "" {
				t.Error("with nothing deleted:", kept)
			}
			for _, floor := range []uint64{15, 25} { // a confirmation is for one erasure
				n.deleteBefore("t", 0, floor)
				files := len(n.files("t"))
				kept := n.erase("other")
				n.settle()
				if !strings.Contains(kept, "keeps 2 files") || len(n.files("t")) != files {
					t.Fatalf("%v: %s", n.files("t"), kept)
				}
				if kept := n.erase("t*"); kept != "" {
					t.Fatal(kept)
				}
				n.mustHold("t", span(floor, 30))
			}
		})
	}
}

func TestAFolderThatARestoreHasForgottenIsNamedAndPruned(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir)
	original.create("kept", 1)
	testkit.Must(t, original.Stop())
	saved := original.BackupDisk().Clone()
	testkit.Must(t, original.started().withFiles(2).Stop())
	original.SetBackupDisk(saved)
	n := restoredFrom(original, backup.Target{}).started()
	if kept := n.erase(); !strings.Contains(kept, "tier t --prune") {
		t.Errorf("before any tiering: %q", kept)
	}
	n.tier("kept", time.Millisecond)
	n.awaitState("kept", tier.StatePaused)
	n.resume("*")
	testkit.Eventually(t, "the status names it", func() bool {
		return slices.ContainsFunc(n.Tiers().Glance(n.Broker()), func(st tier.Status) bool {
			return st.Topic == "t" && st.Deleted && st.UnknownFiles == 2
		})
	})
	if pruned := n.prune("t"); len(pruned) != 2 || len(n.Tiers().Glance(n.Broker())) != 1 || n.erase() != "" {
		t.Errorf("pruned %v, and left %v", pruned, n.bucket.names())
	}
}

func TestAFolderOfNoLogIsNamedAndNeverDeleted(t *testing.T) {
	n := start(t).withFiles(1)
	n.bucket.set("old/k3f9x2/day=2027-01-01/0000000000-abcdefgh.parquet", []byte("x"))
	if kept, pruned := n.erase(), n.prune("*"); !strings.Contains(kept, "old/k3f9x2") || pruned != nil {
		t.Error(kept, pruned)
	}
}

func TestAResumeDoesNotSetOffAnOldErasure(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir).evicted(2)
	testkit.Must(t, original.Stop())
	n := restoredFrom(original, backup.Target{}).started()
	n.erase()
	n.Pass(time.Hour)
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	n.resume("*")
	n.settle()
	n.mustHold("t", span(0, 20))
}

// withOldFolder gives a topic a folder like those of 0.8.0, and tiers it.
func (n *node) withOldFolder(topic, random string) *node {
	n.create(topic, 1)
	id := n.Broker().Engine().Topic([]byte(topic)).ID()
	m := &engine.Manifest{Topic: id, Name: topic, Folder: topic + "/" + random, Branch: n.Broker().Branch()}
	_, err := n.call().PutManifest(id, nil, m, nil)
	testkit.Must(n.t, err)
	n.tier(topic, time.Millisecond)
	n.produce(topic, 0, 10)
	n.awaitUploaded(topic)
	return n
}

func TestEachLogOfASharedStoreErasesOnlyItsOwnOldFolders(t *testing.T) {
	one := start(t, "--tier-keep-deleted=0").withVersions().withOldFolder("t", "aaaaaa")
	other := newNode(t, one.bucket).started().withOldFolder("t", "bbbbbb")
	one.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	testkit.Eventually(t, "it is forgotten", func() bool { return one.Tiers().Glance(one.Broker()) == nil })
	if kept := other.erase(); kept != "" || len(one.oldFiles()) != 1 {
		t.Errorf("%v: %s", one.oldFiles(), kept)
	}
	if kept := one.erase(); kept != "" || one.oldFiles() != nil {
		t.Errorf("%v: %s", one.oldFiles(), kept)
	}
	other.mustHold("t", span(0, 10))
}

func TestAFollowerErasesOldVersionsWhenNothingIsTieredAnyMore(t *testing.T) {
	c, n := startCluster(t, "AYDER_TIER_KEEP_DELETED_MS=0")
	n.withVersions().evicted(1).client.MustDo(t, "DELETE", "/broker/topics/t", "")
	testkit.Eventually(t, "it is forgotten", func() bool { return n.Tiers().Glance(n.Broker()) == nil })
	c.Lead(c.Nodes[1])
	s := c.Machine(c.Nodes[2])
	if kept := (&node{s, t, n.bucket, s.Connect(t)}).erase(); kept != "" || n.oldFiles() != nil {
		t.Errorf("%v: %s", n.oldFiles(), kept)
	}
}

func TestAnErasureNamesUnknownFilesAfterARestart(t *testing.T) {
	n := restoredFrom(forked(t), backup.Target{}).started()
	n.resume("*")
	n.restart()
	if kept := n.erase(); !strings.Contains(kept, "--prune") {
		t.Errorf("kept: %q", kept)
	}
}
