package engine

import (
	"fmt"

	"ayder/engine/internal/dedupe"
	"ayder/internal/record"
)

// messageKind is the ends of partitions and their idempotency keys. The log keeps every message from the floor on.
var messageKind = stateKind{
	name: "messages",
	sections: []handler{
		inPartition(record.SectionRecords, (*Partition).applyRecords, (*Salvager).prepareOffset),
	},
	rollback:           (*Shard).rollbackMessages,
	survivesLogFailure: true,
	dropDeleted:        func(s *Shard) { s.keys.dropDeleted() },
	checkpoint:         inMainPart,
	liveness:           liveness{snapshot: noSnapshots, hold: holdsNothing, missing: (*Engine).missingMessages},
	repair:             repair{reserve: nothingToReserve, giveUp: (*Salvager).giveUpMessages},
}

// ProduceOptions are the optional parameters of a produce.
type ProduceOptions struct {
	ExpectedOffset uint64 // must be the next offset, if HasExpected
	HasExpected    bool

	// Of a session's call.
	InSession bool   // the idempotency key is remembered in its session
	First     Append // from FindCall

	// OneSection keeps a batch with an idempotency key in one section, for nodes that need the key to cover no more.
	OneSection bool
}

// Append says where a produce went, or where its first try went.
type Append struct {
	Offset    uint64 // of the first record
	Count     uint32
	Bytes     uint64 // of keys and values; of a duplicate 0
	Duplicate bool
	Pending   *record.Batch // of a duplicate: the first try is still in flight there; respond once that is done
}

// Produce gives r the partition's next offset and encodes it into b. The caller has checked that b has
// space, and keeps r's sizes within the limits of package record. It does not allocate, does not keep r, and an
// r.Idem counts only with r.HasIdem. Errors, with nothing appended: errIdemKey, ErrOffset.
func (s *Shard) Produce(b *record.Batch, p *Partition, r *record.Record, opt ProduceOptions) (Append, error) {
	s.mustOwnSealed(p)
	if !r.HasIdem {
		if err := opt.check(p); err != nil {
			return Append{}, err
		}
		b.KeepSmall(p.stream, r)
		b.AppendRecord(p.stream, p.assigned, r)
		p.assigned++
		return Append{Offset: p.assigned - 1, Count: 1, Bytes: payload(r)}, nil
	}
	m, dup, err := s.BeginProduce(b, p, 1, r.Idem, true, opt)
	if err != nil || dup.Duplicate {
		return dup, err
	}
	m.Add(r)
	return m.End(), nil
}

func (o *ProduceOptions) check(p *Partition) error {
	if o.HasExpected && o.ExpectedOffset != p.assigned {
		return ErrOffset
	}
	return nil
}

// BatchProduce is a produce of several records to one partition, in one batch. Between BeginProduce and End
// nothing else may be done with the shard.
type BatchProduce struct {
	shard *Shard
	batch *record.Batch
	p     *Partition
	first uint64
	count uint32
	bytes uint64
	idem  []byte // what the first record carries, nil without a key
	call  bool   // idem is a session's
	whole bool   // see ProduceOptions.OneSection
	hash  dedupe.Hash
	nowMs uint64 // of a rocket topic

	delayed bool // a record so far has a time of delivery
}

// BeginProduce starts a produce of exactly count records under one idempotency key, if has is set. Where the key
// is known, dup says so and there is nothing to add. All or nothing is up to the caller: once Add was called, it
// must continue to End. Errors: errCount, errIdemKey, ErrOffset.
func (s *Shard) BeginProduce(
	b *record.Batch, p *Partition, count uint32, key []byte, has bool, opt ProduceOptions,
) (m BatchProduce, dup Append, err error) {
	s.mustOwnSealed(p)
	if count == 0 {
		return m, dup, errCount
	}
	m = BatchProduce{shard: s, batch: b, p: p, first: p.assigned, count: count}
	if has {
		if len(key) == 0 || len(key) > idemKeyBytesMax {
			return BatchProduce{}, dup, errIdemKey
		}
		if opt.First.Duplicate {
			return BatchProduce{}, opt.First, nil
		}
		m.hash = s.keys.hash(key)
		dup, ok := s.keys.find(p, m.hash, s.now(b))
		if !ok && !opt.InSession {
			dup, ok = s.engine.storedCall(p.stream, key, m.hash)
		}
		if ok {
			return BatchProduce{}, dup, nil
		}
		m.idem, m.call = s.keys.encode(count, key), opt.InSession
		m.whole = opt.OneSection
	}
	// After the key: a retry of a write with both is a duplicate, not one that came too late.
	if err := opt.check(p); err != nil {
		return BatchProduce{}, dup, err
	}
	return m, dup, nil
}

// Add encodes the next record; its own Idem and HasIdem are not looked at.
func (m *BatchProduce) Add(r *record.Record) {
	c := *r
	c.HasIdem, c.Idem = false, nil
	if m.p.assigned == m.first && m.idem != nil {
		c.HasIdem, c.Idem = true, m.idem
		c.IsCall = m.call
	}
	if m.batch == nil {
		m.p.rocket.add(m.p, &c, m.nowMs)
	} else {
		if m.maySplit() {
			m.batch.KeepSmall(m.p.stream, &c)
		}
		m.batch.AppendRecord(m.p.stream, m.p.assigned, &c)
	}
	m.p.assigned++
	m.bytes += payload(r)
	m.delayed = m.delayed || r.DeliverAtMs != 0
}

// maySplit reports whether the next record may begin a section. An idempotency key that covers several prevents going
// back to the last release, so only a large batch with delays of its own does that.
func (m *BatchProduce) maySplit() bool {
	return m.idem == nil || m.p.assigned == m.first || (m.delayed && m.bytes > record.SmallSectionBytes && !m.whole)
}

func payload(r *record.Record) uint64 { return uint64(len(r.Key) + len(r.Value)) }

// End closes the produce and returns where it went.
func (m *BatchProduce) End() Append {
	if m.p.assigned != m.first+uint64(m.count) {
		panic("bug: a batch with more or fewer records than it was begun with")
	}
	if m.batch == nil {
		m.p.next.Store(m.p.assigned)
	}
	if m.idem != nil {
		m.shard.keys.addPending(pendingKey{m.p.stream, m.hash}, pendingProduce{m.batch, m.first, m.count})
	}
	return Append{Offset: m.first, Count: m.count, Bytes: m.bytes}
}

func (p *Partition) applyRecords(sec section) error {
	next := p.next.Load()
	end, size := next+uint64(sec.Count), sec.PlainBytes()
	switch {
	case p.rocket != nil:
		return fmt.Errorf("records of a rocket topic: %w", ErrDiverged)
	case sec.Base != next:
		return fmt.Errorf("records start at offset %d, not %d: %w", sec.Base, next, ErrDiverged)
	case sec.Count == 0 || end < next || size < int(sec.Count)*record.RecordHeaderBytes:
		return fmt.Errorf("%d records in %d bytes: %w", sec.Count, size, record.ErrMalformed)
	case sec.live && end > p.assigned:
		return fmt.Errorf("records end at offset %d, assigned %d: %w", end, p.assigned, ErrDiverged)
	}
	if sec.IsCompressed() {
		if err := p.applyCompressed(sec); err != nil {
			return err
		}
	} else if sec.Flags&record.FlagSectionIdem != 0 {
		if err := p.applyKeys(sec); err != nil {
			return err
		}
	}
	p.openIndex(sec.timeMs).add(next, uint64(size), sec.timeMs)
	p.countIndex()
	if sec.Flags&record.FlagSectionDelay != 0 {
		p.index.addDelays(&sec.Section)
	}
	p.next.Store(end)
	p.bytes.Store(p.bytes.Load() + uint64(size))
	p.assigned = max(p.assigned, end)
	return nil
}

// rollbackMessages walks all partitions, about 10 ms for a million. Tracking those in flight would slow every produce.
func (s *Shard) rollbackMessages() {
	s.keys.rollback()
	for t := range s.engine.catalogue.topics().all {
		for _, p := range t.partitions {
			if p.owner == s {
				p.assigned = p.next.Load()
			}
		}
	}
}
