package together

import (
	"fmt"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/bitrot"
)

// files lists the paths in the node's data directory that have one of the suffixes, in order.
func (n *node) files(suffixes ...string) []string {
	return slices.DeleteFunc(n.machine.Disk().Paths(), func(p string) bool {
		return path.Dir(p) != servertest.Dir || !slices.Contains(suffixes, path.Ext(p))
	})
}

// oldSegments are those that a start does not replay.
func (n *node) oldSegments() (old []string) {
	all, checkpoint := n.files(".aof"), n.checkpoint()
	for i := 1; i < len(all); i++ {
		next, err := strconv.ParseUint(strings.TrimSuffix(path.Base(all[i]), ".aof"), 10, 64)
		if err == nil && next <= checkpoint+1 {
			old = append(old, all[i-1])
		}
	}
	return old
}

// beginSegment writes until the node has a new segment. The load must be idle.
func (tr *trial) beginSegment(n *node) {
	first := newestSegment(tr.contents(n, 0)).First
	for now := first; now == first; {
		now = newestSegment(tr.contents(n, tr.writeBulk(largestBytes))).First
	}
}

// withOldSegments recovers, and ends the node when it has so many.
func (tr *trial) withOldSegments(n *node, count int) []string {
	for {
		tr.recover()
		if len(n.oldSegments()) < count {
			tr.beginSegment(n)
			continue
		}
		if !tr.single() { // its backup may lack the last writes
			tr.getBusy()
		}
		tr.end(n, tr.anyEnding())
		if old := n.oldSegments(); len(old) >= count { // they may have been merged meanwhile
			return old
		}
	}
}

func (tr *trial) flip(n *node, path string, from, to int) {
	content, _ := n.machine.Disk().Get(path)
	at := from + tr.random.IntN(min(to, len(content))-from)
	tr.event("%s: a bit flips in %s at byte %d of %d", n.ID, path, at, len(content))
	content[at] ^= 1 << tr.random.IntN(8)
	n.machine.Disk().Put(path, content)
}

func (tr *trial) lose(n *node, path string) {
	tr.event("%s: %s is lost", n.ID, path)
	n.machine.Disk().Delete(path)
}

// loseFront does what somebody does who needs room.
func (tr *trial) loseFront(n *node) {
	oldest := tr.withOldSegments(n, 1)[0]
	tr.harmLog(n, true, func() {
		tr.lose(n, oldest)
		tr.lose(n, strings.TrimSuffix(oldest, ".aof")+".idx")
	})
}

func (tr *trial) loseSegment(n *node) {
	lost := pick(tr.random, tr.withOldSegments(n, 2)[1:]...)
	tr.harmLog(n, true, func() { tr.lose(n, lost) })
}

func (tr *trial) flipOldSegment(n *node) {
	old := pick(tr.random, tr.withOldSegments(n, 1)...)
	tr.harmLog(n, true, func() { tr.flip(n, old, 0, math.MaxInt) })
}

// flipRewrittenSegment damages a file that the backup lacks, although it has all of its messages from before.
func (tr *trial) flipRewrittenSegment(n *node) {
	// Damage in a compressed file cannot even be read, and so is no temptation for a backup.
	usual := n.Options.Args
	defer func() { n.Options.Args = usual }()
	n.Options.Args = append(slices.Clone(usual), "--compress-after=off")
	tr.end(n, kill)
	for {
		tr.recover()
		before := tr.contents(n, tr.write(func(w *writer) {
			w.atomic(w.put("draft", w.message(1000)), w.append("done", 0, w.message(20_000)))
			w.atomic(w.put("draft", w.message(10)))
		}))
		tr.awaitHealthyBackup(n)
		n.place.locked(func() { n.place.offline = true })
		tr.erase(n)
		fresh := slices.DeleteFunc(tr.contents(n, 0).Pieces, func(p aof.Piece) bool {
			return !p.Rewritten || p.Size <= aof.BlockBytes || slices.Contains(before.Pieces, p)
		})
		tr.end(n, kill)
		n.place.behave()
		for _, p := range slices.Backward(fresh) {
			file := path.Join(servertest.Dir, p.Name)
			if size, err := aof.FileSize(n.machine.Disk(), file); err == nil && size > aof.BlockBytes {
				tr.harmLog(n, false, func() { tr.flip(n, file, aof.BlockBytes, int(p.Size)) })
				return
			}
		}
	}
}

// flipTail damages the newest segment, which has a checkpoint in its middle, and whose frames the backup has.
func (tr *trial) flipTail(n *node) {
	tr.recover()
	tr.beginSegment(n)
	tr.end(n, stop)
	tr.recover()
	tr.work(40)
	tr.recover()
	tr.end(n, tr.anyEnding())
	tr.harmLog(n, false, func() {
		flip, err := tr.rot.Flip(n.machine.Disk(), servertest.Dir, bitrot.Tail, math.MaxUint64, tr.random)
		testkit.Must(tr.t, err)
		tr.event("%s: a bit flips: %v", n.ID, flip)
	})
}

// harmSidecar damages or deletes an index or a checkpoint, while other disturbances go on.
func (tr *trial) harmSidecar(n *node) {
	if tr.harmed != nil {
		tr.recover()
	}
	tr.getBusy()
	tr.end(n, tr.anyEnding())
	if files := n.files(".idx", ".ckp"); len(files) > 1 {
		tr.harmed = n
		i := tr.random.IntN(len(files))
		if size, _ := aof.FileSize(n.machine.Disk(), files[i]); size == 0 || (i > 0 && tr.random.IntN(5) == 0) {
			tr.lose(n, files[i])
		} else {
			tr.flip(n, files[i], 0, math.MaxInt)
		}
	}
	tr.start(n)
}

// harmLog harms a node that is down, and starts it. Its backup must keep what it has while the damage lasts. With
// goesOn, the backup has all of the damaged file, so on a single node it must also take new frames.
func (tr *trial) harmLog(n *node, goesOn bool, harm func()) {
	if tr.single() {
		tr.harmSingleNode(n, goesOn, harm)
		return
	}
	harm()
	tr.harmed = n
	tr.cluster.Isolate(n.Node) // or it would be whole again before its backup has looked
	tr.start(n)
	tr.letBackupLook(n)
	tr.checkBackup(n)
	tr.cluster.Heal()
	tr.work(20)
	tr.letBackupLook(n)
}

// letBackupLook lets an audit's time pass after the first round of a node that has just started.
func (tr *trial) letBackupLook(n *node) {
	testkit.Within(time.Second, func() bool { // one that is cut off may wait to learn what is committed
		values, err := n.metrics("ayder_backup_index", "ayder_backup_failing")
		return err == nil && slices.Max(values) > 0
	})
	tr.pass(n.every)
	tr.pass(tr.audit())
}

// harmSingleNode ends with the repair that such a node needs. The load stays idle, because it would meet the damage.
func (tr *trial) harmSingleNode(n *node, goesOn bool, harm func()) {
	copies := tr.copyOffline(n)
	defer os.RemoveAll(copies)
	harm()
	if err := tr.launch(n); err != nil { // as the manual says of damage in a header
		tr.event("%v", err)
		tr.counts.add("starts refused because of damage", 1)
	} else {
		tr.writeOne()
		tr.letBackupLook(n)
		if goesOn {
			want := tr.writeOne()
			tr.await("the backup of a damaged node takes no new frames", func() error {
				tr.pass(n.every)
				if index := tr.checkBackup(n); index < want {
					return fmt.Errorf("it restores index %d of %d", index, want)
				}
				return nil
			})
		}
		tr.end(n, stop)
		tr.checkBackup(n)
	}
	tr.repair(n, copies)
	tr.harmed = n
	tr.recover()
}

// repair is ayder repair --from.
func (tr *trial) repair(n *node, copies string) {
	dir := tr.export(n)
	defer os.RemoveAll(dir)
	var said strings.Builder
	if sound, err := (backup.Repair{From: copies, Apply: true}).Run(dir, &said); err != nil || !sound {
		tr.fatalf("ayder repair --from a backup with every frame fails: %v\n%s", err, &said)
	}
	tr.event("%s is repaired", n.ID)
	tr.counts.add("repairs", 1)
	testkit.Must(tr.t, os.RemoveAll(filepath.Join(dir, "quarantine")))
	n.machine.LoadDir(os.DirFS(dir))
	tr.mixedTimes = true
}
