package eval

import (
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/netpoll"
	"ayder/query"
	"ayder/query/schema"
)

// readAhead lets a long scan use idle cores.
//
// The task's own worker reads a few pages ahead, and evaluates all pages in order. Meanwhile lent workers, its helpers,
// decompress and decode those at the far end of the queue. A page that no helper has taken is evaluated as ever, so
// helpers may leave at any time.
//
// A worker has a thread of its own, and waking it costs as much as a tenth of a page. So a helper is called only for
// several pages, and a task that catches up with a page in progress decodes a later one instead of waiting.
type readAhead struct {
	task  *Task
	query *SQLQuery
	index int // among its streams

	wanted    *query.Wanted // nil until it first begins
	readBytes int           // without it
	off       bool          // for the rest of the task
	claim     queryClaim
	held      int // bytes of all pages
	spare     []*aheadPage

	produced atomic.Uint64 // messages, when it last looked; helpers leave when there are more
	calmAt   int64         // from when the producers count as gone

	mu           sync.Mutex
	finished     sync.Cond // a page, or a helper
	queue        []*aheadPage
	helpers      int
	decoders     []*helperDecoder // that no helper has
	decoderBytes int
}

// aheadPage belongs to a helper while that is busy with it, and otherwise to the task.
type aheadPage struct {
	scanPage
	decoded query.DecodedPage
	of      *extent
	before  extent // as that was before the page was read
	err     error  // which ends the scan if it gets this far
	bug     any    // a helper's panic
	held    int    // bytes

	overtaken bool // messages before it were deleted, which also counts only if the scan gets this far

	taken, busy bool // under readAhead.mu
}

func (q *SQLQuery) newReadAhead(t *Task, index int) *readAhead {
	a := &readAhead{task: t, query: q, index: index, claim: queryClaim{budget: t.env.QueryMemory}}
	a.finished.L = &a.mu
	a.produced.Store(t.produced)
	return a
}

// begins is asked after each page that is read without it. It may be called on nil.
func (a *readAhead) begins(last *scanPage) bool {
	if a == nil || a.off || a.task.ahead != nil {
		return false
	}
	a.readBytes += last.size()
	if a.readBytes < aheadAfterBytes || !a.calm() || a.task.worker.pool.idleCores() <= 0 {
		return false
	}
	if a.wanted == nil {
		a.wanted = a.query.compiled.Wanted(a.index)
	}
	a.off = a.wanted == nil
	return !a.off && a.hasMemory(aheadPagesEach*scanPageBytes)
}

// calm reports whether no producer has been seen for a while.
func (a *readAhead) calm() bool {
	now := netpoll.Now()
	if n := a.task.env.Produced(); a.produced.Swap(n) != n {
		a.calmAt = now + int64(aheadCalm)
	}
	return now >= a.calmAt
}

// hasMemory reports whether so many more bytes leave half of the budget to what queries cannot do without.
func (a *readAhead) hasMemory(bytes int) bool {
	m := a.claim.budget
	return m.Used()+int64(bytes) <= m.limit()/2
}

// yieldPages yields the messages of s, from its first extent that has any, until they end or reading ahead no longer
// pays. False ends the scan.
func (a *readAhead) yieldPages(s *scan, rest []extent, yield func(*query.Message) bool) bool {
	a.task.ahead = a
	defer a.end()
	var m query.Message
	for rest = a.read(s, rest); len(a.queue) > 0; rest = a.read(s, rest) {
		p := a.next()
		s.overtaken = s.overtaken || p.overtaken
		if s.err = p.err; s.err != nil {
			return false
		}
		p.of.label(&m)
		for i := range p.messages {
			p.get(i, &m)
			p.decoded.Attach(i, &m)
			if !yield(&m) {
				return false
			}
		}
		a.spare = append(a.spare, p)
	}
	return true
}

// read fills the queue, and calls helpers to it. It returns the extents that have yet to be read.
func (a *readAhead) read(s *scan, rest []extent) []extent {
	pool := a.task.worker.pool
	a.mu.Lock()
	helpers := min(a.helpers+pool.idleCores(), aheadHelpersMax)
	a.mu.Unlock()
	helpers = max(helpers, 1) // the core may be free again soon, and new pages would cost more than these
	for len(rest) > 0 && len(a.queue) < helpers*aheadPagesEach && !a.off && a.calm() {
		at := &rest[0]
		if at.next >= at.end {
			rest = rest[1:]
			continue
		}
		// A LIMIT may end the scan before it needs the tier store, which may be down.
		if len(a.queue) > 0 && a.queue[len(a.queue)-1].of != at && at.next < s.engine.LocalFloor(at.stream) {
			break
		}
		p := a.readPage(s, at)
		failed := p.err != nil // before a helper has the page
		a.mu.Lock()
		a.queue = append(a.queue, p)
		if a.helpers < helpers && a.untaken() >= aheadPagesEach/2 && pool.lend(a.help) {
			a.helpers++
		}
		bytes := a.held + a.decoderBytes
		a.mu.Unlock()
		a.off = failed || !a.hasMemory(bytes-a.claim.bytes) || !a.claim.resize(bytes)
	}
	return rest
}

func (a *readAhead) untaken() (pages int) {
	for _, p := range a.queue {
		if !p.taken {
			pages++
		}
	}
	return pages
}

func (a *readAhead) readPage(s *scan, at *extent) (p *aheadPage) {
	if last := len(a.spare) - 1; last >= 0 {
		p, a.spare = a.spare[last], a.spare[:last]
	} else {
		p = new(aheadPage)
	}
	p.reset()
	p.of, p.before = at, *at
	p.packs = s.within == nil && at.current == nil // those look at the messages to go on
	overtaken := s.overtaken
	s.overtaken = false
	p.err = s.fill(&p.scanPage, at, scanPageMessages, scanPageBytes)
	p.overtaken, s.overtaken = s.overtaken, overtaken
	bytes := len(p.bytes) + p.packed.plainBytes
	p.taken = p.err != nil || bytes > scanKeptBytes // its decoder would take too long to give way
	p.decoded.Reset(a.wanted, p.count(), min(bytes, scanKeptBytes))
	a.held -= p.held
	p.held = max(cap(p.bytes), bytes) + cap(p.packed.bodies) + max(cap(p.messages), p.count())*pageMessageBytes +
		p.decoded.MemoryBytes()
	a.held += p.held
	return p
}

// next takes the first page out of the queue.
func (a *readAhead) next() *aheadPage {
	a.mu.Lock()
	p := a.queue[0]
	a.queue = slices.Delete(a.queue, 0, 1)
	for p.busy {
		if !a.decodeLast() {
			a.finished.Wait()
		}
	}
	a.mu.Unlock()
	if p.bug != nil {
		panic(p.bug)
	}
	if p.err == nil {
		p.err = p.unpack()
	}
	return p
}

// shed gives back all memory but that of the page at hand, for good. The scan reads the other pages again. It may be
// called on nil, and reports whether there was any.
func (a *readAhead) shed() bool {
	if a == nil || len(a.queue)+len(a.spare) == 0 {
		return false
	}
	a.off = true
	a.drop()
	a.claim.resize(a.held)
	return true
}

// drop takes back the pages that were read ahead, and waits for the helpers to leave.
func (a *readAhead) drop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range slices.Backward(a.queue) {
		*p.of = p.before
	}
	for _, p := range slices.Concat(a.queue, a.spare) {
		a.held -= p.held
	}
	a.queue, a.spare = nil, nil
	for a.helpers > 0 {
		a.finished.Wait()
	}
	a.decoders, a.decoderBytes = nil, 0
}

func (a *readAhead) end() {
	a.drop()
	a.claim.release()
	a.held, a.task.ahead = 0, nil
}

// help runs on a lent worker.
func (a *readAhead) help() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.decodeLast() {
		a.finished.Signal()
	}
	a.helpers--
	a.finished.Signal()
}

// decodeLast decodes the page that take gives, if there is one. It releases a.mu meanwhile.
func (a *readAhead) decodeLast() bool {
	p := a.take()
	if p == nil {
		return false
	}
	d := new(helperDecoder)
	if last := len(a.decoders) - 1; last >= 0 {
		d, a.decoders = a.decoders[last], a.decoders[:last]
	}
	a.mu.Unlock()
	before := d.bytes
	a.decode(d, p)
	a.mu.Lock()
	p.busy = false
	a.decoders, a.decoderBytes = append(a.decoders, d), a.decoderBytes+d.bytes-before
	return true
}

// take returns the page that the task needs last, or nil if the helper has to leave.
func (a *readAhead) take() *aheadPage {
	if a.task.env.Produced() != a.produced.Load() || a.task.worker.pool.idleCores() < 0 {
		return nil
	}
	for _, p := range slices.Backward(a.queue) {
		if !p.taken {
			p.taken, p.busy = true, true
			return p
		}
	}
	return nil
}

func (a *readAhead) decode(d *helperDecoder, p *aheadPage) {
	defer func() {
		if r := recover(); r != nil {
			p.bug = fmt.Sprintf("%v\n%s", r, debug.Stack())
		}
	}()
	if p.err = p.unpack(); p.err != nil {
		return
	}
	if d.AheadDecoder == nil {
		guard := &schemaGuard{task: a.task}
		var err error
		if guard.Format, err = formatOf(a.query.Tables()[a.index], guard.lookup); err != nil {
			return // the task decodes the page
		}
		d.AheadDecoder = a.wanted.NewDecoder(guard)
	}
	d.Decode(&p.decoded, len(p.messages), func(i int) []byte {
		m := &p.messages[i]
		return p.bytes[m.value:m.headers:m.headers]
	})
	d.bytes = d.MemoryBytes()
}

type helperDecoder struct {
	*query.AheadDecoder
	bytes int
}

// schemaGuard is a helper's format. It leaves a message to the task unless that has allowed its schema already. So only
// the task checks rights, in the order of the messages, and for none beyond a LIMIT.
type schemaGuard struct {
	query.Format
	task   *Task
	missed bool
}

func (g *schemaGuard) lookup(id uint32) (schema.Schema, bool) {
	s, registered := g.task.env.schemaByID(id)
	if refusal, known := g.task.verdicts.Load(id); registered && (!known || refusal != nil) {
		g.missed = true
		return schema.Schema{}, false
	}
	return s, registered
}

// NewDecoder implements query.Format.
func (g *schemaGuard) NewDecoder(paths []query.Path) query.Decoder {
	return guardedDecoder{g.Format.NewDecoder(paths), g}
}

type guardedDecoder struct {
	query.Decoder
	guard *schemaGuard
}

// Decode implements query.Decoder.
func (d guardedDecoder) Decode(b []byte, dst []query.Value) error {
	err := d.Decoder.Decode(b, dst)
	if !d.guard.missed {
		return err
	}
	d.guard.missed = false
	return query.ErrUndecodable
}
