package tier_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/backup/objstore"
	"ayder/test/testkit"
	"ayder/tier"
)

func TestADeadFileStaysForItsTime(t *testing.T) {
	n := start(t, "--tier-keep-deleted=10h").withFiles(3)
	n.deleteBefore("t", 0, 15)
	n.settle()
	n.Pass(9 * time.Hour)
	n.deleteBefore("t", 0, 20)
	n.settle()
	n.mustHold("t", span(0, 30))
	n.restart()
	n.Pass(time.Hour)
	st := n.await("t", "one file is deleted", func(st tier.Status) bool { return st.Files == 2 })
	n.mustHold("t", span(10, 30))
	stored := n.bucket.snapshot()
	if st.Bytes != uint64(len(stored[n.files("t")[0]])+len(stored[n.files("t")[1]])) || n.manifest("t").First != 1 {
		t.Errorf("%+v", st)
	}
	n.Pass(9 * time.Hour)
	n.awaitHolds("t", span(20, 30))
}

func TestAClockThatJumpsDeletesNothingEarly(t *testing.T) {
	n := start(t, "--tier-keep-deleted=100h").withFiles(2)
	n.deleteBefore("t", 0, 10)
	n.settle()
	for _, jump := range []time.Duration{365 * day, -365 * day} {
		n.SetClock(n.Now().Add(jump))
		n.settle()
		n.mustHold("t", span(0, 20))
	}
	n.Pass(100 * time.Hour)
	n.awaitHolds("t", span(10, 20))
}

func TestFilesDieInAnyOrder(t *testing.T) {
	n := start(t, "--tier-keep-deleted=0")
	n.create("t", 2)
	n.tier("t", time.Millisecond)
	for _, partition := range []int{0, 1, 1} {
		n.produce("t", partition, 10)
		n.awaitUploaded("t")
	}
	n.deleteBefore("t", 1, 10)
	n.await("t", "the second file is deleted", func(st tier.Status) bool { return st.Files == 2 })
	n.mustHold("t", span(0, 10), span(10, 20))
	n.deleteBefore("t", 0, 10)
	n.await("t", "the first file is deleted", func(st tier.Status) bool { return st.Files == 1 })
	n.mustHold("t", nil, span(10, 20))
	if m := n.manifest("t"); m.First != 2 || len(m.Notes) != 0 || n.bucket.count("delete") != 2 {
		t.Errorf("after %d deletions: %+v", n.bucket.count("delete"), m)
	}
}

func TestADeletedTopicTakesOnlyItsOwnFilesAlong(t *testing.T) {
	t.Parallel()
	n := newNode(t, newBucket(), "--tier-keep-deleted=1h")
	n.SetTierFileBytes(1)
	n.started().withFiles(4) // more than a turn deletes
	others := []string{n.manifest("t").Folder + "/README", "t/notes.parquet.txt"}
	for _, name := range others {
		n.bucket.set(name, []byte("not the server's"))
	}
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	n.settle()
	if st := n.Tiers().Glance(n.Broker())[0]; !st.Deleted || st.Files != 40 {
		t.Fatalf("%+v", st)
	}
	n.Pass(time.Hour)
	testkit.Eventually(t, "it is forgotten", func() bool { return len(n.Tiers().Glance(n.Broker())) == 1 })
	slices.Sort(others)
	if !slices.Equal(n.files("t"), others) {
		t.Error(n.files("t"))
	}
}

func TestRefusedDeletionsStopNoUpload(t *testing.T) {
	n := start(t, "--tier-keep-deleted=0").withFiles(1)
	n.bucket.intercept(failing("delete", errors.New("access denied")))
	n.deleteBefore("t", 0, 10)
	n.awaitState("t", tier.StateFailing)
	n.produce("t", 0, 10)
	n.awaitHolds("t", span(0, 20))
	n.bucket.intercept(nil)
	n.awaitHolds("t", span(10, 20))
}

func TestEraseDeletesAndRewritesAtOnce(t *testing.T) {
	n := start(t).withFiles(3)
	names := n.files("t")
	n.deleteBefore("t", 0, 15)
	if kept := n.erase(); kept != "" || !slices.Equal(n.files("t"), names[1:]) {
		t.Errorf("%v: %s", n.files("t"), kept)
	}
	n.mustHold("t", span(15, 30))
	requests := func() int { return n.bucket.count("get") + n.bucket.count("put") + n.bucket.count("delete") }
	before := requests()
	if kept := n.erase(); kept != "" || requests() != before {
		t.Errorf("again, with %d requests for files: %s", requests()-before, kept)
	}
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	if kept := n.erase(); kept != "" || n.bucket.size() > 0 || n.Tiers().Glance(n.Broker()) != nil {
		t.Errorf("%v: %s", n.bucket.names(), kept)
	}
}

func TestEraseNamesWhatItCannotReach(t *testing.T) {
	n := start(t).withFiles(2)
	n.deleteBefore("t", 0, 15)
	n.bucket.intercept(failing("", objstore.ErrUnavailable))
	if kept := n.erase(); !strings.Contains(kept, "topic t ") || !strings.Contains(kept, "unavailable") {
		t.Errorf("without the store: %q", kept)
	}
	n.bucket.set(n.manifest("t").Folder+"/day=2027-01-01/0000000007-abcdefgh.parquet", []byte("of another history"))
	n.bucket.intercept(nil)
	if kept := n.erase(); !strings.Contains(kept, "--prune") {
		t.Errorf("with an unknown file: %q", kept)
	}
	n.prune("t")
	if kept := n.erase(); kept != "" {
		t.Error(kept)
	}
	n.mustHold("t", span(15, 20))
}

func TestWhatALateRequestBringsBackIsFound(t *testing.T) {
	n := start(t).withFiles(2)
	names, before := n.files("t"), n.bucket.snapshot()
	n.deleteBefore("t", 0, 15)
	n.erase()
	for name, data := range before {
		n.bucket.set(name, data)
	}
	n.restart()
	n.settle()
	n.Pass(day)
	n.await("t", "the deleted file is unknown", func(st tier.Status) bool { return st.UnknownFiles == 1 })
	if pruned := n.prune("t"); !slices.Equal(pruned, names[:1]) {
		t.Error(pruned)
	}
	n.awaitHolds("t", span(15, 20))
}
