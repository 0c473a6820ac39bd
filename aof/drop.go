package aof

import (
	"fmt"
	"slices"

	"ayder/aof/internal/disk"
	"ayder/internal/slow"
)

// DropBefore removes every segment whose frames are all below index, except those that a restart could need. A segment
// stays if it is active, has no sidecar yet, or holds the older checkpoint's frame or a later one. (That frame itself
// is kept because Raft asks for its term.) If there is only one checkpoint, DropBefore trusts the caller to rely on it;
// Reclaim does not. FirstIndex and Stream report what is left. It blocks, and may be called from any goroutine.
//
// Files are removed oldest first, so a crash just leaves a log that starts a little earlier. A
// reader in a removed segment retries its lookup. The bytes it holds stay valid, because images are reference-counted
// and an open file survives being unlinked.
func (l *Log) DropBefore(index uint64) error {
	limit, err := l.checkpoints.covered(1)
	if err == nil {
		err = l.drop(min(index, limit))
	}
	if err != nil {
		return fmt.Errorf("aof: remove segments before index %d: %w", index, err)
	}
	return nil
}

// drop is DropBefore without regard to the checkpoints.
func (l *Log) drop(limit uint64) error {
	if err := l.noteCommitted(); err != nil {
		return err
	}
	defer l.closeReaders()
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	gone := l.segmentsBefore(limit)
	err := l.expandSharedSummaries(gone)
	if err == nil && len(gone) > 0 {
		err = l.markers.begin.raise(gone[len(gone)-1].Last + 1)
	}
	if err == nil {
		l.unlinkOldest(gone)
		err = l.removeSegments(gone)
	}
	if disk.Failed(err) {
		l.fail("remove old segments", err)
	}
	return err
}

// removeSegments durably removes the files of segments that have left the log, replaced ones included. One that cannot
// be removed holds up all later ones, and is tried again by the next call: a start would take the gap after it for
// damage. Under maintenance.
func (l *Log) removeSegments(gone []*segment) error {
	l.unremoved = append(l.unremoved, gone...)
	if len(l.unreleased) > 0 {
		if err := l.fs.SyncDir(l.dir); err != nil {
			return err
		}
	}
	for ; len(l.unreleased) > 0; l.unreleased = l.unreleased[1:] {
		if err := l.unreleased[0](); err != nil {
			return err
		}
	}
	if len(l.unremoved) == 0 {
		return nil
	}
	defer l.o.Slow.Begin(slow.Delete).End()
	for ; len(l.unremoved) > 0; l.unremoved = l.unremoved[1:] {
		s := l.unremoved[0]
		if err := l.removeSegment(s, s.Last < l.markers.begin.get()); err != nil {
			return err
		}
	}
	l.unremoved = nil
	return nil
}

// removeSegment closes and durably removes a segment. During a truncation it may still be the active one, whose file
// others get under Log.mu.
func (l *Log) removeSegment(s *segment, beforeBegin bool) error {
	l.mu.Lock()
	f := s.file
	s.file = nil
	l.mu.Unlock()
	if f != nil {
		if err := f.Close(); err != nil {
			return err
		}
	}
	return l.files.remove(s, beforeBegin)
}

// retryRemovals removes what an error has left.
func (l *Log) retryRemovals() error {
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	return l.removeSegments(nil)
}

// segmentsBefore lists the sealed segments that end before limit, but never the log's last.
func (l *Log) segmentsBefore(limit uint64) []*segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for n+1 < len(l.segs) && l.segs[n].indexed && l.segs[n].Last < limit {
		n++
	}
	return slices.Clone(l.segs[:n])
}

// unlinkOldest takes the oldest segments out of the log, in memory. Under maintenance.
func (l *Log) unlinkOldest(gone []*segment) {
	if len(gone) == 0 {
		return
	}
	l.lookupMu.Lock()
	defer l.lookupMu.Unlock()
	l.mu.Lock()
	l.segs, l.wholeFrom = slices.Clone(l.segs[min(len(gone), len(l.segs)):]), l.durable.Load() // Close leaves none
	l.frames.forgetHints()
	l.mu.Unlock()
	l.unindex(gone)
	for _, s := range gone {
		s.markRemoved()
		s.dropImage()
	}
	l.frames.close()
}

// closeReaders follows the removal of segments. It waits for reads of files, which may be throttled.
func (l *Log) closeReaders() {
	l.budget.CheckMayWait(slow.Delete)
	l.files.closeReaders()
}
