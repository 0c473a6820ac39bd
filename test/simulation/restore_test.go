//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/backup"
)

// copiesDir is a directory of ayder backup.
const copiesDir = "copies"

// goBackAgain sometimes makes the last fork once more, which takes back all that has followed it.
func (s *site) goBackAgain() (did bool) {
	if s.saved == nil || !oneIn(3) {
		return false
	}
	s.takeDownAll()
	s.saved(true)
	return true
}

func (s *site) takeDownAll() {
	for _, n := range s.members {
		n.takeDown()
	}
}

// goBack makes a fork, while all nodes are down, and keeps it for goBackAgain.
func (s *site) goBack(index uint64, prepare, start func()) {
	s.saved = func(again bool) {
		prepare()
		s.fork(index, again)
		start()
	}
	s.saved(false)
}

// rebuild does what the manual says when every disk is lost: the first node restores, and the others start empty. A
// restore that is interrupted is run again.
func (s *site) rebuild(index uint64, prepare func(first *node), restore func(aof.FS) error) {
	first := s.founders[0]
	s.goBack(index, func() {
		for _, n := range s.members {
			n.wipe()
		}
		s.members = slices.Clone(s.founders)
		prepare(first)
		if s == s.main {
			s.tiers.seal("*", true)
		}
		first.command = func(files aof.FS) error {
			if !backup.HoldsNoLog(files, dataDir) {
				return nil // the power has gone before the command could say that it was done
			}
			return restore(files)
		}
	}, func() { s.interrupted(first, s.foundCluster) })
}

// interrupted waits for start, and mostly cuts a node's power meanwhile.
func (s *site) interrupted(n *node, start func()) {
	s.beside(func() {
		if !oneIn(4) {
			n.cutPowerSoon()
		}
	}, start)
}

// restoreSite goes back to the newest state of a continuous backup, or to an earlier one, and goes on in that store.
func restoreSite(n *node, d time.Duration) {
	s := n.site
	if s.goBackAgain() {
		return
	}
	earlier, at := landmark{n.awaitBackup(), time.Now()}, n.store
	time.Sleep(d)
	s.takeDownAll()
	at.deliver(overtakenMax)
	from, target := at.snapshot(0), backup.Target{}
	if !at.harmed && time.Since(earlier.at) < backupKeep*3/4 && oneIn(2) {
		target.Index = &earlier.index
	}
	index, err := restoreTo(newDisk(), from, target)
	if err != nil || (target.Index == nil && index < at.promised) {
		s.found("the backup of %s was healthy with index %d, and restores index %d: %v",
			n.name, at.promised, index, err)
	}
	s.rebuild(index, func(first *node) { first.store = from.snapshot(at.latency) }, func(files aof.FS) error {
		_, err := restoreTo(files, from.snapshot(at.latency), target)
		return err
	})
}

// loseVolume starts a single server on an empty disk, with --restore-if-empty.
func loseVolume(n *node, d time.Duration) {
	s := n.site
	n.flags = []string{"--restore-if-empty"}
	n.awaitBackup()
	time.Sleep(d)
	n.takeDown()
	n.store.deliver(overtakenMax)
	index, err := restoreTo(newDisk(), n.store.snapshot(0), backup.Target{})
	if err != nil || index < n.store.promised {
		s.found("the backup was healthy with index %d, and restores index %d: %v", n.store.promised, index, err)
	}
	n.useDisk(newDisk())
	n.store.log, n.store.promised = "", 0
	n.store.landmark, n.store.moments = landmark{}, nil
	s.fork(index, false)
	s.tiers.seal("*", false) // It resumes by itself.
	s.saved = nil
	s.interrupted(n, s.foundCluster)
}

// restoreCopy goes back to what ayder backup has copied: from a running node, or from the directory of a killed one.
func restoreCopy(n *node, d time.Duration) {
	s := n.site
	if s.goBackAgain() {
		return
	}
	disk, index := n.backUp()
	time.Sleep(d)
	s.takeDownAll()
	s.rebuildFrom(disk, index)
}

// backUp returns a disk with a directory of ayder backup, and the index that it restores.
func (n *node) backUp() (disk *aoftest.MemFS, index uint64) {
	s := n.site
	s.await("ayder backup of "+n.name, func() (err error) {
		least := s.settled
		if s.single() && n.serving() { // a cluster's node may not know that its last writes are committed
			least = s.highestIndex()
		}
		if oneIn(2) {
			disk = newDisk()
			index, err = copyLog(n, disk)
		} else {
			disk = n.snapshot()
			index, err = copyOffline(disk)
		}
		if err == nil && index < least {
			err = fmt.Errorf("it ends at index %d, before %d", index, least)
			if s.single() {
				s.found("the copy of %s lacks writes: %v", n.name, err)
			}
		}
		return err
	})
	return disk, index
}

func (s *site) rebuildFrom(disk *aoftest.MemFS, index uint64) {
	s.rebuild(index, func(first *node) { first.takeCopies(disk) }, func(files aof.FS) error {
		r, err := backup.Restore(files, copiesDir, dataDir, backup.Target{})
		if err == nil && (!r.OK() || r.Index != index) {
			s.found("the copy of index %d restores index %d, with %+v", index, r.Index, r.Findings)
		}
		return err
	})
}

// takeCopies puts another disk's directory of ayder backup on the node's.
func (n *node) takeCopies(from *aoftest.MemFS) {
	for _, name := range from.Paths() {
		if strings.HasPrefix(name, copiesDir+"/") {
			content, _ := from.Get(name) // it is there
			n.disk.Put(name, content)
		}
	}
}

// snapshot is what a kill or a power cut would leave of the node's disk now. It takes no time, and has room.
func (n *node) snapshot() *aoftest.MemFS {
	disk := n.disk.Clone()
	pick(disk.Kill, disk.Crash)()
	disk.SetSpeed(aoftest.Speed{})
	disk.SetSpace(-1)
	return disk
}

// copyLog is ayder backup, into a new directory.
func copyLog(from backup.Source, to *aoftest.MemFS) (index uint64, err error) {
	made, err := backup.Run(ctx, from, to, copiesDir, backup.Options{})
	if err != nil {
		return 0, err
	}
	if !made.OK() {
		return 0, fmt.Errorf("it reports %+v", made.Findings)
	}
	return made.Point.Index, nil
}

// copyOffline is ayder backup --data-dir.
func copyOffline(disk *aoftest.MemFS) (index uint64, err error) {
	removeAll(disk, copiesDir)
	log, err := backup.OpenOffline(disk, dataDir)
	if err != nil {
		return 0, err
	}
	index, err = copyLog(log, disk)
	return index, errors.Join(err, log.Close())
}

func removeAll(disk *aoftest.MemFS, dir string) {
	for _, name := range disk.Paths() {
		if strings.HasPrefix(name, dir+"/") {
			disk.Delete(name)
		}
	}
}

// copyBack rolls all disks of a site back to snapshots of one instant. Nothing in them says so.
func copyBack(n *node, d time.Duration) {
	s := n.site
	if s.goBackAgain() {
		return
	}
	index, putBack := s.highestIndex(), s.snapshots()
	time.Sleep(d)
	s.takeDownAll()
	s.goBack(index, putBack, s.startAll)
}

// copyBackBehindBackup is copyBack for a node that keeps its continuous backup. That has another history, and must not
// be continued, even when the new one has grown longer. The operator then gives the node a new store.
func copyBackBehindBackup(n *node, d time.Duration) {
	s := n.site
	n.flags = nil // With --restore-if-empty, it would refuse to start.
	index, putBack := s.highestIndex(), s.snapshots()
	time.Sleep(d)
	s.awaitProgressOf("produce")
	n.awaitBackup()
	s.takeDownAll()
	n.store.deliver(overtakenMax)
	old := n.store.snapshot(n.store.latency)
	old.doubted = true
	reached, err := restoreTo(newDisk(), old.snapshot(0), backup.Target{})
	s.must("the healthy backup of "+n.name, err)
	s.goBack(index, func() {
		putBack()
		n.store = old
	}, s.startAll)
	s.saved = nil
	within(patience, func() bool { return s.highestIndex() > reached })
	time.Sleep(2 * backupEvery)
	if now, err := restoreTo(newDisk(), old.snapshot(0), backup.Target{}); now != reached {
		s.found("the backup of %s had index %d of another history, and now has %d: %v", n.name, reached, now, err)
	}
	n.store = newStore()
	n.crash(false, 0)
}

// copyBackWrongOne goes back to snapshots that are too old, and after a while to newer ones. So a history comes back
// that readers were told to forget.
func copyBackWrongOne(n *node, d time.Duration) {
	s := n.site
	index, putBackOlder := s.highestIndex(), s.snapshots()
	time.Sleep(d/2 + 3*time.Second)
	putBackNewer := s.snapshots()
	s.takeDownAll()
	for _, w := range s.writers { // Their models have no room for writes that come back.
		if w.site == s {
			w.program.hold(false)
			defer w.program.release()
		}
	}
	s.goBack(index, putBackOlder, s.startAll)
	time.Sleep(d/2 + 10*time.Second)
	s.takeDownAll()
	putBackNewer()
	s.fork(index, true)
	s.startAll()
}

// snapshots takes one of each disk. What it returns puts them back, while the nodes are down.
func (s *site) snapshots() (putBack func()) {
	members := slices.Clone(s.members)
	var disks []*aoftest.MemFS
	for _, m := range members {
		disks = append(disks, m.snapshot())
	}
	return func() {
		for i, m := range members {
			m.wipe()
			m.useDisk(disks[i].Clone())
		}
	}
}
