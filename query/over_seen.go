package query

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"
	"unsafe"

	"ayder/internal/codec"
)

// seenKeys are the partitions that have had their first row. That is all the state of a deduplication, so it is small:
// 96 bits of each key's SHA-256, and the time of its last row. With ten million keys, a new one is taken for one of
// them with a chance of 10⁻²².
//
// It is a hash table that grows by one bucket at a time, like keyTable. But its buckets are short lists, since the
// links of that would take half as much again as the keys.
//
// A key that has expired counts as new whether or not it is still here, so when it is removed changes no row.
type seenKeys struct {
	buckets  paged[[]seenKey]
	count    int
	places   int // the capacity of all buckets
	expiryMs int64

	// The buckets are looked through several times in each expiry.
	hand    int32
	sweptMs int64

	unloaded uint64
}

// seenKey is the digest, and then the time in 48 bits. A save has the same bytes.
type seenKey [seenDigestBytes + 6]byte

const (
	seenDigestBytes = 12
	seenKeyBytes    = len(seenKey{})
	seenMsMax       = 1<<47 - 1 // in the year 6429; later times count as this one
	keysInBucket    = 32        // on average
	sweepsInExpiry  = 8
)

func (k *seenKey) hash() uint64 { return binary.LittleEndian.Uint64(k[:]) }

func (k *seenKey) lastMs() int64 { return int64(binary.LittleEndian.Uint64(k[seenKeyBytes-8:])) >> 16 }

func (k *seenKey) setLastMs(ms int64) {
	binary.LittleEndian.PutUint16(k[seenDigestBytes:], uint16(ms))
	binary.LittleEndian.PutUint32(k[seenDigestBytes+2:], uint32(ms>>16))
}

func newSeenKeys(expiryMs int64) *seenKeys {
	s := &seenKeys{expiryMs: expiryMs, sweptMs: math.MinInt64}
	s.buckets.push(nil)
	return s
}

func (s *seenKeys) bucket(hash uint64) *[]seenKey {
	return s.buckets.at(linearBucket(uint32(hash), s.buckets.len))
}

// add reports whether a key is new at a time. One that comes before any time is known, at math.MinInt64, stays.
func (s *seenKeys) add(key []byte, ms int64) (isNew bool) {
	var k seenKey
	sum := sha256.Sum256(key)
	copy(k[:], sum[:seenDigestBytes])
	timed := ms != math.MinInt64
	ms = min(max(ms, -seenMsMax), seenMsMax)
	bucket := *s.bucket(k.hash())
	for i := range bucket {
		if old := &bucket[i]; old.hash() == k.hash() && [seenDigestBytes]byte(old[:]) == [seenDigestBytes]byte(k[:]) {
			isNew = old.lastMs()+s.expiryMs <= ms
			old.setLastMs(max(old.lastMs(), ms))
			return isNew
		}
	}
	if !timed {
		ms = seenMsMax
	}
	k.setLastMs(ms)
	s.insert(k)
	return true
}

func (s *seenKeys) insert(k seenKey) {
	bucket := s.bucket(k.hash())
	if len(*bucket) == cap(*bucket) {
		s.fit(bucket, *bucket, 2+len(*bucket)/16)
	}
	*bucket = append(*bucket, k)
	s.count++
	if s.count > keysInBucket*int(s.buckets.len) {
		s.split()
	}
}

// fit makes a bucket a copy of keys, with room for at least so many more, but not for as many again as append leaves.
func (s *seenKeys) fit(bucket *[]seenKey, keys []seenKey, room int) {
	s.places -= cap(*bucket)
	*bucket = append(slices.Grow([]seenKey(nil), len(keys)+room), keys...)
	s.places += cap(*bucket)
}

// split adds a bucket, and moves the keys there that belong to it.
func (s *seenKeys) split() {
	number := s.buckets.len
	s.buckets.push(nil)
	from, to := s.buckets.at(linearBucket(uint32(number), number)), s.buckets.at(number)
	keys, staying := *from, 0
	for i := range keys {
		if s.bucket(keys[i].hash()) == from {
			keys[i], keys[staying] = keys[staying], keys[i]
			staying++
		}
	}
	s.fit(to, keys[staying:], 0)
	s.fit(from, keys[:staying], 0)
}

// forget removes expired keys from as many buckets as the time since the last call is worth.
func (s *seenKeys) forget(horizonMs int64) {
	if s.sweptMs == math.MinInt64 {
		s.sweptMs = horizonMs
	}
	n := int32(min(float64(horizonMs-s.sweptMs)*sweepsInExpiry/float64(s.expiryMs), 1) * float64(s.buckets.len))
	if n <= 0 {
		return
	}
	s.sweptMs = horizonMs
	expired := func(k seenKey) bool { return k.lastMs()+s.expiryMs <= min(horizonMs, seenMsMax) }
	for ; n > 0; n-- {
		s.hand = (s.hand + 1) % s.buckets.len
		bucket := s.buckets.at(s.hand)
		s.count -= len(*bucket)
		*bucket = slices.DeleteFunc(*bucket, expired)
		s.count += len(*bucket)
		if cap(*bucket) > 2+len(*bucket)*9/8 {
			s.fit(bucket, *bucket, 0)
		}
	}
	if s.count < keysInBucket*int(s.buckets.len/4) {
		s.compact()
	}
}

func (s *seenKeys) compact() {
	old := s.buckets
	s.buckets = paged[[]seenKey]{}
	s.buckets.push(nil)
	s.count, s.places = 0, 0
	for i := range old.len {
		for _, k := range *old.at(i) {
			s.insert(k)
		}
		*old.at(i) = nil
	}
}

func (s *seenKeys) save() saver {
	next, left := none, s.count
	return func(b []byte, bytes int) ([]byte, bool) {
		from := len(b)
		if next == none {
			b, next = binary.AppendUvarint(b, uint64(left)), 0
		}
		for ; left > 0 && len(b)-from < max(bytes, 1); next++ {
			for _, k := range *s.buckets.at(next) {
				b = append(b, k[:]...)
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
	for ; s.unloaded > 0 && r.Len() >= seenKeyBytes; s.unloaded-- {
		s.insert(seenKey(r.Bytes(uint64(seenKeyBytes))))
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
	return binary.MaxVarintLen64 + s.count*seenKeyBytes
}

func (s *seenKeys) memoryBytes() int {
	if s == nil {
		return 0
	}
	return s.places*seenKeyBytes + int(s.buckets.cap)*int(unsafe.Sizeof([]seenKey{}))
}
