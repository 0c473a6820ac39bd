package engine

import (
	"slices"

	"ayder/internal/record"
)

// jobKey is FNV-1a of a message's key, and 0 only without one. Keys that collide only wait for each other.
func jobKey(m *record.Record) uint64 {
	if !m.HasKey {
		return 0
	}
	h := uint64(14695981039346656037)
	for _, c := range m.Key {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return max(h, 1)
}

// keyLines are the jobs of an ordered group, in a line for each key. Only the first of a line may be taken. A line is
// a ring, so that a job leaves it at the same cost from any place.
type keyLines struct {
	first   map[uint64]QueueRef
	links   map[QueueRef]keyLink // most keys have one job, and that has none
	behind  map[laneKey]int32    // jobs that are not first, where there are any
	blocked int                  // all of those
	grown   bool                 // there were many keys, and a map never shrinks
}

type keyLink struct{ before, after QueueRef }

// join puts a job behind the others of its key, and reports whether it is the first.
func (k *keyLines) join(ref QueueRef, key uint64) (first bool) {
	if k.first == nil {
		k.first, k.links = map[uint64]QueueRef{}, map[QueueRef]keyLink{}
		k.behind = map[laneKey]int32{}
	}
	k.grown = k.grown || len(k.first)+k.blocked > queueJobsFew
	head, held := k.first[key]
	if !held {
		k.first[key] = ref
		return true
	}
	last := head
	if link, ok := k.links[head]; ok {
		last = link.before
	}
	k.connect(last, ref)
	k.connect(ref, head)
	k.countBehind(ref, key, 1)
	return false
}

func (k *keyLines) countBehind(ref QueueRef, key uint64, jobs int32) {
	at := laneKey{ref.Stream, key}
	k.blocked += int(jobs)
	k.behind[at] += jobs
	if k.behind[at] == 0 {
		delete(k.behind, at)
	}
}

func (k *keyLines) hasJob(at laneKey) bool {
	head, held := k.first[at.key]
	return held && (head.Stream == at.stream || k.behind[at] > 0)
}

func (k *keyLines) connect(a, b QueueRef) {
	k.links[a] = keyLink{k.links[a].before, b}
	k.links[b] = keyLink{a, k.links[b].after}
}

// leave takes a job out of its line. If it was the first of several, it returns the one that is so now.
func (k *keyLines) leave(ref QueueRef, key uint64) (next QueueRef, freed bool) {
	link, others := k.links[ref]
	if !others {
		delete(k.first, key)
		if k.grown && len(k.first) == 0 {
			*k = keyLines{}
		}
		return next, false
	}
	delete(k.links, ref)
	if link.before == link.after {
		delete(k.links, link.after)
	} else {
		k.connect(link.before, link.after)
	}
	if freed = k.first[key] == ref; freed {
		k.first[key] = link.after
		k.countBehind(link.after, key, -1)
	} else {
		k.countBehind(ref, key, -1)
	}
	return link.after, freed
}

// overtake keeps a delayed job at the head of a line from holding up other partitions, whose jobs may well be older.
// Of the first job of each partition, the one that is due first takes its place.
func (d *Dispatcher) overtake(key uint64) {
	k := &d.keys
	head := k.first[key]
	delayed := d.state.job(head)
	link, others := k.links[head]
	if !others || !delayed.awaitsFirstAttempt() || delayed.atMs+d.leadMs <= d.nowMs {
		return
	}
	best := head
	bestJob := delayed
	seen := []record.Stream{head.Stream}
	for ref, n := link.after, 0; ref != head && n < queueOvertakeMax; ref, n = k.links[ref].after, n+1 {
		if slices.Contains(seen, ref.Stream) {
			continue
		}
		seen = append(seen, ref.Stream)
		if j := d.state.job(ref); j.state == jobWaiting && j.atMs < bestJob.atMs {
			best, bestJob = ref, j
		}
	}
	if best != head {
		k.leave(best, key)
		k.join(best, key) // in a ring, the last is just before the first
		k.first[key] = best
		k.countBehind(best, key, -1)
		k.countBehind(head, key, 1)
		d.schedule(head, delayed, heldMs)
		d.schedule(best, bestJob, bestJob.atMs)
	}
}

// enqueue is schedule for a job that has just joined the line of its key.
func (d *Dispatcher) enqueue(ref QueueRef, j job, dueMs uint64) {
	d.schedule(ref, j, dueMs)
	if d.orders(j.key) && d.keys.first[j.key].Stream != ref.Stream {
		d.overtake(j.key)
	}
}
