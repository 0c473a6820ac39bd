//go:build sim

package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/internal/health"
	"ayder/test/testkit"
)

// demandPause fails unless a node's cutTopic is paused, with a word in the reason.
func (t *tiering) demandPause(n *node, word string) {
	t.await(n.name+" is paused", func() error {
		var st tierStatus
		err := n.get("/broker/topics/"+cutTopic+"/tier", &st)
		if err == nil && (st.State != "paused" || !strings.Contains(st.Reason, word)) {
			return fmt.Errorf("its status is %+v", st)
		}
		return err
	})
}

// goOn demands that the main site evicts new messages, and then serves all from its files.
func (t *tiering) goOn() {
	t.write()
	t.awaitEviction()
	n := t.main.members[0]
	n.restart()
	t.demandAll(n)
}

// The original is idle, so the snapshot has all of its log.
func TestASnapshotRunsAsStaging(t *testing.T) {
	tiers := newEvictedWorld(t, 1)
	n := tiers.main.members[0]
	time.Sleep(2 * time.Minute)
	copied := tiers.startCopy(n.snapshot(), func(*node) {})
	tiers.demandPause(copied, "is a copy")
	tiers.demandAll(copied)
	testkit.Must(t, call(copied.direct(), "DELETE", "/broker/topics/"+cutTopic, "", nil))
	time.Sleep(2 * keepDeleted)
	tiers.misuse(copied, time.Minute)
	tiers.goOn()
}

// The copy has the store by then, as a directory that has moved must. The original stops it again.
func TestAnOriginalMissesTheRequestOfItsCopy(t *testing.T) {
	tiers := newEvictedWorld(t, 1)
	n := tiers.main.members[0]
	n.hold(false)
	tiers.troubleFor(time.Minute)
	copied := tiers.startCopy(n.snapshot(), func(*node) {})
	if !within(time.Minute, func() bool { return copied.held }) {
		t.Fatal("the copy has not got the store")
	}
	n.release()
	tiers.demandPause(n, "two servers")
	copied.release()
	tiers.demandPause(copied, "two servers")
	testkit.Must(t, tiers.resume(tiers.main.admin(), "*"))
	tiers.misuse(copied, time.Minute)
	tiers.goOn()
}

func TestARestoredCopyTakesOverFromARunningOwner(t *testing.T) {
	tiers := newEvictedWorld(t, 1)
	tiers.made["take-over"]++
	replaceRunningOwner(tiers.main.members[0], 30*time.Second)
	tiers.goOn()
}

// The new topic has no file by which the store could be told from another.
func TestAWrongStoreGetsNothing(t *testing.T) {
	tiers := newEvictedWorld(t, 1)
	s, n := tiers.main, tiers.main.members[0]
	tiers.made["wrong-bucket"]++
	tiers.create(scratchTopic, 1, "")
	s.do("PUT", "/broker/topics/"+scratchTopic+"/tier", `{"upload_ms":500,"local_ms":1000}`)
	for _, restart := range []bool{true, false} {
		for _, objects := range []map[string][]byte{nil, tiers.staleObjects()} {
			wrong := newBucket(ms)
			maps.Copy(wrong.objects, objects)
			before := wrong.names()
			tiers.swapBuckets(s.members, wrong, restart)
			tiers.await("a batch", func() error { return tiers.produce(s.admin(), scratchTopic) })
			tiers.demandPause(n, "--tier-to")
			time.Sleep(time.Minute)
			if n.hasEvictedAll(scratchTopic) || tiers.eraseAtLeader() || !slices.Equal(wrong.names(), before) {
				t.Errorf("it has evicted or erased, or the wrong store has changed to %v", wrong.names())
			}
			tiers.swapBuckets(s.members, nil, restart)
			tiers.awaitProblem(health.TierPaused, false)
			tiers.goOn()
		}
	}
	tiers.awaitRest()
}

// A restore forgets the topic, and with it its folder.
func TestAnErasureLeavesNoOldVersionAndNoForgottenFolder(t *testing.T) {
	tiers := newTieredWorld(t, 1)
	s, n := tiers.main, tiers.main.members[0]
	tiers.bucket.versioned = true
	tiers.made["restore-copy"]++
	s.settle()
	disk, index := n.backUp()
	tiers.create(scratchTopic, 1, "")
	s.do("PUT", "/broker/topics/"+scratchTopic+"/tier", `{"upload_ms":500}`)
	testkit.Must(t, tiers.produce(s.admin(), scratchTopic))
	tiers.awaitRest()
	s.takeDownAll()
	s.rebuildFrom(disk, index)
	tiers.await("the resume", func() error { return tiers.resume(s.admin(), "*") })
	testkit.Must(t, tiers.raiseFloor(s.admin(), cutTopic, 0, 1))
	s.awaitReady()
	if tiers.eraseAtLeader() {
		t.Error("the erasure is complete before the prune")
	}
	testkit.Must(t, tiers.prune(s.admin(), "*"))
	isOfFile := func(v oldVersion) bool { return !isClaim(v.Name) }
	if !slices.ContainsFunc(tiers.bucket.old, isOfFile) {
		t.Error("the prune has left no old version")
	}
	if !tiers.eraseAtLeader() || slices.ContainsFunc(tiers.bucket.old, isOfFile) {
		t.Errorf("the erasure is not complete, or has left some of %d versions", len(tiers.bucket.old))
	}
	tiers.awaitRest()
}

func TestAnEvictionOvertakesARead(t *testing.T) {
	w := newWorld(t, setup{nodes: 1, tiered: true, tiny: true, small: true, disk: aoftest.Speed{Latency: ms}})
	w.tiers.create(overtakenTopic, 1, "")
	testkit.Must(t, w.tiers.overtakeRead())
}

// Its disk hangs, so it has handed over before its term can end. The successor's claim is no copy's.
func TestADeposedLeaderDoesNotTakeItselfForACopy(t *testing.T) {
	tiers := newTieredWorld(t, 3)
	first := tiers.main.members[0]
	first.hold(false)
	blackout(first, ms) // so that the next leader has not seen the first one, and requests the store
	<-tiers.claimants
	first.release()
	tiers.await("the first node", first.ready)
	hangDisk(first, 10*time.Second)
	first.takeLead()
	time.Sleep(time.Minute)
	tiers.write()
	tiers.awaitRest()
}
