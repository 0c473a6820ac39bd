package aof

import "slices"

// DropSpares releases the spares of a Thread's log until the next Append, to make space for files that will replace the
// log. The disk counts as full in the meantime. It must not run concurrently with Append.
func (l *Log) DropSpares() error {
	return l.allocator.dropSpares()
}

func (a *allocator) dropSpares() error {
	l := a.l
	l.reserve.mu.Lock()
	defer l.reserve.mu.Unlock()
	l.maintenance.Lock() // zeros may be on their way into one
	defer l.maintenance.Unlock()
	l.mu.Lock()
	gone := l.ready
	l.ready, a.dropped = nil, true
	l.space.setFull(true)
	l.mu.Unlock()
	return a.removeSpares(gone)
}

// sparesDropped reports whether DropSpares is in effect. Under Log.mu.
func (a *allocator) sparesDropped() bool { return a.dropped && a.l.thread != nil }

// removeSpares removes spares that nobody can take into use any more.
func (a *allocator) removeSpares(gone []*segment) error {
	for _, s := range gone {
		s.dropImage()
		a.l.zeroer.unsynced.forget(s)
		if err := s.file.Close(); err != nil {
			return err
		}
		if err := a.l.fs.Remove(s.Path()); err != nil {
			return err
		}
	}
	if len(gone) == 0 {
		return nil
	}
	a.kick() // unmaps the images
	return a.l.fs.SyncDir(a.l.dir)
}

// restoreSpares ends the state without spares, with the first frame. Under Log.mu.
func (a *allocator) restoreSpares() {
	a.dropped = false
	a.kick()
}

// withdrawSpare is for a segment whose zeros have found no space. So allocating reserves nothing on this file system,
// and later spares are written whole before they count. This one is removed, unless admitted batches may need it. It
// returns false if s is in use already. Under Log.maintenance.
func (a *allocator) withdrawSpare(s *segment) bool {
	l := a.l
	l.mu.Lock()
	a.writesWhole = true
	others := slices.DeleteFunc(slices.Clone(l.ready), func(o *segment) bool { return o == s })
	spare := len(others) < len(l.ready)
	var gone []*segment
	if spare && l.space.capacity(l.active, others) >= max(l.space.claimed, l.space.largestFrameBytes()) {
		l.ready, gone = others, []*segment{s}
		l.space.setFull(true)
	}
	l.mu.Unlock()
	if err := a.removeSpares(gone); err != nil {
		a.failed("remove a spare", err)
	}
	return spare
}
