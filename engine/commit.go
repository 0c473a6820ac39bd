package engine

import (
	"maps"

	"ayder/internal/record"
)

// Offsets changes the committed offsets in a shard's partitions. The applied ones are in each Partition.
type Offsets struct {
	shard   *Shard
	pending map[*group]pendingCommit // groups with a commit in flight
}

// Offsets returns the committed offsets of the shard's partitions.
func (s *Shard) Offsets() *Offsets { return &s.offsets }

// Commit is the result of Offsets.Commit.
type Commit struct {
	Changed bool          // a command is in the batch: answer when that is done
	Pending *record.Batch // not changed, but only because of one in flight there: answer when that is done
}

// Commit moves a group's committed offset (the next one to read) forward with a command in b. An
// offset at or below the committed one, applied or in flight, changes nothing. Errors: errGroupName,
// ErrGroupLimit, ErrOffsetAbove when offset is above Assigned.
func (o *Offsets) Commit(b *record.Batch, p *Partition, name []byte, offset uint64) (Commit, error) {
	o.shard.mustOwn(p)
	if offset > p.assigned {
		return Commit{}, ErrOffsetAbove
	}
	g := p.groups[string(name)]
	if g == nil {
		if !ValidName(name) {
			return Commit{}, errGroupName
		}
		if len(p.groups) >= groupsPerPartition {
			return Commit{}, ErrGroupLimit
		}
		g = p.group(name)
	}
	if g.applied && offset <= g.committed {
		return Commit{}, nil
	}
	if g.batch != nil && offset <= g.pending {
		return Commit{Pending: g.batch}, nil
	}
	if g.batch == nil {
		o.pending[g] = pendingCommitOf(p, g, name)
	}
	b.AppendCommand(record.SectionGroupCommit, p.stream, offset, name)
	g.pending, g.batch = offset, b
	return Commit{Changed: true}, nil
}

// pendingCommit is what Rollback needs to know of a group with a commit in flight.
type pendingCommit struct {
	partition *Partition
	name      string // where the group exists only for the sake of that commit
}

func pendingCommitOf(p *Partition, g *group, name []byte) pendingCommit {
	c := pendingCommit{partition: p}
	if !g.applied {
		c.name = string(name)
	}
	return c
}

func (o *Offsets) rollback() {
	for g, c := range o.pending {
		g.pending, g.batch = 0, nil
		if !g.applied {
			delete(c.partition.groups, c.name)
		}
	}
	clear(o.pending)
}

func (o *Offsets) dropDeleted() {
	maps.DeleteFunc(o.pending, func(_ *group, c pendingCommit) bool { return c.partition.GoneAt() != 0 })
}

// commit applies a commit; one that would go backward is without effect.
func (g *group) commit(offset uint64) {
	if !g.applied || offset > g.committed {
		g.applied, g.committed = true, offset
	}
	if g.batch != nil && g.pending <= offset {
		g.pending, g.batch = 0, nil
	}
}
