package engine

import "ayder/internal/record"

// jobKey is FNV-1a of a message's key, and 0 only without one. Keys that collide only wait for each other. Letters lie
// in a partition 0, so with the partition of their origin they get back into the line that they came from.
func jobKey(m *record.Record, origin uint32) uint64 {
	if !m.HasKey {
		return 0
	}
	h := uint64(14695981039346656037)
	for _, c := range m.Key {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return max(lineOf(h, origin), 1)
}

// lineOf gives a key a line in each partition. Between partitions nobody knows which message is the older one.
func lineOf(key uint64, partition uint32) uint64 { return key + uint64(partition)*0x9e3779b97f4a7c15 }

// keyLines are the jobs of an ordered group, in a line for each key. Only the first of a line may be taken. A line is
// a ring, so that a job leaves it at the same cost from any place.
type keyLines struct {
	first   map[uint64]QueueRef
	links   map[QueueRef]keyLink // most keys have one job, and that has none
	blocked int                  // jobs that are not first
	grown   bool                 // there were many keys, and a map never shrinks
}

type keyLink struct{ before, after QueueRef }

// join puts a job behind the others of its key, and reports whether it is the first.
func (k *keyLines) join(ref QueueRef, key uint64) (first bool) {
	if k.first == nil {
		k.first, k.links = map[uint64]QueueRef{}, map[QueueRef]keyLink{}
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
	k.blocked++
	return false
}

func (k *keyLines) connect(a, b QueueRef) {
	k.links[a] = keyLink{k.links[a].before, b}
	k.links[b] = keyLink{a, k.links[b].after}
}

// leave takes a job out of its line. If it was the first of several, it returns the one that is so now.
func (k *keyLines) leave(ref QueueRef, key uint64) (next QueueRef, freed bool) {
	link, others := k.links[ref]
	if !others {
		if delete(k.first, key); k.grown && len(k.first) == 0 {
			*k = keyLines{}
		}
		return next, false
	}
	if delete(k.links, ref); link.before == link.after {
		delete(k.links, link.after)
	} else {
		k.connect(link.before, link.after)
	}
	k.blocked--
	if freed = k.first[key] == ref; freed {
		k.first[key] = link.after
	}
	return link.after, freed
}
