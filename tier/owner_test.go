package tier_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
)

// snapshotOf returns a node that has not started, with a copy of another's data directory.
func snapshotOf(original *node, args ...string) *node {
	n := newNode(original.t, original.bucket, args...)
	n.SetDisk(original.Disk().Clone())
	return n
}

// copyOf stops a node first.
func copyOf(original *node, args ...string) *node {
	testkit.Must(original.t, original.Stop())
	return snapshotOf(original, args...)
}

func (n *node) awaitPaused(text string) {
	n.t.Helper()
	n.await("t", "it is paused: "+text, func(st tier.Status) bool {
		return st.State == tier.StatePaused && strings.Contains(st.Reason, text)
	})
}

// mustChangeNothing gives a paused node every reason to write, evict and delete.
func (n *node) mustChangeNothing() {
	n.t.Helper()
	before, local := n.bucket.snapshot(), n.status("t").Partitions[0].LocalOffset
	n.create("new", 1)
	for _, topic := range []string{"t", "new"} {
		n.limit(topic, evictAll)
		n.produce(topic, 0, 10)
	}
	n.Pass(time.Minute)
	if n.status("t").Partitions[0].LocalOffset != local || n.status("new").Evicted {
		n.t.Error("it has evicted")
	}
	n.client.MustDo(n.t, "DELETE", "/broker/topics/t", "")
	n.Pass(100 * day)
	if kept := n.erase("*"); kept == "" {
		n.t.Error("the erasure is complete")
	}
	if _, err := n.Tiers().Prune(n.call(), "*"); !errors.Is(err, problem.TierConflict) {
		n.t.Error("prune:", err)
	}
	if !maps.EqualFunc(before, n.bucket.snapshot(), bytes.Equal) {
		n.t.Errorf("the store has changed: %v", n.bucket.names())
	}
}

func (n *node) mustGoOn(offset uint64) {
	n.t.Helper()
	n.produce("t", 0, 10)
	n.awaitLocalOffset(offset + 10)
}

func TestACopyChangesNothingOnceItsOriginalHasStartedAgain(t *testing.T) {
	original := start(t).evicted(2)
	n := copyOf(original)
	original.started().mustGoOn(20)
	testkit.Must(t, original.Stop())
	n.started().awaitPaused("is a copy")
	n.mustChangeNothing()
	original.started().mustGoOn(30)
}

func TestASnapshotOfAnIdleOriginalChangesNothing(t *testing.T) {
	original := start(t).evicted(2)
	n := snapshotOf(original)
	n.HoldBackground() // so its request waits, however slow this machine is
	n.started().produce("t", 0, 10)
	original.awaitClaim(3)
	n.Pass(time.Minute)
	n.awaitPaused("is a copy")
	n.mustChangeNothing()
	original.mustGoOn(20)
}

// claimNumber is that of the last claim that the node has written.
func (n *node) claimNumber() uint64 {
	var record struct{ Number uint64 }
	if d := n.Broker().Engine().Definitions().Find(broker.SiteKind, broker.TierOwnerName); d != nil {
		testkit.Must(n.t, json.Unmarshal(d.Body, &record))
	}
	return record.Number
}

func (n *node) awaitClaim(number uint64) {
	n.t.Helper()
	testkit.Eventually(n.t, "it writes a claim", func() bool { return n.claimNumber() >= number })
}

func TestAnOldSnapshotIsPausedAlthoughItsOriginalIsDown(t *testing.T) {
	original := start(t).evicted(1)
	n := snapshotOf(original)
	original.mustGoOn(10)
	original.Pass(10 * time.Minute)
	original.awaitClaim(2)
	testkit.Must(t, original.Kill())
	n.started().awaitPaused("is a copy")
}

func TestADirectoryThatHasMovedGoesOnByItself(t *testing.T) {
	copyOf(start(t).evicted(1)).started().mustGoOn(10)
}

func TestARestartInPlaceDoesNotWait(t *testing.T) {
	n := start(t).evicted(1)
	testkit.Must(t, n.Kill())
	n.HoldBackground()
	n.started().produce("t", 0, 10)
	testkit.Eventually(t, "it uploads", func() bool {
		n.Pass(time.Second / 10)
		return len(n.files("t")) == 2
	})
	if n.claimNumber() != 2 {
		t.Errorf("it has come to claim %d, so it has made a request", n.claimNumber())
	}
}

func TestAnOriginalThatComesTooLateStopsBoth(t *testing.T) {
	original := start(t).evicted(1)
	n := copyOf(original).started()
	n.awaitClaim(3)
	original.started().awaitPaused("two servers")
	n.awaitPaused("two servers")
	n.mustChangeNothing()
	original.resume("*")
	original.mustGoOn(10)
	n.restart()
	original.mustGoOn(20)
}

func TestATakeOverStopsTheFormerOwner(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir).evicted(2)
	testkit.Must(t, original.Stop())
	n := restoredFrom(original, backup.Target{}).started()
	original.started().mustGoOn(20)
	original.HoldBackground() // so it does not look unless it has work
	n.resume("*")
	original.deleteBefore("t", 0, 30)
	if kept := original.erase(); !strings.Contains(kept, "replaced") {
		t.Errorf("kept: %q", kept)
	}
	original.restart()
	original.awaitPaused("replaced")
	n.mustHold("t", span(0, 30))
	n.mustGoOn(20)
}

func TestAKeyThatCannotDeleteStillTellsTheOwner(t *testing.T) {
	original := start(t).evicted(1)
	original.bucket.interceptClaims(failing("delete claim", errors.New("access denied")))
	n := snapshotOf(original)
	n.HoldBackground()
	n.started()
	original.awaitClaim(3)
	n.Pass(time.Minute)
	n.awaitPaused("is a copy")
}

func TestAnotherStoreGetsNothingUntilItIsAdopted(t *testing.T) {
	for name, restarts := range map[string]bool{"at the start": true, "while it runs": false} {
		t.Run(name, func(t *testing.T) {
			n := start(t).withFiles(2)
			mount := n.bucket.unmount()
			if restarts {
				n.restart()
			}
			n.awaitPaused("--tier-to")
			n.mustChangeNothing()
			if n.bucket.size() > 0 {
				t.Error("it has written a claim")
			}
			mount()
			n.awaitHolds("new", span(0, 10))
			if kept := n.erase(); kept != "" || len(n.files("t")) > 0 {
				t.Errorf("%v: %s", n.files("t"), kept)
			}

			n.bucket.unmount()
			n.awaitState("new", tier.StatePaused)
			done, err := n.Tiers().Resume(n.call(), "*")
			if err != nil || done.Topics != 1 || !strings.Contains(done.Warning, "former") {
				t.Fatal(done, err)
			}
			n.produce("new", 0, 10)
			n.awaitHolds("new", span(10, 20))
		})
	}
}

func TestAStoreThatChangesDuringTheWorkCountsForNothing(t *testing.T) {
	for verb, begin := range map[string]func(*node){
		"ask":    func(n *node) { n.limit("t", evictAll) },
		"delete": func(n *node) { n.deleteBefore("t", 0, 10) },
	} {
		t.Run(verb, func(t *testing.T) {
			n := start(t, "--tier-keep-deleted=0").withFiles(1)
			n.bucket.intercept(func(_ context.Context, is, _ string, do func() error) error {
				if is == verb {
					n.bucket.unmount()
				}
				return do()
			})
			begin(n)
			n.awaitPaused("--tier-to")
			n.Pass(time.Minute)
			if st := n.status("t"); st.Evicted || st.Files != 1 {
				t.Errorf("%+v", st)
			}
		})
	}
}

func TestTheResumeAfterARestoreDoesNotAdoptAnotherStore(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir).evicted(1)
	testkit.Must(t, original.Stop())
	mount := original.bucket.unmount()
	n := restoredFrom(original, backup.Target{}).started()
	if _, err := n.Tiers().Resume(n.call(), "*"); !errors.Is(err, problem.TierConflict) || n.bucket.size() > 0 {
		t.Fatal(err)
	}
	n.awaitPaused("--tier-to")
	mount()
	n.resume("*")
	n.mustGoOn(10)
}

func TestAServerThatTakesOverABackupPausesWithAnotherStore(t *testing.T) {
	original := forked(t)
	n := newNode(t, newBucket(), append(withBackup, "--backup-every=100ms")...)
	n.SetBackupDisk(original.BackupDisk())
	n.started().awaitPaused("--tier-to")
	n.mustChangeNothing()
}

// withoutClaims leaves a stopped node and its store as 0.8.0 would have.
func (n *node) withoutClaims() *node {
	n.bucket.interceptClaims(frozen)
	remove := func(*engine.Definition) (*engine.Definition, error) { return nil, nil }
	_, _, err := n.call().Define(broker.SiteKind, broker.TierOwnerName, remove)
	testkit.Must(n.t, errors.Join(err, n.Stop()))
	files := n.bucket.snapshot()
	n.bucket.locked(func() { n.bucket.objects, n.bucket.claimHook = files, nil })
	return n
}

func TestAStoreWithoutClaimsIsAdoptedOnlyByItsOwner(t *testing.T) {
	original := start(t).evicted(1).withoutClaims()
	behind := snapshotOf(original)
	mount := original.bucket.unmount()
	original.started().awaitPaused("--tier-to")
	mount()
	original.mustGoOn(10)
	original.withoutClaims()
	behind.started().awaitPaused("newer files")
	original.started().mustGoOn(20)
	behind.awaitPaused("has been replaced")
}

func TestTwoLogsShareAStore(t *testing.T) {
	one := start(t).evicted(1)
	other := newNode(t, one.bucket).started().evicted(1)
	other.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	if kept, pruned := other.erase(), other.prune("*"); kept != "" || pruned != nil {
		t.Error(kept, pruned)
	}
	one.mustGoOn(10)
	one.mustHold("t", span(0, 20))
}

func TestAClaimWhoseAnswerIsLostPausesNothing(t *testing.T) {
	testkit.Slow(t)
	n := start(t).evicted(1)
	n.bucket.interceptClaims(func(_ context.Context, verb, _ string, do func() error) error {
		if verb != "put claim" {
			return do()
		}
		_ = do()
		return objstore.ErrUnavailable
	})
	for range 20 { // more than the log remembers
		puts := n.bucket.count("put claim")
		n.restart()
		testkit.Eventually(t, "it writes a claim", func() bool { return n.bucket.count("put claim") > puts })
	}
	n.bucket.interceptClaims(nil)
	n.mustGoOn(10)
}

func TestAStoreThatRefusesClaimsDoesNotFillTheLog(t *testing.T) {
	n := start(t).evicted(1)
	n.bucket.interceptClaims(failing("put claim", errors.New("access denied")))
	n.restart()
	n.produce("t", 0, 10)
	n.awaitState("t", tier.StateFailing)
	applied, puts := n.Broker().Applied(), n.bucket.count("put claim")
	testkit.Eventually(t, "it tries again", func() bool { return n.bucket.count("put claim") >= puts+3 })
	if more := n.Broker().Applied() - applied; more > 0 {
		t.Errorf("the log has %d more entries", more)
	}
}

func TestAnIdleOwnerMakesOneReadForEachLook(t *testing.T) {
	n := start(t).withFiles(1)
	n.Pass(10 * time.Minute)
	n.awaitClaim(2)
	testkit.Eventually(t, "the first is deleted", func() bool { return n.bucket.count("delete claim") == 1 })
	n.HoldBackground()
	others := func() int { return n.bucket.count("put claim") + n.bucket.count("list claim") }
	before := others()
	for range 20 {
		reads := n.bucket.count("get claim")
		n.Pass(5 * time.Second)
		testkit.Eventually(t, "it looks", func() bool { return n.bucket.count("get claim") > reads })
	}
	if more := others() - before; more > 0 {
		t.Errorf("%d other requests", more)
	}
}

func TestAClaimThatLandsInAnotherStoreDoesNotAdoptIt(t *testing.T) {
	n := start(t).evicted(1)
	mounts := make(chan func(), 1)
	n.bucket.interceptClaims(func(_ context.Context, verb, _ string, do func() error) error {
		if verb == "put claim" {
			n.bucket.interceptClaims(nil)
			mounts <- n.bucket.unmount()
		}
		return do()
	})
	n.restart()
	mount := <-mounts
	n.produce("t", 0, 10)
	n.await("t", "it is paused, or uploads", func(st tier.Status) bool {
		return st.State == tier.StatePaused || st.LagMessages == 0
	})
	if files := n.files("t"); len(files) > 0 {
		t.Fatalf("the other store has %v", files)
	}
	n.restart()
	n.awaitPaused("--tier-to")
	mount()
	n.mustGoOn(20)
}

func TestALostAnswerAfterARebootIsNoDispute(t *testing.T) {
	n := copyOf(start(t).evicted(1))
	var puts atomic.Int32
	n.bucket.interceptClaims(func(_ context.Context, verb, _ string, do func() error) error {
		if verb == "put claim" && puts.Add(1) == 2 { // the held claim that follows the request
			_ = do()
			return objstore.ErrUnavailable
		}
		return do()
	})
	n.started().mustGoOn(10)
}

func TestTwoSnapshotsDoNotPauseTheirRunningOriginal(t *testing.T) {
	original := start(t).evicted(1)
	copies := []*node{snapshotOf(original), snapshotOf(original)}
	for _, n := range append(copies, original) {
		n.HoldBackground()
	}
	copies[0].started().awaitClaim(2)
	lists := original.bucket.count("list claim")
	copies[1].started()
	testkit.Eventually(t, "the second looks", func() bool { return original.bucket.count("list claim") > lists })
	for _, n := range copies {
		n.Pass(5 * time.Second)
	}
	original.Pass(5 * time.Second)
	original.awaitClaim(3)
	for _, n := range copies {
		n.Pass(5 * time.Second)
		n.awaitPaused("is a copy")
	}
	if st := original.status("t"); st.State != tier.StateRunning {
		t.Errorf("%+v", st)
	}
}

func TestTheRequestOfACopyThatHasEndedHoldsNobodyUpForGood(t *testing.T) {
	original := start(t).evicted(1)
	ended := copyOf(original)
	ended.HoldBackground()
	ended.started().awaitClaim(2)
	testkit.Must(t, ended.Kill())
	snapshotOf(original).started().mustGoOn(10)
}

// The original has not renewed its claim since, so only the files show it.
func TestASnapshotThatLacksFilesIsPaused(t *testing.T) {
	testkit.Slow(t)
	for name, begin := range map[string]func(*testing.T) *node{
		"of a plain log": func(t *testing.T) *node { return start(t).evicted(1) },
		"of a restored one": func(t *testing.T) *node {
			n := restoredFrom(forked(t), backup.Target{}).started()
			n.resume("*")
			n.limit("t", evictAll)
			n.awaitLocalOffset(10)
			return copyOf(n).started() // the undone files do not stop it from moving
		},
	} {
		t.Run(name, func(t *testing.T) {
			original := begin(t)
			original.mustGoOn(10)
			n := snapshotOf(original)
			original.mustGoOn(20)
			testkit.Must(t, original.Stop())
			n.started().awaitPaused("newer files")
			n.mustChangeNothing()
			original.started().mustGoOn(30)
		})
	}
}

func TestTheFormerOwnerBeginsNoDeletionAfterAResume(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir, "--tier-keep-deleted=0").evicted(4)
	testkit.Must(t, original.Stop())
	n := restoredFrom(original, backup.Target{}).started()
	g := original.started().gate("delete")
	original.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	<-g.arrivals
	n.resume("*")
	close(g.passes)
	testkit.Eventually(t, "it is paused", func() bool {
		return original.Tiers().Glance(original.Broker())[0].State == tier.StatePaused
	})
	testkit.Must(t, original.Stop())
	if deleted := n.bucket.count("delete"); deleted > 1 {
		t.Errorf("%d deletions", deleted)
	}
}

func TestASnapshotThatLacksAFolderIsPaused(t *testing.T) {
	original := start(t).evicted(1)
	n := snapshotOf(original)
	original.settle() // which tiers a new topic
	testkit.Must(t, original.Stop())
	n.started().awaitPaused("newer files")
}
