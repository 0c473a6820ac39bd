package aof

import "ayder/aof/internal/format"

// shrinkSpares gives up spares if nothing was appended since it was called last.
//
// With segments of 64 MiB, spares would be a fifth of what a small idle log occupies. They go if the active segment has
// the room that Admit promises; otherwise one that is just large enough replaces them. So whatever was admitted still
// fits. The next frame brings the usual spares back.
func (l *Log) shrinkSpares() error {
	size, wanted := l.shrinkWanted()
	if !wanted {
		return nil
	}
	var small *segment
	if size > 0 {
		var err error
		if small, err = l.makeSpare(size); NoSpace(err) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return l.removeSpares(l.exchangeSpares(small))
}

// shrinkWanted tells whether there are spares to give up, and what size the one that stays must have: 0, none has to.
func (l *Log) shrinkWanted() (size int64, wanted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	quiet := l.last == l.lastAtShrink && l.thread == nil && !l.full && l.failure.Load() == nil
	l.lastAtShrink = l.last
	if !quiet || l.sparesShrunk || len(l.ready) == 0 {
		return 0, false
	}
	if l.activeRoom() >= l.need.Load() {
		return 0, true
	}
	size = BlockBytes + l.need.Load()*l.largest()
	return size, size >= format.SegmentBytesMin && size <= l.o.SegmentBytes*3/4
}

// activeRoom is how many of the largest frames the active segment has room for. Under mu.
func (l *Log) activeRoom() int64 {
	if l.active == nil {
		return 0
	}
	return l.active.freeFrom(l.pos) / l.largest()
}

// exchangeSpares puts a spare, or none, in the place of all others, and returns those, unless something was appended
// meanwhile.
func (l *Log) exchangeSpares(small *segment) (gone []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sparesShrunk = l.last == l.lastAtShrink && l.claimed == 0 && (small != nil || l.activeRoom() >= l.need.Load())
	if l.sparesShrunk {
		gone, l.ready = l.ready, nil
	}
	if small != nil {
		l.ready = append(l.ready, small)
	}
	l.countRoom()
	return gone
}

// DropSpares gives up the spares of a Thread's log until the next Append, because files that are to replace the log
// found no space. The disk counts as full meanwhile. Not at the same time as Append.
func (l *Log) DropSpares() error {
	l.reserving.Lock()
	defer l.reserving.Unlock()
	l.mu.Lock()
	gone := l.ready
	l.ready, l.sparesShrunk = nil, true
	l.setFull(true)
	l.mu.Unlock()
	return l.removeSpares(gone)
}

// sparesDropped tells whether DropSpares is in effect. Under mu.
func (l *Log) sparesDropped() bool { return l.sparesShrunk && l.thread != nil }

// removeSpares removes spares that nobody can take into use any more.
func (l *Log) removeSpares(gone []*segment) error {
	for _, s := range gone {
		s.dropImage()
		if err := s.file.Close(); err != nil {
			return err
		}
		if err := l.fs.Remove(s.Path()); err != nil {
			return err
		}
	}
	if len(gone) == 0 {
		return nil
	}
	l.allocator.kick() // unmaps the images
	return l.fs.SyncDir(l.dir)
}

// restoreSpares ends the state without spares, with the first frame. Under mu.
func (l *Log) restoreSpares() {
	l.sparesShrunk = false
	l.allocator.kick()
}
