package compact

import "slices"

// judge decides which messages of one key of a topic stay. They are sorted by position. Decision 0024 has the reasons.
//
//   - A message replaces the earlier ones of its partition.
//   - A tombstone with record.FlagEverywhere also deletes the values that other partitions have stored before it.
//   - A tombstone stays while any partition has a value that it hides from readers.
func (s *scanner) judge(key []*entry) {
	if int(key[len(key)-1].part) >= len(s.parts) { // The scratch file is wrong, as its checksum is about to show.
		return
	}
	s.findNewest(key)
	for _, t := range s.tombstones {
		if t.has(deletesEverywhere) {
			s.deleteElsewhere(t)
		}
	}
	for _, t := range s.tombstones {
		s.judgeTombstone(t)
	}
	for _, e := range key {
		p := s.parts[e.part]
		p.Dead = p.Dead || e.has(isDead)
	}
}

// findNewest sets s.values and s.tombstones to each partition's last message, and marks the others as dead. But the
// last tombstone that deletes everywhere outlives its replacement, or a node that had not scanned in between would
// keep values that the others have removed.
func (s *scanner) findNewest(key []*entry) {
	s.values, s.tombstones = s.values[:0], s.tombstones[:0]
	deleted := false // the partition has a later tombstone that deletes everywhere
	for i, e := range slices.Backward(key) {
		newest := i == len(key)-1 || key[i+1].part != e.part
		if newest && i > 0 && key[i-1].part == e.part {
			e.flags |= hidesOlder
		}
		switch {
		case newest && e.has(isTombstone):
			s.tombstones = append(s.tombstones, e)
		case newest:
			s.values = append(s.values, e)
		case e.has(deletesEverywhere) && !deleted:
			e.flags &^= hidesOlder // its replacement does that
			s.tombstones = append(s.tombstones, e)
		default:
			e.flags |= isDead
		}
		deleted = e.has(deletesEverywhere) || (deleted && !newest)
	}
}

// deleteElsewhere spares a value of the tombstone's own millisecond, which may have been written after it.
func (s *scanner) deleteElsewhere(t *entry) {
	for _, v := range s.values {
		if v.part == t.part || v.storedMs >= t.storedMs {
			continue
		}
		t.flags |= hidesOlder
		if p := s.parts[v.part]; p.endsWith(v) {
			p.EndsDeleted = true
		} else {
			v.flags |= isDead
		}
	}
}

func (s *scanner) judgeTombstone(t *entry) {
	p := s.parts[t.part]
	waits := t.has(hidesOlder) || t.storedMs >= p.topic.unseenMs
	// Such a value may stay for ever, so the partition's later tombstones do not wait for it.
	hidesLive := func(v *entry) bool { return v.part != t.part && v.storedMs <= t.storedMs && !v.has(isDead) }
	if waits {
		p.Clear = min(p.Clear, t.offset)
	}
	switch {
	case t.offset >= p.Horizon:
		p.Tombstone, p.tombstoneBytes = min(p.Tombstone, t.offset), p.tombstoneBytes+uint64(t.size)
	case !waits && !p.endsWith(t) && !slices.ContainsFunc(s.values, hidesLive):
		t.flags |= isDead
	}
}

func (p *part) endsWith(e *entry) bool { return e.offset+1 >= p.End }

// judgeTable judges the keys in memory, which are all that there are of their hashes.
func (s *scanner) judgeTable() {
	slices.SortFunc(s.keys.entries, byKey)
	var key []*entry
	for rest := s.keys.entries; len(rest) > 0; rest = rest[len(key):] {
		key = appendPointers(key[:0], firstKey(rest))
		s.judge(key)
	}
}

// firstKey is those of some sorted entries that have the key of the first.
func firstKey(entries []entry) []entry {
	n := 0
	for n < len(entries) && entries[n].hash == entries[0].hash {
		n++
	}
	return entries[:n]
}

func appendPointers(to []*entry, entries []entry) []*entry {
	for i := range entries {
		to = append(to, &entries[i])
	}
	return to
}
