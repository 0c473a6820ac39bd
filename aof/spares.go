package aof

import "ayder/aof/internal/format"

// shrinkSpares releases spares if nothing was appended since the last call.
//
// With 64 MiB segments, spares would be a fifth of a small idle log's size. They are removed if the active segment has
// the room that Admit promises; otherwise they are replaced by one that is just large enough. Either way, whatever was
// admitted still fits. The next frame brings the usual spares back.
func (a *allocator) shrinkSpares() error {
	size, wanted := a.shrinkWanted()
	if !wanted {
		return nil
	}
	var small *segment
	if size > 0 {
		var err error
		if small, err = a.makeSpare(size); NoSpace(err) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return a.removeSpares(a.exchangeSpares(small))
}

// shrinkWanted reports whether there are spares to release, and the size of the one that must remain, or 0 if none
// must.
func (a *allocator) shrinkWanted() (size int64, wanted bool) {
	l := a.l
	l.mu.Lock()
	defer l.mu.Unlock()
	quiet := l.last == a.lastAtShrink && l.thread == nil && !l.space.full && l.failure.Load() == nil
	a.lastAtShrink = l.last
	if !quiet || a.shrunk || len(l.ready) == 0 {
		return 0, false
	}
	if l.space.activeRoom() >= l.space.need.Load() {
		return 0, true
	}
	size = BlockBytes + l.space.need.Load()*l.space.largest()
	return size, size >= format.SegmentBytesMin && size <= l.o.SegmentBytes*3/4
}

// exchangeSpares replaces all spares with one or none, and returns the old ones, unless something was appended in the
// meantime.
func (a *allocator) exchangeSpares(small *segment) (gone []*segment) {
	l := a.l
	l.mu.Lock()
	defer l.mu.Unlock()
	enough := small != nil || l.space.activeRoom() >= l.space.need.Load()
	a.shrunk = l.last == a.lastAtShrink && l.space.claimed == 0 && enough
	if a.shrunk {
		gone, l.ready = l.ready, nil
	}
	if small != nil {
		l.ready = append(l.ready, small)
	}
	l.space.recount()
	return gone
}

// DropSpares releases the spares of a Thread's log until the next Append, to make space for files that will replace the
// log. The disk counts as full in the meantime. It must not run concurrently with Append.
func (l *Log) DropSpares() error {
	return l.allocator.dropSpares()
}

func (a *allocator) dropSpares() error {
	l := a.l
	l.reserve.mu.Lock()
	defer l.reserve.mu.Unlock()
	l.mu.Lock()
	gone := l.ready
	l.ready, a.shrunk = nil, true
	l.space.setFull(true)
	l.mu.Unlock()
	return a.removeSpares(gone)
}

// sparesDropped tells whether DropSpares is in effect. Under Log.mu.
func (a *allocator) sparesDropped() bool { return a.shrunk && a.l.thread != nil }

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
	a.shrunk = false
	a.kick()
}
