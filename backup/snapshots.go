package backup

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"path/filepath"
	"slices"

	"ayder/aof"
	"ayder/aof/repair"
)

// fetchedDir is the folder of a data directory in which copies lie for as long as a salvage needs them.
const fetchedDir = "repair.fetched"

// Snapshot is a Source whose list does not change.
type Snapshot interface {
	Source
	// Version tells copies of a piece apart. lastMs is the time of its last frame, or 0. Copies with the same sum have
	// the same bytes.
	Version(p *aof.Piece) (lastMs uint64, sum string)
}

// Snapshots yields states of a log, newest first, that together have every file that a continuous backup has of it.
// Their damaged parts read as zeros. An empty id means the newest log. It makes requests only as it goes on.
type Snapshots func(log string) iter.Seq2[Snapshot, error]

// salvageFetcher fetches from snapshots the copies that can help a salvage. For each index it takes the newest copy,
// and an older one only if that is damaged, or was rewritten where commands are needed.
type salvageFetcher struct {
	ctx        context.Context
	states     iter.Seq2[Snapshot, error]
	o          repair.SalvageOptions // Backup has what was fetched
	tried      map[string]bool       // whether the copy at a path is sound
	checkpoint uint64                // the newest that is sound
	wanted     []aof.Range
}

// salvageFrom is salvage with the copies that the directory needs of snapshots. log names the log if no file there
// does. The caller removes fetchedDir when it is done with the result.
func salvageFrom(
	ctx context.Context, snapshots Snapshots, log string, o repair.SalvageOptions,
) (*repair.Salvage, *lossReport, error) {
	own, err := repair.NewSalvage(o)
	if err != nil {
		return nil, nil, err
	}
	sf := &salvageFetcher{
		ctx: ctx, states: snapshots(cmp.Or(own.Log(), log)), o: o, tried: map[string]bool{}, checkpoint: own.Checkpoint,
	}
	start, err := sf.fillHoles(own)
	if err != nil {
		return nil, nil, err
	}
	s, t, err := salvage(sf.o)
	if err == nil && s.Diverged && len(t.lost) > 0 { // only the segments in between show where the histories diverge
		sf.wanted = []aof.Range{{First: start, Next: own.End + 1}}
		if err = sf.fetchAll(); err == nil {
			s, t, err = salvage(sf.o)
		}
	}
	if err != nil || len(t.lost) == 0 || start <= 1 {
		return s, t, err
	}
	// Mostly the log has dropped what precedes its oldest segment, and the backup may have weeks of that. So the
	// search goes back only for as long as it helps, or the states themselves lack messages.
	sf.wanted = []aof.Range{{First: 1, Next: start}}
	err = sf.walk(func(src Snapshot, c *aof.Contents) (more bool, err error) {
		had, lost := len(sf.o.Backup), t.lost
		sound, err := sf.fetchWanted(src, c)
		if err != nil || len(sf.o.Backup) == had {
			return true, err
		}
		if s, t, err = salvage(sf.o); err != nil {
			return false, err
		}
		return len(t.lost) > 0 && len(sf.wanted) > 0 && (!sound || c.Incomplete || !slices.Equal(lost, t.lost)), nil
	})
	return s, t, err
}

// walk visits the states, newest first, until visit wants no more.
func (sf *salvageFetcher) walk(visit func(Snapshot, *aof.Contents) (more bool, err error)) error {
	for src, err := range sf.states {
		if err != nil {
			return err
		}
		c, err := src.Contents(sf.ctx)
		if err != nil {
			return err
		}
		if more, err := visit(src, c); err != nil || !more {
			return err
		}
	}
	return nil
}

// fillHoles fetches a checkpoint if the directory's is older, and what it lacks from the index start on.
func (sf *salvageFetcher) fillHoles(own *repair.Salvage) (start uint64, err error) {
	var newest *aof.Contents
	err = sf.walk(func(src Snapshot, c *aof.Contents) (more bool, err error) {
		newest = cmp.Or(newest, c)
		for i := range c.Pieces {
			p := &c.Pieces[i]
			if !p.IsCheckpoint() || p.Last <= sf.checkpoint {
				continue
			}
			if p.Reach > cmp.Or(sf.o.End, math.MaxUint64) {
				more = true
				continue
			}
			sound, err := sf.fetch(src, p)
			if err != nil {
				return false, err
			}
			more = !sound
			if sound {
				sf.checkpoint = p.Last
			}
		}
		return more, nil
	})
	if err != nil || newest == nil {
		return 0, err
	}
	start = own.FirstSegment()
	if i := slices.IndexFunc(newest.Pieces, isSegment); start == 0 && i >= 0 {
		start = newest.Pieces[i].First
	}
	start, last := min(start, sf.checkpoint+1), cmp.Or(sf.o.End, newest.Index)
	sf.wanted = without(without(own.Wanted(sf.checkpoint), 0, start), last+1, math.MaxUint64)
	if i := own.NewestUpTo(last); i > 0 && (len(sf.wanted) > 0 || len(sf.o.Backup) > 0) {
		sf.wanted = append(sf.wanted, aof.Range{First: i, Next: i + 1})
	}
	return start, sf.fetchAll()
}

// fetchAll goes back until nothing is wanted any more.
func (sf *salvageFetcher) fetchAll() error {
	return sf.walk(func(src Snapshot, c *aof.Contents) (more bool, err error) {
		sf.wanted = without(sf.wanted, c.Index+1, math.MaxUint64) // no older state has these
		_, err = sf.fetchWanted(src, c)
		return len(sf.wanted) > 0, err
	})
}

func isSegment(p aof.Piece) bool { return !p.IsCheckpoint() }

// fetchWanted fetches the segments of a state that have wanted indexes, and reports whether all were sound.
func (sf *salvageFetcher) fetchWanted(src Snapshot, c *aof.Contents) (allSound bool, err error) {
	allSound = true
	for i := range c.Pieces {
		p := &c.Pieces[i]
		overlaps := func(r aof.Range) bool { return r.First <= p.Last && p.First < r.Next }
		if p.IsCheckpoint() || !slices.ContainsFunc(sf.wanted, overlaps) {
			continue
		}
		sound, err := sf.fetch(src, p)
		if err != nil {
			return false, err
		}
		allSound = allSound && sound
		if sound && (!p.Rewritten || p.Last <= sf.checkpoint) {
			sf.wanted = without(sf.wanted, p.First, p.Last+1)
		}
	}
	return allSound, nil
}

// fetch adds a copy, unless it has been added before.
func (sf *salvageFetcher) fetch(src Snapshot, p *aof.Piece) (sound bool, err error) {
	if err := checkPiece(p); err != nil {
		return false, err
	}
	_, sum := src.Version(p)
	dir := filepath.Join(sf.o.Dir, fetchedDir)
	path := filepath.Join(dir, fileNameOf(p)+"-"+sum)
	if sound, tried := sf.tried[path]; tried {
		return sound, nil
	}
	if err := aof.MakeDirs(sf.o.FS, dir); err != nil {
		return false, err
	}
	r := &copyJob{ctx: sf.ctx, src: src, fs: sf.o.FS, list: &List{}}
	if err := r.fetch(p, path, []extent{{0, p.Size}}); err != nil {
		return false, fmt.Errorf("fetch %s: %w", p.Name, err)
	}
	f, _, err := r.examine(p, path)
	sf.o.Backup = append(sf.o.Backup, repair.BackupFile{Path: path, Piece: *p})
	sf.tried[path] = !f.Damaged
	return !f.Damaged, err
}

// without is ranges without the indexes from first up to next.
func without(ranges []aof.Range, first, next uint64) (rest []aof.Range) {
	for _, r := range ranges {
		if r.First < first {
			rest = append(rest, aof.Range{First: r.First, Next: min(r.Next, first)})
		}
		if r.Next > next {
			rest = append(rest, aof.Range{First: max(r.First, next), Next: r.Next})
		}
	}
	return rest
}
