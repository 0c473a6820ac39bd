// Package eval runs queries, joins, searches and pipelines over stored messages, on workers. Package query defines
// their semantics; this package finds and orders their messages, and keeps the work from slowing producers down. It
// never touches a loop.
package eval

import (
	"errors"
	"log/slog"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/record"
	"ayder/query/schema"
)

// Env is what evaluations need of the broker. Any goroutine may use it.
type Env struct {
	Engine       *engine.Engine
	Logger       *slog.Logger
	StepBytesMax int // space in a batch for one step of a pipeline
	Memory       budget.Budget
	StateMemory  *StateMemory
	QueryMemory  *QueryMemory
	Chains       *Chains
	Tables       TableIndexes
	BufferMemory *StateMemory // for what pipelines keep from one turn to the next

	Now             func() uint64 // the log's time, which is at least what any clock has shown
	Stamp           func() uint64 // the time that a message would get now, in Unix milliseconds
	VisibleBeforeMs func() uint64 // every message stamped before this time is visible
	Upgraded        func() bool   // every node can read the journals of this release
	Produced        func() uint64 // how many messages producers have brought

	// MayReadSchema is slow.
	MayReadSchema func(_ engine.PipelineCreator, id uint32) bool
	// KeepCompressed returns a Reader whose Read may leave those sections compressed for which keep returns true.
	KeepCompressed func(r Reader, keep func(record.Section) bool) Reader
	// Cached returns a Reader whose Read is for one message, and keeps it and its neighbours in memory.
	Cached func(r Reader) Reader
	// Patiently returns a Reader that waits out a short failure of the tier store, while patient returns true.
	Patiently func(r Reader, patient func() bool) Reader
	// Needing returns a Reader that may leave out what is not needed. Its Read still visits every message. Its
	// ReadSince for a time before UntilMs may pass over later ones, and shows that as a gap.
	Needing func(r Reader, n Need) Reader
}

// Reader finds stored records. One belongs to one goroutine.
type Reader interface {
	// Read visits the sections of s that hold offsets of [offset, end), in order, until visit returns
	// false. Without block it returns aof.ErrCold at the first section that is not in memory, or takes long to
	// decompress. Sections are plain, and valid during the call. problem.TierUnavailable says that the messages exist,
	// and cannot be read now. Any other error means damage.
	Read(s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool) (next uint64, err error)
	// ReadSince is a blocking Read that may skip sections whose records are all known to be older than sinceMs.
	ReadSince(s record.Stream, offset, end, sinceMs uint64, visit func(record.Section) bool) (next uint64, err error)
}

// ReadProblem is what a client is told of a Reader's error.
func ReadProblem(err error) error {
	if errors.Is(err, problem.TierUnavailable) || errors.Is(err, problem.Damaged) {
		return problem.From(err)
	}
	return problem.Damaged.With("%v", err)
}

// IsGap reports whether a section stands for messages that a repair or compaction has removed. Its Base is where
// the stream continues.
func IsGap(sec *record.Section) bool { return sec.Count == 0 }

// Visit decodes the messages from next up to end into rec, and calls f for each until it returns false. It returns the
// offset after the last one. It passes gaps, but stops at any other message that is missing.
func Visit(
	r Reader, stream record.Stream, next, end uint64, block bool, rec *record.Record,
	f func(uint64, *record.Record) bool,
) (_ uint64, missing bool, err error) {
	if next >= end {
		return next, false, nil
	}
	more := true
	_, err = r.Read(stream, next, end, block, func(s record.Section) bool {
		if IsGap(&s) {
			next = s.Base
		}
		if s.Base > next { // the floor has overtaken this reader
			return false
		}
		it := s.Records()
		for it.Skip(int(next - s.Base)); more && next < end && it.Read(rec); next++ {
			more = f(next, rec)
		}
		return more
	})
	return next, more && next < end, err
}

// schemaByID finds a registered schema for whoever decodes with it.
func (e *Env) schemaByID(id uint32) (schema.Schema, bool) {
	sc := e.Engine.SchemaByID(id)
	if sc == nil {
		return schema.Schema{}, false
	}
	return SchemaOf(sc), true
}

// SchemaOf is a registered schema as decoders take it.
func SchemaOf(sc *engine.Schema) schema.Schema {
	return schema.Schema{
		ID: sc.ID, Type: sc.Type, Text: []byte(sc.Text), DescriptorSet: sc.DescriptorSet, Message: sc.Message,
	}
}

// pauseForProducers sleeps for ns if anything has been produced since the counter was at produced.
//
// These pauses are what protects producers. The workers run at normal priority, because otherwise they would starve
// beside busy programs (docs/decisions/0015-queries-beside-producers.md).
func (e *Env) pauseForProducers(ns int64, produced uint64) {
	if e.Produced() != produced {
		time.Sleep(min(time.Duration(ns), pacePauseMax))
	}
}
