package aof

import "ayder/aof/internal/disk"

// evictImages gives up the oldest images while they and those kept for reuse are over the bound, and unmaps what nobody
// needs. Only segments with a sidecar may lose their image: their index entries are on disk.
func (l *Log) evictImages() {
	defer l.recycleImages()
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	for _, s := range l.imagesToDrop() {
		l.index.dropHeapEntries(s)
		l.mu.Lock()
		s.Marks = nil // the sidecar has the marks
		l.mu.Unlock()
		s.dropImage()
	}
}

// recycleImages reuses or unmaps the memory of images that were given up.
func (l *Log) recycleImages() {
	l.reuseImage()
	l.pool.trim(l.o.imagesKept())
}

// reuseImage gives the next spare memory that has been used before, which saves the writers its page faults. The other
// spares keep their new mappings, which take no memory, so that it does not matter how many there are.
func (l *Log) reuseImage() {
	var untouched []byte
	l.mu.Lock()
	if len(l.ready) > 0 && !l.o.LowMemory {
		untouched = l.ready[0].img.Load().reuse()
	}
	l.mu.Unlock()
	l.pool.unmap(untouched)
}

// useHugePages makes the first use of the active image cheaper while commits are large. A small one should not have to
// wait for megabytes to be cleared.
func (l *Log) useHugePages() {
	l.mu.Lock()
	s, large := l.active, l.zeroer.largeCommitExcess > 0
	l.mu.Unlock()
	if s == nil || !large {
		return
	}
	if img := s.acquireImage(); img != nil {
		disk.UseHugePages(img.mem)
		img.release()
	}
}

func (l *Log) imagesToDrop() (drop []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	total := l.o.reusedImageBytes()
	for i := len(l.segs) - 1; i >= 0; i-- {
		if l.segs[i].img.Load() == nil {
			continue
		}
		total += l.segs[i].Size
		if total > l.o.TailBytes && l.segs[i].indexed {
			drop = append(drop, l.segs[i])
		}
	}
	return drop
}
