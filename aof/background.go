package aof

import (
	"ayder/aof/internal/pacing"
	"ayder/aof/internal/plan"
	"ayder/internal/slow"
)

// All background use of the disk shares one budget (package pacing). Work is throttled by reading and writing
// through a job. Log.fs never rests, so it may be used under any lock; what it removes is freed later, in steps.
//
// docs/decisions/0031-one-budget-for-housekeeping.md lists all that a write can wait for. The locks among that are of
// the type invariant.CriticalLock, and the invariants build panics if a job could rest while it holds one.

func (l *Log) newBudget() *pacing.Budget {
	return pacing.New(pacing.Options{
		FS: l.o.FS, Slow: l.o.Slow, Writing: l.writing, Urgent: l.urgent, ShortOfSpace: l.freesAtOnce,
		Growth:    l.growth,
		OnFailure: func(err error) { l.fail("free the space of a removed file", err) },
	})
}

// growth is how many bytes of segments have been used since Open.
func (l *Log) growth() int64 {
	return int64(l.stats.AppendedBytes.Load() + l.stats.PaddingBytes.Load())
}

// urgent reports whether a task must not rest, because writers are refused, or soon would be, until it is done.
func (l *Log) urgent(task slow.Task) bool {
	if l.space.lacking.Load() > 0 || l.reserve.awaited.Load() { // the next spare waits for space that a task is using
		return true
	}
	switch task {
	case slow.Index:
		return l.indexer.late() || l.ShortOfSpace()
	case slow.Delete:
		return l.reclaimer.erasing.Load() > 0 // which waits for all that was removed before
	case slow.Compression:
		return l.reclaimer.erasing.Load() > 0 || l.ShortOfSpace() // it holds the lock that erasing needs
	case slow.Checkpoint, slow.Rewrite, slow.Compaction:
		return l.ShortOfSpace()
	}
	return false
}

// ShortOfSpace reports whether the next few segments and checkpoints may not fit.
func (l *Log) ShortOfSpace() bool {
	needed := shortSegments * l.o.SegmentBytes
	if l.o.CheckpointBytes != nil {
		needed += 2 * l.o.CheckpointBytes()
	}
	return l.lacks(needed) || l.Full() || l.space.lacking.Load() > 0
}

// lacks reports whether the disk is known to have less free space than that.
func (l *Log) lacks(bytes int64) bool {
	free, size := l.o.FS.Space(l.dir)
	return size > 0 && free < uint64(bytes)
}

// spaceLeft is what the planner is told.
func (l *Log) spaceLeft() plan.Space {
	switch {
	case l.Full():
		return plan.Full
	case l.lacks(scarceSegments * l.o.SegmentBytes):
		return plan.Short
	}
	return plan.Ample
}

// freeAtOnce is for a write that has found no space. That can come without warning, because the file system does not
// tell of a quota. It frees what has been removed, and space counts as short until end is called.
func (l *Log) freeAtOnce() (end func()) {
	l.space.lacking.Add(1)
	l.budget.AwaitFreed()
	return func() { l.space.lacking.Add(-1) }
}

func (l *Log) freesAtOnce() bool { return l.o.manual || l.ShortOfSpace() }

// Background returns the log's file system for the owner's own background work. All that is read, written or removed
// through it stays within the log's budget. It belongs to one goroutine.
func (l *Log) Background(task slow.Task) FS { return l.budget.Job(task) }

// Pauser returns what the owner's background work calls between two short computations, with the bytes that it has
// covered. It rests while there are commits. It belongs to one goroutine at a time.
func (l *Log) Pauser(task slow.Task) func(bytes int64) { return l.budget.Job(task).Pause }

// TaskUsage counts the bytes that one kind of background work has read, written or freed.
type TaskUsage = pacing.Usage

// Housekeeping returns the counts of each task.
func (l *Log) Housekeeping() [slow.TaskCount]TaskUsage { return l.budget.Usage() }

// RestFactor is how many times as long as it has used the disk background work rests. It is 0 on an idle log.
func (l *Log) RestFactor() int { return l.budget.RestFactor() }

// FetchWindowBytes is how much may be read ahead at a time for readers of old messages.
func (l *Log) FetchWindowBytes() int64 { return l.fetcher.WindowBytes() }

// FreeingBytes is the space of removed files that has not been given back yet.
func (l *Log) FreeingBytes() int64 { return l.budget.Freeing() }

// pauser returns what a job calls between two short computations. It returns an error if the log has stopped.
func (l *Log) pauser(j *pacing.Job) func() error {
	return func() error {
		j.Pause(0)
		return l.reclaimer.stopErr()
	}
}

// openFor opens a segment's file, to be read in a job's pieces.
func (l *Log) openFor(j *pacing.Job, s *segment) (File, error) {
	f, err := l.files.open(s)
	if err != nil {
		return nil, err
	}
	return j.Reading(f), nil
}
