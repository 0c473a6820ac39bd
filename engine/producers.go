package engine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var producerKind = stateKind{
	name: "producers",
	sections: []handler{
		inPartition(record.SectionProducer, (*Partition).applyProducer, needsOnlyPartition),
	},
	rollback:           func(s *Shard) { s.producers.rollback() },
	survivesLogFailure: true,
	dropDeleted:        func(s *Shard) { s.producers.dropDeleted() },
	checkpoint:         &extension{producersTag, captureProducers, restoreProducers},
	liveness:           needsNoRecords,
	repair:             nothingToRepair,
}

// An idempotent producer numbers the messages that it sends to a partition. The partition remembers where its last
// batches went, so a retry is stored once and a batch cannot overtake another. Each batch's records are followed, in
// the same frame, by
//
//	SectionProducer  stream: the partition; base: the offset of the batch's first record
//	   0 producer u64 | 8 epoch u16 | 10 zero u16 | 12 sequence u32 | 16 count u32
//
// A section with an empty body only says that the log has such sections (MarkProducers).

const (
	producersTag = 9

	producerBytes     = 20
	producerBatches   = 5              // remembered of each producer: as many as it may have in flight
	producersMax      = 10_000         // of one partition; the one that has been silent longest is evicted
	producerSilenceMs = 24 * 3_600_000 // after which a new producer has it forgotten
	sequenceMask      = 1<<31 - 1      // sequence numbers wrap around
)

// Refusals of a producer's batch.
var (
	ErrSequence   = errors.New("the batch does not follow the producer's last one")
	ErrNoProducer = errors.New("the producer's first batch for a partition must have sequence number 0")
	ErrStaleEpoch = errors.New("the producer has already written with a newer epoch")
)

// Sequence is a batch's place among those of its producer.
type Sequence struct {
	Producer uint64 // a later producer has a higher id
	Epoch    uint16 // with a higher one the numbers start over
	First    uint32 // the number of the first message, below 2^31
	Count    uint32
}

// producer is what a partition knows of one.
type producer struct {
	id      uint64
	timeMs  uint64 // of its last batch
	epoch   uint16
	batches [producerBatches]sequenced // newest first
}

// sequenced is a stored batch; one with count 0 is none.
type sequenced struct {
	offset       uint64
	first, count uint32
}

// producerTable is the producers of a partition.
type producerTable struct {
	list      []producer // by id
	forgotten uint64     // above all ids that were dropped
	shared    bool       // a capture or a reader has list, so it must be copied before it changes
}

type producerKey struct {
	partition *Partition
	id        uint64
}

// pendingProducer is a producer as it will be once batch is applied.
type pendingProducer struct {
	producer
	batch *record.Batch
}

// producers is what a shard knows of idempotent producers, besides the tables of its partitions.
type producers struct {
	pending map[producerKey]pendingProducer
}

// CheckSequence reports whether a batch may be appended, or is a duplicate. Errors: ErrSequence, ErrNoProducer,
// ErrStaleEpoch.
func (p *Partition) CheckSequence(q Sequence) (dup Append, err error) {
	last, known := p.producer(q.Producer)
	switch t := p.producers; {
	case !known && (q.First == 0 || (t != nil && q.Producer < t.forgotten)):
		return dup, nil
	case !known: // its earlier batches may still come
		return dup, ErrNoProducer
	case q.Epoch < last.epoch:
		return dup, ErrStaleEpoch
	case q.Epoch > last.epoch && q.First == 0:
		return dup, nil
	case q.Epoch > last.epoch:
		return dup, ErrSequence
	}
	for _, b := range last.batches {
		if b.first == q.First && b.count == q.Count {
			return Append{Offset: b.offset, Count: b.count, Duplicate: true, Pending: last.batch}, nil
		}
	}
	if b := last.batches[0]; q.First != (b.first+b.count)&sequenceMask {
		return dup, ErrSequence
	}
	return dup, nil
}

// AddsProducer reports whether a batch of this producer would have the partition remember more than so many.
func (p *Partition) AddsProducer(id uint64, beyond int) bool {
	t := p.producers
	if t == nil || len(t.list) < beyond || len(t.list) >= producersMax { // a full table forgets another
		return false
	}
	_, known := p.producer(id)
	return !known
}

// NoteSequence says, with a command in b, that the records which were just put there are this batch.
func (p *Partition) NoteSequence(b *record.Batch, q Sequence) {
	offset := p.assigned - uint64(q.Count)
	last, _ := p.producer(q.Producer)
	last.add(q, offset)
	last.batch = b
	all := &p.owner.producers
	if all.pending == nil {
		all.pending = map[producerKey]pendingProducer{}
	}
	all.pending[producerKey{p, q.Producer}] = last

	le := binary.LittleEndian
	var body [producerBytes]byte
	le.PutUint64(body[0:], q.Producer)
	le.PutUint16(body[8:], q.Epoch)
	le.PutUint32(body[12:], q.First)
	le.PutUint32(body[16:], q.Count)
	b.AppendCommand(record.SectionProducer, p.stream, offset, body[:])
}

// Producers returns the last batch of each producer and its time, as they are now. Any goroutine may go through them.
func (p *Partition) Producers() iter.Seq2[Sequence, uint64] {
	var list []producer
	if t := p.producers; t != nil {
		list, t.shared = t.list, true
	}
	return func(yield func(Sequence, uint64) bool) {
		for _, r := range list {
			if !yield(Sequence{r.id, r.epoch, r.batches[0].first, r.batches[0].count}, r.timeMs) {
				return
			}
		}
	}
}

// producer finds a producer, with what is in flight.
func (p *Partition) producer(id uint64) (_ pendingProducer, known bool) {
	if pending, ok := p.owner.producers.pending[producerKey{p, id}]; ok {
		return pending, true
	}
	if t := p.producers; t != nil {
		if i, ok := t.find(id); ok {
			return pendingProducer{producer: t.list[i]}, true
		}
	}
	return pendingProducer{}, false
}

func (t *producerTable) find(id uint64) (int, bool) {
	return slices.BinarySearchFunc(t.list, id, func(r producer, id uint64) int { return cmp.Compare(r.id, id) })
}

func (r *producer) add(q Sequence, offset uint64) {
	if q.Epoch != r.epoch {
		clear(r.batches[:])
	}
	copy(r.batches[1:], r.batches[:])
	r.id = q.Producer
	r.epoch = q.Epoch
	r.batches[0] = sequenced{offset, q.First, q.Count}
}

// producerTable returns the partition's table, made if need be.
func (p *Partition) producerTable() *producerTable {
	if p.producers == nil {
		p.producers = &producerTable{}
	}
	return p.producers
}

// applyProducer does not ask whether the batch follows the last one: a repair may have taken that out.
func (p *Partition) applyProducer(sec section) error {
	if len(sec.Body) == 0 {
		p.producerTable()
		return nil
	}
	if len(sec.Body) != producerBytes {
		return fmt.Errorf("producer of %d bytes: %w", len(sec.Body), record.ErrMalformed)
	}
	le, b := binary.LittleEndian, sec.Body
	q := Sequence{le.Uint64(b), le.Uint16(b[8:]), le.Uint32(b[12:]), le.Uint32(b[16:])}
	if q.Count == 0 || sec.Base > p.Next() || uint64(q.Count) > p.Next()-sec.Base {
		return fmt.Errorf("producer %d wrote %d records at %d, the end is %d: %w",
			q.Producer, q.Count, sec.Base, p.Next(), ErrDiverged)
	}
	t := p.producerTable()
	before := len(t.list)
	t.put(q, sec.Base, sec.timeMs)
	p.countProducers(len(t.list) - before)
	key, pending := producerKey{p, q.Producer}, p.owner.producers.pending
	if pending[key].batches[0].offset <= sec.Base { // no later batch is in flight
		delete(pending, key)
	}
	return nil
}

func (t *producerTable) put(q Sequence, offset, nowMs uint64) {
	if t.shared {
		t.list, t.shared = slices.Clone(t.list), false
	}
	i, known := t.find(q.Producer)
	if !known {
		t.evict(nowMs)
		i, _ = t.find(q.Producer)
		t.list = slices.Insert(t.list, i, producer{})
	}
	t.list[i].add(q, offset)
	t.list[i].timeMs = nowMs
}

// evict forgets the producers that have been silent for too long, and in a full table the one silent longest.
func (t *producerTable) evict(nowMs uint64) {
	full, oldest := len(t.list) >= producersMax, uint64(0)
	if full {
		oldest = slices.MinFunc(t.list, func(a, b producer) int { return cmp.Compare(a.timeMs, b.timeMs) }).id
	}
	t.list = slices.DeleteFunc(t.list, func(r producer) bool {
		drop := r.timeMs+producerSilenceMs < nowMs || (full && r.id == oldest)
		if drop {
			t.forgotten = max(t.forgotten, r.id+1)
		}
		return drop
	})
}

func (all *producers) rollback() { clear(all.pending) }

func (all *producers) dropDeleted() {
	maps.DeleteFunc(all.pending, func(k producerKey, _ pendingProducer) bool { return k.partition.DeletedAt() != 0 })
}

func captureProducers(c *Capture) encoder { return c.appendProducers }

// appendProducers encodes the tables, which were collected with their partitions.
//
//	extension 9  partitions u32 | × ( topic u32 | partition u32 | forgotten u64 | producers u32 |
//	             × ( id u64 | time_ms u64 | epoch u16 | 5 × ( offset u64 | sequence u32 | count u32 ) ) )
func (c *Capture) appendProducers(dst []byte) []byte {
	le := binary.LittleEndian
	count := uint32(0)
	for p := range c.eachPartition {
		if p.producers != nil {
			count++
		}
	}
	if count == 0 {
		return dst
	}
	dst = le.AppendUint32(dst, count)
	for p := range c.eachPartition {
		if p.producers != nil {
			dst = le.AppendUint32(le.AppendUint32(dst, p.stream.Topic), p.stream.Partition)
			dst = p.producers.appendTo(dst, c.encoding)
		}
	}
	return dst
}

func (t *producerTable) appendTo(dst []byte, work *encoding) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(le.AppendUint64(dst, t.forgotten), uint32(len(t.list)))
	for _, r := range t.list {
		dst = le.AppendUint16(le.AppendUint64(le.AppendUint64(dst, r.id), r.timeMs), r.epoch)
		for _, b := range r.batches {
			dst = le.AppendUint32(le.AppendUint32(le.AppendUint64(dst, b.offset), b.first), b.count)
		}
		dst = work.appended(dst)
	}
	return dst
}

func restoreProducers(e *Engine, d *codec.Reader) error {
	for range d.Uint32() {
		stream := record.Stream{Topic: d.Uint32(), Partition: d.Uint32()}
		p := e.partitionToRestore(stream)
		switch {
		case d.Failed():
			return errShort
		case p == nil || p.producers != nil:
			return fmt.Errorf("producers of %v: no such partition, or duplicate", stream)
		}
		if err := p.producerTable().restore(d); err != nil {
			return fmt.Errorf("producers of %v: %w", stream, err)
		}
		p.countProducers(len(p.producers.list))
	}
	return nil
}

func (t *producerTable) restore(d *codec.Reader) error {
	t.forgotten = d.Uint64()
	for i := range d.Uint32() {
		r := producer{id: d.Uint64(), timeMs: d.Uint64(), epoch: d.Uint16()}
		for i := range r.batches {
			r.batches[i] = sequenced{d.Uint64(), d.Uint32(), d.Uint32()}
		}
		switch {
		case d.Failed():
			return errShort
		case i > 0 && r.id <= t.list[i-1].id:
			return fmt.Errorf("producer %d is out of place", r.id)
		}
		t.list = append(t.list, r)
	}
	return nil
}
