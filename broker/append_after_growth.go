package broker

import "ayder/engine"

// PartitionOfWrite returns the partition that key maps to, unless the write is a retry whose first attempt went to
// another partition before the topic grew.
func (b *Broker) PartitionOfWrite(t *engine.Topic, key, idem []byte) uint32 {
	current := PartitionOfKey(key, t.Partitions())
	if !t.Grown() {
		return current
	}
	now := b.NowMs()
	for size := range b.Engine().FormerSizes(t, now) {
		if n := PartitionOfKey(key, size); n != current && t.Partition(n).CountForIdempotencyKey(idem, now) > 0 {
			return n
		}
	}
	return current
}

// SizeAtFirstTry returns how many partitions t had when messages with these keys were first sent under one idempotency
// key: the count that best explains how many messages each partition remembers. For a first attempt it is the current
// count.
func (b *Broker) SizeAtFirstTry(t *engine.Topic, keys [][]byte, idem []byte) uint32 {
	now := b.NowMs()
	explained := func(size uint32) (messages uint32) {
		counts := map[uint32]uint32{}
		for _, key := range keys {
			counts[PartitionOfKey(key, size)]++
		}
		for n, count := range counts {
			if t.Partition(n).CountForIdempotencyKey(idem, now) == count {
				messages += count
			}
		}
		return messages
	}
	best, most := t.Partitions(), explained(t.Partitions())
	for size := range b.Engine().FormerSizes(t, now) {
		if n := explained(size); n > most {
			best, most = size, n
		}
	}
	return best
}
