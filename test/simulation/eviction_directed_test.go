//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/client"
	"ayder/internal/health"
	"ayder/internal/record"
	"ayder/test/testkit"
	"ayder/tier/parquetfile"
)

// newEvictedWorld is newTieredWorld with three files, whose messages are evicted. Later ones are after a second.
func newEvictedWorld(t *testing.T, nodes int) *tiering {
	lookForLostFilesSoon()
	tiers := newTieredWorld(t, nodes)
	tiers.keepLocal(time.Second)
	for range 2 {
		tiers.write()
		tiers.awaitEviction()
	}
	return tiers
}

func (t *tiering) keepLocal(d time.Duration) {
	rule := fmt.Sprintf(`{"upload_ms":500,"local_ms":%d}`, d.Milliseconds())
	t.main.do("PUT", "/broker/topics/"+cutTopic+"/tier", rule)
}

func (t *tiering) awaitEviction() {
	t.await("the eviction", func() error {
		for _, n := range t.main.members {
			if !n.serving() || !n.hasEvictedAll(cutTopic) {
				return fmt.Errorf("%s has not evicted all", n.name)
			}
		}
		return t.checkEvicted()
	})
}

// restart empties the node's cache of files.
func (n *node) restart() {
	n.crash(false, 0)
	time.Sleep(ms)
	n.w.await(n.name+" is ready", n.ready)
}

// readFromStart returns the offset up to which a node serves cutTopic without a hole, and the error there, if any.
func (t *tiering) readFromStart(n *node) (next uint64, _ error) {
	for {
		at := client.Position{Offset: next}
		page, err := n.view().page(cutTopic, at, 3)
		if err != nil || (len(page.Messages) == 0 && page.Next == next && page.Resets == nil) {
			return next, err
		}
		t.must(n.name, t.ledgers[cutTopic].checkPage(at, page))
		next = page.Next
	}
}

func (t *tiering) demandAll(n *node) {
	if next, err := t.readFromStart(n); err != nil || int(next) != len(t.ledgers[cutTopic].attempts) {
		t.found("%s serves %d of %d messages: %v", n.name, next, len(t.ledgers[cutTopic].attempts), err)
	}
}

func firstOffset(f *tierFile) (first uint64) {
	first = ^first
	for at := range f.rows {
		first = min(first, at.Offset)
	}
	return first
}

// forge replaces a file by one with right checksums, in which the messages are a millisecond older.
func (t *tiering) forge(f *tierFile) {
	w := parquetfile.NewWriter(f.name, parquetfile.Limits{GroupBytes: 1 << 20})
	_, err := parquetfile.Read(f.name, f.data, 1, func(s record.Section) (err error) {
		records := s.Records()
		for r, offset := (record.Record{}), s.Base; err == nil && records.Read(&r); offset++ {
			r.TimeMs--
			err = w.Add(s.Stream.Partition, offset, s.FrameMs, &r)
		}
		return err
	})
	data, errClose := w.Close()
	t.must("the forgery", errors.Join(err, errClose))
	f.harmed, t.bucket.objects[f.name] = true, data
}

func TestAHarmedFileIsReplacedBeforeItsEviction(t *testing.T) {
	tiers := newTieredWorld(t, 1)
	tiers.made["harmed-bucket"]++
	for range 3 {
		tiers.write()
		tiers.awaitRest()
	}
	for i, harm := range []func(*tierFile){tiers.remove, tiers.damage, tiers.forge} {
		harm(tiers.stored()[i])
	}
	tiers.keepLocal(time.Second)
	tiers.awaitEviction()
	tiers.demandAll(tiers.main.members[0])
}

func TestNothingIsEvictedWhileTheBucketLies(t *testing.T) {
	tiers := newEvictedWorld(t, 1)
	n := tiers.main.members[0]
	tiers.made["lying-bucket"]++
	tiers.bucket.liesOneIn = 1
	tiers.write()
	tiers.awaitProblem(health.TierEvictionHeld, true)
	if n.hasEvictedAll(cutTopic) {
		t.Error("all is evicted")
	}
	tiers.bucket.liesOneIn = 0
	tiers.awaitEviction()
	tiers.awaitProblem(health.TierEvictionHeld, false)
	tiers.demandAll(n)
}

// Nobody reads the file before it is reported: the listing or the scrub must find it.
func TestReadersStopAtALostFile(t *testing.T) {
	listEvery = time.Minute
	tiers := newEvictedWorld(t, 1)
	n := tiers.main.members[0]
	tiers.made["harmed-bucket"]++
	for _, harm := range []func(*tierFile){tiers.remove, tiers.damage} {
		f := tiers.stored()[1]
		harm(f)
		n.restart()
		tiers.awaitProblem(health.TierDamage, true)
		st := tiers.status()
		if len(st.MissingShown) != 1 || !strings.HasSuffix(f.name, st.MissingShown[0].Name) {
			t.Fatalf("%s is lost, and the status is %+v", f.name, st)
		}
		next, err := tiers.readFromStart(n)
		named := errors.Is(err, errDamaged) && strings.Contains(err.Error(), st.MissingShown[0].Name)
		if !named || next > firstOffset(f) || next+3 <= firstOffset(f) {
			t.Errorf("%s has %s, and a reader stops at offset %d: %v", f.name, spansOf(f.rows), next, err)
		}
		tiers.putBack(st)
		time.Sleep(2 * time.Second)
		tiers.demandAll(n)
		tiers.awaitProblem(health.TierDamage, false)
	}
}

func TestNoLocalReadWaitsForTheBucket(t *testing.T) {
	const roundTrip, remoteReaders = 2 * ms, 40
	tiers := newEvictedWorld(t, 1)
	n := tiers.main.members[0]
	tiers.keepLocal(0)
	local := client.Position{Offset: tiers.write() - 1}
	n.restart() // so that the local message is read from the disk
	tiers.bucket.frozenUntil = time.Now().Add(30 * time.Second)
	var remote sync.WaitGroup
	for range remoteReaders {
		remote.Go(func() {
			began := time.Now()
			if _, err := tiers.readFromStart(n); !isUnavailable(err) || time.Since(began) > 10*time.Second {
				t.Errorf("a remote read has ended after %v: %v", time.Since(began), err)
			}
		})
	}
	for range 20 {
		time.Sleep(time.Second / 2)
		began := time.Now()
		page, err := n.view().page(cutTopic, local, 1)
		if took := time.Since(began); err != nil || len(page.Messages) != 1 || took > 3*roundTrip {
			t.Fatalf("a local read has taken %v: %v", took, err)
		}
	}
	remote.Wait()
	time.Sleep(time.Until(tiers.bucket.frozenUntil) + time.Second)
	tiers.demandAll(n)
}

// The disk is full of what cannot be uploaded. Nobody makes room, and nothing is deleted.
func TestEvictionEmptiesAFullDisk(t *testing.T) {
	w := newWorld(t, setup{nodes: 1, tiered: true, tiny: true, small: true, disk: aoftest.Speed{Latency: ms}})
	tiers, n := w.tiers, w.main.members[0]
	tiers.create(cutTopic, 1, "")
	tiers.keepLocal(time.Hour)
	l := tiers.ledgers[cutTopic]
	produce := func() error {
		a := l.nextOfSize(100_000)
		at, err := n.direct().Produce(ctx, cutTopic, a.forClient())
		l.record(a, &at, err)
		if err != nil {
			delete(l.attempts, a.message)
		}
		return err
	}
	tiers.bucket.manner = fails
	n.disk.SetSpace(2 << 20)
	for produce() == nil {
	}
	tiers.awaitProblem(health.DiskFull, true)
	time.Sleep(time.Minute)
	if err := produce(); err == nil {
		t.Fatal("the disk has room, though the bucket is down")
	}
	tiers.bucket.manner = serves
	w.await("a write", produce)
	tiers.awaitProblem(health.DiskFull, false)
	tiers.demandAll(n)
}

// A directory that the nodes do not share must never become the only copy.
func TestALeaderWithItsOwnBucketEvictsNothing(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, tiered: true, roundTrip: 2 * ms})
	tiers, n := w.tiers, w.main.members[0]
	tiers.made["wrong-bucket"]++
	tiers.adoptsAny = true
	n.ownBucket = newBucket(ms)
	n.restart()
	n.demandLead(w.main.members[1])
	tiers.create(cutTopic, 1, "")
	tiers.keepLocal(time.Second)
	tiers.write()
	tiers.awaitProblem(health.TierEvictionHeld, true)
	tiers.awaitProblem(health.TierUnreachable, true)
	time.Sleep(time.Minute)
	tiers.checkFloors()
	if len(n.ownBucket.objects) == 0 {
		t.Error("the leader has uploaded nothing")
	}
	for _, m := range w.main.members {
		tiers.demandAll(m)
	}
}

// A node without the store, or with another, says that it cannot read. As the leader, it evicts nothing more.
func TestANodeLacksTheEvictedFiles(t *testing.T) {
	tiers := newEvictedWorld(t, 3)
	s, n := tiers.main, tiers.main.members[0]
	tiers.made["wrong-bucket"]++
	for _, other := range []*bucket{nil, newBucket(ms)} {
		n.lacksBucket, n.ownBucket = other == nil, other
		n.restart()
		n.demandLead(s.members[1])
		tiers.write()
		if other != nil { // An operator who has not read why it is paused.
			tiers.awaitProblem(health.TierPaused, true)
			tiers.adoptsAny = true
			testkit.Must(t, tiers.resume(s.admin(), cutTopic))
		}
		time.Sleep(30 * time.Second)
		next, err := tiers.readFromStart(n)
		if next > 0 || err == nil || (other == nil && !isUnavailable(err)) || n.hasEvictedAll(cutTopic) {
			t.Errorf("with the store %v, it serves %d messages, or has evicted: %v", other != nil, next, err)
		}
		tiers.demandAll(s.members[1])
	}
	n.ownBucket = nil
	n.restart()
	tiers.awaitProblem(health.TierPaused, true) // Now this store is the other one.
	tiers.await("the resume", func() error { return tiers.resume(s.admin(), cutTopic) })
	tiers.awaitEviction()
	tiers.demandAll(n)
}

// The log has let go of the messages, so the file must be rewritten from itself. The bucket spoils the first attempt.
func TestAnErasureRewritesAnEvictedFile(t *testing.T) {
	tiers := newEvictedWorld(t, 1)
	s, n := tiers.main, tiers.main.members[0]
	s.fillSegments(2)
	s.reclaim()
	testkit.Must(t, tiers.raiseFloor(s.admin(), cutTopic, 0, 1))
	tiers.bucket.liesOneIn = 1
	go func() {
		<-tiers.uploads
		time.Sleep(tiers.bucket.latency + ms)
		tiers.bucket.liesOneIn = 0
	}()
	puts := tiers.bucket.puts
	if !tiers.eraseAtLeader() || tiers.bucket.puts != puts+2 {
		t.Fatalf("the erasure has made %d Puts: %+v", tiers.bucket.puts-puts, tiers.status())
	}
	n.restart()
	tiers.awaitEviction()
	tiers.awaitRest()
}

func TestARepairLosesEntriesOfEvictedFiles(t *testing.T) {
	if gaps := repairEvicted(t, func(n *node) string { return n.oldSegments()[1] }); gaps == 0 {
		t.Error("no offset is lost")
	}
}

// The newest evictions are lost too, and the checkpoint knows more than the log.
func TestARepairCutsEvictionsOff(t *testing.T) { repairEvicted(t, (*node).newestSegment) }

// repairEvicted loses a segment. Each offset must then be served, or in a gap that the repair has named, and the files
// of those must outlast a prune. It returns the number of gaps.
func repairEvicted(t *testing.T, choose func(*node) (segment string)) (gaps int) {
	tiers := newEvictedWorld(t, 1)
	s, n := tiers.main, tiers.main.members[0]
	for range 3 {
		s.fill(keptBallast, 1)
		tiers.write()
		tiers.awaitEviction()
	}
	s.do("POST", "/admin/compact", "")
	time.Sleep(10 * time.Second)
	n.hold(false)
	files, said := tiers.stored(), n.repairWithout(choose(n))
	next := tiers.write()
	tiers.awaitProblem(health.TierPaused, true)
	time.Sleep(time.Minute)
	if n.hasEvictedAll(cutTopic) {
		t.Error("it has evicted while it was paused")
	}
	testkit.Must(t, tiers.resume(s.admin(), cutTopic))
	tiers.awaitEviction()
	testkit.Must(t, tiers.prune(s.admin(), cutTopic))

	served := map[uint64]bool{}
	testkit.Must(t, n.view().eachAcrossGaps(next, func(offset uint64) { served[offset] = true }))
	for first := uint64(0); first < next; first++ {
		end := first
		for end < next && !served[end] {
			end++
		}
		if end > first {
			gaps++
			if !strings.Contains(said, fmt.Sprintf("offsets %d to %d", first, end-1)) {
				t.Errorf("offsets %d to %d are not served, and the repair has not named them", first, end-1)
			}
		}
		first = end
	}
	for _, f := range files {
		if at := firstOffset(f); at < next && !served[at] && tiers.present(f.name) == nil {
			t.Errorf("%s is deleted, though it alone had offset %d", f.name, at)
		}
	}
	return gaps
}

// repairWithout deletes a segment of a single server that is down, and starts it after ayder repair --cut. It returns
// what that has said.
func (n *node) repairWithout(segment string) string {
	s := n.site
	s.made["lost-file"]++
	if segment == n.newestSegment() {
		first, err := strconv.ParseUint(strings.TrimSuffix(path.Base(segment), ".aof"), 10, 64)
		s.must("the segment's name", err)
		s.fork(first-1, false)
	}
	n.disk.Delete(segment)
	n.disk.Delete(strings.TrimSuffix(segment, ".aof") + ".idx")
	var said strings.Builder
	n.command = func(files aof.FS) error {
		_, err := backup.Repair{FS: files, Cut: true, Apply: true}.Run(dataDir, io.MultiWriter(&said, os.Stdout))
		return err
	}
	s.tiers.seal("*", true)
	s.startAll()
	return said.String()
}

// eachAcrossGaps visits the offsets of cutTopic that are served.
func (v view) eachAcrossGaps(next uint64, visit func(offset uint64)) error {
	for at := (client.Position{}); at.Offset < next; {
		page, err := v.page(cutTopic, at, 5)
		if err != nil || page.Next <= at.Offset {
			return errors.Join(err, fmt.Errorf("the page at %v ends at offset %d", at, page.Next))
		}
		for _, got := range page.Messages {
			a := v.tiers.ledgers[cutTopic].attempts[v.identifyLabelled(got.ValueB64, got.Headers)]
			if a.at.Offset != got.Offset {
				return fmt.Errorf("offset %d has %v, which was acknowledged at %v", got.Offset, a, *a.at)
			}
			visit(got.Offset)
		}
		at.Offset = page.Next
	}
	return nil
}
