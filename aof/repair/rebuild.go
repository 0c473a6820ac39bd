package repair

import (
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

// Writing what a salvage found. Files that are sound stay. A segment whose frames are all there, in its own file or a
// copy, is written as it was. Any other becomes a rewritten segment (rewrite.go), the one kind that may lack frames,
// and then needs a checkpoint behind it. New files are made beside the old ones and put in place together (swap.go).

// Mended is what is taken from copies for one file.
type Mended struct {
	File        string // its name
	First, Last uint64 // indexes
}

// part is neighbouring stretches of one segment, from its own file or copies. It becomes one file.
type part []stretch

func (p part) first() uint64 { return p[0].first }
func (p part) last() uint64  { return p[len(p)-1].last }

func (p part) donated() bool {
	return slices.ContainsFunc(p, func(t stretch) bool { return !t.src.own })
}

// covers tells whether p has every index from first to last.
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
		return !c.own || c.Seed != p[0].src.Seed && (c.first > p.last() || c.last() < p.first())
	})
}

// until is the index before the part that follows p.
func (s *Salvage) until(p part) uint64 {
	if i := slices.IndexFunc(s.chosen, func(t stretch) bool { return t.first > p.last() }); i >= 0 {
		return s.chosen[i].first - 1
	}
	return s.End
}

// exact tells whether p is a whole segment, and no hole follows it.
func (s *Salvage) exact(p part) bool {
	c := p[len(p)-1].src
	return p[0].pos == aof.BlockBytes && p.covers(p[0].src.first, s.until(p)) && s.replayable(c) &&
		p.last() >= max(min(c.last(), s.End), c.Extent.Last) && !(c.guessed && p.last() < s.Checkpoint)
}

// Exact tells whether every segment can be made as it was, so that Rebuild needs no new state.
func (s *Salvage) Exact() bool {
	return len(s.Holes()) == 0 && (len(s.chosen) > 0 || s.End == 0) &&
		!slices.ContainsFunc(s.parts(), func(p part) bool { return !s.exact(p) })
}

// Donated lists the frames that come from copies.
func (s *Salvage) Donated() (all []Mended) {
	for _, t := range s.chosen {
		if !t.src.own {
			all = append(all, Mended{format.SegmentPath("", t.src.first), t.first, t.last})
		}
	}
	return all
}

// Rebuilding says how a log is made whole.
type Rebuilding struct {
	NewState []byte                // the owner's state after End; needed unless the salvage is Exact
	Another  bool                  // the result is another log, with an id of its own
	Change   func(f *record.Frame) // as for NewCopier
	Damaged  []*aof.Damage         // what Check found: derived files that it names are not kept
}

// mender writes the new files.
type mender struct {
	*Salvage
	Rebuilding
	swap swap
	log  format.LogID
	kept map[string]bool // names of files that stay
}

func (s *Salvage) newMender(r Rebuilding) *mender {
	m := &mender{Salvage: s, Rebuilding: r, log: s.id, kept: make(map[string]bool)}
	m.swap = swap{fs: s.o.FS, dir: s.o.Dir, Headers: make(map[string][]byte)}
	if r.Another || m.log == (format.LogID{}) {
		rand.Read(m.log[:])
	}
	return m
}

// Rebuild makes the directory a sound log of all that was found. What it replaces goes to quarantine.
func (s *Salvage) Rebuild(r Rebuilding) error {
	m := s.newMender(r)
	return m.swap.commit(m.rebuild())
}

func (m *mender) rebuild() error {
	for _, p := range m.parts() {
		var err error
		switch c := p[0].src; {
		case !m.exact(p):
			err = m.rewrite(p, m.until(p))
		case p.donated() || c.faulty || c.last() != p.last() || c.remains:
			err = m.inPlace(p, c.Size)
		default:
			m.keep(c)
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
			return c.own && c.first == 0 && !c.faulty && !c.remains && filepath.Base(c.path) == name
		})
		switch ext := filepath.Ext(name); {
		case m.kept[name] || !aof.Owns(name):
		case empty || ext == format.SidecarSuffix || ext == disk.TmpSuffix:
			m.swap.Remove = append(m.swap.Remove, name)
		default:
			m.swap.Aside = append(m.swap.Aside, name)
		}
	}
	return nil
}

// keep leaves a sound segment where it is. In another log only its header changes.
func (m *mender) keep(c *source) {
	name := filepath.Base(c.path)
	m.kept[name], m.kept[format.SidecarPath("", c.first)] = true, !m.Another
	if m.Another {
		m.swap.Headers[name] = m.header(c.SegmentHeader)
	}
}

func (m *mender) header(h format.SegmentHeader) []byte {
	h.Log = m.log
	return h.Block()
}

// writeState makes the checkpoints. A new state is written twice, behind two empty frames in a segment of their own: a
// log keeps two checkpoints, and a cluster that is founded on it needs the entry at a checkpoint.
func (m *mender) writeState() error {
	if m.NewState == nil {
		for _, c := range m.states {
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

// copyState brings the checkpoint if it is a donor's.
func (m *mender) copyState() error {
	if m.Checkpoint == 0 || m.stateFrom.own {
		return nil
	}
	return m.checkpoint(m.Checkpoint, m.Reach, m.State)
}

func (m *mender) checkpoint(index, reach uint64, payload []byte) error {
	header := format.EncodeCheckpointHeader(index, reach, payload, m.log)
	return disk.WriteSynced(m.o.FS, m.swap.stage(format.CheckpointPath("", index)), header, payload)
}

// writeSegment makes a file of what body writes, and of h as body leaves it.
func (m *mender) writeSegment(first uint64, h *format.SegmentHeader, body func(*zeroFiller) error) error {
	f, err := m.o.FS.Open(m.swap.stage(format.SegmentPath("", first)), aof.Create)
	if err != nil {
		return err
	}
	out := &zeroFiller{file: f, at: aof.BlockBytes}
	if err = body(out); err == nil {
		err = errors.Join(out.writeAt(m.header(*h), 0), f.Sync())
	}
	return errors.Join(err, f.Close())
}

// inPlace writes the frames of p where they were, and zeros up to size.
func (m *mender) inPlace(p part, size int64) error {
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
func (m *mender) rewrite(p part, last uint64) error {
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

// Mend takes from the copies what it can without closing a hole: what no file has remains damage that Check finds.
func (s *Salvage) Mend() error {
	m := s.newMender(Rebuilding{})
	err := m.copyState()
	for parts := s.parts(); len(parts) > 0 && err == nil; {
		n := 1 // parts that share a damaged file can only replace it together
		for n < len(parts) && slices.ContainsFunc(s.replaced(parts[n]), func(c *source) bool {
			return c.first != 0 && c.first <= parts[n-1].last()
		}) {
			n++
		}
		err, parts = m.mend(parts[:n]), parts[n:]
	}
	return m.swap.commit(err)
}

func (m *mender) mend(parts []part) (err error) {
	all := slices.Concat(parts...)
	old, c := m.replaced(all), all[0].src
	hidesEnd := m.Blind && m.until(all) == m.End
	first, last := all.first(), all.last()
	for _, o := range old {
		last = max(last, o.last())
	}
	switch {
	case !all.donated() && (!c.headless || c.guessed): // the copies have neither a frame nor the header for it
		return nil
	case len(parts) == 1 && m.alone(all):
		size := c.Size
		if hidesEnd {
			size = all[len(all)-1].end // the file stays too short: zeros would say that nothing followed
		}
		err = m.inPlace(all, size)
	case last <= m.Checkpoint && !hidesEnd && all.covers(first, last):
		for _, p := range parts {
			err = errors.Join(err, m.rewrite(p, p.last()))
		}
	default:
		return nil
	}
	for _, o := range old {
		m.swap.Aside = append(m.swap.Aside, filepath.Base(o.path))
	}
	return err
}

// alone tells whether no other part has indexes of p's segment.
func (s *Salvage) alone(p part) bool {
	c := p[0].src
	return !slices.ContainsFunc(s.chosen, func(t stretch) bool {
		_, overlaps := t.within(c.first, max(c.Extent.Last, p.last()))
		return overlaps && t.src.Seed != c.Seed
	})
}
