package query

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
	"math"

	"ayder/internal/codec"
)

// seenKeys are the partitions that have had their first row. That is all the state of a deduplication, so it is small:
// 96 bits of each key's SHA-256, and the time of its last row. With ten million keys, a new one is taken for one of
// them with a chance of 10⁻²².
//
// A key that has expired counts as new whether or not it is still here, so when it is removed changes no row.
type seenKeys struct {
	table    keyTable[seenKey]
	expiryMs int64

	// The slots are looked through eight times in each expiry.
	hand    int32
	sweptMs int64

	unloaded uint64
}

// seenKey has the rest of its digest in the hash of its slot.
type seenKey struct {
	digest uint64
	lastMs int64
}

const (
	seenKeyBytes   = 4 + 8 + 8 // in a save
	sweepsInExpiry = 8

	freeSlotMs  = math.MinInt64
	untimedKeys = 2 * timeMsMax // the lastMs of a key that came before any time was known
)

func newSeenKeys(expiryMs int64) *seenKeys {
	return &seenKeys{table: newKeyTable[seenKey](), expiryMs: expiryMs, sweptMs: math.MinInt64}
}

// add reports whether a key is new at a time, which may be math.MinInt64.
func (s *seenKeys) add(key []byte, ms int64) (isNew bool) {
	sum := sha256.Sum256(key)
	k := seenKey{binary.LittleEndian.Uint64(sum[4:]), ms}
	if ms == math.MinInt64 {
		k.lastMs = untimedKeys
	}
	hash := s.scramble(binary.LittleEndian.Uint32(sum[:]), k.digest)
	id := s.table.find(hash, func(o *seenKey) bool { return o.digest == k.digest })
	if id == none {
		s.table.add(hash, k)
		return true
	}
	old := s.table.at(id)
	isNew = old.lastMs+s.expiryMs <= ms
	old.lastMs = max(old.lastMs, ms)
	return isNew
}

// scramble turns the first part of a digest into a hash that no client can choose, and back.
func (s *seenKeys) scramble(part uint32, digest uint64) uint32 {
	return part ^ uint32(maphash.Comparable(s.table.seed, digest))
}

// forget removes expired keys from as many slots as the time since the last call is worth.
func (s *seenKeys) forget(horizonMs int64) {
	if s.sweptMs == math.MinInt64 || s.table.count == 0 {
		s.sweptMs = horizonMs
		return
	}
	slots := s.table.slots.len
	n := int32(min(float64(horizonMs-s.sweptMs)*sweepsInExpiry/float64(s.expiryMs), 1) * float64(slots))
	if n > 0 {
		s.sweptMs = horizonMs
	}
	for ; n > 0; n-- {
		if k := s.table.at(s.hand); k.lastMs != freeSlotMs && k.lastMs+s.expiryMs <= horizonMs {
			k.lastMs = freeSlotMs
			s.table.remove(s.hand)
		}
		s.hand = (s.hand + 1) % slots
	}
	if s.table.count < slots/4 && s.table.footprint().isSparse() {
		s.compact()
	}
}

func (s *seenKeys) compact() {
	old := s.table
	s.table, s.hand = newKeyTable[seenKey](), 0
	s.table.seed = old.seed
	for id := range old.slots.len {
		if k := old.at(id); k.lastMs != freeSlotMs {
			s.table.add(old.hashOf(id), *k)
		}
	}
}

func (s *seenKeys) save() saver {
	id, left := none, s.table.count
	return func(b []byte, bytes int) ([]byte, bool) {
		from := len(b)
		if id == none {
			b, id = binary.AppendUvarint(b, uint64(left)), 0
		}
		for ; left > 0 && len(b)-from < max(bytes, 1); id++ {
			if k := s.table.at(id); k.lastMs != freeSlotMs {
				b = binary.LittleEndian.AppendUint32(b, s.scramble(s.table.hashOf(id), k.digest))
				b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, k.digest), uint64(k.lastMs))
				left--
			}
		}
		return b, left == 0
	}
}

func (s *seenKeys) load(piece []byte) (last bool, err error) {
	r := codec.NewReader(piece)
	if s.unloaded == 0 {
		s.unloaded = r.Uvarint()
	}
	for ; s.unloaded > 0 && r.Len() > 0 && !r.Failed(); s.unloaded-- {
		part, k := r.Uint32(), seenKey{r.Uint64(), int64(r.Uint64())}
		r.Require(k.lastMs >= -untimedKeys && k.lastMs <= untimedKeys)
		s.table.add(s.scramble(part, k.digest), k)
	}
	if !r.Done() {
		return false, errState
	}
	return s.unloaded == 0, nil
}

// stateBytes may be called on nil, as may memoryBytes.
func (s *seenKeys) stateBytes() int {
	if s == nil {
		return 0
	}
	return binary.MaxVarintLen32 + int(s.table.count)*seenKeyBytes
}

func (s *seenKeys) memoryBytes() int {
	if s == nil {
		return 0
	}
	return s.table.footprint().held
}
