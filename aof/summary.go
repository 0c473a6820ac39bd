package aof

import (
	"errors"
	"slices"

	"ayder/aof/internal/format"
)

// summary takes the place of up to 64 old neighbours in the index, with one run for each stream. Their own stream
// tables are left to their sidecars, so that the heap, a start and a pass of Reclaim need not deal with every stream of
// every segment.
//
// A summary never changes. Before some of its members are removed or replaced it is expanded, which puts their tables
// back into the index, and what is left is summarized again later. Both happen under Log.maintenance.
type summary struct {
	*format.Summary
	members []*segment
	proxy   *segment // what the index knows instead of the members; it has the summary's runs, and no file

	estimates, dryEstimates summaryEstimates
}

func newSummary(of *format.Summary, members []*segment) *summary {
	y := &summary{Summary: of, members: slices.Clone(members), estimates: allAlive(of.Totals)}
	y.dryEstimates = allAlive(of.Totals)
	y.proxy = &segment{Segment: format.NewSegment(format.SegmentHeader{}, "", members[0].First), proxyOf: y}
	y.proxy.SetRuns(format.Table(of.Runs))
	return y
}

// summarize makes the summaries that are due.
func (l *Log) summarize() {
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.summarizeAmong(l.checkpointedSegments())
}

// checkpointedSegments lists the sealed segments that no truncation can reach. A log that has stopped has none.
func (l *Log) checkpointedSegments() []*segment {
	if l.Err() != nil {
		return nil
	}
	newest := l.checkpoints.newest.Load()
	return slices.DeleteFunc(l.reclaimer.sealedSegments(), func(s *segment) bool { return s.Last >= newest })
}

// summarizeAmong summarizes each row of segments that cannot get longer, if it has enough runs to be worth a file.
func (l *Log) summarizeAmong(segs []*segment) {
	for from, to := 0, 0; from < len(segs); from = max(to, from+1) {
		runs := 0
		for to = from; to < len(segs) && !l.fillsSummary(to-from, runs) && segs[to].summarizable(); to++ {
			runs += segs[to].Streams()
		}
		complete := l.fillsSummary(to-from, runs) || (to < len(segs) && segs[to].summary.Load() != nil)
		if !complete || runs < l.o.summaryRunsMin {
			continue
		}
		// Rewriting merges segments, so summaries would get ever shorter if they were not merged too.
		before := segs[max(from-1, 0)].summary.Load()
		if before != nil && l.mayMerge(before, to-from, runs) && l.expandSummary(before) == nil &&
			!slices.ContainsFunc(before.members, func(s *segment) bool { return !s.summarizable() }) {
			from -= len(before.members)
		}
		l.addSummary(segs[from:to])
	}
}

func (l *Log) fillsSummary(segments, runs int) bool {
	return segments == l.o.summarySegments || (segments >= summarySegmentsMin && l.exceedsSummaryBytes(runs))
}

// mayMerge takes each member of y to have all of its streams.
func (l *Log) mayMerge(y *summary, segments, runs int) bool {
	return len(y.members)+segments <= l.o.summarySegments && !l.exceedsSummaryBytes(len(y.members)*len(y.Runs)+runs)
}

func (l *Log) exceedsSummaryBytes(runs int) bool {
	return l.o.SummaryBytes > 0 && int64(runs)*runBytes > l.o.SummaryBytes
}

func (s *segment) summarizable() bool {
	return s.indexed && s.summary.Load() == nil && s.img.Load() == nil && s.damage.Load() == nil
}

func (l *Log) addSummary(members []*segment) {
	files := make([]*format.Segment, len(members))
	for i, s := range members {
		files[i] = s.Segment
	}
	y := newSummary(format.Summarize(files), members)
	if err := y.Write(l.fs, l.dir, files); err != nil && !NoSpace(err) { // the next start reads the sidecars instead
		l.o.Logger.Warn("cannot write summary", "segment", members[0].Path(), "err", err)
	}
	l.index.replace(members, y.proxy)
	for _, s := range members {
		s.setTable(y, nil)
	}
}

// expandSummary puts the members back into the index. It does not fail because of damage.
func (l *Log) expandSummary(y *summary) error {
	tables := make([][]*format.StreamRun, len(y.members))
	for i, s := range y.members {
		var err error
		if tables[i], err = l.readTable(s); err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
	}
	y.boundLostRuns(tables)
	for i, s := range y.members {
		s.setTable(nil, tables[i])
	}
	l.index.replace([]*segment{y.proxy}, y.members...)
	l.removeSummary(y.proxy.First)
	return nil
}

// boundLostRuns makes up the tables of members that are damaged along with their sidecars. Such a run has no entries,
// and covers every offset that its neighbours leave, so that none of its messages is taken for a dead one.
func (y *summary) boundLostRuns(tables [][]*format.StreamRun) {
	for _, all := range y.Runs {
		var lost []int
		first := all.First
		endAt := func(next uint64) {
			for _, i := range lost {
				y.members[i].tableLost.Store(y.members[i].damage.Load())
				n := min(next-first, all.Messages)
				tables[i] = append(tables[i], &format.StreamRun{
					Stream: all.Stream, First: first, Next: next, Messages: n, Bytes: n * (all.Bytes / all.Messages),
				})
			}
		}
		for _, i := range y.Holders(all.Stream) {
			if run := format.FindRun(tables[i], all.Stream); run == nil {
				lost = append(lost, i)
			} else {
				endAt(run.First)
				first, lost = run.Next, nil
			}
		}
		endAt(all.Next)
	}
}

// clearDamage is for a segment that could be read after all. If its table was made up, it gets the true one back.
func (l *Log) clearDamage(s *segment) error {
	if s.damage.Load() == nil {
		return nil
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	was := s.damage.Swap(nil)
	if s.tableLost.Load() == nil || s.removed.Load() || s.summary.Load() != nil {
		return nil
	}
	runs, err := l.readTable(s)
	if err != nil {
		s.damage.Store(was)
		return err
	}
	bounds := &segment{Segment: new(format.Segment)}
	bounds.SetRuns(s.Runs())
	s.setTable(nil, runs)
	l.index.replace([]*segment{bounds}, s)
	return nil
}

// expandSharedSummaries prepares for neighbours to leave the log, by expanding the summaries that they share with other
// segments. Under maintenance.
func (l *Log) expandSharedSummaries(segs []*segment) error {
	if !slices.ContainsFunc(segs, func(s *segment) bool { return s.summary.Load() != nil && !s.removed.Load() }) {
		return nil
	}
	l.summarizeAmong(l.checkpointedSegments()) // or else a long pass would expand one after the other
	first, last := segs[0], segs[len(segs)-1]
	if y := first.summary.Load(); y != nil && y.members[0] != first && !first.removed.Load() {
		if err := l.expandSummary(y); err != nil {
			return err
		}
	}
	if y := last.summary.Load(); y != nil && y.members[len(y.members)-1] != last && !last.removed.Load() {
		return l.expandSummary(y)
	}
	return nil
}

// unindex takes detached neighbours out of the index, together with their summaries, and adds what replaces them.
func (l *Log) unindex(segs []*segment, now ...*segment) {
	var olds []*segment
	for _, s := range segs {
		if y := s.summary.Load(); y == nil {
			olds = append(olds, s)
		} else if y.members[0] == s {
			olds = append(olds, y.proxy)
			l.removeSummary(s.First)
		}
	}
	l.index.replace(olds, now...)
}

// removeSummary is best effort, because a start uses no summary that is out of date, and removes it.
func (l *Log) removeSummary(first uint64) { _ = l.fs.Remove(format.SummaryPath(l.dir, first)) }

// attachSummary adds the first n of segs to the chain by their summary. n is 0 if they have none that can be used.
func (r *recovery) attachSummary(segs []*format.Segment) (n int, err error) {
	l := r.l
	if _, there := slices.BinarySearch(r.files.Summaries, segs[0].First); !there {
		return 0, nil
	}
	of, heads, err := format.ReadSummary(l.fs, l.dir, segs)
	if n = len(heads); err != nil || heads[n-1].Last >= l.o.ReplayAfter ||
		slices.ContainsFunc(segs[:n], r.files.Supersedes) {
		return 0, nil
	}
	for i := range heads {
		s := &segment{Segment: segs[i]}
		r.applySidecarHeader(s, &heads[i])
		r.chain = append(r.chain, s)
	}
	y := newSummary(of, r.chain[len(r.chain)-n:])
	for _, s := range y.members {
		s.setTable(y, nil)
	}
	return n, r.attachRuns(y.proxy)
}

// summarize makes the summaries that the chain lacks so far.
func (r *recovery) summarize() {
	n := len(r.chain)
	for n > 0 && r.chain[n-1].Last >= r.l.o.ReplayAfter {
		n--
	}
	r.l.summarizeAmong(r.chain[:n])
}

// removeUnusedSummaries follows the cut.
func (r *recovery) removeUnusedSummaries() {
	for _, first := range r.files.Summaries {
		if s := r.l.segmentOf(first); s == nil || s.summary.Load() == nil || s.summary.Load().proxy.First != first {
			r.l.removeSummary(first)
		}
	}
}
