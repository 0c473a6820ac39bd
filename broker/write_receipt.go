package broker

// diskWaits is what a loop keeps for the waiters with Waiter.Receipt.
type diskWaits struct {
	wakeIndex  uint64 // the log wakes the loop when this index is on this node's disk; 0: none
	onTwoDisks uint64 // an index that two voters are known to have, so that a batch's waiters ask the log only once
}

// lacksOwnDisk reports whether w, whose write has that index, still waits for this node's disk.
func (q *waits) lacksOwnDisk(w *Waiter, index uint64) bool {
	return w.Receipt && q.loop.replicas.DurableIndex() < index
}

// wakeAtOwnDisk asks for a scan when this node's disk has index, unless one is due for an earlier index.
func (q *waits) wakeAtOwnDisk(index uint64) {
	if r := &q.disks; r.wakeIndex == 0 || index < r.wakeIndex {
		r.wakeIndex = index
		q.loop.replicas.WakeWhenDurable(index)
	}
}

func (q *waits) ownDiskReached() bool {
	return q.disks.wakeIndex != 0 && q.loop.replicas.DurableIndex() >= q.disks.wakeIndex
}

// onTwoDisks reports whether two voters have index on their disks.
func (q *waits) onTwoDisks(index uint64) bool {
	if r := &q.disks; index > r.onTwoDisks && q.loop.replicas.ReplicaCount(index) > 1 {
		r.onTwoDisks = index
	}
	return index <= q.disks.onTwoDisks
}
