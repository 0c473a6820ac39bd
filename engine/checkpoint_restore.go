package engine

import (
	"errors"
	"fmt"
	"io"

	"ayder/engine/internal/dedupe"
	"ayder/internal/codec"
	"ayder/internal/record"
)

// Restore loads a checkpoint from EncodeCaptures into an empty engine. Errors wrap errCheckpoint; the engine must be
// thrown away after one.
//
// The bytes have passed a checksum but are still not trusted: every count is compared with the bytes left before
// anything is allocated for it, and the engine's invariants are checked.
func (e *Engine) Restore(payload []byte) error { return e.restore(codec.NewReader(payload)) }

// RestoreFrom is Restore for a payload that is read in pieces. An error of that makes it look cut short.
func (e *Engine) RestoreFrom(payload io.Reader, size int64) error {
	return e.restore(codec.NewStreamReader(payload, size))
}

func (e *Engine) restore(d codec.Reader) error {
	if e.catalogue.topics().last > 0 || e.replayed > 0 {
		panic("bug: restore into an engine that is not empty")
	}
	magic := d.Uint32()
	version := d.Uint32()
	parts := d.Uint32()
	if d.Failed() || magic != checkpointMagic || version < 1 || version > checkpointVersion {
		return fmt.Errorf("magic %#x version %d: %w", magic, version, errCheckpoint)
	}
	for i := range parts {
		part := readPart(&d, version)
		if d.Failed() {
			return fmt.Errorf("part %d of %d is cut short: %w", i, parts, errCheckpoint)
		}
		if err := e.restorePart(&part, version); err != nil {
			return fmt.Errorf("part %d: %w: %w", i, err, errCheckpoint)
		}
	}
	for _, s := range e.shards {
		s.dropDeleted()
	}
	e.keyBudget.NoteRestored()
	e.noteRestoredCalls()
	return checkEnd(&d)
}

func readPart(d *codec.Reader, version uint32) codec.Reader {
	if version == 1 {
		return d.Section(uint64(d.Uint32()))
	}
	return d.Section(d.Uint64())
}

func (e *Engine) restorePart(d *codec.Reader, version uint32) error {
	timeMs := d.Uint64()
	topics := d.Uint32()
	partitions := d.Uint32()
	for _, s := range e.shards {
		s.timeMs = max(s.timeMs, timeMs)
	}
	id := uint32(0)
	for i := range topics {
		var err error
		if id, err = e.restoreTopic(d, id); err != nil {
			return fmt.Errorf("topic %d of %d: %w", i, topics, err)
		}
	}
	for i := range partitions {
		if err := e.restorePartition(d); err != nil {
			return fmt.Errorf("partition %d of %d: %w", i, partitions, err)
		}
	}
	if version > 1 {
		if err := e.restoreExtensions(d); err != nil {
			return err
		}
	}
	return checkEnd(d)
}

// restoreExtensions takes what appendExtensions wrote.
func (e *Engine) restoreExtensions(d *codec.Reader) error {
	for range d.Uint32() {
		tag, body := unwrapExtension(d.Uint32(), d.Section(d.Uint64()))
		if d.Failed() {
			return errShort
		}
		if err := e.restoreExtension(tag, &body); err != nil {
			return fmt.Errorf("extension %d: %w", tag, err)
		}
	}
	return nil
}

func (e *Engine) restoreExtension(tag uint32, d *codec.Reader) error {
	for _, x := range extensions {
		if x.tag != tag {
			continue
		}
		if err := x.restore(e, d); err != nil {
			return err
		}
		return checkEnd(d)
	}
	if tag >= optionalTagMin {
		return nil
	}
	return fmt.Errorf("unknown: written by a newer version")
}

// restoreTopic reads the entry that follows id before, and returns the last one's id.
func (e *Engine) restoreTopic(d *codec.Reader, before uint32) (id uint32, err error) {
	created, size := d.Uint64(), d.Uint32()
	body := d.Bytes(uint64(size))
	if d.Failed() {
		return 0, errShort
	}
	if size == 0 {
		return e.restoreDeleted(before, created)
	}
	id = before + 1
	spec, err := readSpec(body)
	if err != nil {
		return 0, err
	}
	t := e.catalogue.get(id)
	switch {
	case t == nil && e.catalogue.deleted(id): // since this part was made
		return id, nil
	case t == nil:
		return id, e.addTopic(id, spec, created, 0)
	case t.spec.Name != spec.Name || t.spec.Mode != spec.Mode || t.created != created:
		return 0, fmt.Errorf("topic %d differs between parts: %q and %q", id, t.spec.Name, spec.Name)
	}
	return id, e.growTopic(t, spec.Partitions, e.shards[CatalogueShard].timeMs)
}

// restoreDeleted removes the topics of the count ids after before, which other parts may know.
func (e *Engine) restoreDeleted(before uint32, count uint64) (id uint32, err error) {
	if count == 0 || count > topicIDMax || uint64(before)+count > topicIDMax {
		return 0, fmt.Errorf("%d deleted topics behind %d", count, before)
	}
	known := e.catalogue.topics()
	id = before + uint32(count)
	for t := range known.between(before+1, id) {
		e.deleteTopic(t, max(t.created, 1))
	}
	if id > known.last {
		e.catalogue.skipTo(id)
	}
	return id, nil
}

func (e *Engine) restorePartition(d *codec.Reader) error {
	stream := record.Stream{Topic: d.Uint32(), Partition: d.Uint32()}
	asOf := d.Uint64()
	floor := d.Uint64()
	next := d.Uint64()
	size := d.Uint64()
	groups, keys := d.Uint32(), d.Uint32()
	p := e.partitionToRestore(stream)
	switch {
	case d.Failed():
		return errShort
	case p == nil:
		return fmt.Errorf("stream %v does not exist", stream)
	case p.ChangedAt() != p.skipTo || p.next.Load() != 0 || asOf <= p.skipTo:
		return fmt.Errorf("stream %v as of %d, created at %d: duplicate or too early", stream, asOf, p.skipTo)
	case floor > next:
		return fmt.Errorf("stream %v: floor %d above end %d", stream, floor, next)
	}
	if p.rocket != nil {
		if p.rocket.ranges = next >> rangeBits; floor != next || p.rocket.ranges<<rangeBits != next {
			return fmt.Errorf("stream %v: offsets %d to %d are not the end of a range", stream, floor, next)
		}
	}
	p.asOf.Store(asOf)
	p.skipTo = asOf
	p.assigned = next
	p.floor.Store(floor)
	p.next.Store(next)
	p.bytes.Store(size)
	if next > 0 && p.rocket == nil {
		p.index = p.newIndex(p.owner.timeMs) // extension 1 knows better
	}
	if err := p.restoreGroups(d, groups); err != nil {
		return fmt.Errorf("stream %v: %w", stream, err)
	}
	if err := p.restoreKeys(d, keys); err != nil {
		return fmt.Errorf("stream %v: %w", stream, err)
	}
	return nil
}

// partitionToRestore is the partition that a part says something of, one that is thrown away where its topic is known
// to be deleted, and nil where there never was one.
func (e *Engine) partitionToRestore(stream record.Stream) *Partition {
	if p := e.catalogue.partition(stream); p != nil || !e.catalogue.deleted(stream.Topic) {
		return p
	}
	p := &Partition{stream: stream, owner: e.shards[e.ShardOf(stream)]}
	p.gone.Store(1)
	p.owner.needsCleanup = true
	return p
}

func (p *Partition) restoreGroups(d *codec.Reader, groups uint32) error {
	before := ""
	for range groups {
		offset := d.Uint64()
		name := d.Bytes(uint64(d.Uint16()))
		if d.Failed() {
			return errShort
		}
		if !ValidGroup(name) || string(name) <= before || offset > p.next.Load() {
			return fmt.Errorf("group %q at offset %d is impossible", name, offset)
		}
		before = string(name)
		p.commit(p.group(name), offset)
		p.countReader(name, 1)
	}
	return nil
}

func (p *Partition) restoreKeys(d *codec.Reader, keys uint32) error {
	if uint64(keys)*keyBytesMin > uint64(d.Len()) {
		return errShort
	}
	if keys == 0 {
		return nil
	}
	p.owner.keys.windows.Reserve(&p.window, int(keys))
	offset := uint64(0)
	timeMs := uint64(0)
	next := p.next.Load()
	read := make([]dedupe.Entry, 0, rememberKeys)
	for i := range keys {
		hash := dedupe.Hash{d.Uint64(), d.Uint64()}
		gap := d.Uvarint()
		count := d.Uvarint()
		later := d.Uvarint()
		if d.Failed() {
			return errShort
		}
		first := offset + gap
		if first < offset || (i > 0 && gap == 0) || count == 0 || first > next || count > next-first ||
			count > 1<<32-1 || timeMs+later < timeMs {
			return fmt.Errorf("key %d at offset %d for %d records is impossible", i, first, count)
		}
		offset, timeMs = first, timeMs+later
		read = append(read, dedupe.Entry{Hash: hash, First: first, TimeMs: timeMs, Count: uint32(count)})
		if len(read) == rememberKeys || i == keys-1 {
			p.addToWindow(read)
			read = read[:0]
		}
	}
	return nil
}

var errShort = errors.New("cut short")

// checkEnd returns an error if bytes are left over or were missing.
func checkEnd(d *codec.Reader) error {
	if !d.Done() {
		return fmt.Errorf("%d bytes left over, cut short %v: %w", d.Len(), d.Failed(), errCheckpoint)
	}
	return nil
}
