package backup

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"os"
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

// History yields states of a log, newest first, that together have every file that a continuous backup has of it.
// Their damaged parts read as zeros. An empty id means the newest log. It makes requests only as it goes on.
type History func(log string) iter.Seq2[Snapshot, error]

// gathering fetches from a history the copies that can help a salvage. For each index it takes the newest copy, and an
// older one only if that is damaged, or was rewritten where commands are needed.
type gathering struct {
	ctx        context.Context
	states     iter.Seq2[Snapshot, error]
	o          repair.SalvageOptions // Backup has what was fetched
	tried      map[string]bool       // whether the copy at a path is sound
	checkpoint uint64                // the newest that is sound
	wanted     []aof.Range
}

// salvageFrom is salvage with the copies that the directory needs of a history. log names the log if no file there
// does. The caller removes fetchedDir when it is done with the result.
func salvageFrom(
	ctx context.Context, h History, log string, o repair.SalvageOptions,
) (*repair.Salvage, *lossReport, error) {
	own, err := repair.NewSalvage(o)
	if err != nil {
		return nil, nil, err
	}
	g := &gathering{
		ctx: ctx, states: h(cmp.Or(own.Log(), log)), o: o, tried: map[string]bool{}, checkpoint: own.Checkpoint,
	}
	front, err := g.fillHoles(own)
	if err != nil {
		return nil, nil, err
	}
	s, t, err := salvage(g.o)
	if err == nil && s.Diverged && len(t.lost) > 0 { // only the segments in between show where the histories part
		g.wanted = []aof.Range{{First: front, Next: own.End + 1}}
		if err = g.fetchAll(); err == nil {
			s, t, err = salvage(g.o)
		}
	}
	if err != nil || len(t.lost) == 0 || front <= 1 {
		return s, t, err
	}
	// Mostly the log has dropped what precedes its oldest segment, and the history may have weeks of that. So the
	// search goes back only for as long as it helps, or the states themselves lack messages.
	g.wanted = []aof.Range{{First: 1, Next: front}}
	err = g.walk(func(src Snapshot, c *aof.Contents) (more bool, err error) {
		had, lost := len(g.o.Backup), t.lost
		sound, err := g.fetchWanted(src, c)
		if err != nil || len(g.o.Backup) == had {
			return true, err
		}
		if s, t, err = salvage(g.o); err != nil {
			return false, err
		}
		return len(t.lost) > 0 && len(g.wanted) > 0 && (!sound || c.Incomplete || !slices.Equal(lost, t.lost)), nil
	})
	return s, t, err
}

// walk visits the states, newest first, until visit wants no more.
func (g *gathering) walk(visit func(Snapshot, *aof.Contents) (more bool, err error)) error {
	for src, err := range g.states {
		if err != nil {
			return err
		}
		c, err := src.Contents(g.ctx)
		if err != nil {
			return err
		}
		if more, err := visit(src, c); err != nil || !more {
			return err
		}
	}
	return nil
}

// fillHoles fetches a checkpoint if the directory's is older, and what it lacks from the index front on.
func (g *gathering) fillHoles(own *repair.Salvage) (front uint64, err error) {
	var newest *aof.Contents
	err = g.walk(func(src Snapshot, c *aof.Contents) (more bool, err error) {
		newest = cmp.Or(newest, c)
		for i := range c.Pieces {
			p := &c.Pieces[i]
			if !p.IsCheckpoint() || p.Last <= g.checkpoint {
				continue
			}
			if p.Reach > cmp.Or(g.o.End, math.MaxUint64) {
				more = true
				continue
			}
			sound, err := g.fetch(src, p)
			if err != nil {
				return false, err
			}
			more = !sound
			if sound {
				g.checkpoint = p.Last
			}
		}
		return more, nil
	})
	if err != nil || newest == nil {
		return 0, err
	}
	front = own.FirstSegment()
	if i := slices.IndexFunc(newest.Pieces, isSegment); front == 0 && i >= 0 {
		front = newest.Pieces[i].First
	}
	front, last := min(front, g.checkpoint+1), cmp.Or(g.o.End, newest.Index)
	g.wanted = without(without(own.Wanted(g.checkpoint), 0, front), last+1, math.MaxUint64)
	if i := own.NewestUpTo(last); i > 0 && (len(g.wanted) > 0 || len(g.o.Backup) > 0) {
		g.wanted = append(g.wanted, aof.Range{First: i, Next: i + 1})
	}
	return front, g.fetchAll()
}

// fetchAll goes back until nothing is wanted any more.
func (g *gathering) fetchAll() error {
	return g.walk(func(src Snapshot, c *aof.Contents) (more bool, err error) {
		g.wanted = without(g.wanted, c.Index+1, math.MaxUint64) // no older state has these
		_, err = g.fetchWanted(src, c)
		return len(g.wanted) > 0, err
	})
}

func isSegment(p aof.Piece) bool { return !p.IsCheckpoint() }

// fetchWanted fetches the segments of a state that have wanted indexes, and reports whether all were sound.
func (g *gathering) fetchWanted(src Snapshot, c *aof.Contents) (allSound bool, err error) {
	allSound = true
	for i := range c.Pieces {
		p := &c.Pieces[i]
		overlaps := func(r aof.Range) bool { return r.First <= p.Last && p.First < r.Next }
		if p.IsCheckpoint() || !slices.ContainsFunc(g.wanted, overlaps) {
			continue
		}
		sound, err := g.fetch(src, p)
		if err != nil {
			return false, err
		}
		allSound = allSound && sound
		if sound && (!p.Rewritten || p.Last <= g.checkpoint) {
			g.wanted = without(g.wanted, p.First, p.Last+1)
		}
	}
	return allSound, nil
}

// fetch adds a copy, unless it has been added before.
func (g *gathering) fetch(src Snapshot, p *aof.Piece) (sound bool, err error) {
	if err := checkPiece(p); err != nil {
		return false, err
	}
	_, sum := src.Version(p)
	dir := filepath.Join(g.o.Dir, fetchedDir)
	path := filepath.Join(dir, fileNameOf(p)+"-"+sum)
	if sound, tried := g.tried[path]; tried {
		return sound, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return false, err
	}
	r := &run{ctx: g.ctx, src: src, list: &List{}}
	if err := r.fetch(p, path, []extent{{0, p.Size}}); err != nil {
		return false, fmt.Errorf("fetch %s: %w", p.Name, err)
	}
	f, _, err := r.examine(p, path)
	g.o.Backup = append(g.o.Backup, repair.BackupFile{Path: path, Piece: *p})
	g.tried[path] = !f.Damaged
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
