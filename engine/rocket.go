package engine

import (
	"fmt"

	"ayder/internal/record"
)

var rocketKind = stateKind{
	name: "rocket ranges",
	sections: []handler{
		inPartition(record.SectionBoot, (*Partition).applyRange, (*Salvager).prepareRange),
	},
	rollback:           func(s *Shard) { s.rockets.rollback() },
	survivesLogFailure: true,
	dropDeleted:        func(s *Shard) { s.rockets.dropDeleted() },
	checkpoint:         inMainPart,
	liveness:           needsNoRecords,
	repair:             nothingToRepair,
}

// Rockets writes to a shard's partitions of rocket topics.
type Rockets struct {
	shard *Shard
	open  map[*Partition]struct{} // partitions that may have messages in memory
}

// Rockets returns the shard's partitions of rocket topics.
func (s *Shard) Rockets() *Rockets { return &s.rockets }

// rocket is the extra state of a rocket topic's partition. Except for the chunks, it belongs to the partition's loop.
//
// Its messages are in memory only; the topic and its groups' commits are in the log. The one guarantee across restarts
// is that no offset is assigned twice. So offsets come in ranges of 2^32, each claimed through the log before its first
// message: section 14 says "range n of this partition is taken", and the log grants each number once. The node that
// wrote the section, once Apply shows it committed, assigns the range's offsets for as long as it runs or leads. After
// a restart or a change of leader, the first message claims the next range.
//
//	offset   n<<32 ──────────── floor ───────────── next ─── limit = (n+1)<<32
//	                 dropped          in memory      free
//
// As far as the log knows, a partition is empty and continues at the start of the next range: floor = next =
// ranges<<32. That is the state in replay, in checkpoints and on other nodes, and a deposed leader returns to it. An
// offset from an earlier range, whether a consumer's or a group's committed one, is below the floor.
//
// Ranges are counted per partition, not per node, so that no shard has to ask another before it writes. That costs 32
// bytes of log per partition and range.
//
// Each partition is bounded by its retention policy (retention.go), and all of them together by Config.RocketBytesMax.
// The oldest messages are dropped as new ones are added.
type rocket struct {
	ranges   uint64        // taken so far, by anybody
	batch    *record.Batch // where the next one is in flight
	open     bool          // the last one is this node's, and it may give offsets of it
	maxBytes uint64        // of messages
	ttlMs    uint64        // 0: none
	chunks   chunks
}

// rangeBits is log2 of the offsets in a range.
const rangeBits = 32

func newRocket(e *Engine, p Policy) *rocket {
	r := &rocket{}
	r.limit(p)
	r.chunks.pool = &e.memory
	return r
}

// limit has the partition hold what a policy says.
func (r *rocket) limit(p Policy) {
	r.ttlMs, r.maxBytes = p.TTLMs, p.MaxBytes
	if r.maxBytes == 0 {
		r.maxBytes = rocketBytesDefault
	}
}

// retain drops what a policy does not want any more.
func (r *rocket) retain(p *Partition, policy Policy, nowMs uint64) {
	r.limit(policy)
	for r.open && r.chunks.last != nil && r.mustEvict(p, 0, nowMs) {
		r.dropOldest(p)
	}
}

// Rocket reports whether the partition's messages are in memory only. Any goroutine may ask.
func (p *Partition) Rocket() bool { return p.rocket != nil }

// RocketReady reports whether count messages may be produced now. Otherwise a range must be taken first.
func (p *Partition) RocketReady(count int) bool {
	r := p.rocket
	return r.open && r.ranges<<rangeBits-p.assigned >= uint64(count)
}

// TakeRange makes sure that the next range is on its way, with a command in b if need be, and returns the batch after
// whose Apply RocketReady holds.
func (rs *Rockets) TakeRange(b *record.Batch, p *Partition) *record.Batch {
	rs.shard.mustOwn(p)
	r := p.rocket
	if r.batch == nil {
		b.AppendCommand(record.SectionBoot, p.stream, r.ranges, nil)
		r.batch = b
	}
	return r.batch
}

// applyRange applies the taking of a range: ours, if this shard's own batch had it.
func (p *Partition) applyRange(sec section) error {
	r := p.rocket
	switch {
	case r == nil:
		return fmt.Errorf("a range of a topic that is not rocket: %w", ErrDiverged)
	case sec.Base != r.ranges || r.ranges>>(63-rangeBits) != 0:
		return fmt.Errorf("range %d after %d: %w", sec.Base, r.ranges, ErrDiverged)
	}
	r.batch = nil
	r.ranges++
	if sec.live { // offsets that are being assigned from the previous range just continue
		r.open = true
		p.owner.rockets.open[p] = struct{}{}
		return nil
	}
	r.clear(p)
	return nil
}

// prepareRange counts the earlier ranges as taken.
func (v *Salvager) prepareRange(p *Partition, sec *section) error {
	if p.rocket != nil {
		p.rocket.ranges = max(p.rocket.ranges, sec.Base)
	}
	return nil
}

// clear takes the partition back to what the log knows.
func (r *rocket) clear(p *Partition) {
	r.open = false
	delete(p.owner.rockets.open, p)
	r.chunks.drop()
	p.bytes.Store(0)
	p.assigned = r.ranges << rangeBits
	p.next.Store(p.assigned) // first, so that floor <= next holds for whoever looks meanwhile
	p.floor.Store(p.assigned)
}

// rollback gives up all ranges, with their messages, and those in flight.
func (rs *Rockets) rollback() {
	for p := range rs.open {
		p.rocket.clear(p)
	}
	for t := range rs.shard.engine.AllTopics() {
		if t.Mode() != Rocket {
			continue
		}
		for _, p := range t.partitions {
			if p.owner == rs.shard {
				p.rocket.batch = nil
			}
		}
	}
}

func (rs *Rockets) dropDeleted() {
	for p := range rs.open {
		if p.DeletedAt() != 0 {
			p.rocket.clear(p)
		}
	}
}

// Produce stores a message at the partition's next offset: it is visible at once, and nowhere but here.
// RocketReady must hold; nowMs is the time by which messages are too old. It allocates nothing but chunks. Errors:
// ErrOffset.
func (rs *Rockets) Produce(p *Partition, m *record.Record, opt ProduceOptions, nowMs uint64) (Append, error) {
	many, err := rs.Begin(p, 1, opt, nowMs)
	if err != nil {
		return Append{}, err
	}
	many.Add(m)
	return many.End(), nil
}

// Begin is BeginProduce for a rocket topic.
func (rs *Rockets) Begin(p *Partition, count uint32, opt ProduceOptions, nowMs uint64) (BatchProduce, error) {
	rs.shard.mustOwn(p)
	if !p.RocketReady(int(count)) {
		panic("bug: produce to a rocket topic without a range")
	}
	if count == 0 {
		return BatchProduce{}, errCount
	}
	if err := opt.check(p); err != nil {
		return BatchProduce{}, err
	}
	return BatchProduce{shard: rs.shard, p: p, first: p.assigned, count: count, nowMs: nowMs}, nil
}

// add stores the next message of a produce, not yet visible.
func (r *rocket) add(p *Partition, m *record.Record, nowMs uint64) {
	size := m.Size()
	for r.chunks.last != nil && r.mustEvict(p, size, nowMs) {
		r.dropOldest(p)
	}
	r.chunks.append(p.assigned, m, nowMs, r.maxBytes)
	p.bytes.Store(p.bytes.Load() + uint64(size))
}

// mustEvict reports whether the oldest chunk must go before a message of size bytes comes. The last one stays while
// there is space in it, unless all of it is too old.
func (r *rocket) mustEvict(p *Partition, size int, nowMs uint64) bool {
	c := &r.chunks
	if ms := c.list[0].newestMs; r.ttlMs > 0 && nowMs >= r.ttlMs && // of which the largest means never
		ms <= nowMs-r.ttlMs && p.owner.floors.written.at(ms, nowMs) <= nowMs-r.ttlMs {
		return true
	}
	return (c.more() || !c.last.fits(size)) && (p.bytes.Load()+uint64(size) > r.maxBytes || c.pool.full())
}

func (r *rocket) dropOldest(p *Partition) {
	gone, floor := r.chunks.dropOldest(p.assigned)
	p.bytes.Store(p.bytes.Load() - gone)
	p.next.Store(max(p.next.Load(), floor)) // a produce of many may be larger than all that is kept
	p.floor.Store(max(p.floor.Load(), floor))
}

// DropBefore raises the floor of a rocket partition to offset, at most to its end, and returns how many messages are
// gone. Memory is given back by whole chunks.
func (rs *Rockets) DropBefore(p *Partition, offset uint64) (messages uint64) {
	rs.shard.mustOwn(p)
	r, floor := p.rocket, p.floor.Load()
	offset = min(offset, p.next.Load())
	if offset <= floor {
		return 0
	}
	for r.chunks.more() && r.chunks.list[1].base <= offset {
		r.dropOldest(p)
	}
	if offset == p.next.Load() {
		r.chunks.drop()
		p.bytes.Store(0)
	} else {
		p.bytes.Store(p.bytes.Load() - r.chunks.list[0].deleteBefore(offset))
	}
	p.floor.Store(offset)
	return offset - floor
}

// ReadRocket visits the sections of memory that hold offsets of [offset, end), in order, until visit returns false;
// they are valid during the call. It stops where messages are gone that were there before, so there are no gaps. It
// returns the offset after the last section that was visited. Any goroutine may call it.
func (p *Partition) ReadRocket(offset, end uint64, visit func(record.Section) bool) (next uint64) {
	for offset < end {
		c := p.rocket.chunks.pin(offset)
		if c == nil {
			return offset
		}
		sec := c.section(p.stream)
		behind := sec.Base + uint64(sec.Count)
		more := behind > offset && visit(sec)
		p.rocket.chunks.unpin(c)
		if behind <= offset {
			return offset
		}
		offset = behind
		if !more {
			return offset
		}
	}
	return offset
}
