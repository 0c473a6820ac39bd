package repair

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// FrameRange is a run of consecutive frames in one file.
type FrameRange struct {
	File        string // its name
	First, Last uint64 // indexes
}

// part is neighbouring spans of one segment, from its own file or copies. It becomes one file.
type part []span

func (p part) first() uint64 { return p[0].first }
func (p part) last() uint64  { return p[len(p)-1].last }

func (p part) fromBackup() bool {
	return slices.ContainsFunc(p, func(t span) bool { return !t.src.own })
}

// covers reports whether p has every index from first to last.
func (p part) covers(first, last uint64) bool {
	for _, t := range p {
		if t.first <= first {
			first = max(first, t.last+1)
		}
	}
	return first > last
}

func (s *Salvage) parts() (all []part) {
	for i, t := range s.chosen {
		if i == 0 || t.src.Seed != s.chosen[i-1].src.Seed {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], t)
	}
	return all
}

// replaced lists the directory's files that stand for indexes of p.
func (s *Salvage) replaced(p part) []*source {
	return slices.DeleteFunc(slices.Clone(s.sources), func(c *source) bool {
		return !c.own || (c.Seed != p[0].src.Seed && (c.first > p.last() || c.last() < p.first()))
	})
}

// indexBeforeNext is the index before the part that follows p.
func (s *Salvage) indexBeforeNext(p part) uint64 {
	if i := slices.IndexFunc(s.chosen, func(t span) bool { return t.first > p.last() }); i >= 0 {
		return s.chosen[i].first - 1
	}
	return s.End
}

// exact reports whether p is a whole segment, and no hole follows it.
func (s *Salvage) exact(p part) bool {
	c := p[len(p)-1].src
	return p[0].pos == aof.BlockBytes && p.covers(p[0].src.first, s.indexBeforeNext(p)) &&
		!slices.ContainsFunc(p, func(t span) bool { return !s.replayable(t.src) }) &&
		p.last() >= max(min(c.last(), s.End), c.Extent.Last) && !(c.guessed && p.last() < s.Checkpoint)
}

// Exact reports whether every segment can be made as it was, so that Rebuild needs no new state.
func (s *Salvage) Exact() bool {
	return len(s.Holes()) == 0 && (len(s.chosen) > 0 || s.End == 0) &&
		!slices.ContainsFunc(s.parts(), func(p part) bool { return !s.exact(p) })
}

// FromBackup lists the frames that come from copies.
func (s *Salvage) FromBackup() (all []FrameRange) {
	for _, t := range s.chosen {
		if !t.src.own {
			all = append(all, FrameRange{format.SegmentPath("", t.src.first), t.first, t.last})
		}
	}
	return all
}

// RebuildOptions says how a log is made whole.
type RebuildOptions struct {
	NewState []byte                // the owner's state after End; needed unless the salvage is Exact
	StateMs  uint64                // the time of NewState, which may be that of a frame that is lost
	NewLogID bool                  // the result is another log, with an id of its own
	Change   func(f *record.Frame) // as for NewCopier
	Damaged  []*aof.Damage         // what Check found: derived files that it names are not kept
}

// rebuilder writes the new files.
type rebuilder struct {
	*Salvage
	RebuildOptions
	journal journal
	log     format.LogID
	kept    map[string]bool // names of files that stay
}

func (s *Salvage) newRebuilder(r RebuildOptions) *rebuilder {
	m := &rebuilder{Salvage: s, RebuildOptions: r, log: s.id, kept: make(map[string]bool)}
	m.journal = journal{fs: s.o.FS, dir: s.o.Dir, Headers: make(map[string][]byte)}
	if r.NewLogID || m.log == (format.LogID{}) {
		rand.Read(m.log[:])
	}
	return m
}

// Rebuild turns the directory into a valid log of all the frames that were found. Replaced files go to quarantine.
//
// Intact files stay. A segment whose frames were all found, in its own file or a copy, is restored exactly. Any other
// becomes a rewritten segment, the only kind that may lack frames, and then needs a checkpoint after it. New files are
// made beside the old ones and put in place together (journal.go).
func (s *Salvage) Rebuild(r RebuildOptions) error {
	m := s.newRebuilder(r)
	return m.journal.commit(m.rebuild())
}

func (m *rebuilder) rebuild() error {
	for _, p := range m.parts() {
		var err error
		switch c := p[0].src; {
		case !m.exact(p):
			err = m.rewrite(p, m.indexBeforeNext(p))
		case p.fromBackup() || c.faulty || c.last() != p.last() || c.residue:
			err = m.writeInPlace(p, c.Size)
		default:
			err = m.keep(c)
		}
		if err != nil {
			return err
		}
	}
	if err := m.writeState(); err != nil {
		return err
	}
	for _, d := range m.Damaged {
		if filepath.Ext(d.File) == format.SidecarSuffix {
			delete(m.kept, filepath.Base(d.File))
		}
	}
	for _, name := range m.names {
		empty := slices.ContainsFunc(m.sources, func(c *source) bool {
			return c.own && c.first == 0 && !c.faulty && !c.residue && filepath.Base(c.path) == name
		})
		switch ext := filepath.Ext(name); {
		case m.kept[name] || !aof.Owns(name):
		case empty || ext == format.SidecarSuffix || ext == format.SummarySuffix || ext == disk.TmpSuffix:
			m.journal.Remove = append(m.journal.Remove, name)
		default:
			m.journal.Quarantine = append(m.journal.Quarantine, name)
		}
	}
	return nil
}

// keep leaves a sound segment where it is. In another log only its header changes.
func (m *rebuilder) keep(c *source) error {
	name := filepath.Base(c.path)
	m.kept[name], m.kept[format.SidecarPath("", c.first)] = true, !m.NewLogID
	if !m.NewLogID {
		return nil
	}
	h, block := c.SegmentHeader, m.header(c.SegmentHeader)
	m.journal.Headers[name] = block
	if !c.Cold() {
		return nil
	}
	f, err := m.o.FS.Open(c.path, aof.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.ReadAt(block, 0) // for its table
	h.Log = m.log
	h.PutCold(block, h.Stored)
	return err
}

func (m *rebuilder) header(h format.SegmentHeader) []byte {
	h.Log = m.log
	return h.Block()
}

// writeState makes the checkpoints. A new state is written twice, after two empty frames in a segment of their own: a
// log keeps two checkpoints, and a cluster that is founded on it needs the entry at a checkpoint.
func (m *rebuilder) writeState() error {
	if m.NewState == nil {
		for _, c := range m.checkpoints {
			m.kept[filepath.Base(c.path)] = c.own
		}
		return m.copyState()
	}
	h := format.SegmentHeader{Size: format.SegmentBytesMin, Seed: format.RandomSeed()}
	f := record.Frame{Header: record.Header{Size: record.FrameHeaderBytes, Term: 1, Kind: record.KindBatch}}
	var err error
	if f.TimeMs, err = m.lastTime(); err != nil {
		return err
	}
	f.TimeMs = max(f.TimeMs, m.StateMs)
	return m.writeSegment(m.End+1, &h, func(out *zeroFiller) error {
		for f.Index = m.End + 1; f.Index <= m.End+format.CheckpointsKept; f.Index++ {
			f.Staged, f.Durable = f.Index-1, f.Index-1
			err := errors.Join(out.frame(f, out.at, h.Seed, nil), m.checkpoint(f.Index, f.Index, m.NewState))
			if err != nil {
				return err
			}
		}
		return out.zeros(h.Size)
	})
}

// copyState brings the checkpoint if it is a backup's.
func (m *rebuilder) copyState() error {
	if m.Checkpoint == 0 || m.stateFrom.own {
		return nil
	}
	return m.checkpoint(m.Checkpoint, m.Reach, m.State)
}

func (m *rebuilder) checkpoint(index, reach uint64, payload []byte) error {
	header := format.EncodeCheckpointHeader(index, reach, payload, m.log)
	return disk.WriteSynced(m.o.FS, m.journal.stage(format.CheckpointPath("", index)), header, payload)
}

// writeSegment stages a segment of the new log.
func (m *rebuilder) writeSegment(first uint64, h *format.SegmentHeader, body func(*zeroFiller) error) error {
	h.Log = m.log
	return writeSegment(m.o.FS, m.journal.stage(format.SegmentPath("", first)), h, body)
}

// writeInPlace writes the frames of p where they were, and zeros up to size.
func (m *rebuilder) writeInPlace(p part, size int64) error {
	h := p[0].src.SegmentHeader
	return m.writeSegment(p[0].src.first, &h, func(out *zeroFiller) error {
		for _, t := range p {
			err := t.frames(m.o.FS, func(f *format.Frame) error {
				if f.Pos < out.at {
					return fmt.Errorf("%w: frame %d overlaps the one before it", aof.ErrForeign, f.Index)
				}
				return out.frame(f.Frame, f.Pos, h.Seed, m.Change)
			})
			if err != nil {
				return err
			}
		}
		return out.zeros(size)
	})
}

// rewrite makes p a rewritten segment that stands for the indexes up to last.
func (m *rebuilder) rewrite(p part, last uint64) error {
	h := format.SegmentHeader{Seed: format.RandomSeed(), CreatedMs: p[0].src.CreatedMs}
	h.Extent = format.Extent{First: p.first(), Last: last, End: aof.BlockBytes}
	return m.writeSegment(p.first(), &h, func(out *zeroFiller) error {
		for _, t := range p {
			err := t.frames(m.o.FS, func(f *format.Frame) error {
				pos := h.Extent.End
				h.Extent.End += f.End() - f.Pos
				h.Extent.Frames++
				return out.frame(f.Frame, pos, h.Seed, m.Change)
			})
			if err != nil {
				return err
			}
		}
		h.Size = disk.BlockUp(h.Extent.End)
		return out.zeros(h.Size)
	})
}

// Patch takes from the copies what it can without closing a hole: what no file has remains damage that Check finds.
func (s *Salvage) Patch() error {
	s.chosen = slices.DeleteFunc(s.chosen, func(t span) bool { return t.src.remains })
	m := s.newRebuilder(RebuildOptions{})
	err := m.copyState()
	for parts := s.parts(); len(parts) > 0 && err == nil; {
		n := 1 // parts that share a damaged file can only replace it together
		for n < len(parts) && slices.ContainsFunc(s.replaced(parts[n]), func(c *source) bool {
			return c.first != 0 && c.first <= parts[n-1].last()
		}) {
			n++
		}
		err, parts = m.patch(parts[:n]), parts[n:]
	}
	return m.journal.commit(err)
}

func (m *rebuilder) patch(parts []part) (err error) {
	all := slices.Concat(parts...)
	old, c := m.replaced(all), all[0].src
	hidesEnd := m.EndUnknown && m.indexBeforeNext(all) == m.End
	first, last := all.first(), all.last()
	coldFrom := uint64(0)
	for _, o := range old {
		last = max(last, o.last())
		if o.Cold() {
			coldFrom = cmp.Or(coldFrom, o.first)
		}
	}
	switch {
	case !all.fromBackup() && (!c.noHeader || c.guessed): // the copies have neither a frame nor the header for it
		return nil
	case coldFrom != 0 && !all.covers(coldFrom, m.indexBeforeNext(all)):
		return nil // the remains of its damaged frames would be gone
	case len(parts) == 1 && m.isOnlyPart(all):
		size := c.Size
		if hidesEnd {
			size = all[len(all)-1].end // the file stays too short: zeros would say that nothing followed
		}
		err = m.writeInPlace(all, size)
	case last <= m.Checkpoint && !hidesEnd && all.covers(first, last):
		for _, p := range parts {
			err = errors.Join(err, m.rewrite(p, p.last()))
		}
	default:
		return nil
	}
	for _, o := range old {
		m.journal.Quarantine = append(m.journal.Quarantine, filepath.Base(o.path))
	}
	return err
}

// isOnlyPart reports whether no other part has indexes of p's segment.
func (s *Salvage) isOnlyPart(p part) bool {
	c := p[0].src
	return !slices.ContainsFunc(s.chosen, func(t span) bool {
		_, overlaps := t.within(c.first, max(c.Extent.Last, p.last()))
		return overlaps && t.src.Seed != c.Seed
	})
}
