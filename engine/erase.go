package engine

import (
	"iter"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// Obsolete reports whether a command may hold a name or a text that the state no longer has. groups are the names of
// all groups with offsets. Any goroutine may ask.
func (e *Engine) Obsolete(sec *record.Section, groups map[string]bool) bool {
	switch sec.Type {
	case record.SectionTopicCreate:
		return e.catalogue.deleted(sec.Stream.Topic)
	case record.SectionPipelineCreate:
		list := e.pipelines.now()
		p := list.get(uint32(sec.Base))
		return list.deleted(uint32(sec.Base)) || (p != nil && p.spec.IsExtended()) // its creator may have changed
	case record.SectionGroupCommit, record.SectionGroupReset, record.SectionGroupDelete:
		return !groups[string(sec.Body)]
	case record.SectionRetention:
		return len(sec.Body) > retentionBytes && e.PolicyOfGlob(string(sec.Body[retentionBytes:])) == Policy{}
	case record.SectionTopicDelete, record.SectionTopicGrow, record.SectionFloor,
		record.SectionBoot, record.SectionPipelineDelete, record.SectionProducer, record.SectionForgetKeys,
		record.SectionCompaction, record.SectionJournaledStep, record.SectionGap:
		return false // only numbers
	case record.SectionTierRule:
		d := codec.NewReader(sec.Body)
		r, _ := readTierRule(&d)
		_, kept := e.tiers.patterns.Load().get(r.Glob)
		return r.Glob != "" && !kept
	case record.SectionManifest:
		return len(sec.Body) > 0 && e.Manifest(uint32(sec.Base)) == nil
	case record.SectionSchema:
		return false // never deleted
	case record.SectionDefinition: // Each start writes the epochs, which are only numbers and random ids.
		r := codec.NewReader(sec.Body)
		return string(r.Prefixed()) != EpochsKind || string(r.Prefixed()) != EpochsName
	}
	return true // members, queues' reasons and pipelines' states come and go, and a new type is safe here
}

// MayHaveReadDeleted reports whether a pipeline's inputs had messages that are deleted by now. The name of a deleted
// topic is not known, so any pattern may have matched it. Any goroutine may ask.
func (e *Engine) MayHaveReadDeleted(p *PipelineSpec) bool {
	topics := e.catalogue.topics()
	for source := range p.Inputs {
		in := &p.Inputs[source]
		candidates := topics.between(in.Topic, in.Topic)
		if in.Pattern != nil {
			candidates = topics.all
		}
		if topics.deleted(in.Topic) || (in.Pattern != nil && topics.count < int(topics.last)) {
			return true
		}
		for at := range SealedPartitions(candidates) {
			if at.Floor() == 0 || !in.reads(at.stream.Partition) {
				continue
			}
			if reads, _ := e.PipelineReads(p, source, topics.get(at.stream.Topic)); reads {
				return true
			}
		}
	}
	return false
}

// HoldsDeleted reports whether the log keeps deleted messages because a pipeline may have to replay them. Any goroutine
// may ask.
func (e *Engine) HoldsDeleted(p *Pipeline) bool {
	t := e.positionTable(p)
	if t == nil {
		return false
	}
	return slices.ContainsFunc(t.snapshot().list(e.catalogue.topics(), true), func(at PipelinePosition) bool {
		floor, _ := e.FloorOf(p.spec.streamOf(at))
		return at.Saved < floor && floor <= at.Offset
	})
}

// Deleted is how many names of deleted keys a bucket still has.
func (kv *KV) Deleted(bucket uint32) int { return kv.bucket(bucket).dead }

// Forget has a bucket drop the names of the keys that are deleted by now, with a command in b. Their numbers go into
// the base, as when there are too many.
func (kv *KV) Forget(b *record.Batch, bucket uint32) {
	k := kv.bucket(bucket)
	b.AppendCommand(record.SectionForgetKeys, k.stream, k.next, nil)
}

// AddNoop adds a command to b that changes nothing. It belongs to the shard of bucket 0.
func (kv *KV) AddNoop(b *record.Batch) {
	b.AppendCommand(record.SectionForgetKeys, kv.bucket(0).stream, 0, nil)
}

// applyForget drops a bucket's deleted keys below an offset.
func (e *Engine) applyForget(sec section) error {
	if !IsInternal(sec.Stream) || sec.Stream.Partition >= KVBuckets || len(sec.Body) > 0 {
		return record.ErrMalformed
	}
	k := &e.kv[sec.Stream.Partition]
	for !sec.alreadyRestored(k.skipTo) && k.dead > 0 && k.dropTombstone(sec.Base) {
		k.asOf.Store(sec.index)
	}
	return nil
}

// Sources returns a sequence of the deleted streams that are kept for their forks. Any goroutine may use it.
func (st *Streams) Sources() iter.Seq[string] {
	paths := st.table.paths.Snapshot() // which never changes, so a view of it need not be closed
	table := st.table.snapshotOf(&paths)
	return func(yield func(string) bool) {
		table.each(func(path []byte, s *DurableStream) bool { return !s.Deleted || yield(string(path)) })
	}
}
