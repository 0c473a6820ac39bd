package aof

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
