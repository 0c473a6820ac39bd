package aof

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// Verify checks the oldest sealed segment that starts at or after index from, and returns the first index of the next
// one, or 0 if there is none. The error wraps ErrDamaged if acknowledged data is unreadable. It blocks, and may be
// called from any goroutine.
//
// Open trusts the sidecars of segments that a checkpoint covers, and an old segment may go unread for months. A replica
// should find damage early, before a second copy is damaged too.
func (l *Log) Verify(from uint64) (next uint64, err error) {
	s, next, cuts := l.sealedFrom(from)
	if s == nil {
		return 0, nil
	}
	f, err := l.fs.Open(s.Path(), ReadOnly)
	if err == nil {
		err = s.ScanAll(s.Walk(f), format.CheckSections)
		disk.DropCache(f)
		err = errors.Join(err, f.Close())
	}
	if err != nil && l.changed(s, cuts) {
		return next, nil // cut or dropped meanwhile
	}
	var d *Damage
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = &Damage{File: s.Path(), Reason: err.Error()}
	}
	if errors.As(err, &d) && d.Index == 0 { // RemoveSidecar finds the segment by it
		d.Index = s.First
	}
	if err != nil {
		return next, fmt.Errorf("aof: %w", err)
	}
	return next, nil
}

// sealedFrom returns the segment, the first index of the next one, and the number of truncations so far.
func (l *Log) sealedFrom(from uint64) (s *segment, next, cuts uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		if s.First >= from && s != l.active && s.indexed {
			return s, s.Last + 1, l.truncations
		}
	}
	return nil, 0, 0
}

// changed reports whether s has changed since the truncation count was cuts.
func (l *Log) changed(s *segment, cuts uint64) bool {
	l.maintenance.Lock() // a cut that is going on has counted itself afterwards
	defer l.maintenance.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.removed.Load() || l.truncations != cuts
}

// RemoveSidecar removes the sidecar of the segment that holds index, so that the next Open reads that segment, and
// finds its damage. The running log is unaffected.
func (l *Log) RemoveSidecar(index uint64) error {
	l.mu.Lock()
	s := l.segmentOf(index)
	known := s != nil && index <= s.Last
	l.mu.Unlock()
	if !known {
		return fmt.Errorf("%w: index %d", ErrNotFound, index)
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	err := l.fs.Remove(format.SidecarPath(l.dir, s.First))
	if err == nil || format.SidecarMissing(err) {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	return nil
}

// reportDamage passes on that somebody met damage.
func (l *Log) reportDamage(err error) error {
	if err != nil && l.o.OnDamage != nil && errors.Is(err, ErrDamaged) {
		l.o.OnDamage(err)
	}
	return err
}
