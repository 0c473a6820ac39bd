package link

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
)

var errOtherSource = errors.New("the source is another server than before, or was wiped, or the topic was moved; " +
	"the link goes on when the former one is back. To copy this one instead, resume the link from earliest, " +
	"latest or an offset")

func (b *body) divergence() string {
	return fmt.Sprintf("the source does not continue what was copied, in partitions %v: it was restored or cloned, "+
		"and the link cannot tell where the histories part. It goes on if the former source comes back. Or resume "+
		"it from the time of the restore or from an offset, and accept duplicates or a gap", b.Diverged)
}

// handleNewSource binds the link to its first source or to a topic that was made anew, or goes back to a former source.
// It refuses another site.
func (r *runner) handleNewSource(pg *Page) error {
	for b := r.Before; b != nil; b = b.Before {
		if b.Source == pg.Source {
			back := r.reactivated(b)
			back.Before = r.body.asFormer()
			return r.switchBackTo(back, warnWentBack)
		}
	}
	if r.isFromOtherSite(pg) {
		r.update(func(p *progress) { p.otherSource = true })
		return errOtherSource
	}
	if err := r.applySourceCompaction(pg); err != nil {
		return err
	}
	b := r.boundTo(pg)
	b.LastingWarning = r.LastingWarning
	if r.Source.Site == "" {
		return r.redefine(r.Call, b)
	}
	return r.redefineWithWarnings(b, warnWentBack)
}

// isFromOtherSite reports that a page is from another site. That may be a backup from before the site had its id, whose
// messages have been copied, or an empty directory that is there by mistake.
func (l *link) isFromOtherSite(pg *Page) bool {
	return l.Source.Site != "" && l.Source.Site != pg.Source.Site
}

// warnOfReusedName says what cannot be proved: a backup from before the site had its id looks like a wiped server.
func (r *runner) warnOfReusedName() error {
	b := r.body
	b.HadMessages = false
	return r.redefineWithWarnings(b, warnNameReused)
}

// asFormer returns b as a later body keeps it. Of what its writers had reached, only the offsets still matter.
func (b body) asFormer() *body {
	reached := make([]Position, max(len(b.Reached), len(b.Start)))
	for i, at := range b.Reached {
		reached[i].Next = at.Next
	}
	b.Reached = reached
	b.LastingWarning = ""
	return b.trimmed()
}

// trimmed returns a copy of b that leads to no more than formerMax bodies. The first one stays, for a destination that
// is wiped. Of the others, those go first that have copied nothing, and then the oldest.
func (b body) trimmed() *body {
	all := []body{b}
	for o := b.Before; o != nil; o = o.Before {
		all = append(all, *o)
	}
	for len(all) > formerMax {
		i := 1 + slices.IndexFunc(all[1:len(all)-1], body.copiedNothing)
		if i == 0 {
			i = len(all) - 2
			all[i-1].Trimmed = true
		}
		all = slices.Delete(all, i, i+1)
	}
	for i := range all[1:] {
		all[i].Before = &all[i+1]
	}
	return &all[0]
}

// copiedNothing reports that a body was left at a fork before its writers had moved.
func (b body) copiedNothing() bool {
	return b.Diverged != nil && !b.Trimmed &&
		!slices.ContainsFunc(b.Reached, func(at Position) bool { return at.Next > 0 })
}

// reactivated returns an earlier body with the present settings and warnings, and without what had stopped it.
func (r *runner) reactivated(b *body) body {
	back := *b
	back.Spec = r.Spec
	back.LastingWarning = r.LastingWarning
	back.Diverged = nil
	back.Reached = nil
	return back
}

func (r *runner) switchBackTo(b body, warnings ...string) error {
	r.update(func(p *progress) { p.otherSource = false })
	err := r.redefineWithWarnings(b, warnings...)
	if err == nil {
		logWarning(r.Call, r.name(), "its former source is back, so it goes on where it was")
	}
	return err
}

// formerBodies yields those that the link has had for its present source, the latest first.
func (r *runner) formerBodies(yield func(*body) bool) {
	for b := r.Before; b != nil; b = b.Before {
		if b.Source == r.Source && b.History != r.History && !yield(b) {
			return
		}
	}
}

func (r *runner) openHistory(ctx context.Context, history string, partitions int) (*Opened, error) {
	return r.to.Open(ctx, Sender{Link: r.name(), History: history, Partitions: uint32(partitions)})
}

func (o *Opened) hasProgress() bool { return slices.Max(offsetsOf(o.Positions)) > 0 }

// undoFork goes back to former writers if the destination has been restored to before they stopped. The present ones
// begin later, and would leave a gap.
func (r *runner) undoFork(ctx context.Context) error {
	for b := range r.formerBodies {
		now, err := r.openHistory(ctx, b.History, len(b.Reached))
		if err != nil {
			return err
		}
		if !slices.EqualFunc(now.Positions, b.Reached, func(is, was Position) bool { return is.Next >= was.Next }) {
			return r.redefine(r.Call, r.reactivated(b))
		}
	}
	if !r.Trimmed {
		return nil
	}
	b := r.body
	b.Trimmed = false
	return r.redefineWithWarnings(b, warnForgotten)
}

// checkPositions has the source compare positions with its log. It returns nil if the source has changed meanwhile.
func (r *runner) checkPositions(ctx context.Context, at []Position) (*Page, error) {
	q := r.query(at, 1)
	pg, err := r.from.Read(ctx, q, 0)
	if err != nil || ctx.Err() != nil || !pg.answers(q) {
		return nil, err
	}
	return pg, nil
}

// sourceConfirms reports that the source has the message before a position, rather than just nothing against it.
func (r *runner) sourceConfirms(pg *Page, n uint32, at Position) bool {
	return !slices.Contains(pg.Diverged, n) && at.Sum != 0 && at.Next > pg.Ranges[n].Earliest &&
		(r.source.Compaction == nil || (at.Lineage != "" && r.source.Epoch != nil))
}

// recheckDivergence restarts a link that has stopped, if the source has what was copied after all, or can now tell
// where the fork is.
func (r *runner) recheckDivergence(ctx context.Context, stored *Opened) error {
	at := r.adjusted(stored.Positions)
	for n, held := range r.source.Ranges {
		if !slices.Contains(r.Diverged, uint32(n)) {
			at[n] = Position{Next: held.Next} // so that no message travels
		}
	}
	pg, err := r.checkPositions(ctx, at)
	if pg == nil {
		return err
	}
	unknown := func(n uint32) bool {
		return int(n) >= len(at) || (!r.sourceConfirms(pg, n, at[n]) && pg.Forks[n].Lineage == "")
	}
	switch {
	case slices.ContainsFunc(r.Diverged, unknown):
		return errors.New(r.divergence())
	case pg.Forks != nil: // the next session takes the fork, and says so
		return r.redefine(r.Call, r.reactivated(&r.body))
	}
	return r.switchBackTo(r.reactivated(&r.body))
}

// historyAfterFork names the history that follows a fork. A source that is restored once more, and has forgotten the
// fork, comes to the same name, and so finds the writers. A clone has epochs of its own, and comes to another.
func (r *runner) historyAfterFork(pg *Page) string {
	sum := sha256.Sum256([]byte(r.History + " " + pg.Branch))
	return fmt.Sprintf("%X", sum[:13])
}

// rangesDueBeforeFork returns how far the present writers have to go in the partitions that have not diverged. What a
// clone has too must pass those writers, or both would send it.
func (r *runner) rangesDueBeforeFork(ctx context.Context, pg *Page) ([]Range, error) {
	if pg.Branch == "" {
		return pg.Ranges, nil
	}
	branch, err := r.openHistory(ctx, r.historyAfterFork(pg), len(pg.Ranges))
	if err == nil && branch.hasProgress() { // that was done before
		return make([]Range, len(pg.Ranges)), nil
	}
	return pg.Ranges, err
}

func (f *fetched) reached(due []Range) bool {
	for n, at := range f.Positions {
		if at.Next < due[n].Next && !slices.Contains(f.page.Diverged, uint32(n)) {
			return false
		}
	}
	return true
}

// copiedBeyondFork reports that the destination may have messages of a diverged partition that the source has lost.
func (f *fetched) copiedBeyondFork(n uint32) bool { return f.Positions[n].Next > f.page.Forks[n].Next }

// atForks returns the positions with those that have diverged set back, as far as they may have to be.
func (pg *Page) atForks(positions []Position) []Position {
	at := slices.Clone(positions)
	for _, n := range pg.Diverged {
		at[n] = cmp.Or(pg.Forks[n], Position{Next: pg.Ranges[n].Earliest, Lost: at[n].Lost})
	}
	return at
}

// fork goes on from where the histories diverge, or else stops the link. It takes new writers, because the old ones may
// be those of a clone, which goes on with them.
func (r *runner) fork(ctx context.Context, stored *Opened, f fetched) error {
	pg, stopped := f.page, r.body
	stopped.Reached, stopped.Diverged = stored.Positions, slices.Sorted(slices.Values(pg.Diverged))
	start := pg.atForks(f.Positions)
	unknown := slices.DeleteFunc(slices.Clone(pg.Diverged), func(n uint32) bool { return pg.Forks[n].Lineage != "" })
	for b := range r.formerBodies { // the source may be one that they have copied further
		former, err := r.openHistory(ctx, b.History, len(start))
		if err != nil {
			return err
		}
		was := b.adjusted(former.Positions)
		checked, err := r.checkPositions(ctx, was)
		if checked == nil {
			return err
		}
		for i, at := range was {
			if n := uint32(i); !r.sourceConfirms(checked, n, at) {
				at = checked.Forks[n]
			} else if slices.Contains(b.Diverged, n) {
				unknown = slices.DeleteFunc(unknown, func(m uint32) bool { return m == n })
			}
			if at.Next > start[i].Next {
				at.Lost = max(at.Lost, start[i].Lost)
				start[i] = at
			}
		}
	}
	if len(unknown) > 0 {
		return r.redefine(r.Call, stopped)
	}
	b := body{Spec: r.Spec, Source: r.Source, History: r.historyAfterFork(pg), Start: start}
	b.LastingWarning = r.LastingWarning
	b.Before = stopped.asFormer()
	var offsets []uint64
	var warnings []string
	if slices.ContainsFunc(stopped.Diverged, f.copiedBeyondFork) {
		warnings = append(warnings, warnWentBack)
	}
	for _, n := range stopped.Diverged {
		offsets = append(offsets, start[n].Next)
		floor := pg.Ranges[n].Earliest
		if floor > 0 && start[n].Next <= floor && !slices.Contains(warnings, warnForkDeleted) {
			warnings = append(warnings, warnForkDeleted)
		}
	}
	err := r.redefineWithWarnings(b, warnings...)
	if err == nil {
		logWarning(r.Call, r.name(), fmt.Sprintf("its source was restored or cloned; partitions %v go on from "+
			"offsets %v, where the histories part", stopped.Diverged, offsets))
	}
	return err
}
