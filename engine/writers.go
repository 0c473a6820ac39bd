package engine

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var writerKind = stateKind{
	name:        "writers",
	sections:    []handler{inPartition(record.SectionWriter, (*Partition).applyWriter, needsOnlyPartition)},
	rollback:    (*Shard).rollbackWriters,
	dropDeleted: (*Shard).dropDeletedWriters,
	checkpoint:  &extension{writersTag, func(c *Capture) encoder { return c.appendWriters }, restoreWriters},
	liveness:    needsNoRecords,
	repair:      nothingToRepair,
}

const writersTag = 41

// Writer is a name with a position, kept in a partition. The position moves in the same frame as the records that it
// stands for, so whoever checks it before appending writes each of them once. It never expires.
//
//	SectionWriter  stream: the partition
//	   size varint | name | position, to the end; an empty one deletes the writer
type Writer struct {
	Name, Position string
	TimeMs         uint64 // of its last move
}

// writerTable is the writers of a partition.
type writerTable struct {
	list    WriterList
	counted int                    // of those, how many WriterCount includes
	moves   map[string]pendingMove // by name
}

// pendingMove is the last of a writer's moves in flight.
type pendingMove struct {
	position string
	batch    *record.Batch
	count    int // with those before it
}

// writerTable returns the partition's table, made if need be. Few partitions have one, so the shard keeps them.
func (p *Partition) writerTable() *writerTable {
	s := p.owner
	if s.writers == nil {
		s.writers = map[*Partition]*writerTable{}
	}
	if s.writers[p] == nil {
		s.writers[p] = &writerTable{moves: map[string]pendingMove{}}
		s.engine.writerMemory.add(p, writerTableBytes)
	}
	return s.writers[p]
}

// writerList returns the applied writers. The list is valid until one changes.
func (p *Partition) writerList() WriterList {
	if t := p.owner.writers[p]; t != nil {
		return t.list
	}
	return WriterList{}
}

// Writer returns a writer as it is applied. An unknown one has an empty position.
func (p *Partition) Writer(name string) Writer {
	w := p.writerList().get(name, "")
	w.Name = name
	return w
}

// Writers returns a snapshot of all that are applied. Any goroutine may read it.
func (p *Partition) Writers() WriterList { return p.writerList().snapshot() }

// WritersWith yields the applied writers whose names begin with prefix, in order. None may change meanwhile.
func (p *Partition) WritersWith(prefix string) iter.Seq[Writer] {
	return p.writerList().With(prefix, "")
}

// WriterCount is at least how many writers there will be once the moves in flight are applied, without those
// of edges and of losses.
func (p *Partition) WriterCount() int {
	if t := p.owner.writers[p]; t != nil {
		return t.counted + len(t.moves)
	}
	return 0
}

// EdgeWriter begins the names of the writers in which a centre keeps the last contacts of its edges.
const EdgeWriter = "edge:"

// EdgeWriters returns a copy of the applied writers whose names begin with EdgeWriter.
func (p *Partition) EdgeWriters() []Writer { return slices.Collect(p.WritersWith(EdgeWriter)) }

func (w Writer) isOfLosses() bool {
	return strings.HasPrefix(w.Name, lostWriter) || strings.HasPrefix(w.Name, startWriter)
}

// Position returns what a writer's next move starts from, and the batch that must commit for that to hold, if any.
func (p *Partition) Position(name string) (string, *record.Batch) {
	if t := p.owner.writers[p]; t != nil && t.moves[name].count > 0 {
		return t.moves[name].position, t.moves[name].batch
	}
	return p.Writer(name).Position, nil
}

// MoveWriter sets a writer's position with a command in b.
func (p *Partition) MoveWriter(b *record.Batch, name, to string) {
	moves := p.writerTable().moves
	moves[name] = pendingMove{to, b, moves[name].count + 1}
	b.AppendCommand(record.SectionWriter, p.stream, 0, append(appendPrefixed(nil, name), to...))
}

// applyWriter does not ask where the writer was: a repair may have taken its last move out.
func (p *Partition) applyWriter(sec section) error {
	d := codec.NewReader(sec.Body)
	w := Writer{string(d.Prefixed()), string(d.Rest()), sec.timeMs}
	if w.Name == "" {
		return fmt.Errorf("writer without a name: %w", record.ErrMalformed)
	}
	p.putWriter(w)
	moves := p.writerTable().moves
	if m := moves[w.Name]; m.count > 1 {
		m.count--
		moves[w.Name] = m
	} else {
		delete(moves, w.Name)
	}
	return nil
}

func (p *Partition) putWriter(w Writer) {
	t := p.writerTable()
	p.owner.engine.writerMemory.add(p, w.memoryBytes()-t.list.get(w.Name, "").memoryBytes())
	added := t.list.put(w)
	if !w.isOfLosses() && !strings.HasPrefix(w.Name, EdgeWriter) {
		t.counted += added
	}
}

func (s *Shard) rollbackWriters() {
	for _, t := range s.writers {
		clear(t.moves)
	}
}

func (s *Shard) dropDeletedWriters() {
	maps.DeleteFunc(s.writers, func(p *Partition, _ *writerTable) bool { return p.DeletedAt() != 0 })
}

// appendWriters encodes what was collected with the partitions. Numbers are varints.
//
//	extension 41  to the end: topic | partition | time_ms | size | name | size | position
func (c *Capture) appendWriters(dst []byte) []byte {
	for p := range c.eachPartition {
		for w := range p.writers.All {
			dst = appendUvarints(dst, uint64(p.stream.Topic), uint64(p.stream.Partition), w.TimeMs)
			dst = c.encoding.appended(appendPrefixed(dst, w.Name, w.Position))
		}
	}
	return dst
}

func restoreWriters(e *Engine, d *codec.Reader) error {
	for d.Len() > 0 {
		stream := record.Stream{Topic: uint32(d.Uvarint()), Partition: uint32(d.Uvarint())}
		w := Writer{TimeMs: d.Uvarint(), Name: string(d.Prefixed()), Position: string(d.Prefixed())}
		switch p := e.Partition(stream); {
		case d.Failed():
			return errShort
		case p != nil:
			p.putWriter(w)
		case !e.catalogue.deleted(stream.Topic):
			return fmt.Errorf("writer %q of %v: no such partition", w.Name, stream)
		}
	}
	return nil
}
