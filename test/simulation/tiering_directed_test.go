//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/internal/health"
	"ayder/test/testkit"
)

// newTieredWorld has one tiered topic, cutTopic, whose messages are uploaded after a second. It has a first file.
func newTieredWorld(t *testing.T, nodes int) *tiering {
	w := newWorld(t, setup{nodes: nodes, tiered: true, roundTrip: 2 * ms, disk: aoftest.Speed{Latency: ms}})
	w.tiers.create(cutTopic, 1, "")
	w.main.do("PUT", "/broker/topics/"+cutTopic+"/tier", `{"upload_ms":1000}`)
	w.tiers.write()
	w.tiers.awaitRest()
	return w.tiers
}

// write stores a few batches in cutTopic, and returns the offset that follows them.
func (t *tiering) write() (next uint64) {
	for range 3 {
		t.await("a batch", func() error { return t.produce(t.main.admin(), cutTopic) })
	}
	described, err := t.main.admin().DescribeTopic(ctx, cutTopic)
	t.must("the topic", err)
	return described.Ranges[0].Next
}

// awaitRest waits until the bucket has all that is retained, and nothing else.
func (t *tiering) awaitRest() { t.await("the bucket", t.checkEnd) }

func (t *tiering) status() (st tierStatus) {
	target := "/broker/topics/" + cutTopic + "/tier"
	t.await("the status", func() error { return call(t.main.admin(), "GET", target, "", &st) })
	return st
}

// awaitProblem waits until the cluster lists a kind of problem, or no longer does.
func (t *tiering) awaitProblem(kind health.Kind, listed bool) {
	t.await(fmt.Sprintf("%s is listed: %v", kind, listed), func() error {
		var list health.List
		if err := call(t.main.admin(), "GET", "/admin/problems", "", &list); err != nil {
			return err
		}
		if (list.Counts[kind] > 0) != listed {
			return fmt.Errorf("the problems are %+v", list.Problems)
		}
		return nil
	})
}

func (t *tiering) eraseAtLeader() (complete bool) {
	n := t.main.leader()
	erased := t.aboutToErase(n, eraseArchives)
	var answer erasure
	t.must("the erasure", call(n.direct(), "POST", "/admin/erase", eraseArchives, &answer))
	t.note("%s has erased: %+v", n.name, answer)
	erased(answer.Complete)
	return answer.Complete
}

// The power goes at every other millisecond from the write of the entry on: while that is replicated, while the file
// and its answer travel, and while the end is logged.
func TestTheLeaderDiesAtEachStepOfAnUpload(t *testing.T) {
	tiers := newTieredWorld(t, 3)
	type step struct{ sent, arrived, logged bool }
	seen := map[step]bool{}
	for wait := time.Duration(0); !seen[step{true, true, true}]; wait += 2 * ms {
		tiers.write() // A new leader lists the folder before its first upload.
		tiers.awaitRest()
		tiers.write()
		time.Sleep(100 * ms)
		leader := tiers.main.leader()
		puts, files := tiers.bucket.puts, len(tiers.stored())
		applied := leader.server.Broker().Applied()
		leader.awaitWrite(time.Minute)
		time.Sleep(wait)
		logged := leader.server.Broker().Applied() > applied+1
		seen[step{tiers.bucket.puts > puts, len(tiers.stored()) > files, logged}] = true
		leader.crash(true, lateBy)
		tiers.awaitRest()
		tiers.main.awaitReady()
		time.Sleep(10 * time.Second) // in which the lead returns to the preferred node
	}
	if len(seen) != 4 {
		t.Errorf("the leader has died at the steps %+v", seen)
	}
}

// The successor's file has fewer rows, because some are deleted meanwhile. The late one must not replace it.
func TestADeposedLeadersPutArrivesLate(t *testing.T) {
	tiers := newTieredWorld(t, 3)
	s, hold := tiers.main, make(chan struct{})
	tiers.bucket.holdPut = hold
	next := tiers.write()
	leader := <-tiers.uploads
	tiers.bucket.manner = fails
	leader.process.Freeze(20 * time.Second)
	time.Sleep(lateBy)
	tiers.await("the deletion", func() error { return tiers.raiseFloor(s.admin(), cutTopic, 0, next-1) })
	tiers.bucket.manner = serves
	if !within(time.Minute, func() bool { return tiers.status().Lag == 0 }) || !tiers.eraseAtLeader() {
		t.Fatalf("the successor has not uploaded, or erased: %+v", tiers.status())
	}
	close(hold)
	time.Sleep(time.Minute)
	tiers.awaitRest()
	if files := tiers.stored(); len(files) != 1 || len(files[0].rows) != 1 || tiers.status().Skipped == 0 {
		t.Errorf("there are %d files, the first with %s: %+v", len(files), spansOf(files[0].rows), tiers.status())
	}
}

// No store can refuse such a Put, so the file must be reported, and no erasure is complete until it is pruned.
func TestALatePutBringsAnErasedFileBack(t *testing.T) {
	listEvery = time.Minute
	tiers := newTieredWorld(t, 1)
	c, hold := tiers.main.admin(), make(chan struct{})
	tiers.bucket.holdPut = hold
	next := tiers.write()
	within(time.Minute, func() bool { return len(tiers.stored()) == 2 })
	tiers.write()
	testkit.Must(t, tiers.raiseFloor(c, cutTopic, 0, next))
	if !tiers.eraseAtLeader() {
		t.Fatal("the erasure is not complete")
	}
	close(hold)
	tiers.awaitProblem(health.TierUnknown, true)
	if tiers.eraseAtLeader() {
		t.Error("the erasure is complete, though the file is back")
	}
	testkit.Must(t, tiers.prune(c, cutTopic))
	tiers.awaitRest()
	tiers.awaitProblem(health.TierUnknown, false)
}

func TestNoWriteWaitsForTheBucket(t *testing.T) {
	const lone = 2*2*ms + ms
	tiers := newTieredWorld(t, 3)
	go func() {
		<-tiers.uploads
		tiers.bucket.frozenUntil = time.Now().Add(time.Minute)
	}()
	l, c := tiers.ledgers[cutTopic], tiers.main.leader().direct()
	for range 100 {
		a, began := l.next(), time.Now()
		at, err := c.Produce(ctx, cutTopic, a.forClient())
		l.record(a, &at, err)
		if took := time.Since(began); err != nil || took > 2*lone { // It may follow an upload's entry.
			t.Fatalf("a write has taken %v: %v", took, err)
		}
		time.Sleep(time.Second / 2)
	}
	if st := tiers.status(); st.Lag != 100 || tiers.bucket.underWay == 0 {
		t.Errorf("with %d requests under way, the status is %+v", tiers.bucket.underWay, st)
	}
	tiers.awaitRest()
}

// Retention wins in an outage. Afterwards the server gets well by itself, though its disk is full.
func TestTheDiskFillsWhileTheBucketIsDown(t *testing.T) {
	tiers := newTieredWorld(t, 1)
	s, n := tiers.main, tiers.main.members[0]
	tiers.bucket.manner = fails
	next := tiers.write()
	tiers.awaitProblem(health.TierFailing, true)
	tiers.write()
	testkit.Must(t, tiers.raiseFloor(s.admin(), cutTopic, 0, next))
	n.disk.SetSpace(0)
	for s.writeBallastTo("filler") == nil {
	}
	tiers.awaitProblem(health.DiskFull, true)
	tiers.bucket.manner = serves
	tiers.awaitRest()
	tiers.awaitProblem(health.TierFailing, false)
	tiers.awaitProblem(health.TierLoss, true)
	tiers.awaitProblem(health.DiskFull, true)
}

// A leader without the store uploads nothing, and one with another store does not spread the topic over both.
func TestALeaderLacksTheSharedBucket(t *testing.T) {
	tiers := newTieredWorld(t, 3)
	tiers.made["wrong-bucket"]++
	s, n := tiers.main, tiers.main.members[0]
	other := newBucket(ms)
	for _, kind := range []health.Kind{health.TierNoStore, health.TierPaused, ""} {
		n.lacksBucket, n.ownBucket = kind == health.TierNoStore, nil
		if kind == health.TierPaused {
			n.ownBucket = other
		}
		n.crash(false, 0)
		n.demandLead(s.members[1])
		tiers.write()
		if kind != "" {
			tiers.awaitProblem(kind, true)
			time.Sleep(time.Minute)
		}
	}
	tiers.awaitRest()
	if len(other.objects) > 0 {
		t.Errorf("the other store has %v", other.names())
	}
}

func TestAMissingFileIsUploadedAgain(t *testing.T) {
	listEvery = time.Minute
	tiers := newTieredWorld(t, 1)
	tiers.write()
	tiers.awaitRest()
	requests := tiers.bucket.requests
	tiers.made["harmed-bucket"]++
	tiers.remove(tiers.stored()[0])
	time.Sleep(listEvery / 2)
	if tiers.bucket.requests != requests {
		t.Errorf("an idle topic has made %d requests", tiers.bucket.requests-requests)
	}
	tiers.awaitRest()
}

func TestAWrongClockDeletesNoFileEarly(t *testing.T) {
	tiers := newTieredWorld(t, 1)
	next, n := tiers.write(), tiers.main.members[0]
	tiers.awaitRest()
	testkit.Must(t, tiers.raiseFloor(tiers.main.admin(), cutTopic, 0, next))
	time.Sleep(keepDeleted / 3)
	tiers.made["year-ahead"]++
	n.skew = 365 * 24 * time.Hour
	tiers.write()
	tiers.awaitRest()
}

// A segment is lost, with messages and the entries of their files. Those are the only copy, so even prune keeps them.
func TestARepairLosesEntriesOfTheManifest(t *testing.T) {
	tiers := newTieredWorld(t, 1)
	s, n := tiers.main, tiers.main.members[0]
	for range 3 {
		s.fill(keptBallast, 1)
		tiers.write()
		tiers.awaitRest()
	}
	s.do("POST", "/admin/compact", "")
	time.Sleep(10 * time.Second)
	n.hold(false)
	n.repairWithout(n.oldSegments()[1])
	files := len(tiers.stored())
	tiers.write()
	tiers.awaitProblem(health.TierPaused, true)
	time.Sleep(time.Minute)
	testkit.Must(t, tiers.resume(s.admin(), cutTopic))
	testkit.Must(t, tiers.prune(s.admin(), cutTopic))
	time.Sleep(time.Minute)
	if st := tiers.status(); len(tiers.stored()) != files+1 || st.Lag > 0 || st.State != "running" {
		t.Errorf("there were %d files, and are %d: %+v", files, len(tiers.stored()), st)
	}
}

// The file is there, but lacks messages that the restored topic has again.
func TestARestoreUndoesAnErasure(t *testing.T) {
	tiers := newTieredWorld(t, 1)
	s, disk := tiers.main, newDisk()
	index, err := copyLog(s.members[0], disk)
	testkit.Must(t, errors.Join(err, tiers.raiseFloor(s.admin(), cutTopic, 0, 1)))
	tiers.write()
	tiers.awaitRest()
	if !tiers.eraseAtLeader() {
		t.Fatal("the erasure is not complete")
	}
	s.takeDownAll()
	tiers.made["restore-copy"]++
	s.rebuild(index, func(first *node) { first.takeCopies(disk) }, func(files aof.FS) error {
		_, err := backup.Restore(files, copiesDir, dataDir, backup.Target{})
		return err
	})
	c, files := s.admin(), len(tiers.stored())
	tiers.write()
	tiers.awaitProblem(health.TierPaused, true)
	time.Sleep(time.Minute)
	testkit.Must(t, tiers.resume(c, cutTopic))
	tiers.awaitProblem(health.TierUnknown, true)
	time.Sleep(time.Minute)
	if len(tiers.stored()) <= files {
		t.Errorf("there were %d files, and are %d before anybody has pruned", files, len(tiers.stored()))
	}
	testkit.Must(t, tiers.prune(c, cutTopic))
	tiers.awaitRest()
	tiers.awaitProblem(health.TierPaused, false)
	tiers.awaitProblem(health.TierUnknown, false)
}
