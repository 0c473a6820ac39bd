//go:build sim

package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/broker"
	"ayder/client"
)

// What the manual promises of claims.
const (
	ownerNoticesIn = 6 * time.Second  // that it has lost the store, with a second for the answer
	requestMin     = 10 * time.Second // for which a leader in another place waits
	requestMax     = 15 * time.Second
)

// ownership is the model of who may change the bucket. That is the main site, and no copy of it.
type ownership struct {
	sealed    bool      // by a restore, until the operator resumes
	resumedAt time.Time // when the operator has last asked for that
	contested bool      // by a copy, while the original could not answer
	adoptsAny bool      // a directed test lets the main site have a store that is not shared

	copy        *node     // nil until the first
	copyBegan   time.Time // of the last
	isFormer    bool      // it has been the owner
	formerUntil time.Time // before which it may think that it still is

	stale map[string]map[string][]byte // by the name of a claim: the objects before that arrived
}

func isClaim(name string) bool { return strings.HasPrefix(name, "_owners") }

// mayChange judges the sender of a request that changes a file.
func (t *tiering) mayChange(n *node, name string) {
	switch {
	case n == t.copy && time.Now().Before(t.formerUntil):
	case n.site != t.main:
		t.found("%s changes %s, though it is a copy, or has been replaced", n.name, name)
	case t.sealed:
		t.found("%s changes %s, though it has been restored, and not resumed", n.name, name)
	case n.ownBucket != nil && !t.adoptsAny && !t.hasJustSwapped(n):
		t.found("%s changes %s in a wrong store", n.name, name)
	}
}

// hasJustSwapped allows for a fault that has held up the answer of the right store.
func (t *tiering) hasJustSwapped(n *node) bool {
	return !n.swappedAt.IsZero() && time.Since(latest(n.swappedAt, t.calmAt)) < ownerNoticesIn
}

// sendsClaim judges a claim, and returns what to call when that is stored.
//
// A copy that is up to date cannot be told from a directory that has moved. So it gets the store if its original is in
// trouble during its request. Nothing could be demanded after that, and so it is ended.
func (t *tiering) sendsClaim(n *node, name string, data []byte) (arrives func()) {
	var claim struct{ Kind string }
	t.must(name, json.Unmarshal(data, &claim))
	t.note("%s sends the claim %s: %s", n.name, name, data)
	isCopy, excused := n == t.copy && !t.isFormer, t.calmAt.After(t.copyBegan.Add(-requestMax-lateBy))
	switch {
	case n.site.port == otherPort || (t.sealed && n.site == t.main):
		t.found("%s claims the store, though it has been restored, and not resumed", n.name)
	case n.ownBucket != nil && !t.adoptsAny && !t.hasJustSwapped(n):
		t.found("%s claims a wrong store", n.name)
	case isCopy && claim.Kind != "request" && !excused:
		t.found("%s writes a claim of the kind %q, though its original has had no fault", n.name, claim.Kind)
	case isCopy && claim.Kind == "held" && time.Since(t.copyBegan) < requestMin:
		t.found("%s takes the store before its original can answer", n.name)
	}
	if n.site == t.main {
		select {
		case t.claimants <- n:
		default:
		}
	}
	return func() {
		t.note("the claim %s of %s arrives", name, n.name)
		t.stale[name] = maps.Clone(t.bucket.objects)
		t.contested = t.contested || (isCopy && excused)
		if isCopy && claim.Kind == "held" {
			n.hold(false)
		}
	}
}

// checkPause wants a cause. No crash or failover is one, nor a request that is late or lost.
func (t *tiering) checkPause(n *node, reason string) {
	switch {
	case n.site != t.main, t.sealed, t.had(forkFaults...):
	case isAboutAnotherStore(reason) && t.had("wrong-bucket"):
	case !isAboutAnotherStore(reason) && t.contested:
	default:
		t.found("%s pauses its tiering without a cause: %s", n.name, reason)
	}
}

func isAboutAnotherStore(reason string) bool { return strings.Contains(reason, "--tier-to") }

// usesWrongStore reports whether an operator would find a mistake in a node's --tier-to.
func (t *tiering) usesWrongStore() bool {
	return slices.ContainsFunc(t.main.members, func(n *node) bool { return n.ownBucket != nil })
}

// endLeaderInClaim has a new term begin, and takes the lead from whoever is about to store a claim.
func endLeaderInClaim(n *node, d time.Duration) {
	t := n.w.tiers
	if oneIn(2) {
		t.bucket.holdClaim = closedAfter(d + rand.N(2*requestMax))
	}
	if leader := t.main.leader(); leader != nil {
		leader.crash(oneIn(2), 0)
	}
	for range pick(1, 2) { // a request, and what follows it
		select {
		case n = <-t.claimants:
		case <-time.After(requestMax + lateBy):
		}
	}
	t.endLeadSoon(n, d, 4*t.bucket.latency)
}

// useWrongBucket gives one node or all an empty store, or an old copy of theirs, at a start or while they run.
func useWrongBucket(n *node, d time.Duration) {
	t := n.w.tiers
	t.awaitOwner()
	wrong, nodes := newBucket(t.bucket.latency), pick([]*node{n}, t.main.members)
	if oneIn(2) {
		maps.Copy(wrong.objects, t.staleObjects())
	}
	t.swapBuckets(nodes, wrong, oneIn(2))
	time.Sleep(d + pick(0, requestMax+localMax))
	t.swapBuckets(nodes, nil, oneIn(2))
}

func (t *tiering) swapBuckets(nodes []*node, to *bucket, restart bool) {
	for _, n := range nodes {
		t.note("%s gets a wrong bucket: %v; with a restart: %v", n.name, to != nil, restart)
		n.ownBucket, n.swappedAt = to, time.Now()
		if restart {
			n.swappedAt = time.Time{}
			n.crash(false, 0)
		}
	}
}

// awaitOwner returns when no topic is paused, and no resume can be on its way.
func (t *tiering) awaitOwner() {
	t.await("the main site owns the store", func() error {
		all, err := t.statuses(t.main.admin())
		isPaused := func(st tierStatus) bool { return st.State == "paused" }
		if slices.ContainsFunc(all, isPaused) || time.Since(t.resumedAt) < faultMax {
			return errors.New("it is paused, or has just been")
		}
		return err
	})
}

// staleObjects returns the bucket as it was before the last claim that the log knows. A later copy is as good as the
// store itself, and no server could tell the two apart.
func (t *tiering) staleObjects() map[string][]byte {
	var owner struct {
		ID     string
		Number uint64
	}
	if n := t.main.leader(); n != nil {
		if d := n.server.Broker().Engine().Definitions().Find(broker.SiteKind, broker.TierOwnerName); d != nil {
			t.must("the log's claim", json.Unmarshal(d.Body, &owner))
		}
	}
	return t.stale[fmt.Sprintf("_owners/%s-%010d.json", owner.ID, owner.Number)]
}

// startCopy serves a data directory beside the main site, with the same bucket.
func (t *tiering) startCopy(disk *aoftest.MemFS, prepare func(*node)) *node {
	s := &site{world: t.world, prefix: "copy", port: copyPort}
	n := s.newNode(0)
	s.founders = []*node{n}
	n.useDisk(disk)
	t.copy, t.copyBegan = n, time.Now()
	t.isFormer, t.formerUntil = false, time.Time{}
	prepare(n)
	n.start()
	return n
}

// startRestoredCopy is startCopy for a directory of ayder backup.
func (t *tiering) startRestoredCopy(from *aoftest.MemFS) *node {
	return t.startCopy(newDisk(), func(n *node) {
		n.takeCopies(from)
		n.command = func(files aof.FS) error {
			_, err := backup.Restore(files, copiesDir, dataDir, backup.Target{})
			return err
		}
	})
}

// runStaging misuses a copy. That of a cluster is a restored one, because a snapshot would have its nodes' addresses.
func runStaging(n *node, d time.Duration) {
	t := n.w.tiers
	t.awaitOwner()
	if !t.main.single() || oneIn(5) {
		disk, _ := n.backUp()
		t.misuse(t.startRestoredCopy(disk), d+keepDeleted)
		return
	}
	if oneIn(3) { // a cold one
		t.troubleFor(restartPause)
		n.takeDown()
	}
	disk := n.snapshot()
	n.release()
	time.Sleep(pick(0, 0, d, faultMax))
	copied := t.startCopy(disk, func(*node) {})
	if oneIn(2) {
		time.AfterFunc(rand.N(requestMax), func() { copied.crash(oneIn(2), 0) })
	}
	t.misuse(copied, d+requestMax+keepDeleted)
}

// replaceRunningOwner restores a single server elsewhere, and takes the store over while the former owner goes on.
func replaceRunningOwner(n *node, d time.Duration) {
	t, s := n.w.tiers, n.site
	disk, index := n.backUp()
	time.Sleep(d)
	s.takeDownAll()
	former := t.startCopy(n.snapshot(), func(former *node) {
		former.place = n.place
		t.isFormer, t.formerUntil = true, time.Now().Add(time.Hour)
	})
	s.rebuildFrom(disk, index)
	s.saved = nil
	time.Sleep(rand.N(2 * d))
	t.await("the takeover", func() error { return t.resume(s.admin(), "*") })
	t.formerUntil = time.Now().Add(ownerNoticesIn)
	time.Sleep(ownerNoticesIn)
	t.misuse(former, d+keepDeleted)
}

// misuse gives a copy every reason to write, evict and delete, for a time. Then it ends it.
func (t *tiering) misuse(n *node, d time.Duration) {
	p := n.site.run("tester", func(*client.Client) error {
		for ; ; time.Sleep(rand.N(time.Second)) {
			topic := pick("orders", cutTopic, sizedTopic, scratchTopic, "history.staging")
			path := "/broker/topics/" + topic
			q := pick([][3]string{
				{"POST", path + "/produce?partition=0", "test data"},
				{"POST", path + "/produce?partition=0", "test data"},
				{"POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":1}`, topic)},
				{"PUT", path + "/tier", `{"upload_ms":500,"local_ms":1000}`},
				{"POST", "/broker/delete-before", fmt.Sprintf(`{"topic":%q,"partition":0,"before_offset":1}`, topic)},
				{"DELETE", path, ""},
				{"POST", "/admin/erase", eraseArchives},
				{"POST", "/broker/topics/*/tier/prune", ""},
			}...)
			t.note("%s has answered %s %s: %.300v", n.name, q[0], q[1], call(n.direct(), q[0], q[1], q[2], nil))
		}
	})
	time.Sleep(d)
	p.hold(false)
	t.programs = slices.DeleteFunc(t.programs, func(other *program) bool { return other == p })
	n.hold(false)
}
