package engine

import (
	"math"

	"ayder/internal/record"
)

// Reach is the last index that replay skips for some part of a restored state. The parts of a checkpoint are captured
// after its index, so this may be later. That frame had been committed, and a log that ends before it must not go on:
// the next replay would skip the frames that take these indexes. No loop may be running.
func (e *Engine) Reach() uint64 {
	reach := max(e.definitions.skipTo, e.kafkaGroups.skipTo, e.memberships.skipTo, e.pipelines.skipTo,
		e.requestKeys.skipTo, e.schemas.skipTo, e.streams.skipTo, e.subjects.skipTo, e.tiers.skipTo)
	for i := range e.kv {
		reach = max(reach, e.kv[i].skipTo)
	}
	for t := range e.AllTopics() {
		reach = max(reach, t.compactionAt)
		for _, p := range t.partitions {
			reach = max(reach, p.skipTo)
		}
	}
	return reach
}

// NeededBefore returns the offsets that the state may need from the frames before index begin, by stream. first returns
// a stream's first offset in the later frames, or math.MaxUint64. Compaction is not taken to explain what is missing.
// No loop may be running.
func (e *Engine) NeededBefore(begin uint64, first func(record.Stream) uint64) map[record.Stream]Range {
	needed := make(map[record.Stream]Range)
	for p := range SealedPartitions(e.AllTopics()) {
		r := Range{e.SkipGaps(p.stream, p.FirstLocal()), min(first(p.stream), p.Next())}
		if r.First < r.Next && e.TopicByID(p.stream.Topic).Created() < begin {
			needed[p.stream] = r
		}
	}
	for p, st := range e.journals {
		s := p.Journal()
		r := Range{e.SkipGaps(s, st.applied.JournalFirst), min(first(s), st.applied.JournalNext)}
		if r.First < r.Next && p.created < begin {
			needed[s] = r
		}
	}
	for m := range e.Manifests() {
		s := ManifestStream(m.Topic)
		r, t := Range{e.SkipGaps(s, m.First), min(first(s), m.Next)}, e.TopicByID(m.Topic)
		if r.First < r.Next && (t == nil || t.created < begin) {
			needed[s] = r
		}
	}
	for _, shard := range e.shards {
		for _, live := range shard.LiveSnapshots() {
			live.Release() // only its stream and its end matter here
			below := min(first(live.stream), live.next)
			held := func(s record.Stream) Range {
				if s == live.stream {
					return Range{below, math.MaxUint64}
				}
				return Range{0, math.MaxUint64}
			}
			if e.missingValues(held) != "" || e.missingAppends(held) != "" {
				needed[live.stream] = Range{0, below}
			}
		}
	}
	return needed
}
