package link

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/budget"
)

// runner copies for one version of a link.
type runner struct {
	*broker.Runner
	*link
	from, to end
	source   *Page  // as it has described itself when the session began
	first    uint32 // the partition that the next page begins with
	bytes    int    // of the next page
	failures int    // in a row
}

// blocked is a message that the destination refuses.
type blocked struct {
	Part
	why error
}

// Error implements error.
func (b *blocked) Error() string {
	return fmt.Sprintf(
		"offset %d of partition %d cannot be copied: %v; fix that, or resume the link from offset %d",
		b.Offset, b.Partition, b.why, b.Offset+1)
}

// Run is the broker.RunFunc of links. It has pauses of its own, because an outage may last for weeks.
func (s *Service) Run(br *broker.Runner) error {
	r, ctx := &runner{Runner: br, link: s.linkOf(br.Engine, br.Definition), bytes: pageBytesFirst}, br.Context()
	defer s.forget(br)
	if r.Paused {
		return nil
	}
	if r.Diverged != nil {
		r.Report(broker.RunnerFailing, r.divergence())
	}
	r.from, r.to = r.ends(r.Call)
	for ctx.Err() == nil && s.lifetime.Err() == nil {
		if err := r.session(ctx); err != nil && ctx.Err() == nil {
			s.sleep(ctx, r.failed(err))
		}
	}
	return nil
}

// failed reports an error, and returns how long to pause.
func (r *runner) failed(err error) time.Duration {
	r.Count(0, 1)
	r.failures++
	b, isBlocked := errors.AsType[*blocked](err)
	r.update(func(p *progress) { p.blocked = b })
	lasting := isBlocked || errors.Is(err, errOtherSource)
	if r.failures > 1 || lasting { // a connection that was closed meanwhile is no news
		r.Report(broker.RunnerFailing, err.Error())
	}
	most := retryMax
	if isBlocked {
		most = retryBlockedMax
	}
	pause := min(retryMin<<min(r.failures, 16), most)
	if asked, ok := errors.AsType[*refusal](err); ok && asked.retryAfter > pause/2 {
		return asked.retryAfter + rand.N(pause/2)
	}
	return pause/2 + rand.N(pause/2)
}

// session asks both ends where they are, and copies until either may have changed.
func (r *runner) session(ctx context.Context) error {
	pg, err := r.from.Read(ctx, Query{}, 0)
	if err != nil {
		return err
	}
	if pg.Source != r.Source {
		return r.handleNewSource(pg)
	}
	r.source = pg
	r.update(func(p *progress) { p.otherSource = false })
	sender := Sender{r.name(), r.History, uint32(len(pg.Ranges)), pg.Compaction}
	stored, err := r.to.Open(ctx, sender)
	if err != nil {
		return err
	}
	r.Count(1, 0)
	r.warnOfCompaction(stored)
	if r.Diverged != nil {
		return r.recheckDivergence(ctx, stored)
	}
	if !stored.hasProgress() {
		if r.HadMessages && stored.NameReused {
			return r.warnOfReusedName()
		}
		if err := r.undoFork(ctx); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return r.copyPages(ctx, sender, stored)
}

func (r *runner) query(at []Position, bytes int) Query {
	return Query{Source: r.Source, Positions: at, First: r.first, Bytes: bytes, KeyPrefix: r.KeyPrefix}
}

// fetched is the outcome of a read.
type fetched struct {
	Query
	page *Page
	took time.Duration // 0 if that may include a wait for messages
	err  error
}

// fetch begins to read the page that follows the stored positions. The caller releases its memory.
func (r *runner) fetch(ctx context.Context, stored *Opened, wait time.Duration) <-chan fetched {
	r.bytes = max(min(r.bytes, stored.Bytes, r.service.pageBytesMax()), 1)
	q := r.query(r.adjusted(stored.Positions), r.bytes)
	q.memory = r.service.large.Claim(r.Remote)
	done := make(chan fetched, 1)
	go func() {
		defer close(done)
		page, began, err := r.read(ctx, q, wait)
		f := fetched{Query: q, page: page, err: err}
		if wait == 0 {
			f.took = time.Since(began)
		}
		done <- f
	}()
	return done
}

// copyPages keeps one write in flight. While there is a backlog, it reads the next page meanwhile.
func (r *runner) copyPages(ctx context.Context, sender Sender, stored *Opened) error {
	checked, cancel := r.service.after(ctx, idleCheck)
	defer cancel()
	next := r.fetch(ctx, stored, 0)
	var memory *budget.Claim // of the page at hand
	defer func() {
		memory.Release()
		(<-next).memory.Release() // an end serves one call at a time
	}()
	var due []Range // see rangesDueBeforeFork
	for waited := false; ; {
		f := <-next
		memory = f.memory
		switch {
		case f.err != nil || ctx.Err() != nil: // a deposed leader may lack messages, and must not call that diverged
			r.shrink(r.bytes / 4)
			return f.err
		case !f.page.answers(f.Query):
			return nil
		case f.page.Diverged != nil && waited: // the next session checks every partition
			return nil
		case f.page.Diverged != nil:
			if due == nil {
				if due, f.err = r.rangesDueBeforeFork(ctx, f.page); f.err != nil {
					return f.err
				}
			}
			if f.reached(due) {
				return r.fork(ctx, stored, f)
			}
			f.page.More = true
		case waited && f.page.Parts == nil && r.Push != "": // the remote may have been restored meanwhile
			return nil
		}
		pg, began := f.page, time.Now()
		r.update(func(p *progress) { p.positions, p.ranges = pg.atForks(f.Positions), pg.Ranges })
		for i := range pg.Parts {
			p := &pg.Parts[i]
			p.Into, p.From = stored.Into[p.Partition], stored.Positions[p.Partition]
			p.From.Lineage, stored.Positions[p.Partition] = "", p.To
		}
		r.first++
		if pg.More {
			next = r.fetch(ctx, stored, 0)
		}
		if err := r.write(ctx, sender, stored, pg); err != nil {
			return r.refused(pg, err)
		}
		memory.Release()
		r.confirmed(stored, pg, max(f.took, time.Since(began)))
		if checked.Err() != nil && r.Push != "" { // a write says nothing about the partitions that it leaves out
			return nil
		}
		if waited = !pg.More; waited {
			time.Sleep(gatherTime - time.Since(began))
			next = r.fetch(ctx, stored, idleCheck)
		}
	}
}

func (r *runner) write(ctx context.Context, sender Sender, stored *Opened, pg *Page) error {
	switch {
	case pg.Bytes > stored.Bytes:
		return tooLarge(pg.Bytes, stored.Bytes)
	case pg.Parts != nil:
		sender.Compaction = nil
		return r.to.Write(ctx, &Page{Sender: sender, Parts: pg.Parts, Bytes: pg.Bytes, records: pg.records})
	case r.Pull == "":
		return nil
	}
	now, err := r.to.Open(ctx, sender) // this server's topic may have been deleted during the wait
	if err == nil && !slices.Equal(now.Positions, stored.Positions) {
		return problem.PositionMismatch
	}
	return err
}

// confirmed notes that a page has arrived, and fits the size of the next to the network.
func (r *runner) confirmed(stored *Opened, pg *Page, took time.Duration) {
	r.update(func(p *progress) { p.positions, p.blocked = pg.atForks(r.adjusted(stored.Positions)), nil })
	r.failures = 0
	r.Count(1, 0)
	r.Report(broker.RunnerRunning, "")
	if took > 2*pageTime && r.bytes > pageBytesFirst {
		r.shrink(pg.Bytes / 2)
	} else if pg.More && (took < pageTime || r.bytes < pageBytesFirst) {
		r.bytes = max(r.bytes, 2*pg.Bytes)
	}
	if took < pageTimeLowLatency {
		r.bytes = min(r.bytes, pageBytesLowLatency)
	}
}

// shrink stops at the first size, because smaller pages do not help on a network whose round trips are long.
func (r *runner) shrink(bytes int) { r.bytes = min(r.bytes, max(bytes, pageBytesFirst)) }

// refused makes pages smaller after a write has failed. If its messages are the reason, that finds the one to blame.
func (r *runner) refused(pg *Page, err error) error {
	parts := slices.DeleteFunc(pg.Parts, func(p Part) bool { return p.Count == 0 })
	permanent := []error{problem.TooLarge, problem.KeyRequired, problem.LinkCycle, problem.BadPage}
	if len(parts) == 0 || !slices.ContainsFunc(permanent, func(e error) bool { return errors.Is(err, e) }) {
		r.shrink(r.bytes / 4)
		return err
	}
	r.first, r.bytes = parts[0].Partition, pg.Bytes/4
	if len(parts) > 1 || parts[0].Count > 1 {
		return nil
	}
	return &blocked{parts[0], err}
}
