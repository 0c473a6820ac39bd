package aoftest

// cachedPages says which pages of a file are in the system's cache. The cache has no limit, and reads nothing ahead.
// Reads and buffered writes bring pages in. Direct writes, DropCache, DropCaches and a power cut take them out.
type cachedPages []bool

// pagesOf returns the pages that have a byte from one position up to another.
func pagesOf(from, to int64) (first, next int64) {
	if from >= to {
		return 0, 0
	}
	return from / pageBytes, (to + pageBytes - 1) / pageBytes
}

func (c *cachedPages) add(from, to int64) {
	first, next := pagesOf(from, to)
	*c = append(*c, make([]bool, max(0, next-int64(len(*c))))...)
	for i := first; i < next; i++ {
		(*c)[i] = true
	}
}

func (c cachedPages) drop(from, to int64) {
	first, next := pagesOf(from, to)
	for i := first; i < min(next, int64(len(c))); i++ {
		c[i] = false
	}
}

func (c cachedPages) missingBytes(from, to int64) (bytes int64) {
	first, next := pagesOf(from, to)
	for i := first; i < next; i++ {
		if i >= int64(len(c)) || !c[i] {
			bytes += pageBytes
		}
	}
	return bytes
}

// load brings a part of a file into the cache. All pages that are missing are one operation. Under the lock.
func (m *MemFS) load(n *inode, from, to int64) error {
	to = min(to, n.data.size)
	missing := n.cached.missingBytes(from, to)
	if missing == 0 {
		return nil
	}
	m.traffic.ColdReads++
	m.traffic.ColdReadBytes += missing
	if err := m.operate(missing); err != nil {
		return err
	}
	n.cached.add(from, to)
	return nil
}

// DropCaches makes all files cold, as if they had not been used for a long time.
func (m *MemFS) DropCaches() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.names {
		n.cached = nil
	}
}

// DropCache is posix_fadvise(2) with POSIX_FADV_DONTNEED, for the part before a position or, with 0, for all.
func (f *memFile) DropCache(before int64) {
	if f.lock() != nil {
		return
	}
	defer f.m.mu.Unlock()
	if before == 0 {
		f.n.cached = nil
	}
	f.n.cached.drop(0, before-before%pageBytes)
}

// ReadCached is preadv2(2) with RWF_NOWAIT.
func (f *memFile) ReadCached(p []byte, off int64) (cached, known bool) {
	if f.lock() != nil {
		return false, false
	}
	defer f.m.mu.Unlock()
	end := off + int64(len(p))
	if end > f.n.data.size || f.n.cached.missingBytes(off, end) > 0 {
		return false, true
	}
	f.m.traffic.ReadBytes += int64(f.n.data.read(p, off))
	return true, true
}

// Prefetch reads a part of a file into the cache.
func (o *mount) Prefetch(path string, from, to int64) {
	if o.lock() != nil {
		return
	}
	defer o.m.mu.Unlock()
	if n := o.m.names[path]; n != nil {
		_ = o.m.load(n, from, to) // nobody is left to read it
	}
}

// Prefetch reads a part of a file into the cache.
func (m *MemFS) Prefetch(path string, from, to int64) { m.always().Prefetch(path, from, to) }
