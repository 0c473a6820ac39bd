package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/backup"
	"ayder/backup/objstore"
	"ayder/internal/record"
)

// IsArchive reports whether a command's argument names an archive rather than a directory of ayder backup.
func IsArchive(url string) bool {
	_, err := os.Stat(filepath.Join(url, steps))
	return objstore.IsBucket(url) || err == nil
}

// Restore creates a data directory. The new log may continue this archive, if nothing else does so first.
func (a *Archive) Restore(
	ctx context.Context, dir string, t backup.Target, progress func(done, total int64),
) (*backup.Restored, error) {
	src, err := a.Source(ctx, t)
	if err != nil {
		return nil, err
	}
	if t.Time != nil {
		if t.Index, err = src.indexAt(ctx, uint64(max(t.Time.UnixMilli(), 0))); err != nil {
			return nil, fmt.Errorf("%s: %w", a.name, err)
		}
		t.Time = nil
	}
	head, err := a.get(ctx, stepName(src.head))
	if err != nil && !errors.Is(err, errDamaged) {
		return nil, fmt.Errorf("%s: %w", a.name, err)
	}
	r, err := backup.RestoreFrom(ctx, src, dir, t, sumOf(head), progress)
	if errors.Is(err, errDamaged) || errors.Is(err, aof.ErrDamaged) || (err != nil && src.Point.Incomplete) {
		err = fmt.Errorf("%w; ayder backup --from fetches what is readable, which ayder restore then takes", err)
	}
	return r, err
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

// Source is one state of an archive, as a backup.Source.
type Source struct {
	// Tolerant has damaged objects read as zeros, so that a copy keeps the rest.
	Tolerant bool

	state
	a      *Archive
	points []marker
	head   uint64
	spans  map[string][]span // by file
	chunks readAhead
}

// span is where a chunk begins in its file, and its number among those of all files.
type span struct {
	pos    int64
	number int
	*chunk
}

// Source reads the steps that a target needs. ctx also governs later reads.
func (a *Archive) Source(ctx context.Context, t backup.Target) (*Source, error) {
	s := &Source{a: a, spans: map[string][]span{}}
	if err := s.load(ctx, t); errors.Is(err, errDamaged) && s.Seq > 0 {
		return nil, fmt.Errorf("%s: %w; ayder restore --index %d restores what came before", a.name, err, s.Index)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", a.name, err)
	}
	var all []*chunk
	for i := range s.Files {
		f, pos := &s.Files[i], int64(0)
		for j := range f.Chunks {
			s.spans[keyOf(&f.Piece)] = append(s.spans[keyOf(&f.Piece)], span{pos, len(all), &f.Chunks[j]})
			all, pos = append(all, &f.Chunks[j]), pos+f.Chunks[j].Size
		}
	}
	s.chunks = readAhead{count: len(all), get: func(i int) ([]byte, error) { return a.read(ctx, all[i]) }}
	return s, nil
}

// load begins at the newest point that is not after the target, or else at the oldest. A point takes time to make, so
// the frames of a time may come with a later one of the same log.
func (s *Source) load(ctx context.Context, t backup.Target) (err error) {
	if s.points, s.head, err = s.a.listPoints(ctx); err != nil || s.head == 0 {
		return cmp.Or(err, ErrEmpty)
	}
	from, to := uint64(1), s.head
	for i, m := range slices.Backward(s.points) {
		from = m.seq
		if i == 0 || ((t.Index == nil || m.index <= *t.Index) && (t.Time == nil || m.madeMs <= t.Time.UnixMilli())) {
			break
		}
		if t.Time == nil || m.log != s.points[i-1].log {
			to = m.seq - 1
		}
	}
	var before step
	late := func() bool { return t.Time != nil && int64(s.TimeMs) > t.Time.UnixMilli() }
	err = s.a.applySteps(ctx, &s.state, from, to, func() bool {
		if late() || (t.Index != nil && s.Index >= *t.Index) {
			return true
		}
		before = s.step
		return false
	})
	if err == nil && late() && s.Seq > from && s.Seq == s.since.seq { // the frames before this point have no steps
		err = fmt.Errorf("the states between %s and %s were not backed up; --index %d or --index %d restores either",
			backup.ShowTime(before.TimeMs), backup.ShowTime(s.TimeMs), before.Index, s.Index)
	}
	return err
}

// indexAt finds the last frame that is not later than ms.
func (s *Source) indexAt(ctx context.Context, ms uint64) (*uint64, error) {
	for i := 0; s.TimeMs > ms && i < len(s.Files); i++ {
		f := &s.Files[i]
		for _, c := range s.spans[keyOf(&f.Piece)] {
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
		Incomplete: s.Point.Incomplete,
	}
	for i := range s.Files {
		c.Pieces = append(c.Pieces, s.Files[i].Piece)
	}
	return c, nil
}

// Read implements backup.Source.
func (s *Source) Read(_ context.Context, p *aof.Piece, b []byte, off int64) (int, error) {
	spans := s.spans[keyOf(p)]
	i := sort.Search(len(spans), func(i int) bool { return spans[i].pos+spans[i].Size > off })
	if i == len(spans) {
		return 0, fmt.Errorf("%w: %s ends before byte %d", errDamaged, keyOf(p), off)
	}
	data, err := s.chunks.at(spans[i].number)
	if s.Tolerant && errors.Is(err, errDamaged) {
		b = b[:min(int64(len(b)), spans[i].pos+spans[i].Size-off)]
		clear(b)
		return len(b), nil
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", s.a.name, err)
	}
	return copy(b, data[off-spans[i].pos:]), nil
}
