package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/internal/record"
	"ayder/tier/parquetfile"
)

const (
	// batchBytes of row groups that follow each other in a file are worth one request.
	batchBytes = 1 << 20

	// sectionBytesMax bounds what a page that begins or ends within a section has to skip.
	sectionBytesMax = 32 << 10
)

var errLacking = errors.New("it does not have these messages")

// miss is an offset that is not in memory.
type miss struct {
	position
	end, sinceMs, untilMs uint64 // of its read
	prefetch              bool
}

// skips reports whether the read may pass over messages whose timestamps have these bounds.
func (m *miss) skips(oldestMs, newestMs uint64) bool {
	return !eval.Need{FromMs: m.sinceMs, UntilMs: m.untilMs}.Overlaps(oldestMs, newestMs)
}

// fetch returns the pinned row group of a miss, or else an offset below which no message is for it. ctx ends
// only its wait for room.
func (r *Reader) fetch(ctx context.Context, m *miss) (g *group, skipTo uint64, err error) {
	var hint uint64
	r.mu.Lock()
	if u := r.runs[m.position]; u != nil {
		hint = u.file + 1
	}
	r.mu.Unlock()
	p, skipTo, err := r.entries.locate(m, hint)
	if err != nil || skipTo > 0 {
		return nil, skipTo, err
	}
	if err := r.store.admit(p.path()); err != nil {
		return nil, 0, err
	}
	g, skipTo, err = r.fetchFrom(ctx, m, p)
	// An erasure may have rewritten the file since its footer was read. So damage counts only by a later footer, and
	// the row group that an attempt has joined may be another reader's, with the old one.
	for old, again := r.opened.Load(), isDamage(err); again; {
		r.unpinFailed(g)
		g, skipTo, err = r.fetchFrom(ctx, m, p)
		again = isDamage(err) && g != nil && g.footer <= old
	}
	if errors.Is(err, errLacking) { // Whoever deletes up to the offsets that are named must lose no others.
		p.next = skipTo
	}
	if err != nil {
		r.unpinFailed(g)
		return nil, 0, r.explain(m, p, g, err)
	}
	return g, skipTo, nil
}

func (r *Reader) unpinFailed(g *group) {
	if g != nil {
		r.unpin(g, false)
	}
}

func isDamage(err error) bool {
	return errors.Is(err, parquetfile.ErrDamaged) || errors.Is(err, errLacking)
}

// explain tells damage from a store that cannot be read. g is the row group that has failed, or nil.
func (r *Reader) explain(m *miss, p place, g *group, err error) error {
	first, next := p.first, p.next
	switch {
	case errors.Is(err, problem.TierUnavailable) || err == errLapsed:
		return err
	case r.isDeleted(m.stream, m.offset): // the caller goes on behind it
		return nil
	case errors.Is(err, objstore.ErrNotFound):
		if err := r.requireFolder(p.folder); err != nil {
			return err
		}
		err = errors.New("it is missing")
	case !isDamage(err):
		return r.store.refuse(fmt.Errorf("cannot read %s: %w", p.path(), err))
	case g != nil:
		first, next = g.first, g.next
	}
	return r.noteDamage(p, first, next, err)
}

// requireFolder tells a lost file from a store that is another one, or is not mounted.
func (r *Reader) requireFolder(folder string) error {
	switch found, err := r.store.hasFolder(folder); {
	case errors.Is(err, problem.TierUnavailable):
		return err
	case err != nil:
		return r.store.refuse(fmt.Errorf("cannot list %s: %w", folder, err))
	case !found:
		return r.store.refuse(fmt.Errorf("this node's tier store has no files in %s; check --tier-to", folder))
	}
	return nil
}

// fetchFrom is fetch from one footer. A row group that it returns is pinned, also with an error. With
// errLacking, skipTo is where the file goes on.
func (r *Reader) fetchFrom(ctx context.Context, m *miss, p place) (g *group, skipTo uint64, _ error) {
	f, err := r.awaitFile(p, true)
	if err != nil {
		return nil, 0, err
	}
	i := f.groupOf(m.position)
	if i < 0 {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.dropFile(f)
		return nil, f.firstAfter(m.position, p.next), errLacking
	}
	if index := &f.footer.Groups[i]; m.skips(index.OldestMs, index.NewestMs) {
		if index.Next == p.next && index.NewestMs >= m.sinceMs {
			r.openLaterFiles(m, p)
		}
		return nil, index.Next, nil
	}
	if g, err = r.joinOrLoad(ctx, m, f, p, i); err != nil {
		return nil, 0, err
	}
	if err := await(r.lifetime, g.loaded); err != nil {
		return g, 0, err
	}
	return g, 0, g.err
}

// joinOrLoad pins row group i of a file, which may still be on its way.
func (r *Reader) joinOrLoad(ctx context.Context, m *miss, f *file, p place, i int) (g *group, err error) {
	join := func() bool {
		if g = r.find(m.position); g != nil {
			g.pins++
			g.wanted, g.entered = true, m.offset
			r.store.want(g.download)
		}
		return g != nil
	}
	r.mu.Lock()
	joined := join()
	r.mu.Unlock()
	if joined {
		return g, nil
	}
	turn := r.turnOf(m)
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return nil, r.lapsed()
	}
	var queued *download
	err = r.awaitRoom(ctx, func(waited time.Duration) bool {
		missing := func() bool { return r.find(m.position) == nil }
		if missing() && r.room(m, f.roomFor(i, m.need), waited) && missing() {
			r.load(f, p, i, m.position, m.end, r.batchFor(m), nil)
			queued = r.find(m.position).download
		}
		return join()
	})
	// The next prefetch waits for the line here, where it takes no room, and is in the way of no read.
	if m.prefetch && queued != nil && r.store.busy() {
		<-queued.begun
	}
	return g, err
}

// batchFor is how much a miss asks for. A seek needs little, and Prefetch is called for many partitions at once.
func (r *Reader) batchFor(m *miss) int {
	if (m.prefetch || m.sinceMs > 0) && r.runs[m.position] == nil {
		return 0
	}
	return min(batchBytes, r.share())
}

// groupOf returns the index of the row group that has an offset, or -1.
func (f *file) groupOf(at position) int {
	return slices.IndexFunc(f.footer.Groups, func(g parquetfile.Group) bool {
		return g.Partition == at.stream.Partition && g.First <= at.offset && at.offset < g.Next
	})
}

// firstAfter returns the offset at which the next row group begins, or end.
func (f *file) firstAfter(at position, end uint64) uint64 {
	for _, g := range f.footer.Groups {
		if g.Partition == at.stream.Partition && g.First > at.offset {
			end = min(end, g.First)
		}
	}
	return end
}

// roomFor is what row group i takes before or after it is decoded. Only a decoder holds both.
func (f *file) roomFor(i int, need eval.Need) int {
	g := f.footer.Prefix(i, need.Omit)
	return overheadBytes + max(g.PlainBytes, int(g.Size))
}

// isNeeded reports whether row group i is worth a guess.
func (f *file) isNeeded(i int, need eval.Need) bool {
	g := &f.footer.Groups[i]
	return need.Reaches(g.First) && need.Overlaps(g.OldestMs, g.NewestMs)
}

func (r *Reader) awaitFile(p place, wanted bool) (*file, error) {
	f := r.openFile(p, wanted)
	if err := await(r.lifetime, f.loaded); err != nil {
		return nil, err
	}
	return f, f.err
}

// openFile returns a file whose footer is in memory, or on its way.
func (r *Reader) openFile(p place, wanted bool) *file {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.files[p.path()]
	switch {
	case f == nil:
		f = &file{path: p.path(), topic: p.stream.Topic, serial: r.opened.Add(1), loaded: make(chan struct{})}
		r.files[f.path], f.wanted = f, wanted
		go r.loadFile(f, r.askFor(f, -1, parquetfile.TailBytes))
	case f.element != nil:
		f.usedAt = r.now()
		r.footers.MoveToBack(f.element)
	case wanted:
		f.wanted = true
		r.store.want(f.download)
	}
	return f
}

// askFor begins to download a part of a footer. It is called under mu.
func (r *Reader) askFor(f *file, off, n int64) <-chan answer {
	answered := make(chan answer, 1)
	f.download = &download{path: f.path, off: off, n: n, done: func(a answer) { answered <- a }}
	r.store.add(f.download, f.wanted)
	return answered
}

func (r *Reader) loadFile(f *file, tail <-chan answer) {
	defer close(f.loaded)
	f.err = r.readFooter(f, <-tail)
	r.mu.Lock()
	defer r.mu.Unlock()
	f.download = nil
	if f.err != nil {
		r.dropFile(f)
	} else {
		r.keepFile(f)
	}
}

// readFooter gets the rest of a long footer. If the file is rewritten in between, that looks like damage.
func (r *Reader) readFooter(f *file, tail answer) (err error) {
	if tail.err != nil {
		return tail.err
	}
	f.footer, err = parquetfile.ReadFooter(f.path, tail.data, tail.size)
	if short, ok := errors.AsType[*parquetfile.ShortTailError](err); ok {
		r.mu.Lock()
		answered := r.askFor(f, tail.size-short.Need, short.Need-int64(len(tail.data)))
		r.mu.Unlock()
		rest := <-answered
		if rest.err != nil {
			return rest.err
		} else if rest.size != tail.size {
			return fmt.Errorf("%s: %w: its size changes", f.path, parquetfile.ErrDamaged)
		}
		f.footer, err = parquetfile.ReadFooter(f.path, slices.Concat(rest.data, tail.data), tail.size)
	} else if err == nil && int64(len(tail.data)) == tail.size {
		f.whole = tail.data
	}
	return err
}

// load begins to fetch row group i of a file, for which there is room. Those that adjoin it below end come along, up to
// so many bytes in all. It is called under mu, and returns the offset behind the last.
func (r *Reader) load(f *file, p place, i int, at position, end uint64, bytes int, ahead *run) (next uint64) {
	var batch []*group
	start := f.footer.Groups[i].Start
	stop := start
	for n := i; n < len(f.footer.Groups); n++ {
		index := f.footer.Prefix(n, at.need.Omit)
		g := &group{
			partition: p.partition, first: index.First, next: index.Next, newestMs: index.NewestMs, file: p.number,
			footer: f.serial, bytes: f.roomFor(n, at.need), loaded: make(chan struct{}), run: ahead,
			omits: index.Omits, omitted: f.footer.Groups[n].PlainBytes - index.PlainBytes,
		}
		bytes -= index.PlainBytes
		follows := index.Partition == p.stream.Partition && g.first == next && next < end && bytes >= 0
		follows = follows && index.Start == stop && f.isNeeded(n, at.need)
		if batch != nil && (!follows || r.find(at.at(next)) != nil || !r.roomAhead(g.bytes)) {
			break
		}
		g.pins++ // for its load
		r.add(g)
		batch, next = append(batch, g), g.next
		stop += index.Size
	}
	if f.whole != nil {
		r.decode(f, i, batch, f.whole[start:stop])
		return next
	}
	d := &download{path: f.path, off: start, n: stop - start, done: func(a answer) {
		if a.err == nil {
			r.decode(f, i, batch, a.data)
			return
		}
		for _, g := range batch {
			g.err = a.err
			r.endLoad(f, g, nil)
		}
	}}
	for _, g := range batch {
		g.download = d
	}
	r.store.add(d, ahead == nil)
	return next
}

// decode does not block.
func (r *Reader) decode(f *file, first int, batch []*group, data []byte) {
	r.decoders.AddAnyway(func(*eval.Worker) {
		var pace broker.Pacer
		how := parquetfile.Decoding{SectionBytes: sectionBytesMax, Step: pace.Step}
		for i, g := range batch {
			how.Omit = g.omits
			size := min(int(f.footer.Prefix(first+i, g.omits).Size), len(data)) // less if the file has become shorter
			sections, err := f.footer.Decode(first+i, data[:size], g.stream.Topic, how)
			data, g.err = data[size:], err
			r.endLoad(f, g, sections)
		}
	})
}

// endLoad is called when g.err is set.
func (r *Reader) endLoad(f *file, g *group, sections []record.Section) {
	defer close(g.loaded)
	r.mu.Lock()
	defer r.mu.Unlock()
	g.download = nil
	if g.err != nil {
		r.drop(g)
		r.dropFile(f) // it may be outdated
	} else {
		g.sections = sections
		g.bytes += cap(sections) * sectionBytes
		r.charge(cap(sections) * sectionBytes)
		r.forgetDamage(g)
		r.store.delivered()
	}
	if g.wanted {
		r.release(g, &r.open)
	} else {
		r.release(g, &r.ahead)
	}
}
