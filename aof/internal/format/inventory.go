package format

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ayder/aof/internal/disk"
)

// Inventory lists a directory's contents, based on file names, header blocks and first frames. Recovery, Check and Dump
// start from it, and building it changes nothing. A spare with a valid first frame counts as a segment: it was in use
// but not yet renamed. A spare without a first frame stays a spare, whatever else it holds: nothing in it can have been
// acknowledged, unless a witness proves otherwise (scan.go).
type Inventory struct {
	Segments    []*Segment      // hold frames, or have a segment's name; by first index
	Spares      []*Segment      // ready spares without a first frame
	Superseded  []*Segment      // what a rewritten segment of segments stands for
	Leftovers   []string        // paths of half-made files
	Orphans     []SidecarHeader // sidecars whose segment is missing: they prove that it was durable
	Checkpoints []uint64        // indexes, growing
	Summaries   []uint64        // first indexes, growing
	Id          LogID           // zero if there is no segment
	Sequence    uint64          // highest of a spare
}

// ReadInventory lists dir. A problem with a single file is passed to bad: a *Damage if a header block is unreadable, or
// an error that wraps ErrVersion or ErrForeign. If bad returns it, the listing fails; otherwise the file is left out.
func ReadInventory(fsys disk.FS, dir string, bad func(error) error) (*Inventory, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	if slices.Contains(names, JournalName) {
		return nil, ErrRepairing
	}
	v := &Inventory{}
	for _, name := range names {
		if err := v.add(fsys, dir, name); err != nil {
			if err = bad(err); err != nil {
				return nil, err
			}
		}
	}
	slices.SortFunc(v.Segments, func(a, b *Segment) int { return cmp.Compare(a.First, b.First) })
	slices.SortFunc(v.Spares, func(a, b *Segment) int { return cmp.Compare(a.Sequence, b.Sequence) })
	slices.Sort(v.Checkpoints)
	v.supersede()
	v.findOrphans(fsys, dir, names)
	for i, s := range v.Segments {
		if i > 0 && s.First == v.Segments[i-1].First {
			d := &disk.Damage{
				File: s.Path(), Pos: disk.BlockBytes, Index: s.First,
				Reason: "two segments start with this index; the other is " + v.Segments[i-1].Path(),
			}
			if err := bad(d); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

func (v *Inventory) findOrphans(fsys disk.FS, dir string, sorted []string) {
	begin := uint64(0)
	for _, name := range sorted {
		if index, ok := ParseMarkerName(name, BeginMarker); ok && name == MarkerPath("", BeginMarker, index, v.Id) {
			begin = index
		}
	}
	for _, name := range sorted {
		first, ok := ParseSidecarName(name)
		if _, there := slices.BinarySearch(sorted, SegmentPath("", first)); !ok || there {
			continue
		}
		h, _, err := ReadSidecarHead(fsys, filepath.Join(dir, name))
		switch {
		case err != nil || h.First != first || h.Log != cmp.Or(v.Id, h.Log):
		case h.Last < begin: // a crash has interrupted its segment's removal
			v.Leftovers = append(v.Leftovers, filepath.Join(dir, name))
		default:
			v.Orphans = append(v.Orphans, h)
		}
	}
}

// supersede sets aside the segments that a rewritten one has replaced, which holds their live data. They are left
// behind if power fails before they are removed.
func (v *Inventory) supersede() {
	var by *Segment
	v.Segments = slices.DeleteFunc(v.Segments, func(s *Segment) bool {
		if by != nil && s.First > by.First && s.First <= by.Last && s.Last <= by.Last {
			v.Superseded = append(v.Superseded, s)
			return true
		}
		if s.Rewritten() {
			by = s
		}
		return false
	})
}

// Supersedes reports whether there are segments left that s stands for.
func (v *Inventory) Supersedes(s *Segment) bool {
	return slices.ContainsFunc(v.Superseded, func(o *Segment) bool { return o.First > s.First && o.First <= s.Last })
}

// add files one name. Names that are not ours are left alone.
func (v *Inventory) add(fsys disk.FS, dir, name string) error {
	path := filepath.Join(dir, name)
	if first, ok := ParseSegmentName(name); ok {
		s, err := v.open(fsys, path)
		if err != nil {
			return err
		}
		if s.Rewritten() && s.Extent.First != first {
			return &disk.Damage{
				File: path, Index: first,
				Reason: fmt.Sprintf("header says it starts at index %d", s.Extent.First),
			}
		}
		s.First, s.Named = first, true
		v.Segments = append(v.Segments, s)
		return nil
	}
	if n, ok := ParseSpareName(name); ok {
		v.Sequence = max(v.Sequence, n)
		return v.addSpare(fsys, path)
	}
	if n, ok := ParseCheckpointName(name); ok {
		v.Checkpoints = append(v.Checkpoints, n)
	}
	if n, ok := numberIn(name, "", SummarySuffix); ok {
		v.Summaries = append(v.Summaries, n)
	}
	if name == ScratchName || (strings.HasSuffix(name, disk.TmpSuffix) && Owns(name)) {
		v.Leftovers = append(v.Leftovers, path)
	}
	return nil
}

// addSpare classifies a ready spare. If it holds a first frame it is a segment: it was in use, and the crash came
// before it was renamed.
func (v *Inventory) addSpare(fsys disk.FS, path string) error {
	s, err := v.open(fsys, path)
	if err != nil {
		return err
	}
	if s.Rewritten() || s.Cold() {
		return &disk.Damage{File: path, Reason: "spare file has the header of a rewritten segment"}
	}
	f, err := fsys.Open(path, disk.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	w := Window{File: f, Size: s.Size}
	frame, bad, err := w.Frame(disk.BlockBytes, s.Seed)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if bad != nil {
		v.Spares = append(v.Spares, s)
		return nil
	}
	s.First = frame.Index
	v.Segments = append(v.Segments, s)
	return nil
}

// open reads a header block and checks that the file is as long as it says and of this log.
func (v *Inventory) open(fsys disk.FS, path string) (*Segment, error) {
	f, err := fsys.Open(path, disk.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(size, disk.BlockBytes))
	if n, err := f.ReadAt(b, 0); n < len(b) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	h, err := DecodeSegmentHeader(b)
	switch {
	case errors.Is(err, ErrVersion):
		return nil, fmt.Errorf("%s: %w", path, err)
	case err != nil:
		return nil, &disk.Damage{File: path, Reason: err.Error()}
	case size < h.FileBytes():
		return nil, &disk.Damage{
			File: path, Pos: size, Reason: fmt.Sprintf("the file ends here, its header says %d bytes", h.FileBytes()),
		}
	}
	if v.Id == (LogID{}) {
		v.Id = h.Log
	}
	if h.Log != v.Id {
		return nil, fmt.Errorf("%s: %w", path, ErrForeign)
	}
	v.Sequence = max(v.Sequence, h.Sequence)
	return NewSegment(h, path, 0), nil
}

// SidecarOf returns the head of the segment's sidecar, or an error that says why there is none to be used.
func SidecarOf(fsys disk.FS, dir string, s *Segment) (SidecarHeader, []StreamRun, error) {
	h, runs, err := ReadSidecarHead(fsys, SidecarPath(dir, s.First))
	if err == nil {
		err = h.Matches(s)
	}
	return h, runs, err
}

// SidecarMissing tells an absent sidecar from a bad one.
func SidecarMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// Checkpointed is the index of the newest checkpoint, or 0. Even a damaged one proves by its name that the log was
// durable up to there.
func (v *Inventory) Checkpointed() uint64 {
	if len(v.Checkpoints) == 0 {
		return 0
	}
	return v.Checkpoints[len(v.Checkpoints)-1]
}
