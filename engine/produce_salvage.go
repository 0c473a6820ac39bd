package engine

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"ayder/internal/record"
)

// skip moves the end of a partition up to next. The messages in between may be in the tier store, so retention must
// take them to be as young as they can be.
func (v *Salvager) skip(p *Partition, next uint64) {
	if p.rocket == nil && next > p.Next() {
		index := p.openIndex(p.owner.timeMs)
		index.lastMs = max(index.lastMs, p.owner.timeMs, v.frameMs)
		p.next.Store(next)
		p.assigned = next
		p.asOf.Store(v.index)
		v.skipped[p] = true
	}
}

// prepareOffset is for a section whose base is an offset that the partition had reached.
func (v *Salvager) prepareOffset(p *Partition, sec *section) error {
	v.skip(p, sec.Base)
	return nil
}

// reserve makes sure that no offset of a topic's stream below next is assigned again.
func (v *Salvager) reserve(s record.Stream, next uint64) error {
	if IsJournal(s) { // no client sees its offsets, and after its last steps were lost a pipeline can take them again
		v.reservePipelineID(s.Topic - journalTopics)
		return nil
	}
	if isManifest(s) {
		v.reserveTierFiles(s, next)
		return nil
	}
	p, err := v.partition(s, Sealed)
	if p != nil {
		v.skip(p, next)
	}
	return err
}

// giveUpMessages makes gaps of the messages that are not held, and of those that a hole may have had after them.
func (v *Salvager) giveUpMessages() {
	for p := range SealedPartitions(slices.Values(v.Topics())) {
		v.giveUpEvicted(p)
		sound, doubt := v.intactOffsets(p)
		for _, g := range p.Except(sound) {
			v.reportLoss("%s offsets %d to %d%s", p.name(), g.First, g.Next-1, doubt)
			v.loseToGap(p, Gap(g))
		}
		open, lostMax := v.unknownEnd(p)
		if open || v.damage.EndUnknown {
			v.reportLoss("%s offsets %d and later", p.name(), p.Next())
		}
		g := (Gap{p.Next(), p.Next() + lostMax})
		if lostMax > 0 {
			v.skip(p, g.Next)
			v.loseToGap(p, g)
		}
	}
}

// intactOffsets lists where a partition has lost nothing, and words what is uncertain about the rest. A compacted one
// has lost messages only where the log lacks frames that may have held them, or at its end, which is never removed.
func (v *Salvager) intactOffsets(p *Partition) (sound []Range, doubt string) {
	h, t := v.held[p.stream], v.TopicByID(p.stream.Topic)
	if !t.MayHaveHoles() {
		return h.ranges, ""
	}
	if len(h.spans) > 0 && !v.lacksBetween(t.created-1, h.first) {
		h.spans[0].First = 0
	}
	return h.spans, ", as far as compaction had left them"
}

// unknownEnd reports whether holes may have held a partition's last messages, and how many messages fit into those
// that are not at the end of the log.
func (v *Salvager) unknownEnd(p *Partition) (open bool, lostMax uint64) {
	known := v.held[p.stream].index
	if _, standsIn := slices.BinarySearch(v.unnamed, p.stream.Topic); !standsIn { // or it is older than it says
		known = max(known, v.TopicByID(p.stream.Topic).created)
	}
	for _, h := range v.damage.Holes {
		if h.Last > known && h.Ends == nil {
			open = true
			if h.Last < v.damage.End {
				// Even the log's first compressed sections may have been there.
				lostMax += h.BytesMax * record.ExpansionMax / record.RecordHeaderBytes
			}
		}
	}
	return open, lostMax
}

func (e *Engine) missingMessages(held func(record.Stream) Range) string {
	for p := range SealedPartitions(e.AllTopics()) {
		if p.FirstLocal() == p.Next() {
			continue
		}
		if gone := p.Except([]Range{held(p.stream)}); len(gone) > 0 {
			return fmt.Sprintf("%s offsets %d to %d", p.name(), gone[0].First, gone[0].Next-1)
		}
	}
	return ""
}

// SealedPartitions yields the topics' partitions whose messages are in the log.
func SealedPartitions(topics iter.Seq[*Topic]) iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		for t := range topics {
			for _, p := range t.partitions {
				if p.rocket == nil && !yield(p) {
					return
				}
			}
		}
	}
}

// Except lists the offsets of the partition's local messages that are not in the given ranges. Gaps have no messages.
func (p *Partition) Except(ranges []Range) []Range {
	return p.owner.engine.except(p.stream, Range{p.FirstLocal(), p.Next()}, ranges)
}

// except lists the offsets of a stream, within all, that are neither in the given ranges nor in gaps.
func (e *Engine) except(s record.Stream, all Range, ranges []Range) (rest []Range) {
	at := all.First
	ranges = append(slices.Clone(ranges), Range{all.Next, all.Next})
	for _, g := range e.Gaps(s, at) {
		ranges = append(ranges, Range(g))
	}
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	for _, r := range ranges {
		if at < r.First && at < all.Next {
			rest = append(rest, Range{at, r.First})
		}
		at = max(at, r.Next)
	}
	return rest
}

// name is what people call a partition, whose topic must exist.
func (p *Partition) name() string {
	return fmt.Sprintf("topic %s partition %d", p.owner.engine.TopicByID(p.stream.Topic).Name(), p.stream.Partition)
}
