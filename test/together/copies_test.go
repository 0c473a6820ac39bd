package together

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const (
	survivorsKey  = "plan" // its value begins a new segment
	survivorTries = 4
	syncHeldMax   = 3 * time.Second // a cluster's node stops if its disk hangs for ten
)

// copyLog is ayder backup.
func (tr *trial) copyLog(what string, from backup.Source, copies string) {
	made, err := backup.Run(tr.t.Context(), from, aof.OS(), copies, backup.Options{Keep: 3})
	tr.must(what+" fails", err)
	if !made.OK() {
		tr.fatalf("%s reports damage: %+v", what, made.Findings)
	}
}

// restoreCopy is ayder restore.
func (tr *trial) restoreCopy(kind string, n *node, copies string, target backup.Target) (index uint64) {
	dir := tr.tempDir()
	defer os.RemoveAll(dir)
	r, err := backup.Restore(aof.OS(), copies, dir, target)
	if err != nil || !r.OK() {
		tr.fatalf("the restore of %s (%s) fails: %v, %+v", n.ID, kind, err, r)
	}
	tr.checkRestored(kind, n, dir, r.Index, true)
	return r.Index
}

// checkOnlineCopy adds a point to the node's directory of copies, and restores an index that this lists.
func (tr *trial) checkOnlineCopy(n *node) {
	tr.copyLog("ayder backup of "+n.ID, n, n.copies)
	list, err := backup.Load(aof.OS(), n.copies)
	tr.must("the list of ayder backup", err)
	r := pick(tr.random, list.Ranges()...)
	index := pick(tr.random, r.First, r.First+tr.random.Uint64N(r.Last-r.First+1), r.Last)
	tr.restoreCopy("ayder backup", n, n.copies, backup.Target{Index: &index})
}

// export copies the data directory of a node that is down to the real disk.
func (tr *trial) export(n *node) (dir string) {
	dir, disk := tr.tempDir(), n.machine.Disk()
	for _, path := range disk.Paths() {
		content, _ := disk.Get(path)
		to := filepath.Join(dir, strings.TrimPrefix(path, servertest.Dir))
		testkit.Must(tr.t, os.MkdirAll(filepath.Dir(to), 0o755))
		testkit.Must(tr.t, os.WriteFile(to, content, 0o644))
	}
	return dir
}

// copyOffline is ayder backup --data-dir into a new directory, which the caller removes.
func (tr *trial) copyOffline(n *node) (copies string) {
	what := "ayder backup --data-dir of " + n.ID
	dir := tr.export(n)
	copies = tr.tempDir()
	defer os.RemoveAll(dir)
	log, err := backup.OpenOffline(aof.OS(), dir)
	tr.must(what+" fails", err)
	defer log.Close()
	tr.copyLog(what, log, copies)
	return copies
}

// checkOfflineCopy ends a node and restores its directory. A cluster's node may not know that its last writes were
// committed, but a single one has them all.
func (tr *trial) checkOfflineCopy(n *node, how ending) {
	acknowledged := tr.load.acknowledged()
	tr.end(n, how)
	copies := tr.copyOffline(n)
	defer os.RemoveAll(copies)
	index := tr.restoreCopy(fmt.Sprint("ayder backup --data-dir after a ", how), n, copies, backup.Target{})
	if tr.single() && index < acknowledged {
		tr.fatalf("the copy of %s after a %s ends at index %d, but %d was acknowledged", n.ID, how, index, acknowledged)
	}
	tr.start(n)
}

func (tr *trial) copyKilledNode(n *node) {
	tr.recover()
	tr.getBusy()
	if tr.random.IntN(2) == 0 { // the last write may be a deletion whose space has been reclaimed
		tr.rest()
		tr.pass(time.Minute)
	}
	tr.checkOfflineCopy(n, pick(tr.random, kill, powerCut))
}

// copySurvivor kills a node right after a write that began a new segment, and so brought a checkpoint. That has the
// write, although on a cluster's node no later frame proves that it was committed.
func (tr *trial) copySurvivor(n *node) {
	tr.recover()
	for range survivorTries {
		if tr.endWithNewSegment(n) {
			tr.counts.add("kills right after a new segment's first write and its checkpoint", 1)
			break
		}
	}
	tr.checkOfflineCopy(n, kill)
}

// endWithNewSegment reports whether it has succeeded: the server's own writes may come between.
func (tr *trial) endWithNewSegment(n *node) bool {
	put := func(size int) uint64 {
		return tr.write(func(w *writer) { w.atomic(w.put(survivorsKey, w.message(size))) })
	}
	for index := put(10); ; {
		room := segmentBytes - int(newestSegment(tr.contents(n, index)).Size)
		if room < largestBytes {
			break
		}
		index = tr.writeBulk(min(largestBytes, room-largestBytes/2))
	}
	tr.pass(time.Minute) // retention writes what it has to
	tr.contents(n, tr.writeOne())

	// The checkpoint waits for the syncs that finish the full segment, and the commit does not.
	held, release := context.WithTimeout(tr.ctx, syncHeldMax)
	n.machine.Disk().Pace(func(bytes int) {
		if bytes == 0 {
			<-held.Done()
		}
	})
	index := put(largestBytes)
	tr.contents(n, index)
	release()
	n.machine.Disk().Pace(nil)

	checkpointed := testkit.Within(syncHeldMax, func() bool { return n.checkpoint()+1 >= index })
	last := newestSegment(tr.contents(n, index))
	return checkpointed && last.First == index && last.Last == index
}

func newestSegment(c *aof.Contents) *aof.Piece { return &c.Pieces[len(c.Pieces)-1] }

// checkpoint is the index of the newest one on the node's disk, or 0.
func (n *node) checkpoint() uint64 {
	index, _, _ := aof.LoadCheckpoint(n.machine.Disk(), servertest.Dir, nil)
	return index
}
