package engine

import (
	"fmt"
	"maps"
	"strings"
	"unicode"
	"unicode/utf8"

	"ayder/internal/record"
)

var offsetKind = stateKind{
	name: "committed offsets",
	sections: []handler{
		inPartition(record.SectionGroupCommit, (*Partition).applyCommit, (*Salvager).prepareOffset),
		inPartition(record.SectionGroupReset, (*Partition).applyReset, (*Salvager).prepareOffset),
		inPartition(record.SectionGroupDelete, (*Partition).applyDelete, needsOnlyPartition),
	},
	rollback:           func(s *Shard) { s.offsets.rollback() },
	survivesLogFailure: true,
	dropDeleted:        func(s *Shard) { s.offsets.dropDeleted() },
	checkpoint:         inMainPart,
	liveness:           needsNoRecords,
	repair:             nothingToRepair,
}

// ValidGroup reports whether a consumer group may be called so. Kafka takes any text, but a URL's path cannot hold
// just one or two dots, and control characters would break lists and logs.
func ValidGroup[T string | []byte](name T) bool {
	if ValidName(name) {
		return true
	}
	s := string(name)
	return s != "" && s != "." && s != ".." && len(s) <= NameBytesMax &&
		utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// Offsets changes the committed offsets in a shard's partitions. The applied ones are in each Partition.
type Offsets struct {
	shard   *Shard
	pending map[*group]pendingCommit // groups with a commit in flight
}

// Offsets returns the committed offsets of the shard's partitions.
func (s *Shard) Offsets() *Offsets { return &s.offsets }

// Commit is the result of Offsets.Commit.
type Commit struct {
	Changed bool          // a command is in the batch: respond once that is done
	Pending *record.Batch // not changed, but only because of one in flight there: respond once that is done
}

// Commit moves a group's committed offset (the next one to read) forward with a command in b. An
// offset at or below the committed one, applied or in flight, changes nothing. Errors: errGroupName,
// ErrGroupLimit, ErrOffsetAbove when offset is above Assigned.
func (o *Offsets) Commit(b *record.Batch, p *Partition, name []byte, offset uint64) (Commit, error) {
	o.shard.mustOwn(p)
	if err := p.CheckCommit(name, offset); err != nil {
		return Commit{}, err
	}
	return o.CommitChecked(b, p, name, offset), nil
}

// CheckCommit returns the error that Commit would.
func (p *Partition) CheckCommit(name []byte, offset uint64) error {
	switch {
	case offset > p.assigned:
		return ErrOffsetAbove
	case p.HasGroup(name):
	case !ValidGroup(name):
		return errGroupName
	case len(p.groups) >= GroupsPerPartition:
		return ErrGroupLimit
	}
	return nil
}

// CommitChecked is Commit after CheckCommit. Other groups may have come in between, and so exceed the limit a little.
func (o *Offsets) CommitChecked(b *record.Batch, p *Partition, name []byte, offset uint64) Commit {
	g := p.group(name)
	if g.applied && offset <= g.committed {
		return Commit{}
	}
	if g.batch != nil && offset <= g.pending {
		return Commit{Pending: g.batch}
	}
	if g.batch == nil {
		o.pending[g] = pendingCommitOf(p, g, name)
	}
	b.AppendCommand(record.SectionGroupCommit, p.stream, offset, name)
	g.pending, g.batch = offset, b
	return Commit{Changed: true}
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
			c.partition.dropGroup(c.name)
		}
	}
	clear(o.pending)
}

func (o *Offsets) dropDeleted() {
	maps.DeleteFunc(o.pending, func(_ *group, c pendingCommit) bool { return c.partition.DeletedAt() != 0 })
}

// commit applies a commit; one that would go backward is without effect.
func (p *Partition) commit(g *group, offset uint64) {
	if !g.applied || offset > g.committed {
		g.applied = true
		g.committed = offset
		p.setMetadata(g, "")
	}
	if g.batch != nil && g.pending <= offset {
		g.pending, g.batch = 0, nil
	}
}

func (p *Partition) applyCommit(sec section) error {
	switch {
	case !ValidGroup(sec.Body):
		return fmt.Errorf("commit of group %q: %w", sec.Body, record.ErrMalformed)
	case sec.Base > p.next.Load():
		return fmt.Errorf("group %q committed offset %d above %d: %w", sec.Body, sec.Base, p.next.Load(), ErrDiverged)
	}
	g := p.group(sec.Body)
	if !g.applied || sec.Base > g.committed {
		p.beforeOffset(g, &sec)
	}
	p.commit(g, sec.Base)
	if g.batch == nil {
		delete(p.owner.offsets.pending, g)
	}
	return nil
}

// Reset sets a group's committed offset, the next one to read, with a command in b. Errors: errGroupName,
// ErrGroupLimit; ErrOffsetBelow and ErrOffsetAbove when offset is not between Floor and Next.
//
// Like Delete, it takes effect at its position in the log, whatever commits are in flight around it. A commit that
// was ignored before a reset is answered as if the two had run in that order.
func (o *Offsets) Reset(b *record.Batch, p *Partition, name []byte, offset uint64) error {
	o.shard.mustOwn(p)
	switch {
	case offset < p.Floor():
		return ErrOffsetBelow
	case offset > p.Next():
		return ErrOffsetAbove
	case !ValidGroup(name):
		return errGroupName
	case p.groups[string(name)] == nil && len(p.groups) >= GroupsPerPartition:
		return ErrGroupLimit
	}
	b.AppendCommand(record.SectionGroupReset, p.stream, offset, name)
	return nil
}

// Delete forgets what a group has committed in a partition with a command in b. False: it has nothing there.
func (o *Offsets) Delete(b *record.Batch, p *Partition, name []byte) bool {
	o.shard.mustOwn(p)
	if !p.KnowsGroup(name) {
		return false
	}
	b.AppendCommand(record.SectionGroupDelete, p.stream, 0, name)
	return true
}

// HasGroup reports whether a group has committed in the partition, or is about to.
func (p *Partition) HasGroup(name []byte) bool { return p.groups[string(name)] != nil }

// KnowsGroup reports whether Delete has anything to do: the group has an offset, or a loss without one.
func (p *Partition) KnowsGroup(name []byte) bool {
	return p.HasGroup(name) || p.groupWriter(startWriter, string(name)).Position != ""
}

// GroupCount is how many groups HasGroup reports.
func (p *Partition) GroupCount() int { return len(p.groups) }

// GroupCountWith is how many of them begin with prefix. It looks at them all.
func (p *Partition) GroupCountWith(prefix string) (n int) {
	for name := range p.groups {
		if strings.HasPrefix(name, prefix) {
			n++
		}
	}
	return n
}

func (p *Partition) applyReset(sec section) error {
	switch {
	case !ValidGroup(sec.Body):
		return fmt.Errorf("reset of group %q: %w", sec.Body, record.ErrMalformed)
	case sec.Base > p.next.Load():
		return fmt.Errorf("group %q reset to offset %d above %d: %w", sec.Body, sec.Base, p.next.Load(), ErrDiverged)
	}
	g := p.group(sec.Body)
	p.beforeOffset(g, &sec)
	g.applied = true
	g.committed = sec.Base
	p.setMetadata(g, "")
	return nil
}

// applyDelete forgets a group. One with a commit in flight stays, as if that were its first.
func (p *Partition) applyDelete(sec section) error {
	if !ValidGroup(sec.Body) {
		return fmt.Errorf("deletion of group %q: %w", sec.Body, record.ErrMalformed)
	}
	p.deleteGroupWriter(lostWriter, string(sec.Body))
	p.deleteGroupWriter(startWriter, string(sec.Body))
	g := p.groups[string(sec.Body)]
	if g != nil && g.applied {
		p.countReader(sec.Body, -1)
	}
	switch {
	case g == nil:
	case g.batch == nil:
		p.dropGroup(string(sec.Body))
	default:
		g.applied = false
		g.committed = 0
		p.setMetadata(g, "")
		c := p.owner.offsets.pending[g]
		c.name = string(sec.Body)
		p.owner.offsets.pending[g] = c
	}
	return nil
}

// EachGroup calls visit for every group that has committed in the partition, in no particular order.
func (p *Partition) EachGroup(visit func(name string, committed uint64)) {
	for name, g := range p.groups {
		if g.applied {
			visit(name, g.committed)
		}
	}
}
