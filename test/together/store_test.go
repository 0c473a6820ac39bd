package together

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"
)

// rudely makes a disturbance in which a node's place treats some requests in a manner.
func rudely(m manner) func(*trial, *node) {
	return func(tr *trial, n *node) {
		tr.event("the place of %s is rude", n.ID)
		tr.start(n)
		n.place.locked(func() { n.place.manner, n.place.rudeFor = m, rudeRequests })
		for range 8 {
			tr.load.order(5)
			if tr.load.unfinished.Load() <= 10 { // or else another disturbance holds the writes up
				tr.work(0)
			}
			tr.pass(pick(tr.random, n.every, n.every, n.every, tr.audit()))
			tr.notePromise(n)
		}
	}
}

// fillPlace leaves little room, for long enough that points expire.
func (tr *trial) fillPlace(n *node) {
	tr.event("the place of %s is full", n.ID)
	n.place.locked(func() { n.place.capacity = n.place.usedBytes() + 1 + tr.random.IntN(200_000) })
	tr.work(40)
	tr.pass(pick(tr.random, tr.audit(), tr.keep+tr.audit()))
	tr.work(10)
}

// emptyPlace must be noticed by an upload that comes ten intervals after the last look.
func (tr *trial) emptyPlace(n *node) {
	tr.recover()
	tr.event("the place of %s is emptied", n.ID)
	n.place.locked(func() { clear(n.place.objects) })
	n.promised, n.landmarks = 0, nil
	tr.pass(n.every) // a look that was under way ends before the time is counted
	tr.pass(12 * n.every)
	tr.contents(n, tr.writeOne())
	tr.pass(n.every)
	tr.awaitHealthyBackup(n)
}

func (tr *trial) deleteObject(n *node) {
	tr.harmObject(n, "deleted", tr.audit(), func(name string) { delete(n.place.objects, name) })
}

func (tr *trial) archiveObject(n *node) {
	tr.harmObject(n, "archived", tr.audit(), func(name string) {
		n.place.objects[name] = object{data: n.place.objects[name].data, archived: true}
	})
}

func (tr *trial) changeObject(n *node) {
	tr.harmObject(n, "changed", 2*tr.reread(), func(name string) {
		data := bytes.Clone(n.place.objects[name].data)
		data[tr.random.IntN(len(data))] ^= 1 << tr.random.IntN(8)
		n.place.objects[name] = object{data: data}
	})
}

// harmObject harms an object that the newest state needs. The backup has some time to notice that, in which its word
// does not count, and must then mend it. Earlier states may stay lost.
func (tr *trial) harmObject(n *node, how string, notice time.Duration, harm func(name string)) {
	tr.recover()
	before := n.place.snapshot()
	tr.must("the healthy backup of "+n.ID+" does not restore", tr.restoresAll(before))
	var needed []string
	before.locked(func() { needed = slices.Sorted(maps.Keys(before.read)) })
	name := needed[min(tr.random.IntN(len(needed)), tr.random.IntN(len(needed)))] // blobs are few, and sort first
	tr.event("%s in the place of %s is %s", name, n.ID, how)
	n.place.locked(func() {
		if _, there := n.place.objects[name]; there {
			harm(name)
		}
	})
	n.promised, n.landmarks = 0, nil

	goOn := func() {
		tr.contents(n, tr.writeOne())
		tr.pass(tr.audit())
	}
	for range notice/tr.audit() + 1 {
		goOn()
	}
	tr.await(fmt.Sprintf("the backup of %s does not get over %s being %s", n.ID, name, how), func() error {
		err := tr.backupHasAll(n)
		if err == nil {
			err = tr.restoresAll(n.place.snapshot())
		}
		if err != nil && tr.passed < passedMax {
			goOn()
		}
		return err
	})
}

// passedMax keeps a wait that lets time pass from ending what is meant to outlast the trial.
const passedMax = 5 * 24 * time.Hour
