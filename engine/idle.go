package engine

// groupUse is when a group's offset last mattered, in ticks of its shard. Only the leader sees all uses, so this is
// neither logged nor checkpointed, and every term of leadership starts counting again.
type groupUse struct {
	used   uint32 // the group read, committed or had members
	spared uint32 // it may have been waiting for messages
}

// Resume is Committed for a reader: it also counts as a use of the group.
func (p *Partition) Resume(name []byte) (uint64, bool) {
	if g := p.groups[string(name)]; g != nil {
		g.used = p.owner.ticks
		return g.committed, g.applied
	}
	return 0, false
}

// TickGroups makes the shard's groups one tick older.
func (s *Shard) TickGroups() { s.ticks++ }

// KeepGroups renews the active groups, and spares those that have nothing left to read if a reader may be waiting.
// It returns how many groups the partition has.
func (p *Partition) KeepGroups(active map[string]bool, awaited bool) int {
	for name, g := range p.groups {
		if active[name] {
			g.used = p.owner.ticks
		}
		if awaited && max(g.committed, p.Floor()) >= p.Next() {
			g.spared = p.owner.ticks
		}
	}
	return len(p.groups)
}

// GroupAge is for how many ticks of this term a group has not been used in a partition, and not been spared either.
type GroupAge struct{ Unused, Unneeded uint32 }

// GroupAges yields the partition's groups, in no particular order.
func (p *Partition) GroupAges(yield func(string, GroupAge) bool) {
	s := p.owner
	for name, g := range p.groups {
		used := max(g.used, s.termTick)
		if !yield(name, GroupAge{s.ticks - used, s.ticks - max(used, g.spared)}) {
			return
		}
	}
}
