package engine

import (
	"fmt"

	"ayder/internal/record"
)

// Apply applies a durable frame that this shard's own batch became. The error, wrapping
// record.ErrMalformed, means that the frame does not decode; the shard must not be used after it.
func (s *Shard) Apply(f record.Frame) error { return s.ApplyJoined(f, f.Sections) }

// ApplyJoined is Apply for a batch of so many sections, which may share its frame with those of other shards.
func (s *Shard) ApplyJoined(f record.Frame, sections uint32) error {
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if s.engine.shardOf(&sec) != s.number {
			continue
		}
		sections--
		if err := s.engine.apply(&f, &sec, true); err != nil {
			panic(fmt.Sprintf("bug: frame %d: %v", f.Index, err))
		}
	}
	if err := it.Err(); err != nil {
		return fmt.Errorf("apply index %d: %w", f.Index, err)
	}
	if sections != 0 {
		panic(fmt.Sprintf("bug: shard %d wrote other sections of frame %d than it owns", s.number, f.Index))
	}
	s.finish(&f)
	return nil
}

// ApplyCommitted applies this shard's sections of a committed frame, regardless of which node made the frame or how
// many loops that node has. Every shard that ShardsOf names must be given the frame, in log order. Anything that a
// restored checkpoint already holds is skipped. Errors wrap ErrDiverged or record.ErrMalformed and name the index and
// stream; the engine must not be used after an error.
//
// Offsets that this node assigned and that are still in flight are obsolete, so they are not compared.
func (s *Shard) ApplyCommitted(f record.Frame) error {
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if s.engine.shardOf(&sec) != s.number {
			continue
		}
		if err := s.engine.apply(&f, &sec, false); err != nil {
			return fmt.Errorf("apply index %d topic %d partition %d: %w",
				f.Index, sec.Stream.Topic, sec.Stream.Partition, err)
		}
	}
	if err := it.Err(); err != nil {
		return fmt.Errorf("apply index %d: %w", f.Index, err)
	}
	s.finish(&f)
	return nil
}

// ApplyReplay applies the next frame of the log during recovery, when no loop runs. It leaves out what a restored
// checkpoint holds already. Errors wrap ErrDiverged or record.ErrMalformed and name index and stream; the
// engine must not be used after one.
func (e *Engine) ApplyReplay(f record.Frame) error {
	if f.Index <= e.replayed {
		return fmt.Errorf("replay index %d after %d: %w", f.Index, e.replayed, ErrDiverged)
	}
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if err := e.apply(&f, &sec, false); err != nil {
			return fmt.Errorf("replay index %d topic %d partition %d: %w",
				f.Index, sec.Stream.Topic, sec.Stream.Partition, err)
		}
	}
	if err := it.Err(); err != nil {
		return fmt.Errorf("replay index %d: %w", f.Index, err)
	}
	e.replayed = f.Index
	for _, s := range e.shards {
		s.finish(&f)
	}
	return nil
}

// finish notes that a whole frame was applied.
func (s *Shard) finish(f *record.Frame) {
	s.timeMs = max(s.timeMs, f.TimeMs)
	s.applied.Store(max(s.applied.Load(), f.Index))
	s.dropDeleted()
	s.keys.sweep(s.timeMs)
	s.engine.sessions.Expire(s.timeMs, sweepKeysMax)
	if s.number == CatalogueShard {
		s.engine.requestKeys.sweep()
	}
}

// dropDeleted releases what the shard keeps of deleted topics and pipelines, if there may be any.
func (s *Shard) dropDeleted() {
	n := s.engine.deletions.Load()
	if n == s.deletionsSeen && !s.needsCleanup {
		return
	}
	s.deletionsSeen, s.needsCleanup = n, false
	for _, k := range kinds {
		k.dropDeleted(s)
	}
}

// section is a section together with what applying it needs of its frame. It is passed by value, because a pointer
// given to a function in the table of kinds would move it to the heap.
type section struct {
	record.Section
	index, timeMs uint64 // of the frame
	live          bool   // the frame is this shard's own batch, so its changes are in flight
}

// alreadyRestored reports whether state that was restored as of the given index already has the section's effect.
func (s *section) alreadyRestored(asOf uint64) bool { return !s.live && s.index <= asOf }

// apply is the only place where state changes, both live and in recovery. It applies a frame section by section. A
// section of records just advances its partition's end; the records are read only if a flag says that they include an
// idempotency key. The only clock is the frame's time. The result depends on nothing but the frames, so the same log
// gives the same state.
//
// At run time, a section that is inconsistent with the state is a bug, and the loop panics rather than serve wrong
// offsets. In recovery it may come from a damaged or foreign file, and is an error.
func (e *Engine) apply(f *record.Frame, sec *record.Section, live bool) error {
	s := section{*sec, f.Index, f.TimeMs, live}
	if sec.Type != record.SectionRecords || IsInternal(sec.Stream) || hasCountedRecords(sec.Stream) {
		return handlerOf(sec).apply(e, s)
	}
	p, err := e.partitionToChange(&s) // messages take no indirect call
	if p == nil {
		return err
	}
	return p.applyRecords(s)
}

// partitionToChange returns the partition that sec is about to change. It returns nil, and no error, if sec must be
// skipped because its topic was deleted or a checkpoint already has its effect.
func (e *Engine) partitionToChange(sec *section) (*Partition, error) {
	p := e.catalogue.partition(sec.Stream)
	switch {
	case p == nil && e.catalogue.deleted(sec.Stream.Topic):
		e.shards[e.ShardOf(sec.Stream)].needsCleanup = true
		return nil, nil
	case p == nil && IsInternal(sec.Stream):
		return nil, fmt.Errorf("section type %d of the key-value store: %w", sec.Type, ErrDiverged)
	case p == nil:
		return nil, fmt.Errorf("no such partition: %w", ErrDiverged)
	case sec.alreadyRestored(p.skipTo):
		return nil, nil
	}
	p.beforeChange()
	p.asOf.Store(sec.index)
	return p, nil
}
