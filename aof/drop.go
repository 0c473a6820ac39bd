package aof

import (
	"fmt"

	"ayder/aof/internal/disk"
)

// DropBefore removes every segment whose frames all have lower indexes than index, but never one that a restart could
// need: a segment stays if it is active or has no sidecar yet, or if it holds the frame that the older checkpoint was
// made at or a later one. (That frame itself, because Raft asks for its term.) Where there is one checkpoint, it is the
// caller who relies on it; Reclaim does not. FirstIndex and Stream say what is left. It blocks; any goroutine.
//
// Files are removed oldest first, each after its sidecar, so a crash leaves a log that begins a little earlier. A
// reader in one of them looks again. The bytes it holds stay valid, because images are reference-counted and an open
// file outlives its name.
func (l *Log) DropBefore(index uint64) error {
	limit, err := l.checkpoints.covered(1)
	if err != nil {
		return fmt.Errorf("aof: remove segments before index %d: %w", index, err)
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	gone := l.unlinkBefore(min(index, limit))
	for _, s := range gone {
		if err = l.removeSegment(s); err != nil {
			break
		}
	}
	if err == nil && len(gone) > 0 {
		err = l.fs.SyncDir(l.dir)
	}
	if disk.Failed(err) {
		l.fail("remove old segments", err)
	}
	if err != nil {
		return fmt.Errorf("aof: remove segments before index %d: %w", index, err)
	}
	return nil
}

// unlinkBefore takes the segments that end before limit out of the log, in memory.
func (l *Log) unlinkBefore(limit uint64) (gone []*segment) {
	l.cuts.Lock()
	defer l.cuts.Unlock()
	l.mu.Lock()
	n := 0
	for n+1 < len(l.segs) && l.segs[n].indexed && l.segs[n].Last < limit {
		n++
	}
	gone = append(gone, l.segs[:n]...)
	l.segs = append([]*segment(nil), l.segs[n:]...)
	clear(l.hints[:])
	if n > 0 {
		l.wholeFrom = l.durable.Load()
	}
	l.mu.Unlock()
	for _, s := range gone {
		l.index.drop(s)
		l.markRemoved(s)
		s.dropImage()
	}
	if n > 0 {
		l.frames.close()
		l.closeReaders()
	}
	return gone
}
