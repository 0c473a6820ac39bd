package engine

import (
	"encoding/binary"
	"fmt"

	"ayder/engine/internal/btree"
	"ayder/internal/record"
)

// Salvager replays a log with missing frames into an engine on which no loop runs.
//
// A later section often implies what the missing ones did: records at offset 90 prove that 90 came before, and a
// topic's id proves that it was created. So the state is first advanced until the section is consistent with it, and
// the section is then applied as usual. A command that still does not fit is dropped.
type Salvager struct {
	*Engine
	Unnamed []uint32 // ids of topics whose creation is missing; they are called recovered-ID
	Blank   []uint64 // ids of missing schemas; they have no fields now
	Dropped []uint64 // indexes of frames with a command that depended on a missing one

	index   uint64
	skipped map[*Partition]bool // their byte counts lack the missing messages

	streamLosses map[string]*StreamLoss
}

// NewSalvager goes on from the state of e.
func NewSalvager(e *Engine) *Salvager {
	return &Salvager{Engine: e, skipped: make(map[*Partition]bool), streamLosses: make(map[string]*StreamLoss)}
}

// Apply applies the next frame that there is. An error means that its records contradict the state.
func (v *Salvager) Apply(f record.Frame) error {
	v.index = f.Index
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		err := v.applySection(&f, &sec)
		if err != nil && sec.Type == record.SectionRecords {
			return fmt.Errorf("index %d, stream %v: %w", f.Index, sec.Stream, err)
		}
		if err != nil {
			v.Dropped = append(v.Dropped, f.Index)
		}
	}
	for _, s := range v.shards {
		s.finish(&f)
	}
	return it.Err()
}

func (v *Salvager) applySection(f *record.Frame, sec *record.Section) error {
	if sec.Stream == StreamLog {
		return v.salvageStreams(f, sec)
	}
	if err := v.prepare(sec); err != nil {
		return err
	}
	return v.apply(f, sec, false)
}

func (v *Salvager) prepare(sec *record.Section) error {
	switch {
	case sec.Type == record.SectionTopicCreate:
		return v.prepareCreate(sec)
	case sec.Type == record.SectionSchema:
		return v.prepareSchema(sec.Base)
	case sec.Type == record.SectionPipelineCreate:
		return v.preparePipeline(sec)
	case sec.Stream.Topic != kvTopic:
		return v.preparePartition(sec)
	case sec.Type == record.SectionRecords && sec.Stream.Partition < KVBuckets:
		v.prepareKeys(sec)
	}
	return nil
}

// topicsUpTo creates the topics up to id that are not known. The last one gets the mode.
func (v *Salvager) topicsUpTo(id uint32, mode Mode) error {
	for next := v.catalogue.topics().last + 1; next <= id; next++ {
		spec := TopicSpec{Name: fmt.Sprint("recovered-", next), Partitions: 1}
		for v.Topic([]byte(spec.Name)) != nil {
			spec.Name += "-"
		}
		if next == id {
			spec.Mode = mode
		}
		if err := v.addTopic(next, spec, v.index-1); err != nil {
			return err
		}
		v.Unnamed = append(v.Unnamed, next)
	}
	return nil
}

func (v *Salvager) prepareCreate(sec *record.Section) error {
	spec, err := readSpec(sec.Body)
	if err != nil || sec.Stream.Topic <= v.catalogue.topics().last {
		return err
	}
	if old := v.Topic([]byte(spec.Name)); old != nil { // its deletion is missing
		v.deleteTopic(old, v.index)
	}
	return v.topicsUpTo(sec.Stream.Topic-1, Sealed)
}

// prepareSchema fills the ids of missing schemas: messages name the later ones by id.
func (v *Salvager) prepareSchema(id uint64) error {
	for next := uint64(len(v.Schemas())) + 1; next < id; next++ {
		empty := Schema{Type: schemaAvro, Text: fmt.Sprintf(`{"type":"record","name":"lost%d","fields":[]}`, next)}
		body, err := empty.encode()
		if err == nil {
			err = v.schemas.add(next, body)
		}
		if err != nil {
			return err
		}
		v.Blank = append(v.Blank, next)
	}
	return nil
}

// preparePipeline also creates the topics that the pipeline names, or their ids would go to the next new topics.
func (v *Salvager) preparePipeline(sec *record.Section) error {
	list := v.pipelines.now()
	p, err := readPipeline(sec.Base, v.index, sec.Body)
	if err != nil || p.id <= list.last {
		return err
	}
	if old := list.named(p.spec.Name); old != nil { // its deletion is missing
		list = list.without(old)
		v.deletions.Add(1)
	}
	v.pipelines.list.Store(&pipelineList{all: list.all, last: p.id - 1, bytes: list.bytes})
	for _, in := range p.spec.Inputs {
		if _, err := v.partition(record.Stream{Topic: in.Topic, Partition: in.Partition}, Sealed); err != nil {
			return err
		}
	}
	_, err = v.partition(p.spec.Into, Sealed)
	return err
}

// partition returns the partition of a stream, made if need be; nil if its topic was deleted.
func (v *Salvager) partition(s record.Stream, mode Mode) (*Partition, error) {
	err := v.topicsUpTo(s.Topic, mode)
	if t := v.catalogue.get(s.Topic); t != nil {
		err = v.growTopic(t, s.Partition+1, 0)
	}
	return v.catalogue.partition(s), err
}

func (v *Salvager) preparePartition(sec *record.Section) error {
	mode := Sealed
	if sec.Type == record.SectionBoot {
		mode = Rocket
	}
	p, err := v.partition(sec.Stream, mode)
	if p == nil || v.index <= p.skipTo {
		return err
	}
	switch sec.Type {
	case record.SectionBoot:
		if p.rocket != nil {
			p.rocket.ranges = max(p.rocket.ranges, sec.Base)
		}
	case record.SectionRecords, record.SectionGroupCommit, record.SectionGroupReset:
		v.skip(p, sec.Base)
	case record.SectionQueueSettings, record.SectionQueueDelete, record.SectionQueueChanges:
		return v.prepareQueue(p, sec)
	case record.SectionFloor:
		if v.skip(p, sec.Base); v.skipped[p] {
			bytes := p.index.below(sec.Base).bytes
			if sec.Base == p.Next() {
				bytes = p.index.total
			}
			sec.Body = binary.LittleEndian.AppendUint64(nil, bytes)
		}
	}
	return nil
}

// skip moves the end of a partition up to next.
func (v *Salvager) skip(p *Partition, next uint64) {
	if p.rocket == nil && next > p.Next() {
		p.openIndex(p.owner.timeMs)
		p.next.Store(next)
		p.assigned, p.asOf, v.skipped[p] = next, v.index, true
	}
}

// prepareKeys gives each key of the section the state that its first change there follows from.
func (v *Salvager) prepareKeys(sec *record.Section) {
	k := &v.kv[sec.Stream.Partition]
	if v.index <= k.skipTo {
		return
	}
	k.next = max(k.next, sec.Base)
	seen := make(map[string]bool)
	it := sec.Records()
	for r, ok := it.Next(); ok; r, ok = it.Next() {
		h, valid := readKVHead(&r)
		if !valid || seen[string(r.Key)] {
			continue
		}
		if seen[string(r.Key)] = true; h.cas == 1 { // there was no change before
			continue
		}
		before, had := k.tree.Put(r.Key, btree.Item{CAS: h.cas - 1})
		if before.Dead {
			k.dead--
		}
		if !had || before.Dead {
			k.keys.Add(1)
		}
	}
}

// Reserve makes sure that no offset of a topic's stream below next is given again. index is above all that was applied.
func (v *Salvager) Reserve(s record.Stream, next, index uint64) error {
	v.index = index
	p, err := v.partition(s, Sealed)
	if p != nil {
		v.skip(p, next)
	}
	return err
}

// GiveUp records that messages of a partition are gone for good. g overlaps none of its gaps.
func (v *Salvager) GiveUp(p *Partition, g Gap) { v.addGap(p.stream, g) }

// ResetWatchers leaves a hole at the end of a bucket's stream, wider than any number of lost changes. A watcher that
// resumes runs into it and gets the present state. index is above all that was applied.
func (v *Salvager) ResetWatchers(bucket uint32, index uint64) {
	k := &v.kv[bucket]
	k.next += 1 << 32
	k.assigned, k.asOf = k.next, index
	k.end.Store(k.next)
}

// GiveUpKey deletes a live key whose value is gone. full is as AppendKVKey has it.
func (v *Salvager) GiveUpKey(bucket uint32, full []byte, e KVEntry) {
	k := &v.kv[bucket]
	k.tree.Put(full, btree.Item{Offset: e.Offset, CAS: e.CAS + 1, Dead: true})
	k.keys.Add(-1)
	k.addTombstone()
}
