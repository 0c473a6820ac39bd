package repair

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"sort"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// BackupFile is a copy of a file of the log.
type BackupFile struct {
	Path string
	aof.Piece
}

// SalvageOptions say where to look.
type SalvageOptions struct {
	FS     aof.FS
	Dir    string       // locked by the caller; empty: there are only backup files
	Backup []BackupFile // the better ones first
	End    uint64       // the last index, where that is known; what is after it is left out

	WholeFrames bool // use no frame that has lost some of its sections with a block of a cold segment
}

// Salvage is everything readable of a damaged log, from its directory and from a backup. For each index it picks one
// file that has it; an index that no file has is a hole. The log's owner assesses what the holes cost, and nothing
// changes until it calls Rebuild or Patch.
type Salvage struct {
	Checkpoint uint64 // index of the newest checkpoint that can be read, 0: none
	Reach      uint64 // nothing in it is of a later index
	State      []byte // its payload
	End        uint64 // the last index that the log is known to have had
	EndUnknown bool   // it may have had more
	Diverged   bool   // the backup files went another way from some index on, and are not used from there

	o           SalvageOptions
	id          format.LogID
	names       []string // in Dir
	sources     []*source
	remains     []*source
	sidecars    []sidecarHead
	checkpoints []checkpointFile
	stateFrom   checkpointFile
	damagedAt   uint64 // index of the newest damaged checkpoint in Dir: the log had come that far
	chosen      []span // by index, apart from each other
}

// sidecarHead is a sound sidecar of the directory. It tells what its segment held, also if that is gone.
type sidecarHead struct {
	format.SidecarHeader
	runs []format.StreamRun
}

// checkpointFile is a sound checkpoint.
type checkpointFile struct {
	format.CheckpointInfo
	path string
	own  bool
}

// Hole is indexes whose frames cannot be replayed.
type Hole struct {
	First, Last uint64
	BytesMax    uint64                   // that they can have taken
	Ends        map[record.Stream]uint64 // where streams ended after them, if sidecars say so; else nil
}

// NewSalvage reads everything. The error wraps ErrForeign if the backup files are of another log.
func NewSalvage(o SalvageOptions) (*Salvage, error) {
	s := &Salvage{o: o}
	for _, step := range []func() error{s.list, s.identify, s.scan, s.compare, s.loadState, s.addRemains} {
		if err := step(); err != nil {
			return nil, fmt.Errorf("aof: %w", err)
		}
	}
	s.choose()
	s.findEnd()
	return s, nil
}

func (s *Salvage) list() (err error) {
	if s.o.Dir != "" {
		if s.names, err = s.o.FS.List(s.o.Dir); err != nil {
			return err
		}
	}
	slices.Sort(s.names)
	for _, name := range s.names {
		if err := s.add(BackupFile{filepath.Join(s.o.Dir, name), aof.Piece{Name: name}}, true); err != nil {
			return err
		}
	}
	for _, d := range s.o.Backup {
		if err := s.add(d, false); err != nil {
			return err
		}
	}
	return nil
}

func (s *Salvage) add(d BackupFile, own bool) error {
	if index, ok := format.ParseCheckpointName(d.Name); ok {
		return s.addCheckpoint(d, index, own)
	}
	if _, ok := format.ParseSidecarName(d.Name); ok {
		h, runs, err := format.ReadSidecarHead(&disk.TolerantFS{FS: s.o.FS}, d.Path)
		if err == nil {
			s.sidecars = append(s.sidecars, sidecarHead{h, runs})
		}
		return nil
	}
	first, named := format.ParseSegmentName(d.Name)
	if _, spare := format.ParseSpareName(d.Name); !named && !spare {
		return nil
	}
	if own {
		if err := disk.AwaitWrites(s.o.FS, d.Path); err != nil {
			return err
		}
	}
	c, err := openSource(s.o.FS, d.Path, first, d.Size)
	if c != nil {
		c.own = own
		s.sources = append(s.sources, c)
	}
	return err
}

func (s *Salvage) addCheckpoint(d BackupFile, index uint64, own bool) error {
	info, err := format.VerifyCheckpoint(s.o.FS, d.Path, index)
	if errors.Is(err, aof.ErrDamaged) || errors.Is(err, aof.ErrVersion) || errors.Is(err, fs.ErrNotExist) {
		if own {
			s.damagedAt = max(s.damagedAt, index)
		}
		return nil // no checksum covers the version, so a wrong one may be damage
	}
	if err == nil {
		info.Reach = cmp.Or(d.Reach, info.Reach, index)
		s.checkpoints = append(s.checkpoints, checkpointFile{info, d.Path, own})
	}
	return err
}

// identify takes the log id that most files of the directory have, and forgets the files that have another.
func (s *Salvage) identify() error {
	votes, copies := make(map[format.LogID]int), format.LogID{}
	vote := func(id format.LogID, own bool) {
		if !own || id == (format.LogID{}) {
			copies = cmp.Or(copies, id)
			return
		}
		votes[id]++
		if votes[id] >= votes[s.id] {
			s.id = id
		}
	}
	for _, c := range s.sources {
		vote(c.Log, c.own)
	}
	for _, c := range s.checkpoints {
		vote(c.Log, c.own)
	}
	for _, h := range s.sidecars {
		vote(h.Log, true)
	}
	if s.id = cmp.Or(s.id, copies); copies != (format.LogID{}) && copies != s.id {
		return fmt.Errorf("%w: the backup belongs to log %x, the directory to log %x", aof.ErrForeign, copies, s.id)
	}
	s.sources = slices.DeleteFunc(s.sources, func(c *source) bool { return !c.noHeader && c.Log != s.id })
	s.checkpoints = slices.DeleteFunc(s.checkpoints, func(c checkpointFile) bool { return c.Log != s.id })
	s.sidecars = slices.DeleteFunc(s.sidecars, func(c sidecarHead) bool { return c.Log != s.id })
	return nil
}

func (s *Salvage) scan() error {
	for _, c := range s.sources {
		if c.noHeader {
			if err := s.guessHeader(c); err != nil {
				return err
			}
		}
		if err := c.scan(s.o.FS); err != nil {
			return err
		}
	}
	return nil
}

func (s *Salvage) guessHeader(c *source) error {
	var seeds []uint64
	if c.Cold() {
		seeds = append(seeds, c.Seed)
	}
	for _, o := range s.sources {
		if !o.noHeader && o.first == c.first {
			seeds = append(seeds, o.Seed)
		}
	}
	for _, h := range s.sidecars {
		if h.First == c.first {
			seeds = append(seeds, h.Seed)
		}
	}
	c.Seed = format.RandomSeed()
	c.Log = s.id
	c.guessed = true
	c.Size = max(disk.BlockUp(c.length), format.SegmentBytesMin)
	err := c.findSeed(s.o.FS, seeds)
	for _, o := range s.sources {
		if !o.noHeader && o.Seed == c.Seed {
			h := o.SegmentHeader
			h.Stored = c.Stored
			c.SegmentHeader, c.guessed = h, false
		}
	}
	return err
}

func (s *Salvage) loadState() (err error) {
	for _, c := range s.checkpoints {
		if c.Index > s.Checkpoint && c.Reach <= cmp.Or(s.o.End, math.MaxUint64) {
			s.Checkpoint = c.Index
			s.Reach = c.Reach
			s.stateFrom = c
		}
	}
	if s.Checkpoint > 0 {
		s.State, err = format.ReadCheckpoint(s.o.FS, s.stateFrom.path, s.Checkpoint)
	}
	return err
}

// replayable reports whether a source has all that the checkpoint needs of it. A rewritten one has no commands.
func (s *Salvage) replayable(c *source) bool { return c.Extent.Last <= s.Checkpoint && !c.remains }

// choose gives every index to the first source that has it, and to one that cannot be replayed only as a last resort.
func (s *Salvage) choose() {
	for _, replayable := range []bool{true, false} {
		for _, c := range slices.Concat(s.sources, s.remains) {
			for _, t := range c.spans {
				if t, ok := t.within(1, cmp.Or(s.o.End, math.MaxUint64)); ok && s.replayable(c) == replayable {
					s.fill(t)
				}
			}
		}
	}
}

// fill chooses the parts of t that nothing was chosen for yet.
func (s *Salvage) fill(t span) {
	i := sort.Search(len(s.chosen), func(i int) bool { return s.chosen[i].last >= t.first })
	for ; t.first <= t.last; i++ {
		free := t
		if i < len(s.chosen) {
			free.last = min(t.last, s.chosen[i].first-1)
		}
		if free.first <= free.last {
			s.chosen = slices.Insert(s.chosen, i, free)
		}
		t.first = s.chosen[i].last + 1
	}
}

// findEnd ends the log as recovery does: at the first hole that nothing proves to have been durable.
func (s *Salvage) findEnd() {
	if s.End = s.o.End; s.End != 0 {
		return
	}
	s.End = max(s.Reach, s.damagedAt)
	for _, c := range s.sources {
		s.End = max(s.End, c.acked)
		if !c.own && len(c.spans) > 0 {
			s.End = max(s.End, c.spans[len(c.spans)-1].last)
		}
	}
	for _, h := range s.sidecars {
		s.End = max(s.End, h.Last)
	}
	for i, t := range s.chosen {
		if t.first > s.End+1 {
			s.chosen = s.chosen[:i]
			break
		}
		s.End = max(s.End, t.last)
	}
	s.EndUnknown = s.endUnknown()
}

// endUnknown reports whether the directory fails to show that nothing came after End.
func (s *Salvage) endUnknown() bool {
	var tail *source // the file in which the log ends
	for _, c := range s.sources {
		switch {
		case !c.own:
		case c.first != 0 && c.first <= s.End:
			if tail == nil || c.last() >= tail.last() {
				tail = c
			}
		case c.hidden:
			return true
		}
	}
	if tail == nil {
		return s.End > 0
	}
	if slices.ContainsFunc(s.sidecars, func(h sidecarHead) bool { return h.Seed == tail.Seed && h.Last < s.End }) {
		return true
	}
	return tail.hidden || (!tail.residue && (tail.last() < s.End || len(tail.spans) == 0))
}

// Frames visits the frames that were chosen, in order.
func (s *Salvage) Frames(visit func(record.Frame) error) error {
	for _, t := range s.chosen {
		if err := t.frames(s.o.FS, func(f *format.Frame) error { return visit(f.Frame) }); err != nil {
			return err
		}
	}
	return nil
}

// lastTime is the time of the last frame, 0 if there is none.
func (s *Salvage) lastTime() (ms uint64, err error) {
	for i := len(s.chosen) - 1; i >= 0 && ms == 0 && err == nil; i-- {
		err = s.chosen[i].frames(s.o.FS, func(f *format.Frame) error { ms = f.TimeMs; return nil })
	}
	return ms, err
}

// Lacking lists all indexes up to End for which no file stands, also those that the log had dropped.
func (s *Salvage) Lacking() (all []aof.Range) {
	next := uint64(1)
	for _, t := range append(slices.Clone(s.chosen), span{first: s.End + 1}) {
		if next < t.first {
			all = append(all, aof.Range{First: next, Next: t.first})
		}
		next = t.last + 1
	}
	return all
}

// Holes lists what is missing after the checkpoint.
func (s *Salvage) Holes() (holes []Hole) {
	before := span{last: s.Checkpoint}
	for _, t := range append(slices.Clone(s.chosen), span{src: &source{}, first: s.End + 1, last: s.End + 1}) {
		if t.last < s.Checkpoint || !s.replayable(t.src) {
			continue
		}
		if h := (Hole{First: before.last + 1, Last: t.first - 1}); h.First <= h.Last {
			h.BytesMax, h.Ends = (h.Last-h.First+1)*record.FrameBytesMax, s.endsAfter(h)
			if before.src != nil && before.src.Seed == t.src.Seed {
				h.BytesMax = uint64(t.pos - before.end)
				if before.src.strays || t.src.strays {
					h.BytesMax = uint64(t.src.Size)
				}
			}
			holes = append(holes, h)
		}
		before = t
	}
	return holes
}

func (s *Salvage) endsAfter(hole Hole) map[record.Stream]uint64 {
	ends := make(map[record.Stream]uint64)
	for _, h := range s.sidecars {
		rewritten := func(c *source) bool { return c.Seed == h.Seed && c.Rewritten() }
		if h.First > hole.First || h.Last < hole.First || slices.ContainsFunc(s.sources, rewritten) {
			continue
		}
		for i := range h.runs {
			ends[h.runs[i].Stream] = h.runs[i].Next
		}
		if hole.First = h.Last + 1; hole.First > hole.Last {
			return ends
		}
	}
	return nil
}

// DropFront forgets the backup's segments before the log's start that hold nothing wanted: the log had dropped them.
// keepFrom is as in aof.Options.
func (s *Salvage) DropFront(keepFrom uint64, wanted func(*record.Section) bool) error {
	for _, p := range s.parts() {
		keep := p.last() >= min(s.Checkpoint, keepFrom) || len(s.replaced(p)) > 0
		for i := 0; i < len(p) && !keep; i++ {
			err := p[i].frames(s.o.FS, func(f *format.Frame) error {
				it := f.Iter()
				for sec, ok := it.Next(); ok && !keep; sec, ok = it.Next() {
					keep = sec.Type == record.SectionRecords && wanted(&sec)
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
		if keep {
			break
		}
		s.chosen = s.chosen[len(p):]
	}
	return nil
}

// Contents lists what is left of a log that does not open, for a backup. The salvage has no backup files.
func (s *Salvage) Contents() (*aof.Contents, error) {
	timeMs, err := s.lastTime()
	c := &aof.Contents{Log: fmt.Sprintf("%x", s.id), Index: s.End, TimeMs: timeMs, WholeFrom: s.End, Incomplete: true}
	from := &s.stateFrom
	if s.Checkpoint > 0 {
		c.Pieces = append(c.Pieces, aof.Piece{
			Name: format.CheckpointPath("", from.Index), ID: from.ID, Size: from.FileBytes(),
			First: from.Index, Last: from.Index, Reach: from.Reach,
		})
	}
	for _, p := range s.parts() {
		src := p[0].src
		c.Pieces = append(c.Pieces, aof.Piece{
			Name: format.SegmentPath("", src.first), ID: format.SeedID(src.Seed), Size: p[len(p)-1].end,
			First: src.first, Last: p.last(), Rewritten: src.Rewritten(),
		})
	}
	return c, err
}

// ReadPiece reads bytes of a piece that Contents has listed.
func (s *Salvage) ReadPiece(id string, p []byte, off int64) (int, error) {
	c := &source{path: s.stateFrom.path}
	if i := slices.IndexFunc(s.chosen, func(t span) bool { return format.SeedID(t.src.Seed) == id }); i >= 0 {
		c = s.chosen[i].src
		if off < aof.BlockBytes {
			return copy(p, c.Block()[off:]), nil
		}
	}
	f, err := s.o.FS.Open(c.path, aof.ReadOnly)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return disk.ReadTolerantly(c.Plain(f), p, off)
}
