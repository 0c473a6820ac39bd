package engine

import (
	"fmt"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// Kafka's clients may commit a text with an offset. It stays until the group's next commit or reset in that partition.

var metadataKind = stateKind{
	name: "metadata of commits",
	sections: []handler{
		inPartition(record.SectionGroupMetadata, (*Partition).applyMetadata, (*Salvager).prepareOffset),
	},
	rollback:           nothingInFlight,
	survivesLogFailure: true,
	dropDeleted:        nothingToDrop,
	checkpoint:         &extension{metadataTag, func(c *Capture) encoder { return c.appendMetadata }, restoreMetadata},
	liveness:           needsNoRecords,
	repair:             nothingToRepair,
}

const metadataTag = 26

// Metadata returns what a group has committed with its offset.
func (p *Partition) Metadata(name []byte) string {
	if g := p.groups[string(name)]; g != nil {
		return g.metadata
	}
	return ""
}

// CommitWith sets a group's committed offset and its metadata with a command in b. Like Reset, it may go backward and
// takes effect at its position in the log. The errors are those of Commit.
func (o *Offsets) CommitWith(b *record.Batch, p *Partition, name []byte, offset uint64, metadata string) error {
	o.shard.mustOwn(p)
	switch {
	case offset > p.assigned:
		return ErrOffsetAbove
	case !ValidGroup(name):
		return errGroupName
	case !p.HasGroup(name) && len(p.groups) >= GroupsPerPartition:
		return ErrGroupLimit
	}
	body := append(appendPrefixed(nil, name), metadata...)
	b.AppendCommand(record.SectionGroupMetadata, p.stream, offset, body)
	return nil
}

func (p *Partition) applyMetadata(sec section) error {
	d := codec.NewReader(sec.Body)
	sec.Body = d.Prefixed()
	if err := p.applyReset(sec); err != nil {
		return err
	}
	p.setMetadata(p.group(sec.Body), string(d.Rest()))
	return nil
}

// appendMetadata encodes what was collected with the partitions, whose groups appendGroups has sorted. Numbers are
// varints.
//
//	extension 26  to the end: topic | partition | size | group | size | metadata
func (c *Capture) appendMetadata(dst []byte) []byte {
	for p := range c.eachPartition {
		for _, g := range p.groups {
			if g.metadata != "" {
				dst = appendUvarints(dst, uint64(p.stream.Topic), uint64(p.stream.Partition), uint64(len(g.name)))
				dst = appendPrefixed(append(dst, g.name...), g.metadata)
				dst = c.encoding.appended(dst)
			}
		}
	}
	return dst
}

func restoreMetadata(e *Engine, d *codec.Reader) error {
	for d.Len() > 0 {
		stream := record.Stream{Topic: uint32(d.Uvarint()), Partition: uint32(d.Uvarint())}
		name, metadata := d.Prefixed(), d.Prefixed()
		switch p := e.Partition(stream); {
		case d.Failed():
			return errShort
		case p != nil && p.HasGroup(name):
			p.setMetadata(p.group(name), string(metadata))
		case !e.catalogue.deleted(stream.Topic):
			return fmt.Errorf("metadata of group %q, which has no offset in %v", name, stream)
		}
	}
	return nil
}
