//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/internal/health"
	"ayder/test/testkit/bitrot"
)

// Damage is made so that every frame has a good copy: on another node, or in a single server's backup. So nothing may
// be lost. No fault hits a log's last write, which no node can tell from a write that a crash has torn.

// files lists the paths in the node's data directory that have one of the suffixes, in order.
func (n *node) files(suffixes ...string) []string {
	return slices.DeleteFunc(n.disk.Paths(), func(p string) bool {
		return path.Dir(p) != dataDir || !slices.Contains(suffixes, path.Ext(p))
	})
}

// oldSegments are those that a start does not replay.
func (n *node) oldSegments() (old []string) {
	checkpoint, _, err := aof.LoadCheckpoint(n.disk, dataDir, nil)
	n.w.must("the checkpoint of "+n.name, err)
	all := n.files(".aof")
	for i := 1; i < len(all); i++ {
		next, err := strconv.ParseUint(strings.TrimSuffix(path.Base(all[i]), ".aof"), 10, 64)
		if err == nil && next <= checkpoint+1 {
			old = append(old, all[i-1])
		}
	}
	return old
}

// appliedOnAll waits until every member has applied what any has now, and returns that index.
func (s *site) appliedOnAll() uint64 {
	index := s.highestIndex()
	for _, n := range s.members {
		s.await(n.name+" catches up", func() error {
			if !n.serving() || n.server.Broker().Applied() < index {
				return fmt.Errorf("it has not applied index %d", index)
			}
			return n.ready()
		})
	}
	return index
}

// harm takes a node down, lets do harm its disk, and waits until it is whole again. do returns a test of that.
func (n *node) harm(do func(upTo uint64) (mended func() bool)) {
	s := n.site
	s.fillSegments(1 + rand.N(2))
	upTo := s.appliedOnAll()
	n.takeDown()
	n.disk = n.snapshot() // which none of the disk's other faults reach
	if s.single() {
		upTo = math.MaxUint64
		_, err := copyOffline(n.disk)
		s.must("ayder backup --data-dir", err)
		n.command, s.repaired = repair, true
	} else { // The node may lose its newest entries, so any majority needs another whose log is longer.
		s.do("POST", "/broker/topics/liveness/produce?partition=0", "x")
		if !oneIn(3) { // so that the others have only what is alive of the damaged frames
			s.reclaim()
		}
	}
	mended := do(upTo)
	n.useDisk(n.disk)
	if s.single() {
		s.interrupted(n, s.foundCluster)
		removeAll(n.disk, path.Join(dataDir, "quarantine"))
	} else {
		n.comeBack()
	}
	n.awaitWhole(mended)
}

func (n *node) awaitWhole(mended func() bool) {
	n.w.await(n.name+" gets whole", func() error {
		var list health.List
		if err := firstError(n.ready, func() error { return n.get("/admin/problems?local=1", &list) }); err != nil {
			return err
		}
		if list.Counts[health.Damage] > 0 || !mended() {
			return errors.New("the damage is still there")
		}
		return nil
	})
	n.site.settle()
}

// repair is ayder repair --from.
func repair(files aof.FS) error {
	var said strings.Builder
	sound, err := backup.Repair{FS: files, From: copiesDir, Apply: true}.Run(dataDir, &said)
	if err != nil || !sound {
		return errors.Join(err, fmt.Errorf("ayder repair --from a backup with every frame fails:\n%s", &said))
	}
	return nil
}

// damageLog flips a bit in an old segment, or in what a start replays. With the former, another node may have one too.
func damageLog(n *node, _ time.Duration) {
	n.harm(func(upTo uint64) func() bool {
		var rot bitrot.Rot
		part, others := pick(bitrot.Old, bitrot.Tail), n.site.others(n)
		mended := n.flip(&rot, part, upTo)
		if part == bitrot.Tail || len(others) == 0 || oneIn(2) {
			return mended
		}
		other := pick(others...)
		other.takeDown()
		other.disk = other.snapshot()
		alsoMended := other.flip(&rot, part, upTo)
		other.useDisk(other.disk)
		other.release()
		return func() bool { return mended() && alsoMended() }
	})
}

// flip damages the log of a node that is down, and returns a test of whether that is mended.
func (n *node) flip(rot *bitrot.Rot, part bitrot.Part, upTo uint64) (mended func() bool) {
	flip, err := rot.Flip(n.disk, dataDir, part, upTo, rand.New(rand.NewPCG(rand.Uint64(), 0)))
	n.w.must("the flip", err)
	n.w.note("%s: a bit flips: %v", n.name, flip)
	return func() bool { return flip == nil || flip.Mended(n.snapshot()) }
}

// leaveLastCopy has a bare majority take writes, and damages the end of one of their logs. That node then comes back
// first, with those that have missed the writes. They must wait for a node that has them.
func leaveLastCopy(n *node, d time.Duration) {
	s := n.site
	s.appliedOnAll()
	behind := shuffled(s.others(n))[:(len(s.founders)-1)/2]
	for _, m := range behind {
		m.takeDown()
	}
	time.Sleep(d / 4)
	s.awaitProgressOf("produce")
	s.takeDownAll()
	n.disk = n.snapshot()
	mended := n.flip(&bitrot.Rot{}, bitrot.Tail, math.MaxUint64)
	n.useDisk(n.disk)
	for _, m := range append(behind, n) {
		m.release()
	}
	time.Sleep(2 * lateBy)
	s.startAll()
	n.awaitWhole(mended)
}

// loseFile does what somebody does who needs room.
func loseFile(n *node, _ time.Duration) {
	n.harm(func(uint64) func() bool {
		if old := n.oldSegments(); len(old) > 0 {
			lost := pick(old[0], pick(old...))
			n.w.note("%s: %s is lost", n.name, lost)
			n.disk.Delete(lost)
			n.disk.Delete(strings.TrimSuffix(lost, ".aof") + ".idx")
		}
		return func() bool { return true }
	})
}

// harmSidecar damages or deletes an index or a checkpoint. The log has all that they say, so no repair is needed.
func harmSidecar(n *node, _ time.Duration) {
	n.site.fillSegments(1)
	n.takeDown()
	if files := n.files(".idx", ".ckp"); len(files) > 1 {
		name := pick(files...)
		if indexes := n.files(".idx"); len(indexes) > 0 && oneIn(2) {
			name = indexes[len(indexes)-1] // A start reads the others' summaries instead.
		}
		sound, _ := n.disk.Get(name) // it is there
		content := slices.Clone(sound)
		n.w.note("%s: %s is harmed", n.name, name)
		if len(content) == 0 || (name != files[0] && oneIn(5)) {
			n.disk.Delete(name)
		} else {
			content[rand.N(min(len(content), pick(100, math.MaxInt)))] ^= 1 << rand.N(8)
			n.disk.Put(name, content)
		}
		// A restore or an install leaves one checkpoint, and the log cannot replace that.
		if index, _, _ := aof.LoadCheckpoint(n.disk, dataDir, nil); index == 0 && path.Ext(name) == ".ckp" {
			n.disk.Put(name, sound)
		}
	}
	n.release()
	n.w.await(n.name+" is ready", n.ready)
	n.site.fillSegments(2) // which brings new checkpoints, before the other can be harmed too
}

// harmRaftState flips a bit in the first copy of a node's term and vote, unless a crash has torn the second.
func harmRaftState(n *node, _ time.Duration) {
	n.takeDown()
	n.useDisk(n.snapshot())
	name := path.Join(dataDir, "raft.state")
	first, _ := n.disk.Get(name)
	if second, is := n.disk.Get(path.Join(dataDir, "raft.reserve")); is && slices.Equal(first, second) {
		first[rand.N(len(first))] ^= 1 << rand.N(8)
		n.disk.Put(name, first)
	}
	n.release()
	n.w.await(n.name+" is ready", n.ready)
}

var valuePattern = regexp.MustCompile(regexp.QuoteMeta(valueHead) + `(\d+),"text"`)

// erase has a node rewrite its files. If it says that this is complete, they must hold nothing that was deleted before.
func erase(n *node, _ time.Duration) {
	w, dead := n.w, map[int]bool{}
	for _, owner := range w.writers {
		if owner.forks == len(n.site.forks) {
			for _, m := range owner.now.dead() {
				dead[m.id] = true
			}
		}
	}
	body := pick("", eraseArchives, eraseArchives)
	erased := w.tiers.aboutToErase(n, body)
	n.site.appliedOnAll()
	process := n.process
	var answer erasure
	err := call(n.direct(), "POST", "/admin/erase", body, &answer)
	w.note("%s has erased: %+v, %v", n.name, answer, err)
	erased(err == nil && answer.Complete)
	log, errList := n.Contents(ctx)
	if err != nil || errList != nil || !answer.Complete || n.site.repaired {
		return
	}
	for _, p := range log.Pieces {
		content := make([]byte, p.Size)
		for at, got := 0, 1; at < len(content) && got > 0 && err == nil; at += got {
			got, err = n.Read(ctx, &p, content[at:], int64(at))
		}
		for _, found := range valuePattern.FindAllSubmatch(content, -1) {
			// A node that has started again may have taken the leader's files.
			if id, _ := strconv.Atoi(string(found[1])); dead[id] && n.process == process {
				w.found("%s has erased, and still has message %d in %s", n.name, id, p.Name)
			}
		}
	}
}

type erasure struct {
	Complete bool
	Kept     []struct{ Name, Reason string }
}
