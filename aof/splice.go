package aof

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/slow"
)

// SpliceOptions describe another node's log, and how to get its files.
type SpliceOptions struct {
	Files     []FileInfo // as Log.Files lists them
	Last      uint64     // the index at which they end
	Committed uint64     // up to here this log is the same as the other
	Dir       string     // where the new files are collected, on the same file system
	// Fetch brings a whole file into Dir, under a name that Owns does not know. It need not sync it.
	Fetch func(FileInfo) (path string, err error)
}

// Splice prepares a log that continues this one with the files of another node, and fetches only those that it lacks.
// It changes no file of the running log. It returns the names of the new log's files: those that are in Dir must be
// moved to the log's directory, in place of all that are not named, while the log is closed.
//
//	this log    ├── a ──┼── b ──┼c┤                             c is not sealed
//	the other   ├─ p ─┼───── q ─────┼─── r ───┼─ s ─┤ checkpoint
//	result      ├── a ──┼── b ──┼c┼─┼─── r ───┼─ s ─┤ checkpoint    c and the end of q are rewritten segments
//
// The own segments have everything that is alive, because what was dead in an earlier state stays dead. A fetched file
// is verified, and given this log's id and a sidecar, so the next Open reads no more than any other. It holds committed
// frames, so it counts as an own segment for a later call, even with the files of a third node.
func (l *Log) Splice(o SpliceOptions) (names []string, err error) {
	x := splicer{l: l, SpliceOptions: o, job: l.budget.Begin(slow.CatchUp)}
	defer x.job.End()
	if err := x.run(); err != nil {
		return nil, fmt.Errorf("aof: %w", err)
	}
	return x.names, nil
}

type splicer struct {
	SpliceOptions
	l          *Log
	job        *pacing.Job
	firsts     []uint64 // of the other log's segments, and then Last + 1
	checkpoint uint64
	names      []string
	next       uint64 // the first index that names do not cover
	keepCold   bool   // FileInfo.Cold of the segment that is being adopted
}

func (x *splicer) run() error {
	if err := x.parse(); err != nil {
		return err
	}
	if err := x.keepLocalSegments(); err != nil {
		return err
	}
	// The checkpoint comes first, because the other node keeps only its two newest.
	if err := x.fetchAndAdopt(x.Files[len(x.Files)-1], x.adoptCheckpoint); err != nil {
		return err
	}
	for i, f := range x.Files[:len(x.Files)-1] {
		first, last := x.firsts[i], x.firsts[i+1]-1
		if last < x.next {
			continue
		}
		x.keepCold = f.Cold
		if err := x.fetchAndAdopt(f, func(path string) error { return x.adoptSegment(path, first, last) }); err != nil {
			return err
		}
	}
	return x.job.SyncDir(x.Dir)
}

func (x *splicer) parse() error {
	for i, f := range x.Files {
		index, ok := format.ParseSegmentName(f.Name)
		if i == len(x.Files)-1 {
			x.checkpoint, ok = format.ParseCheckpointName(f.Name)
			index = x.Last + 1
		}
		if !ok || (i > 0 && index <= x.firsts[i-1]) {
			return fmt.Errorf("invalid file name %q in the snapshot", f.Name)
		}
		x.firsts = append(x.firsts, index)
	}
	if len(x.firsts) < 2 || x.checkpoint > x.Last || x.checkpoint < x.firsts[0] {
		return fmt.Errorf("the snapshot has no segment with its checkpoint's index, %d", x.checkpoint)
	}
	return nil
}

// keepLocalSegments starts the new log with the own segments and those that an earlier call has fetched, and removes
// the rest from Dir. The other node's segment with the checkpoint's index is always taken whole, because Raft and the
// replay need original frames from there on.
func (x *splicer) keepLocalSegments() error {
	at, _ := slices.BinarySearch(x.firsts, x.checkpoint+1)
	limit := x.firsts[at-1]
	own := min(x.Committed, limit-1)
	x.keepOwn(own)
	kept := len(x.names)
	fetched, err := format.ReadInventory(x.job, x.Dir, func(error) error { return nil })
	if err != nil {
		return err
	}
	for _, s := range fetched.Segments {
		h, _, err := format.SidecarOf(x.job, x.Dir, s)
		continues := s.First == x.next || (len(x.names) == 0 && s.First < x.next)
		if err == nil && s.Log == x.l.id && continues && h.Last >= x.next && h.Last < limit {
			x.add(s.First, h.Last)
		}
	}
	all, err := x.job.List(x.Dir)
	for _, name := range all {
		if err == nil && Owns(name) && !slices.Contains(x.names[kept:], name) {
			err = x.job.Remove(filepath.Join(x.Dir, name))
		}
	}
	if err == nil {
		err = x.copyOwn(own)
	}
	if x.next < x.firsts[0] { // the own newest frames are damaged
		x.startOver()
	}
	return err
}

// copyOwn adds this log's frames up to an index, unless they are damaged. The other node has them too, but its copy may
// be damaged.
func (x *splicer) copyOwn(to uint64) error {
	if x.next > to {
		return nil
	}
	made, err := x.rewrite(x.l.Excerpt, to)
	if errors.Is(err, ErrDamaged) {
		return nil
	} else if err != nil {
		return err
	}
	return x.finish(made, to)
}

// keepOwn adds the sealed segments that end at or before an index, unless the other log begins later still. It also
// keeps those that the other node no longer has: they should be dead, but that node may have lost them. The reclaimer
// goes on, and may still merge them: the file then has the name of the first, and the other names are ignored.
func (x *splicer) keepOwn(to uint64) {
	l := x.l
	l.lookupMu.RLock() // no rewrite is between its last look at the splice boundary and its effect
	defer l.lookupMu.RUnlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		if s == l.active || !s.Named || s.Last > to {
			break
		}
		x.add(s.First, s.Last)
	}
	l.spliceBoundary = x.next
	if len(x.names) == 0 && len(l.segs) > 0 {
		x.next = min(l.segs[0].First, x.firsts[0])
	}
	if len(l.segs) == 0 || to+1 < x.firsts[0] {
		x.startOver()
	}
}

// startOver gives up the own frames, because a gap would follow them.
func (x *splicer) startOver() { x.names, x.next = nil, x.firsts[0] }

// atSpliceBoundary reports whether s must not be merged with the segment before it, because a splice keeps only that
// one. Under l.mu.
func (l *Log) atSpliceBoundary(s *segment) bool { return s.First == l.spliceBoundary }

// keptBySplice reports whether s must not be split, because a splice knows it by one name. Under l.mu.
func (l *Log) keptBySplice(s *segment) bool { return s.First < l.spliceBoundary }

func (x *splicer) add(first, last uint64) {
	x.names = append(x.names, format.SegmentPath("", first), format.SidecarPath("", first))
	x.next = last + 1
}

// fetchAndAdopt fetches a file and adopts it. Nothing is left of the fetched file, not even after an error: it is
// damaged, or a second sync would succeed without writing anything.
func (x *splicer) fetchAndAdopt(f FileInfo, adopt func(path string) error) error {
	path, err := x.Fetch(f)
	if err != nil {
		return err
	}
	return errors.Join(adopt(path), x.l.files.removeIfThere(path))
}

func (x *splicer) adoptCheckpoint(path string) error {
	c, err := format.VerifyCheckpoint(x.job, path, x.checkpoint)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	c.Log = x.l.id
	if err := x.setHeader(path, c.Header()); err != nil {
		return err
	}
	x.names = append(x.names, format.CheckpointPath("", x.checkpoint))
	return x.job.Rename(path, format.CheckpointPath(x.Dir, x.checkpoint))
}

func (x *splicer) adoptSegment(path string, first, last uint64) error {
	made, err := x.indexSegment(path, first, last)
	if errors.Is(err, ErrDamaged) && first < x.checkpoint && x.l.o.Refillable {
		return x.adoptDamaged(path, first, last, err)
	}
	if err != nil {
		return err
	}
	return x.finish(made, last)
}

// adoptDamaged keeps a damaged file, because the sender may have the only copy, and no majority without this node. For
// lack of a sidecar, Open reads it and finds the damage (placeholder.go). The frames from the checkpoint's on must be
// sound, and get a segment of their own.
func (x *splicer) adoptDamaged(path string, first, last uint64, damage error) error {
	end := min(last+1, x.checkpoint)
	if err := x.copyOwn(min(x.Committed, end-1)); err != nil {
		return err
	}
	from := x.next
	x.next = end
	if end <= last {
		made, err := x.indexSegment(path, first, last)
		if err == nil {
			err = x.finish(made, last)
		}
		if err != nil {
			return err
		}
	}
	if from == end {
		return nil
	}
	if from > first {
		if err := x.moveStart(path, from); err != nil {
			return err
		}
	}
	x.l.o.Logger.Warn("a fetched segment is damaged, and will be refilled", "err", damage)
	x.names = append(x.names, format.SegmentPath("", from))
	return x.job.Rename(path, format.SegmentPath(x.Dir, from))
}

// moveStart makes the header of a damaged rewritten segment agree with its new name. Open would otherwise reject the
// header, and with it the sound frames.
func (x *splicer) moveStart(path string, first uint64) error {
	in, err := x.job.Open(path, ReadOnly)
	if err != nil {
		return err
	}
	defer in.Close()
	h, err := format.ReadSegmentHeader(in, path)
	if errors.Is(err, ErrDamaged) || (err == nil && !h.Rewritten()) {
		return nil
	} else if err != nil {
		return err
	}
	h.Extent.First = first
	return x.setHeader(path, h.Block())
}

// finish adds a file that has its sidecar. It gets its name last, so one that has both is whole and durable.
func (x *splicer) finish(path string, last uint64) error {
	to := format.SegmentPath(x.Dir, x.next)
	x.add(x.next, last)
	return x.job.Rename(path, to)
}

// indexSegment verifies a fetched segment, makes one of this log from it that starts at x.next, and writes its sidecar.
func (x *splicer) indexSegment(path string, first, last uint64) (made string, err error) {
	in, err := x.job.Open(path, ReadOnly)
	if err != nil {
		return "", err
	}
	defer in.Close()
	h, err := format.ReadSegmentHeader(in, path)
	if err != nil {
		return "", err
	}
	h.Log = x.l.id
	if err := x.setHeader(path, h.Block()); err != nil { // also of a file that turns out to be damaged
		return "", err
	}
	s := format.NewSegment(h, path, first)
	s.Last = last
	// A node that has had a beginning of this very file must not show a different one under the same id.
	own, _ := x.l.pieceOf(first, format.SeedID(h.Seed))
	if first < x.next || (own != nil && !h.Rewritten() && own.Size != h.Size) {
		overlapping, walker := &segment{Segment: s}, s.Walk(in)
		return x.rewrite(func(from, to uint64) (*Excerpt, error) {
			return overlapping.excerpt(walker, walker.Pos, from, to)
		}, last)
	}
	index := format.NewIndexBuilder(s)
	if err := s.ScanAll(s.Walk(in), index.Add); err != nil {
		return "", err
	}
	coldBefore := x.l.o.ColdBefore()
	if x.keepCold {
		coldBefore = math.MaxUint64
	}
	if s = index.Segment; last < x.checkpoint && x.l.worthCompressing(s, coldBefore) {
		// Files travel uncompressed, and this disk may hold them only as the sender's does.
		path = format.SegmentPath(x.Dir, first) + disk.TmpSuffix
		if s, err = s.Compress(x.job, in, path, x.l.reclaimer.stopErr); err != nil {
			return "", errors.Join(err, x.l.files.removeIfThere(path))
		}
	}
	return path, disk.WriteSynced(x.job, format.SidecarPath(x.Dir, first), format.EncodeSidecar(s).Data)
}

// rewrite makes a segment of the indexes from x.next to last, and its sidecar. It is a rewritten one unless it reaches
// the checkpoint.
func (x *splicer) rewrite(source Source, last uint64) (made string, err error) {
	w := newRewriter(x.l, slow.CatchUp, &segment{Segment: format.NewSegment(format.SegmentHeader{}, "", x.next)})
	w.dir, w.whole = x.Dir, last >= x.checkpoint
	w.compressed = x.keepCold && !w.whole
	side, err := w.writeFiles(func() error {
		w.out.Extent.Last = last
		for next := x.next; next <= last; {
			part, err := source(next, last)
			if err == nil && part.Reduced && w.whole {
				err = fmt.Errorf("%w: the frames from index %d on have been rewritten", ErrDamaged, next)
			}
			if err == nil {
				err = part.each(next, last, w.copyWhole)
			}
			if err != nil {
				return err
			}
			next = part.Last + 1
		}
		return nil
	})
	if err != nil {
		w.discard(side)
		return "", err
	}
	side.Close()
	return w.filePath(), x.job.Rename(w.sidePath(), format.SidecarPath(x.Dir, x.next))
}

// setHeader replaces the start of a file, and syncs all of it.
func (x *splicer) setHeader(path string, header []byte) error {
	f, err := x.job.Open(path, Extend)
	if err != nil {
		return err
	}
	err = disk.WriteBlocks(f, header, 0)
	if err == nil {
		err = f.Sync()
	}
	disk.DropCache(f)
	return errors.Join(err, f.Close())
}
