package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"syscall"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/internal/record"
)

// IsArchive reports whether a command's argument names an archive rather than a directory of ayder backup or a log.
func IsArchive(fsys aof.FS, url string) bool {
	has := func(folder string) bool {
		info, err := fsys.Stat(filepath.Join(url, folder))
		return err == nil && info.IsDir()
	}
	return strings.Contains(url, "://") || has(steps) || ((has(markers) || has(blobs)) && backup.HoldsNoLog(fsys, url))
}

// Restore creates a data directory. The new log may continue this archive, if nothing else does so first.
func (a *Archive) Restore(
	ctx context.Context, fsys aof.FS, dir string, t backup.Target, progress func(done, total int64),
) (*backup.Restored, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends what reads ahead
	src, err := a.Source(ctx, t)
	if err != nil {
		return nil, err
	}
	if t.Time != nil {
		t.Index, err = src.indexAt(ctx, uint64(max(t.Time.UnixMilli(), 0)))
		if errors.Is(err, errDamaged) && src.before.Seq > 0 && endsAt(&src.before, t) {
			t.Index, err = &src.before.Index, src.stepBack(ctx)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", a.name, err)
		}
		t.Time = nil
	}
	origin := sumOf(nil) // which no step has
	if head, err := a.getStep(ctx, src.head, ignoreChunk); err == nil {
		origin = head.sum
	} else if !errors.Is(err, errDamaged) && !errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("%s: %w", a.name, err)
	}
	t.NewID = src.unfitToInherit(ctx)
	var snapshots backup.Snapshots
	if t.Salvage {
		snapshots = a.snapshots(ctx, src.points, src.Seq)
	}
	r, err := backup.RestoreFrom(ctx, src, snapshots, fsys, dir, t, origin, progress)
	if !t.Salvage {
		err = src.withAdvice(err)
	}
	return r, err
}

// withAdvice adds what to do if a restore has failed because of damage.
func (s *Source) withAdvice(err error) error {
	if errors.Is(err, aof.ErrDamaged) || (err != nil && s.Point.Incomplete) {
		return fmt.Errorf("%w; ayder restore saves what is readable", err)
	}
	return err
}

// Describe prints the histories, each with its points.
func (a *Archive) Describe(ctx context.Context, w io.Writer) error {
	src, err := a.Source(ctx, backup.Target{})
	if err != nil {
		return err
	}
	for i, m := range src.points {
		if i == 0 {
			fmt.Fprintf(w, "log %s\n", m.log)
		} else if parent := src.points[i-1].log; m.log != parent {
			fmt.Fprintf(w, "log %s, which continues after a restore of %s\n", m.log, parent)
		}
		fmt.Fprintf(w, "point %d: index %d, made %s\n", m.seq, m.index, backup.ShowTime(uint64(m.madeMs)))
	}
	_, err = fmt.Fprintf(w, "newest: index %d, written %s\n", src.Index, backup.ShowTime(src.TimeMs))
	return err
}

// Source is one state of an archive, as a backup.Snapshot.
type Source struct {
	// Tolerant has damaged objects read as zeros, so that a copy keeps the rest.
	Tolerant bool

	state
	a      *Archive
	points []marker
	head   uint64
	before step // the state one step earlier
	chunks readAhead

	numbers     map[string]int // of the files, by their names
	firstChunks []int          // by file, the number of its first chunk among those of all; at the end, their count
	spans       []span         // of the file that was read last
	spansOf     *file

	fileEnd         int  // the number of the chunk after the file that was read last
	readAheadInFile bool // and never into the next
}

// span is where a chunk begins in its file, and its number among those of all files.
type span struct {
	pos    int64
	number int
	*chunk
}

// Source reads the steps that a target needs. ctx also governs later reads.
func (a *Archive) Source(ctx context.Context, t backup.Target) (*Source, error) {
	s := &Source{a: a}
	if err := s.load(ctx, t); errors.Is(err, errDamaged) && s.Seq > 0 {
		before := fmt.Sprint("--index ", s.Index)
		if t.Time != nil { // a later history may have that index, too
			before = "--time " + backup.ShowTime(s.TimeMs)
		}
		return nil, fmt.Errorf("%s: %w; ayder restore %s restores what came before", a.name, err, before)
	} else if errors.Is(err, errDamaged) {
		return nil, fmt.Errorf("%s: %w; ayder check lists the times that can be restored", a.name, err)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", a.name, err)
	}
	s.open(ctx)
	return s, nil
}

// open prepares the reading of the state's files.
func (s *Source) open(ctx context.Context) {
	files, firsts := s.Files, make([]int, 1, len(s.Files)+1)
	s.numbers = make(map[string]int, len(files))
	for i := range files {
		s.numbers[files[i].Name], firsts = i, append(firsts, firsts[i]+len(files[i].Chunks))
	}
	s.firstChunks, s.spansOf = firsts, nil
	chunkAt := func(number int) *chunk {
		i := sort.SearchInts(firsts, number+1) - 1
		return &files[i].Chunks[number-firsts[i]]
	}
	s.chunks = readAhead{
		get:  func(i int) ([]byte, error) { return s.a.read(ctx, chunkAt(i)) },
		size: func(i int) int64 { return chunkAt(i).size() },
	}
}

// spansIn returns those of a piece, if the state has it. They are valid until the next call.
func (s *Source) spansIn(p *aof.Piece) []span {
	i, has := s.numbers[p.Name]
	if !has || s.Files[i].ID != p.ID {
		return nil
	}
	if f := &s.Files[i]; f != s.spansOf {
		s.spans, s.spansOf = slices.Grow(s.spans[:0], len(f.Chunks)), f
		pos := int64(0)
		for j := range f.Chunks {
			s.spans = append(s.spans, span{pos, s.firstChunks[i] + j, &f.Chunks[j]})
			pos += f.Chunks[j].size()
		}
	}
	return s.spans
}

// stepBack goes to the state one step earlier. It goes by the step's number, since another history may have its index.
func (s *Source) stepBack(ctx context.Context) error {
	from := s.base.seq
	s.state = state{}
	err := s.a.applySteps(ctx, &s.state, from, s.before.Seq, never)
	s.open(ctx)
	return err
}

// stepRange is a point and the steps that follow it, up to the next marker. No range needs the steps of another: there
// may be a gap between them.
type stepRange struct {
	marker
	last uint64 // the number of its last step
}

// stepRangesOf lists those up to the step head, oldest first. The first point may lack its marker.
func stepRangesOf(points []marker, head uint64) (ranges []stepRange) {
	if len(points) == 0 {
		return []stepRange{{marker{seq: 1}, head}}
	}
	for i, m := range points {
		if m.seq > head {
			break
		}
		if i > 0 {
			ranges[i-1].last = m.seq - 1
		}
		ranges = append(ranges, stepRange{m, head})
	}
	return ranges
}

// load lists the points, and reads the state of a target.
func (s *Source) load(ctx context.Context, t backup.Target) (err error) {
	if s.points, s.head, err = s.a.listPointsWithRetries(ctx); err != nil || s.head == 0 {
		return cmp.Or(err, ErrEmpty)
	}
	if err = s.seek(ctx, t); !unreadable(err) {
		return err
	}
	m, failed := s.a.findUnmarked(ctx, s.points, s.head)
	if m.seq == 0 {
		return cmp.Or(failed, err)
	}
	s.points = append(s.points, m)
	return s.seek(ctx, t)
}

// seek begins at the newest point that is not after the target, or else at the oldest. A point takes time to make, so
// the frames of a time may come with a later one of the same log.
func (s *Source) seek(ctx context.Context, t backup.Target) (err error) {
	ranges := stepRangesOf(s.points, s.head)
	i := len(ranges) - 1
	for i > 0 && ((t.Index != nil && ranges[i].index > *t.Index) ||
		(t.Time != nil && ranges[i].timeMs() > t.Time.UnixMilli())) {
		i--
	}
	late := func(s *state) bool { return t.Time != nil && int64(s.TimeMs) > t.Time.UnixMilli() }
	for ; ; i++ {
		e, newest := ranges[i], i == len(ranges)-1
		s.state, s.before = state{}, step{}
		err = s.a.applySteps(ctx, &s.state, e.seq, e.last, func() bool {
			if late(&s.state) || (t.Index != nil && s.Index >= *t.Index) {
				return true
			}
			s.before = s.step
			return false
		})
		switch {
		case late(&s.state) && s.Seq > e.seq && s.Seq == s.base.seq: // the frames before this point have no steps
			return errBetween(&s.before, &s.step)
		case late(&s.state), err != nil && !errors.Is(err, errDamaged):
			return err
		case newest || t.Time == nil || ranges[i+1].log != e.log:
			if s.Seq > 0 && endsAt(&s.step, t) {
				return nil
			}
			return err
		case s.Seq > 0 && ranges[i+1].index <= s.Index && (endsAt(&s.step, t) || e.timeMs() == t.Time.UnixMilli()):
			return nil // Check lists these times, whatever is wrong with the next step range
		}
		var next state // that point or its steps may have the target
		failed := s.a.applySteps(ctx, &next, e.last+1, e.last+1, never)
		switch {
		case failed != nil && !errors.Is(failed, errDamaged):
			return failed
		case failed == nil && (s.Seq == 0 || !late(&next)):
		case s.Seq > 0 && endsAt(&s.step, t):
			return nil
		default:
			return cmp.Or(err, failed, errBetween(&s.step, &next.step))
		}
	}
}

// endsAt reports whether the target is the very time of a step. Check lists that time as the last before a loss, so it
// must restore, although what is lost may begin in the same millisecond.
func endsAt(s *step, t backup.Target) bool {
	return t.Time != nil && int64(s.TimeMs) == t.Time.UnixMilli()
}

func errBetween(before, after *step) error {
	return fmt.Errorf("the states between %s and %s were not backed up; --index %d or --index %d restores either",
		backup.ShowTime(before.TimeMs), backup.ShowTime(after.TimeMs), before.Index, after.Index)
}

// indexAt finds the last frame that is not later than ms.
func (s *Source) indexAt(ctx context.Context, ms uint64) (*uint64, error) {
	for i := 0; s.TimeMs > ms && i < len(s.Files); i++ {
		f := &s.Files[i]
		for _, c := range s.spansIn(&f.Piece) {
			if c.TimeMs <= ms {
				continue
			}
			b, err := s.a.read(ctx, c.chunk)
			later := f.Last + 1
			repair.WholeFrames(b, c.pos, f.ID, func(frame *record.Frame) {
				if frame.TimeMs > ms {
					later = min(later, frame.Index)
				}
			})
			if err == nil && (later <= max(1, s.Point.WholeFrom) || f.Rewritten) {
				err = fmt.Errorf("it does not reach back to %s; the nearest point was made at %s",
					backup.ShowTime(ms), backup.ShowTime(uint64(s.Point.MadeMs)))
			}
			return new(later - 1), err
		}
	}
	return &s.Index, nil
}

// Contents implements backup.Source.
func (s *Source) Contents(context.Context) (*aof.Contents, error) {
	c := &aof.Contents{
		Log: s.Point.Log, Index: s.Index, TimeMs: s.TimeMs, WholeFrom: s.Point.WholeFrom,
		Incomplete: s.Point.Incomplete, Evicted: s.Point.Evicted, Pieces: make([]aof.Piece, 0, len(s.Files)),
	}
	for i := range s.Files {
		c.Pieces = append(c.Pieces, s.Files[i].Piece)
	}
	return c, nil
}

// Version implements backup.Snapshot.
func (s *Source) Version(p *aof.Piece) (lastMs uint64, sum string) {
	names := sha256.New()
	for _, c := range s.spansIn(p) {
		lastMs = c.TimeMs
		names.Write([]byte(c.object().name()))
	}
	return lastMs, digest(names.Sum(nil)).String()
}

// Read implements backup.Source.
func (s *Source) Read(_ context.Context, p *aof.Piece, b []byte, off int64) (int, error) {
	spans := s.spansIn(p)
	i := sort.Search(len(spans), func(i int) bool { return spans[i].pos+spans[i].size() > off })
	if i == len(spans) {
		return 0, damage{fmt.Errorf("%w: %s ends before byte %d", errDamaged, keyOf(p), off)}
	}
	// Only a reader that has gone from one file to the next is likely to want the one after, too.
	if end := spans[len(spans)-1].number + 1; end != s.fileEnd {
		s.chunks.count = end
		if !s.readAheadInFile && s.fileEnd > 0 && spans[0].number == s.fileEnd {
			s.chunks.count = s.firstChunks[len(s.Files)]
		}
		s.fileEnd = end
	}
	data, err := s.chunks.at(spans[i].number)
	damaged := errors.Is(err, errDamaged) || errors.Is(err, syscall.EIO) // a directory may have bad blocks
	if s.Tolerant && damaged {
		b = b[:min(int64(len(b)), spans[i].pos+spans[i].size()-off)]
		clear(b)
		return len(b), nil
	}
	if damaged {
		err = damage{err}
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", s.a.name, err)
	}
	return copy(b, data[off-spans[i].pos:]), nil
}

// damage is an error that package backup, too, takes for damage.
type damage struct{ error }

func (d damage) Unwrap() []error { return []error{d.error, aof.ErrDamaged} }
