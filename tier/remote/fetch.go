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
	end, sinceMs uint64 // of its read
	prefetch     bool
	lackedRoom   bool // is why it has failed
}

// fetch returns the pinned row group of a miss, or else an offset below which no message is for it.
func (r *Reader) fetch(ctx context.Context, m *miss) (g *group, skipTo uint64, err error) {
	var hint uint64
	r.mu.Lock()
	if u := r.runs[m.position]; u != nil {
		hint = u.file + 1
	}
	r.mu.Unlock()
	p, skipTo, err := r.entries.locate(m.position, m.sinceMs, hint)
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
		return nil, 0, r.explain(ctx, m, p, g, err)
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
func (r *Reader) explain(ctx context.Context, m *miss, p place, g *group, err error) error {
	first, next := p.first, p.next
	switch {
	case errors.Is(err, problem.TierUnavailable):
		return err
	case r.isDeleted(m.stream, m.offset): // the caller goes on behind it
		return nil
	case errors.Is(err, objstore.ErrNotFound):
		if err := r.requireFolder(ctx, p.folder); err != nil {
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
func (r *Reader) requireFolder(ctx context.Context, folder string) error {
	var found bool
	var listErr error
	listed := make(chan struct{})
	go func() { // a directory that hangs ignores a context
		defer close(listed)
		found, listErr = r.store.hasFolder(folder)
	}()
	switch err := await(ctx, listed); {
	case err != nil:
		return err
	case listErr != nil:
		return r.store.refuse(fmt.Errorf("cannot list %s: %w", folder, listErr))
	case !found:
		return r.store.refuse(fmt.Errorf("this node's tier store has no files in %s; check --tier-to", folder))
	}
	return nil
}

// fetchFrom is fetch from one footer. A row group that it returns is pinned, also with an error. With
// errLacking, skipTo is where the file goes on.
func (r *Reader) fetchFrom(ctx context.Context, m *miss, p place) (g *group, skipTo uint64, _ error) {
	f, err := r.awaitFile(ctx, p)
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
	if index := &f.footer.Groups[i]; index.NewestMs < m.sinceMs {
		return nil, index.Next, nil
	}
	join := func() bool {
		if g = r.find(m.position); g != nil {
			g.pins++
			g.wanted, g.entered = true, m.offset
		}
		return g != nil
	}
	r.mu.Lock()
	joined := join()
	r.mu.Unlock()
	if !joined {
		err = r.awaitRoom(ctx, m, func(waited time.Duration) bool {
			missing := func() bool { return r.find(m.position) == nil }
			if missing() && r.room(m, roomFor(&f.footer.Groups[i]), waited) && missing() {
				r.load(f, p, i, m.end, r.batchFor(m), nil)
			}
			return join()
		})
		if err != nil {
			return nil, 0, err
		}
	}
	if err := await(ctx, g.loaded); err != nil {
		return g, 0, err
	}
	return g, 0, g.err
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

// roomFor is what a row group takes before or after it is decoded. Only a decoder holds both.
func roomFor(g *parquetfile.Group) int { return overheadBytes + max(g.PlainBytes, int(g.Size)) }

func (r *Reader) awaitFile(ctx context.Context, p place) (*file, error) {
	f := r.openFile(p)
	if err := await(ctx, f.loaded); err != nil {
		return nil, err
	}
	return f, f.err
}

// openFile returns a file whose footer is in memory, or on its way.
func (r *Reader) openFile(p place) *file {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.files[p.path()]
	switch {
	case f == nil:
		f = &file{path: p.path(), topic: p.stream.Topic, serial: r.opened.Add(1), loaded: make(chan struct{})}
		r.files[f.path] = f
		go r.loadFile(f)
	case f.element != nil:
		f.usedAt = time.Now()
		r.footers.MoveToBack(f.element)
	}
	return f
}

func (r *Reader) loadFile(f *file) {
	defer close(f.loaded)
	f.err = r.readFooter(f, parquetfile.TailBytes)
	for range 2 { // twice, because the file may be rewritten in between
		if short, ok := errors.AsType[*parquetfile.ShortTailError](f.err); ok {
			f.err = r.readFooter(f, short.Need)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if f.err != nil {
		r.dropFile(f)
	} else {
		r.keepFile(f)
	}
}

func (r *Reader) readFooter(f *file, tailBytes int64) error {
	tail, size, err := r.store.get(f.path, -1, tailBytes)
	if err != nil {
		return err
	}
	if f.footer, err = parquetfile.ReadFooter(f.path, tail, size); err == nil && int64(len(tail)) == size {
		f.whole = tail
	}
	return err
}

// load begins to fetch row group i of a file, for which there is room. Those that follow it below end come along, up to
// so many bytes in all. It is called under mu, and returns the offset behind the last.
func (r *Reader) load(f *file, p place, i int, end uint64, bytes int, ahead *run) (next uint64) {
	var batch []*group
	for _, index := range f.footer.Groups[i:] {
		g := &group{
			partition: p.partition, first: index.First, next: index.Next, newestMs: index.NewestMs, file: p.number,
			footer: f.serial, bytes: roomFor(&index), loaded: make(chan struct{}), run: ahead,
		}
		bytes -= index.PlainBytes
		follows := index.Partition == p.stream.Partition && g.first == next && next < end && bytes >= 0
		if batch != nil && (!follows || r.find(position{p.partition, next}) != nil || !r.roomAhead(g.bytes)) {
			break
		}
		g.pins++ // for its load
		r.add(g)
		batch, next = append(batch, g), g.next
	}
	go r.loadGroups(f, i, batch)
	return next
}

func (r *Reader) loadGroups(f *file, first int, batch []*group) {
	index := f.footer.Groups[first : first+len(batch)]
	start, end := index[0].Start, index[len(index)-1].Start+index[len(index)-1].Size
	var data []byte
	var err error
	if f.whole != nil {
		data = f.whole[start:end]
	} else if data, _, err = r.store.get(f.path, start, end-start); err != nil {
		for _, g := range batch {
			g.err = err
			r.endLoad(f, g, nil)
		}
		return
	}
	r.decoders.AddAnyway(func(*eval.Worker) {
		var pace broker.Pacer
		how := parquetfile.Decoding{SectionBytes: sectionBytesMax, Step: pace.Step}
		for i, g := range batch {
			size := min(int(index[i].Size), len(data)) // less if the file has become shorter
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
