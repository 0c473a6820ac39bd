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
	groupBytes   int      // of its row group, from where it has entered; these two count omitted columns too
	leftBytes    int      // that the rest of its row group takes in memory
	messageBytes int      // on average, there
	guessedTo    uint64   // the offset behind the last row group that was fetched for it
	usedAt       time.Time

	fetching bool    // a goroutine fetches ahead, and owns places
	places   []place // the next files; their footers are requested
}

// enter notes that a read has come to a position in a row group, and fetches ahead if it has come a long way.
func (r *Reader) enter(g *group, from position, peeks bool) {
	offset, to := from.offset, from.at(g.next)
	r.mu.Lock()
	defer r.mu.Unlock()
	g.wanted, g.run = true, nil
	g.entered = offset
	u := r.runs[from]
	if u != nil {
		delete(r.runs, from)
		u.bytes += u.groupBytes
		last := r.find(from.at(offset - 1))
		if last != nil && last != g && last.in == &r.open && !peeks {
			last.moveTo(&r.spent)
		}
	}
	if other := r.runs[to]; other != nil && (u == nil || other.bytes >= u.bytes) {
		other.usedAt, other.leftBytes = r.now(), other.messageBytes*int(g.next-offset)
		if other.guessedTo <= g.next && r.find(to) == nil { // its share may have room for the next row group by now
			r.goAhead(other)
		}
		return
	}
	if !r.goesOn(to) {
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
	u.leftBytes = u.messageBytes * int(g.next-offset)
	u.groupBytes = u.leftBytes + g.omitted/int(g.next-g.first)*int(g.next-offset)
	r.runs[to] = u
	r.sweepLater()
	r.goAhead(u)
}

// goesOn reports whether a reader may need the store at a position.
func (r *Reader) goesOn(to position) bool {
	return to.need.Reaches(to.offset) && to.offset < r.engine.LocalFloor(to.stream)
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
		if g.first > next.offset || !g.serves(u.at) {
			break
		}
		next.offset, next.bytes = g.next, next.bytes-g.bytes
		if g.file != file {
			file, next.files = g.file, next.files-1
		}
	}
	worthIt := window > 0 && next.bytes >= min(batchBytes, window/4) && next.files > 0
	return next, worthIt && next.offset >= lowest && r.goesOn(next.position)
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
		if i < 0 || !f.isNeeded(i, next.need) {
			return
		}
		if bytes := f.roomFor(i, next.need); bytes > next.bytes || !r.roomAhead(bytes) {
			return
		}
		lowest = r.load(f, places[0], i, next.position, places[0].next, min(batchBytes, next.bytes), u)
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
		if (len(known) > 1 && at.offset > reach) || !r.goesOn(at) || r.store.busy() {
			break
		}
		p, found := r.placeAhead(at, hint)
		if !found {
			break
		}
		r.openFile(p, false)
		known = append(known, p)
	}
	return known
}

// placeAhead finds the file of a position, unless that is too late for its reader.
func (r *Reader) placeAhead(at position, hint uint64) (_ place, found bool) {
	p, skipTo, err := r.entries.locate(&miss{position: at, end: at.offset + 1, untilMs: at.need.UntilMs}, hint)
	return p, err == nil && skipTo == 0
}

// openLaterFiles requests the footers behind a file that ends after a read's times. The read has to look at all of
// them whose entries lack the oldest time, and would otherwise wait for one after the other.
func (r *Reader) openLaterFiles(m *miss, p place) {
	for i := range aheadFilesMax {
		if p.next >= m.end || r.store.busy() {
			return
		}
		next, found := r.placeAhead(m.at(p.next), p.number+1)
		if !found || (i == 0 && r.isOpen(next)) {
			return
		}
		r.openFile(next, false)
		p = next
	}
}

func (r *Reader) isOpen(p place) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.files[p.path()] != nil
}
