package remote

import (
	"context"
	"errors"
	"sort"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/record"
)

const (
	// failedFor is how long Prefetch repeats an error, so that its callers do not spin.
	failedFor = time.Second

	// askedFor is how long a prefetch waits for its turn. Then its callers ask again, if they are still there.
	askedFor = 5 * time.Second
)

var (
	errWaits = problem.TierUnavailable.With("too many reads are waiting for the tier store; try again")

	errLapsed = errors.New("the prefetch is no longer asked for")
)

// wanted returns the first run of offsets in [offset, end) that are neither deleted nor in a repair's gap.
func (r *Reader) wanted(s record.Stream, offset, end uint64) (at position, next uint64, found bool) {
	m := r.engine.Manifest(s.Topic)
	needed, kept := r.engine.NeededFrom(s)
	if m == nil || !kept {
		return at, end, false
	}
	offset = r.engine.SkipGaps(s, max(offset, needed))
	if gaps := r.engine.Gaps(s, offset); len(gaps) > 0 {
		end = min(end, gaps[0].First)
	}
	return position{partition: partition{m.Folder, s}, offset: offset}, end, offset < end
}

// Read implements broker.Remote.
func (r *Reader) Read(q broker.RemoteRead, visit func(record.Section) bool) error {
	for offset, more := q.Offset, true; more; {
		at, end, found := r.wanted(q.Stream, offset, q.End)
		if !found {
			return nil
		}
		at.need = q.Need
		g := r.pinCached(at)
		if g == nil {
			var err error
			g, offset, err = r.wait(&miss{position: at, end: end, sinceMs: q.SinceMs, untilMs: q.UntilMs}, q)
			if err != nil && !r.isDeleted(q.Stream, at.offset) {
				return err
			}
		}
		if g != nil {
			offset = min(g.next, end)
			more = r.visit(g, at, offset, &q, visit)
		} else if q.UntilMs > 0 { // there may be thousands of files to pass over, and the reader may give up
			more = visit(record.Section{Stream: q.Stream, Base: min(offset, end)})
		}
	}
	return nil
}

func (r *Reader) pinCached(at position) *group {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.find(at)
	if g == nil || g.sections == nil {
		return nil
	}
	g.pins++
	r.hits.Add(1)
	return g
}

// wait is fetch for a reader.
func (r *Reader) wait(m *miss, q broker.RemoteRead) (g *group, skipTo uint64, err error) {
	r.misses.Add(1)
	defer r.waiting.Add(-1)
	if r.waiting.Add(1) > broker.RemoteWaitsMax {
		return nil, m.offset, errWaits
	}
	q.Aside(func() {
		g, skipTo, err = r.fetch(r.lifetime, m)
		for since := r.store.steady(); err == errDown && q.Patient != nil && q.Patient() && r.store.mayBeBack(since); {
			r.store.pause()
			g, skipTo, err = r.fetch(r.lifetime, m)
		}
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.prefetches[m.position]; p != nil && g != nil { // its turn may come when the row group has gone again
		p.lapse()
	}
	return g, max(skipTo, m.offset), err
}

// visit shows a row group from a position up to end, and unpins it.
func (r *Reader) visit(
	g *group, at position, end uint64, q *broker.RemoteRead, visit func(record.Section) bool,
) (more bool) {
	r.enter(g, at, q.Peeks)
	defer func() { r.unpin(g, more && end == g.next && !q.Peeks) }()
	if g.newestMs < q.SinceMs {
		return true
	}
	for _, sec := range g.sectionsFrom(at.offset) {
		if sec.Base >= end {
			break
		}
		if !visit(broker.CutSection(sec, at.offset, end)) {
			return false
		}
	}
	return true
}

// sectionsFrom begins with the one that has an offset.
func (g *group) sectionsFrom(offset uint64) []record.Section {
	return g.sections[sort.Search(len(g.sections), func(i int) bool { return g.sections[i].Base > offset })-1:]
}

// FetchedEnd implements broker.Remote.
func (r *Reader) FetchedEnd(s record.Stream, offset, end uint64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		at, _, found := r.wanted(s, offset, end)
		if !found {
			return end
		}
		g := r.find(at)
		if g == nil || g.sections == nil {
			return offset
		}
		offset = g.next
	}
}

// prefetch is a fetch that no goroutine of the caller's waits for.
type prefetch struct {
	lapse    context.CancelFunc // ends its wait for a turn
	done     []func()
	err      error
	failedAt time.Time
}

// Prefetch implements broker.Remote.
func (r *Reader) Prefetch(s record.Stream, offset uint64, done func()) (ready bool, err error) {
	at, end, found := r.wanted(s, offset, r.engine.LocalFloor(s))
	if !found {
		return true, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.find(at); g != nil && g.sections != nil {
		return true, nil
	}
	p := r.prefetches[at]
	if p != nil && p.err != nil && time.Since(p.failedAt) < failedFor {
		return false, p.err
	}
	err = r.store.failing()
	if err == errStopping {
		return false, err
	}
	waiters := &r.crowded
	switch {
	case p != nil && p.err == nil:
		waiters = &p.done
	case p != nil || len(r.prefetches) < r.options.Memory.Share(prefetchesMax):
		ctx, lapse := context.WithTimeout(r.lifetime, askedFor)
		p = &prefetch{lapse: lapse}
		r.prefetches[at], waiters = p, &p.done
		go r.prefetch(ctx, p, &miss{position: at, end: end, prefetch: true}) // also while the store fails, to probe it
	}
	if err == nil && done != nil {
		*waiters = append(*waiters, done)
	}
	return false, err
}

func (r *Reader) prefetch(ctx context.Context, p *prefetch, m *miss) {
	defer p.lapse()
	g, _, err := r.fetch(ctx, m)
	if g != nil {
		r.unpin(g, false)
	}
	r.mu.Lock()
	if err == nil || err == errLapsed {
		delete(r.prefetches, m.position)
	} else {
		p.err, p.failedAt = err, time.Now()
		r.sweepLater()
	}
	waiters := append(p.done, r.crowded...)
	p.done, r.crowded = nil, nil
	r.mu.Unlock()
	for _, done := range waiters {
		done()
	}
}
