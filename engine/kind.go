package engine

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

// stateKind is everything that the engine must know about one kind of state. To add a kind, declare it beside its
// feature, list it in kinds, and give it a case in kind_cases_test.go. No field may be nil: a kind with nothing to do
// says so with one of the placeholders at the end of this file, so that every omission is a decision.
type stateKind struct {
	name string

	// sections are what changes it. Each section type, and each internal stream, belongs to one kind.
	sections []handler

	// rollback undoes the shard's changes in flight, and whatever else depends on leading.
	rollback func(*Shard)
	// survivesLogFailure leaves the kind out of RollbackCommands.
	survivesLogFailure bool

	// dropDeleted releases what the shard keeps of deleted topics and pipelines. It runs after a frame, on every shard.
	dropDeleted func(*Shard)

	checkpoint *extension
	liveness   liveness
	repair     repair
}

// extension is a kind's part of a checkpoint.
type extension struct {
	tag uint32 // on disk, and never reused

	// capture runs on the loop when a capture begins, so it must take microseconds and keep only immutable data. It
	// takes the state of the shards that the capture includes, and may return nil if there is none.
	capture func(*Capture) encoder

	// restore reads all that one encoder wrote. The checkpoint may be from a node with another number of shards.
	restore func(*Engine, *codec.Reader) error
}

// encoder appends captured state. It runs on any goroutine, once the capture has collected its partitions. If it
// appends nothing, the extension is left out, so that older versions can read checkpoints until a feature is used.
// It calls encoding.appended after each item, so that no buffer grows with the state.
type encoder func(dst []byte) []byte

// liveness says which records the log must keep for a kind. Commands are never needed once checkpoints cover them.
type liveness struct {
	// snapshot captures, on the loop, which records of the shard's internal streams are needed.
	snapshot func(*Shard) []LiveSnapshot

	// hold returns the first offset of a stream that is needed although it is below the floor, or else the floor.
	// Any goroutine may call it.
	hold func(e *Engine, s record.Stream, floor uint64) uint64

	// missing is the kind's part of Engine.Missing.
	missing func(e *Engine, held func(record.Stream) Range) string
}

// repair is what Salvager.Finish does for a kind. Every kind reserves before any gives up.
type repair struct {
	// reserve makes sure that no offset or id that the kind has seen is assigned again. Shards are captured at
	// different moments, so the kind may know of some whose frames are lost.
	reserve func(*Salvager) error

	// giveUp removes what depends on records that are not held, and reports each loss.
	giveUp func(*Salvager)
}

// The table, and the indexes into it.
var (
	kinds []*stateKind // in the order in which a repair reports their losses

	extensions       []*extension                // by tag
	handlers         [math.MaxUint8 + 1]*handler // by section type
	internalHandlers []*handler
)

// The kinds' functions refer to the table, so an initializer would be a cycle.
func init() {
	kinds = []*stateKind{
		&schemaKind, &subjectKind, &definitionKind, &writerKind,
		&topicKind, &ownerKind, &messageKind, &gapKind, &rocketKind, &retentionKind, &unfinishedKind,
		&producerKind, &offsetKind, &memberKind, &kafkaGroupKind, &queueKind, &foreignKind, &pipelineKind, &stepKind,
		&journalKind, &kvKind, &streamKind, &compactionKind, &configKind, &metadataKind, &controlKind, &requestKeyKind,
		&sessionKind, &compressedKind, &patternPolicyKind, &tierKind, &incrementKind, &deferredKind,
	}
	for i := range handlers {
		handlers[i] = &unknownSection
	}
	for _, k := range kinds {
		for _, h := range k.sections {
			if h.streams > 0 {
				internalHandlers = append(internalHandlers, &h)
			} else {
				handlers[h.typ] = &h
			}
		}
		if k.checkpoint != inMainPart {
			extensions = append(extensions, k.checkpoint)
		}
	}
	slices.SortFunc(extensions, func(a, b *extension) int { return cmp.Compare(a.tag, b.tag) })
}

// handler says where the sections of one type go and how they are applied. The functions below make one. Their prepare
// runs only in a repair, before apply: it advances the state to what the section proves about the missing frames.
type handler struct {
	typ            record.SectionType
	first, streams uint32 // the internal streams whose records it handles, if any
	route          route
	apply          func(*Engine, section) error
	salvage        func(*Salvager, section) error // replaces apply in a repair
}

// route says which shard applies a section.
type route uint8

const (
	toStreamOwner route = iota
	toCatalogueShard
	toCatalogue // the same shard, and the others wait for it: see HasCatalogue
)

func handlerOf(sec *record.Section) *handler {
	if sec.Type == record.SectionRecords && IsInternal(sec.Stream) {
		for _, h := range internalHandlers {
			if n := sec.Stream.Partition; n >= h.first && n-h.first < h.streams {
				return h
			}
		}
	}
	if sec.Type == record.SectionRecords && hasCountedRecords(sec.Stream) {
		return &countedRecords
	}
	return handlers[sec.Type]
}

// hasCountedRecords reports whether a stream is a pipeline's journal or a manifest.
func hasCountedRecords(s record.Stream) bool { return s.Topic >= manifestTopics }

// countedRecords handles their records, which change nothing: a command in the same frame counts them.
var countedRecords = handler{
	typ:     record.SectionRecords,
	apply:   func(*Engine, section) error { return nil },
	salvage: func(*Salvager, section) error { return nil },
}

// onCatalogueShard handles a command about state that only the catalogue's shard needs in order to apply frames.
func onCatalogueShard(
	t record.SectionType, apply func(*Engine, section) error, prepare func(*Salvager, *section) error,
) handler {
	salvage := func(v *Salvager, sec section) error {
		if err := prepare(v, &sec); err != nil {
			return err
		}
		return apply(v.Engine, sec)
	}
	return handler{typ: t, route: toCatalogueShard, apply: apply, salvage: salvage}
}

// inCatalogue handles a command whose effect other shards need before they can apply later frames.
func inCatalogue(
	t record.SectionType, apply func(*Engine, section) error, prepare func(*Salvager, *section) error,
) handler {
	h := onCatalogueShard(t, apply, prepare)
	h.route = toCatalogue
	return h
}

// inPartition handles a section that changes the partition which its stream names. Neither function is called if the
// topic was deleted, or if a checkpoint already has the section's effect.
func inPartition(
	t record.SectionType, apply func(*Partition, section) error, prepare func(*Salvager, *Partition, *section) error,
) handler {
	h := handler{typ: t}
	h.apply = func(e *Engine, sec section) error {
		p, err := e.partitionToChange(&sec)
		if p == nil {
			return err
		}
		return apply(p, sec)
	}
	h.salvage = func(v *Salvager, sec section) error {
		err := v.preparePartition(&sec)
		if p := v.Partition(sec.Stream); p != nil && !sec.alreadyRestored(p.skipTo) {
			err = prepare(v, p, &sec)
		}
		if err != nil {
			return err
		}
		return h.apply(v.Engine, sec)
	}
	return h
}

// inInternalStreams handles the records of n internal streams, starting with partition first.
func inInternalStreams(
	first, n uint32, apply func(*Engine, section) error, salvage func(*Salvager, section) error,
) handler {
	return handler{typ: record.SectionRecords, first: first, streams: n, apply: apply, salvage: salvage}
}

// onlyOnCatalogueShard makes the rollback of a kind whose changes in flight are all on the catalogue's shard.
func onlyOnCatalogueShard(rollback func(*Engine)) func(*Shard) {
	return func(s *Shard) {
		if s.number == CatalogueShard {
			rollback(s.engine)
		}
	}
}

var unknownSection = inPartition(0, func(_ *Partition, sec section) error {
	return fmt.Errorf("section type %d: %w", sec.Type, ErrDiverged)
}, needsOnlyPartition)

// Placeholders for a kind that has nothing to do.
var (
	noSections      = []handler{}
	inMainPart      = &extension{} // captured and restored with the topics and partitions, which predate extensions
	needsNoRecords  = liveness{snapshot: noSnapshots, hold: holdsNothing, missing: missesNothing}
	nothingToRepair = repair{reserve: nothingToReserve, giveUp: nothingToGiveUp}
)

func needsNothing(*Salvager, *section) error                       { return nil }
func needsOnlyPartition(*Salvager, *Partition, *section) error     { return nil }
func nothingInFlight(*Shard)                                       {}
func nothingToDrop(*Shard)                                         {}
func noSnapshots(*Shard) []LiveSnapshot                            { return nil }
func holdsNothing(_ *Engine, _ record.Stream, floor uint64) uint64 { return floor }
func missesNothing(*Engine, func(record.Stream) Range) string      { return "" }
func nothingToReserve(*Salvager) error                             { return nil }
func nothingToGiveUp(*Salvager)                                    {}
