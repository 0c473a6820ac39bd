package together

import (
	"fmt"
	"os"
	"slices"

	"ayder/aof/aoftest"
	"ayder/backup"
)

// savepoint is a continuous backup at a moment when it had every write, and what the writers had done by then.
type savepoint struct {
	place  *place
	writes [][]write // by writer
	used   bool      // a restore has gone back to it
}

// fork is what the last restore of the nodes has done to the followed writer.
type fork struct {
	before *model
	ends   map[partitionID]int // that the restore went back to
	again  bool                // it has also taken back an earlier restore
}

// goBack loses every disk, and restores a backup that lacks the last writes, at the same addresses. Readers that are
// busy or away meanwhile come back when new writes have passed their positions, which is when they could skip.
//
// The first of a trial is the plain case, with every reader held among the lost writes.
func (tr *trial) goBack(n *node) {
	plain := tr.fork == nil
	var early, late []*reader // the others read on throughout
	for _, r := range tr.readers {
		switch choice := tr.random.IntN(4); {
		case plain || choice < 2:
			late = append(late, r)
		case choice == 2:
			early = append(early, r)
		}
	}
	tr.recover()
	tr.settleReaders()
	tr.holdReaders(early)
	tr.save(n)

	tr.work(10)
	tr.rest()
	tr.writeToReaders()
	for _, r := range late {
		tr.await(r.name+" does not catch up", func() error { return tr.auditReader(r) })
	}
	tr.holdReaders(late)
	tr.auditReaders()

	if !plain && tr.random.IntN(4) == 0 {
		tr.saved = tr.saved[:max(1, len(tr.saved)-1)]
	}
	tr.restoreNodes(tr.saved[len(tr.saved)-1])
	tr.writePastReaders()
	if !plain {
		tr.disturbAfterRestore()
	}
	tr.settleReaders()
	tr.recover()
}

func (tr *trial) save(n *node) {
	tr.rest()
	tr.awaitHealthyBackup(n)
	s := &savepoint{place: n.place.snapshot()}
	for _, w := range tr.load.writers {
		s.writes = append(s.writes, w.history.save())
	}
	tr.saved = append(tr.saved, s)
}

// restoreNodes does what the manual says: the first node gets the restored log, and the others start empty.
func (tr *trial) restoreNodes(s *savepoint) {
	for _, n := range tr.nodes {
		tr.end(n, pick(tr.random, kill, powerCut))
	}
	for _, n := range tr.nodes {
		n.machine.SetDisk(aoftest.NewMemFS(tr.random.Uint64()))
		tr.giveNewBackups(n)
	}
	tr.nodes = slices.DeleteFunc(tr.nodes, func(n *node) bool { return n == tr.standby })
	tr.forkModel(s)

	dir := tr.tempDir()
	defer os.RemoveAll(dir)
	r, err := tr.restoreInto(dir, s.place, backup.Target{})
	tr.must("a healthy backup does not restore", err)
	tr.nodes[0].machine.LoadDir(os.DirFS(dir))
	tr.event("the nodes go back to index %d: %v; over an earlier restore: %v", r.Index, tr.fork.ends, tr.fork.again)
	tr.counts.add("restores of the nodes", 1)
	for _, i := range tr.random.Perm(len(tr.nodes)) {
		tr.start(tr.nodes[i])
	}
	for _, n := range tr.nodes {
		tr.awaitWhole(n)
	}
}

// forkModel takes the writers back, and notes which readers have to be told.
func (tr *trial) forkModel(s *savepoint) {
	tr.fork = &fork{before: tr.followedWriter().now, ends: map[partitionID]int{}, again: s.used}
	s.used = true
	for i, w := range tr.load.writers {
		w.now, w.restored = w.history.goBack(s.writes[i]), true
	}
	now := tr.followedWriter().now
	for _, p := range partitionsOf(now, followed) {
		end := len(p.of(now).messages)
		tr.fork.ends[p] = end
		for _, r := range tr.readers {
			a := &r.account
			hasPosition := r.can(keepsPosition) || (r.isWaiting() && a.latest == p)
			if a.reached[p] > end && hasPosition && r.can(toldOfRestores) {
				a.owed[p] = a.reached[p]
			}
			a.reached[p], a.crosses = min(a.reached[p], end), true
		}
	}
}

// writePastReaders makes each followed partition longer than it was before the restore, and changes more keys than the
// last steps can have.
func (tr *trial) writePastReaders() {
	tr.write(func(w *writer) {
		for _, p := range partitionsOf(w.now, followed) {
			lacking := len(p.of(tr.fork.before).messages) + 1 - len(p.of(w.now).messages)
			for ; lacking > 0; lacking -= atomicOpsMax {
				var changes []change
				for range min(lacking, atomicOpsMax) {
					changes = append(changes, w.appendSmall(p))
				}
				w.atomic(changes...)
			}
		}
		var changes []change
		for i := range 2 * readersKeys {
			changes = append(changes, w.put(fmt.Sprint("s", i), w.upTo(20)))
		}
		w.atomic(changes...)
	})
}

// atomicOpsMax is well below the server's limit.
const atomicOpsMax = 100

// disturbAfterRestore may give the readers that are still held more to find out.
func (tr *trial) disturbAfterRestore() {
	if tr.random.IntN(4) == 0 {
		p := partitionID{"keep", tr.random.IntN(2)}
		tr.event("the first message of %s after the restore is deleted", p)
		tr.write(func(w *writer) { w.deleteUpTo(p.topic, p.number, tr.fork.ends[p]+1) })
	}
	if tr.random.IntN(3) == 0 {
		tr.restart(tr.anyNode())
		tr.rest()
		for _, n := range tr.nodes {
			tr.awaitWhole(n)
		}
	}
}
