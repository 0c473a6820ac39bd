package tier_test

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/tier"
)

// newestClaim returns the kind and the name of the store's newest claim.
func (b *bucket) newestClaim() (kind, name string) {
	b.locked(func() {
		for n := range b.objects {
			if strings.HasPrefix(n, claims) {
				name = max(name, n)
			}
		}
		var c struct{ Kind string }
		_ = json.Unmarshal(b.objects[name], &c)
		kind = c.Kind
	})
	return kind, name
}

// passes lets time pass in steps of a look.
func (n *node) passes(looks int) {
	for range looks {
		n.Pass(5 * time.Second)
		time.Sleep(30 * time.Millisecond)
	}
}

func TestHuntALostAnswerAfterARebootIsNoDispute(t *testing.T) {
	n := copyOf(start(t).evicted(1)) // as after a reboot; no other server runs
	var puts atomic.Int32
	n.bucket.interceptClaims(func(_ context.Context, verb, _ string, do func() error) error {
		if verb == "put claim" && puts.Add(1) == 2 { // the held claim that follows the request
			_ = do()
			return objstore.ErrUnavailable
		}
		return do()
	})
	n.started().passes(20)
	if st := n.status("t"); st.State == tier.StatePaused {
		t.Errorf("the only server is paused: %s", st.Reason)
	}
}

func TestHuntTwoSnapshotsDoNotPauseTheirRunningOriginal(t *testing.T) {
	original := start(t).evicted(1)
	one, two := snapshotOf(original), snapshotOf(original)
	looked := make(chan struct{}) // the original's next look comes up to 5 s later
	_, held := original.bucket.newestClaim()
	original.bucket.interceptClaims(func(ctx context.Context, verb, name string, do func() error) error {
		if kind, _ := original.bucket.newestClaim(); verb == "get claim" && name == held && kind != "held" {
			select {
			case <-looked:
			case <-ctx.Done():
			}
		}
		return do()
	})
	one.HoldBackground()
	two.HoldBackground()
	one.started().awaitClaim(2)
	two.started().awaitClaim(3)
	one.produce("t", 0, 1) // an upload is due, so it looks at the claims
	one.Pass(2 * time.Second)
	testkit.Within(2*time.Second, func() bool { kind, _ := original.bucket.newestClaim(); return kind == "dispute" })
	close(looked)
	original.passes(10)
	if st := original.status("t"); st.State == tier.StatePaused {
		t.Errorf("the original is paused: %s", st.Reason)
	}
}

func TestHuntASnapshotThatLacksEvictedFilesIsPaused(t *testing.T) {
	original := start(t).evicted(1)
	n := snapshotOf(original)
	original.mustGoOn(10)
	original.mustGoOn(20)
	testkit.Must(t, original.Stop())
	n.started().passes(6)
	st := n.status("t")
	if st.State == tier.StatePaused {
		return
	}
	t.Errorf("a copy that lacks %d files is %s", st.UnknownFiles, st.State)
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	n.erase()
	t.Logf("of 3 evicted files of the original, these are left: %v", n.files("t"))
}

func TestHuntAHeldEvictionDoesNotDownloadItsFileForEver(t *testing.T) {
	n := start(t).withFiles(1)
	n.bucket.locked(func() { n.bucket.expiry = &objstore.Expiry{At: n.Now().Add(30 * day), Rule: "clean"} })
	n.limit("t", evictAll)
	n.awaitHeld("clean")
	before := n.bucket.count("get")
	n.passes(120)
	if more := n.bucket.count("get") - before; more > 2 {
		t.Errorf("the file was downloaded %d more times in ten minutes", more)
	}
}

func TestHuntTheFormerOwnerDeletesNothingAfterAResume(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir, "--tier-keep-deleted=0").evicted(8)
	testkit.Must(t, original.Stop())
	n := restoredFrom(original, backup.Target{}).started()
	original.started().mustGoOn(80)
	original.HoldBackground()
	var once sync.Once
	began, resumed := make(chan struct{}), make(chan struct{})
	original.bucket.intercept(func(_ context.Context, verb, _ string, do func() error) error {
		if verb == "delete" {
			once.Do(func() { close(began); <-resumed })
		}
		return do()
	})
	original.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	testkit.Within(5*time.Second, func() bool {
		original.Pass(time.Second / 10)
		return original.bucket.count("delete") > 0
	})
	<-began
	n.resume("*")
	close(resumed)
	time.Sleep(time.Second)
	if d := n.bucket.count("delete"); d > 1 {
		t.Errorf("%d deletions began after --resume had returned; %d files are left", d-1, len(n.files("t")))
	}
}

func TestHuntAResumeDoesNotSetOffAnOldErasure(t *testing.T) {
	original := start(t, "--backup-to="+servertest.BackupDir).evicted(2)
	testkit.Must(t, original.Stop())
	n := restoredFrom(original, backup.Target{}).started()
	t.Logf("the daily erasure: %q", n.erase())
	n.Pass(time.Hour)
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "") // its files must stay for 30 days
	n.resume("*")
	if testkit.Within(3*time.Second, func() bool { return len(n.files("t")) < 2 }) {
		t.Errorf("a topic that was deleted after the erasure has %d of 2 files left", len(n.files("t")))
	}
}

func TestHuntAnErasureCompletesBesideAnotherServersOldFolder(t *testing.T) {
	one := start(t).evicted(1)
	newNode(t, one.bucket).started().evicted(1)
	one.bucket.set("t/k3f9x2/day=2027-01-01/0000000000-abcdefgh.parquet", []byte("x")) // the other's, made by 0.8.0
	if kept := one.erase(); kept != "" {
		t.Errorf("nothing is deleted, yet: %s", kept)
	}
}

// A lifecycle rule has expired the old versions, as the guide advises, and has left the markers.
func TestHuntAFollowersErasureDoesNotWaitForEachMarker(t *testing.T) {
	c, n := startCluster(t, "AYDER_TIER_KEEP_DELETED_MS=0")
	n.withVersions().evicted(3)
	n.client.MustDo(t, "DELETE", "/broker/topics/t", "")
	testkit.Eventually(t, "it is forgotten", func() bool { return n.Tiers().Glance(n.Broker()) == nil })
	n.bucket.locked(func() {
		for v := range n.bucket.old {
			if !v.Marker {
				delete(n.bucket.old, v)
			}
		}
	})
	c.Lead(c.Nodes[1])
	leader := &node{c.Machine(c.Nodes[1]), t, n.bucket, c.Machine(c.Nodes[1]).Connect(t)}
	leader.create("plain", 1)
	leader.produce("plain", 0, 1)
	time.Sleep(time.Second)
	s := c.Machine(c.Nodes[2])
	follower := &node{s, t, n.bucket, s.Connect(t)}
	began := time.Now()
	left, err := follower.Tiers().Erase(t.Context(), follower.Broker(), nil, tier.Erasure{})
	if took := time.Since(began); took > 25*time.Second {
		t.Errorf("it took %v for 3 markers: %v %v", took.Round(time.Second), left, err)
	}
}

func TestHuntAnErasureIsNotCompleteOverUnknownFilesAfterARestart(t *testing.T) {
	original := forked(t)
	n := restoredFrom(original, backup.Target{}).started()
	n.resume("*")
	n.await("t", "unknown files", func(st tier.Status) bool { return st.UnknownFiles == 2 })
	before := n.erase()
	n.restart()
	if kept := n.erase(); kept == "" && before != "" {
		t.Errorf("complete with %v; before the restart: %s", n.files("t"), before)
	}
}

func TestHuntAnErasureNamesTheOldVersionsOfItsOwnOldFolderInASharedStore(t *testing.T) {
	n := start(t).withVersions().evicted(1)
	name := "gone/k3f9x2/day=2027-01-01/0000000000-abcdefgh.parquet" // of a topic that it had with 0.8.0
	n.bucket.set(name, []byte("x"))
	testkit.Must(t, n.bucket.Delete(t.Context(), name))
	alone := n.erase()
	newNode(t, n.bucket).started().evicted(1)
	if kept := n.erase(); kept == "" {
		t.Errorf("complete with %v; before the store was shared: %s", n.oldFiles(), alone)
	}
}
