package backup

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// Restoring the log as of an index needs three things: a checkpoint at or before the index, all frames from there up to
// the index, and the earlier messages that were live at that time. The first two are looked up directly. The third
// comes from a point of the backup, whose segments hold everything that was live at any index from its WholeFrom to its
// Index; anything newer is in the frames that are needed anyway. So one point can restore:
//
//	WholeFrom … Index          with the point's own files, starting at the first usable checkpoint
//	Index … as far as frames   with segments that later points brought, if they had not been rewritten by then
//
// A checkpoint is usable for an index if it reflects no later index (its Reach), and no segment after it was rewritten
// or dropped.

// Range is indexes that can be restored, both included.
type Range struct{ First, Last uint64 }

// plan is how one index is restored.
type plan struct {
	index      uint64
	checkpoint *File // nil: everything is replayed
	segments   []*File

	read    repair.PieceReader // of the backup
	fetched bool               // each file is fetched into the new directory before it is copied
}

// Ranges lists the restorable indexes as ascending, disjoint ranges.
func (l *List) Ranges() []Range {
	var all []Range
	for i := range l.Points {
		if r, ok := l.rangeOf(&l.Points[i]); ok {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	merged := all[:0]
	for _, r := range all {
		if n := len(merged); n > 0 && r.First <= merged[n-1].Last+1 {
			merged[n-1].Last = max(merged[n-1].Last, r.Last)
			continue
		}
		merged = append(merged, r)
	}
	return merged
}

// rangeOf is what can be restored from one point on.
func (l *List) rangeOf(p *Point) (r Range, ok bool) {
	segments := l.chain(p, math.MaxUint64)
	if len(segments) == 0 {
		return Range{}, p.Index == 0
	}
	r = Range{max(p.WholeFrom, 1), segments[len(segments)-1].Last}
	if covered := missingUpTo(segments); covered > 0 {
		lowest := uint64(math.MaxUint64)
		for i := range l.Files {
			if f := &l.Files[i]; f.IsCheckpoint() && f.Last >= covered {
				lowest = min(lowest, f.Reach)
			}
		}
		r.First = max(r.First, lowest)
	}
	return r, r.First <= r.Last
}

// chain lists the segments from a point on up to the one that has index, as far as they follow each other.
func (l *List) chain(p *Point, index uint64) (chain []*File) {
	chain = slices.DeleteFunc(l.filesOf(p), (*File).IsCheckpoint)
	slices.SortFunc(chain, func(a, b *File) int { return cmp.Compare(a.First, b.First) })
	for i := 1; i < len(chain); i++ {
		if chain[i].First != chain[i-1].Last+1 {
			return nil // the list is not ours
		}
	}
	for len(chain) > 0 && chain[len(chain)-1].Last < index {
		last := chain[len(chain)-1]
		if next := l.segmentAfter(last.Last); next != nil {
			chain = append(chain, next)
		} else if longer := l.longerThan(last); longer != nil {
			chain[len(chain)-1] = longer
		} else {
			break
		}
	}
	return chain
}

// longerThan returns a segment that has taken the place of f in a repair, and has all of its frames and more.
func (l *List) longerThan(f *File) *File {
	for i := range l.Files {
		if g := &l.Files[i]; g.Name == f.Name && !g.Rewritten && !g.Damaged && g.Last > f.Last {
			return g
		}
	}
	return nil
}

// segmentAfter returns a segment with the frames after index, whole.
func (l *List) segmentAfter(index uint64) *File {
	for i := range l.Files {
		if f := &l.Files[i]; !f.IsCheckpoint() && !f.Rewritten && f.First == index+1 {
			return f
		}
	}
	return nil
}

// missingUpTo is the index up to which frames are missing, 0: none are.
func missingUpTo(segments []*File) uint64 {
	covered := segments[0].First - 1
	for _, f := range segments {
		if f.Rewritten {
			covered = max(covered, f.Last)
		}
	}
	return covered
}

// planFor finds files for an index. errNoPoint names what can be restored.
func (l *List) planFor(index uint64) (*plan, error) {
	for i := len(l.Points) - 1; i >= 0; i-- {
		if r, ok := l.rangeOf(&l.Points[i]); ok && r.First <= index && index <= r.Last {
			return l.planFrom(&l.Points[i], index), nil
		}
	}
	return nil, fmt.Errorf("index %d: %w; %s", index, errNoPoint, l.describe())
}

func (l *List) planFrom(p *Point, index uint64) *plan {
	w := &plan{index: index}
	for _, f := range l.chain(p, index) {
		if f.First <= index {
			w.segments = append(w.segments, f)
		}
	}
	if len(w.segments) == 0 {
		return w
	}
	covered := missingUpTo(w.segments)
	for i := range l.Files {
		f := &l.Files[i]
		if f.IsCheckpoint() && f.Reach <= index && f.Last >= covered &&
			(w.checkpoint == nil || f.Last > w.checkpoint.Last) {
			w.checkpoint = f
		}
	}
	return w
}

// describe says what can be restored.
func (l *List) describe() string {
	all := l.Ranges()
	if len(all) == 0 {
		return "the backup has nothing to restore"
	}
	var parts []string
	for _, r := range all[max(0, len(all)-rangesShown):] {
		parts = append(parts, fmt.Sprintf("%d to %d", r.First, r.Last))
	}
	text := "indexes " + strings.Join(parts, ", ") + " can be restored"
	if len(all) > rangesShown {
		text += fmt.Sprintf(", and others from %d on", all[0].First)
	}
	return text
}

// indexAt finds the last index whose frame is not later than ms.
func (l *List) indexAt(fsys aof.FS, dir string, ms uint64) (uint64, error) {
	newest := l.newest()
	if newest == nil {
		return 0, fmt.Errorf("%w: it is empty", errNoPoint)
	}
	if newest.TimeMs <= ms {
		return newest.Index, nil
	}
	var in *File // the last segment that begins by then; a rewritten one lacks frames, so it cannot tell
	for i := range l.Files {
		f := &l.Files[i]
		if f.IsCheckpoint() || f.Rewritten || f.TimeMs == 0 || f.TimeMs > ms {
			continue
		}
		if in == nil || f.First > in.First || (f.First == in.First && f.Last > in.Last) {
			in = f
		}
	}
	if in == nil {
		return 0, l.noSuchTimeError(fsys, dir, ms)
	}
	index, later := in.First-1, in.Last+1
	err := repair.SweepPiece(fsys, in.path(dir), in.Size, func(f *record.Frame, _, _ int64) {
		if f.TimeMs <= ms {
			index = f.Index
		} else {
			later = min(later, f.Index)
		}
	})
	if err != nil {
		return 0, err
	}
	if later != index+1 {
		return 0, fmt.Errorf("%w: the times of indexes %d to %d cannot be read: use --index",
			errDamaged, index+1, later-1)
	}
	if index < in.First || (index == in.Last && l.segmentAfter(index) == nil) {
		return 0, l.noSuchTimeError(fsys, dir, ms) // there may have been later frames by then
	}
	return index, nil
}

// noSuchTimeError says which times can be restored.
func (l *List) noSuchTimeError(fsys aof.FS, dir string, ms uint64) error {
	text := l.describe()
	if all := l.Ranges(); len(all) > 0 {
		text += fmt.Sprintf("; index %d was written at %s, %d at %s",
			all[0].First, l.timeOf(fsys, dir, all[0].First), l.newest().Index, ShowTime(l.newest().TimeMs))
	}
	return fmt.Errorf("%s: %w; %s", ShowTime(ms), errNoPoint, text)
}

// timeOf is the time of a frame, as far as that is known.
func (l *List) timeOf(fsys aof.FS, dir string, index uint64) string {
	found := uint64(0)
	for i := range l.Files {
		f := &l.Files[i]
		if f.IsCheckpoint() || f.First > index || f.Last < index || found != 0 {
			continue
		}
		_, _ = repair.ScanPiece(fsys, f.path(dir), f.Size, func(f *record.Frame, _ int64) bool {
			if f.Index == index {
				found = f.TimeMs
			}
			return f.Index < index
		})
	}
	if found == 0 {
		return "an unknown time"
	}
	return ShowTime(found)
}

// ShowTime renders a frame's time.
func ShowTime(ms uint64) string {
	return time.UnixMilli(int64(ms)).UTC().Format("2006-01-02T15:04:05.000Z07:00")
}
