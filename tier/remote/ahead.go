package remote

import "time"

const (
	// A run is fetched ahead for once it has read so many bytes or files. A single page stays below both.
	runBytesMin = 1 << 20
	runFilesMin = 3

	// aheadFactor times what a run has read is fetched ahead, so a reader that stops wastes little.
	aheadFactor   = 4
	aheadBytesMax = 32 << 20
	aheadFilesMax = requestsMax

	// runActive is for how long after its last read a run has a share of the cache.
	runActive = 2 * time.Second
)

// run is a reader that goes from one row group to the next. Readers have no names, so it is known by where it is.
type run struct {
	at           position // behind its row group
	file         uint64   // the number of that one's
	bytes, files int      // that it has read before it
	groupBytes   int      // of its row group, from where it has entered
	leftBytes    int      // of those, from where it is
	messageBytes int      // on average, there
	guessedTo    uint64   // the offset behind the last row group that was fetched for it
	usedAt       time.Time

	fetching bool    // a goroutine fetches ahead, and owns places
	places   []place // the next files; their footers are requested
}

// enter notes that a read has come to an offset of a row group, and fetches ahead if it has come a long way.
func (r *Reader) enter(g *group, offset uint64, peeks bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g.wanted, g.run = true, nil
	g.entered = offset
	from, to := position{g.partition, offset}, position{g.partition, g.next}
	u := r.runs[from]
	if u != nil {
		delete(r.runs, from)
		u.bytes += u.groupBytes
		last := r.find(position{g.partition, offset - 1})
		if last != nil && last != g && last.in == &r.open && !peeks {
			last.moveTo(&r.spent)
		}
	}
	floor := r.engine.LocalFloor(g.stream)
	if other := r.runs[to]; other != nil && (u == nil || other.bytes >= u.bytes) {
		other.usedAt, other.leftBytes = r.now(), other.messageBytes*int(g.next-offset)
		if other.guessedTo <= g.next && r.find(to) == nil { // its share may have room for the next row group by now
			r.goAhead(other)
		}
		return
	}
	if g.next >= floor {
		return
	}
	if u == nil {
		u = &run{}
	}
	if u.files == 0 || u.file != g.file {
		u.files++
	}
	u.at, u.file = to, g.file
	u.usedAt = r.now()
	u.messageBytes = max(g.bytes/int(g.next-g.first), 1)
	u.groupBytes = u.messageBytes * int(g.next-offset)
	u.leftBytes = u.groupBytes
	r.runs[to] = u
	r.sweepLater()
	r.goAhead(u)
}

func (r *Reader) goAhead(u *run) {
	if !u.fetching && (u.bytes >= runBytesMin || u.files >= runFilesMin) {
		u.fetching = true
		go r.fetchAhead(u)
	}
}

// share is what a run may have in the cache.
func (r *Reader) share() int {
	active, since := 0, r.now().Add(-runActive)
	for _, u := range r.runs {
		if u.usedAt.After(since) {
			active++
		}
	}
	return min(r.limit/2, (r.limit-r.limit/8)/max(active, 1))
}

// frontier is the first offset ahead of a run that is neither in memory nor on its way.
type frontier struct {
	position
	window int // bytes that may be ahead of the run
	bytes  int // that may be fetched from there on
	files  int // whose footers may be
	run    run // a copy
}

// frontierOf returns false if enough is fetched. What is missing below lowest has failed, and
// is left alone.
func (r *Reader) frontierOf(u *run, lowest uint64) (next frontier, found bool) {
	window := min(aheadFactor*max(u.bytes, u.groupBytes), aheadBytesMax, r.share()-u.leftBytes)
	next = frontier{position: u.at, window: window, bytes: window, run: *u}
	next.files = min(aheadFactor*u.files, aheadFilesMax)
	file := u.file
	for _, g := range r.from(u.at) {
		if g.first > next.offset {
			break
		}
		next.offset, next.bytes = g.next, next.bytes-g.bytes
		if g.file != file {
			file, next.files = g.file, next.files-1
		}
	}
	worthIt := window > 0 && next.bytes >= min(batchBytes, window/4) && next.files > 0
	return next, worthIt && next.offset >= lowest && next.offset < r.engine.LocalFloor(u.at.stream)
}

func (r *Reader) fetchAhead(u *run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer func() { u.fetching = false }()
	for lowest := uint64(0); ; {
		next, found := r.frontierOf(u, lowest)
		if !found || r.roomWaiters > 0 || r.store.busy() {
			return
		}
		places := next.run.places
		r.mu.Unlock()
		places = r.placesAhead(next, places)
		var f *file
		if len(places) > 0 {
			f, _ = r.awaitFile(places[0], false) // the read will meet the error itself
		}
		r.mu.Lock()
		u.places = places
		if f == nil || f.err != nil {
			return
		}
		if r.find(next.position) != nil || u.at.offset > next.offset { // a read was quicker
			continue
		}
		i := f.groupOf(next.position)
		if i < 0 {
			return
		}
		if bytes := roomFor(&f.footer.Groups[i]); bytes > next.bytes || !r.roomAhead(bytes) {
			return
		}
		lowest = r.load(f, places[0], i, places[0].next, min(batchBytes, next.bytes), u)
		u.guessedTo = lowest
	}
}

// placesAhead returns the files from a frontier on, and requests their footers. These must come a round trip
// before the row groups do, so they reach twice as far.
func (r *Reader) placesAhead(next frontier, known []place) []place {
	for len(known) > 0 && known[0].next <= next.offset {
		known = known[1:]
	}
	at, hint := next.position, next.run.file+1
	reach := at.offset + uint64((next.bytes+next.window)/next.run.messageBytes)
	for len(known) < next.files {
		if len(known) > 0 {
			last := known[len(known)-1]
			at.offset, hint = last.next, last.number+1
		}
		if (len(known) > 1 && at.offset > reach) || at.offset >= r.engine.LocalFloor(at.stream) || r.store.busy() {
			break
		}
		p, _, err := r.entries.locate(at, 0, hint)
		if err != nil {
			break
		}
		r.openFile(p, false)
		known = append(known, p)
	}
	return known
}
