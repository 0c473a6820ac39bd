package together

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"ayder/internal/health"
	"ayder/test/testkit"
)

// recover ends all disturbances and the load, and waits until every node is whole and its backup has every write.
func (tr *trial) recover() {
	tr.event("all disturbances end")
	tr.cluster.Heal()
	tr.releaseReaders()
	for _, n := range tr.nodes {
		n.place.behave()
	}
	tr.rest()
	for _, n := range tr.nodes {
		tr.awaitWhole(n)
	}
	if tr.harmed != nil { // it may have looked whole because it had not read all its files yet
		tr.pass(time.Minute)
		tr.awaitWhole(tr.harmed)
		tr.checkNode(tr.harmed)
		tr.harmed = nil
	}
	for _, n := range tr.nodes {
		tr.followNewLog(n)
		tr.awaitHealthyBackup(n)
	}
	tr.auditReaders()
}

// revive starts the nodes that are down. One may still end because its disk was full.
func (tr *trial) revive() {
	for _, n := range tr.nodes {
		n.machine.Disk().SetSpace(-1)
		tr.start(n)
	}
}

// rest waits until the load is idle, and the index of each write is known.
func (tr *trial) rest() {
	tr.await("writes do not come back", func() error {
		tr.revive()
		return tr.load.callOff()
	})
	for _, w := range tr.load.writers {
		for _, known := w.history.reach(); !known; _, known = w.history.reach() {
			tr.withinPatience(w.bury)
		}
	}
}

func (tr *trial) awaitWhole(n *node) {
	tr.await(n.ID+" does not get well", func() error {
		tr.revive()
		if err := testkit.Succeeded(testkit.Ask(n.Addr(), "GET", "/ready", nil)); err != nil {
			return err
		}
		c, err := n.Contents(tr.ctx)
		if want := tr.load.acknowledged(); err == nil && c.Index < want {
			return fmt.Errorf("it has index %d of %d", c.Index, want)
		}
		return errors.Join(err, n.problem(health.Damage))
	})
}

// followNewLog does what the manual asks for when a cluster's node has started again with an empty log.
func (tr *trial) followNewLog(n *node) {
	id := tr.contents(n, 0).Log
	if n.logID != "" && n.logID != id {
		if tr.single() {
			tr.fatalf("the log's id has changed from %s to %s", n.logID, id)
		}
		tr.counts.add("nodes that began a new log, and got new backups", 1)
		tr.checkBackup(n)
		tr.end(n, kill)
		tr.giveNewBackups(n)
		tr.awaitWhole(n)
	}
	n.logID = id
}

// awaitHealthyBackup lets time pass meanwhile, so that the backup's pauses cost none.
func (tr *trial) awaitHealthyBackup(n *node) {
	tr.await("the backup of "+n.ID+" does not get healthy", func() error {
		err := tr.backupHasAll(n)
		if err == nil {
			return nil
		}
		if strings.Contains(err.Error(), "the backup has stopped") {
			tr.fatalf("the backup of %s does not go on in its place: %v", n.ID, err)
		}
		tr.pass(n.every)
		return err
	})
	tr.notePromise(n)
}

// checkNode compares a node with the model while the load is idle. It may need time to refill what is damaged.
func (tr *trial) checkNode(n *node) {
	index := tr.load.acknowledged()
	tr.await(n.ID+" does not serve all that was acknowledged", func() error {
		err := tr.compare(n.Addr(), index)
		if err != nil && !errors.Is(err, errUnreadable) {
			tr.fatalf("%s differs from the model at index %d: %v", n.ID, index, err)
		}
		return err
	})
	tr.counts.add("nodes compared", 1)
}

// verify checks the readers, every node and its continuous backup, and for one node also earlier states and ayder
// backup.
func (tr *trial) verify() {
	tr.recover()
	tr.settleReaders()
	tr.recover()
	tr.event("all is verified")
	for _, n := range tr.nodes {
		tr.checkNode(n)
		tr.setLandmark(n)
	}
	n := tr.anyNode()
	tr.checkLandmark(n)
	tr.checkEarlierState(n)
	tr.checkOnlineCopy(n)
}
