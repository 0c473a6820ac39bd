package aof

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"ayder/aof/internal/format"
	"ayder/internal/slow"
)

// Contents lists the pieces of a running log that form a consistent backup: the checkpoints, every segment from the
// oldest checkpoint up to Index, and the earlier segments with everything that was live when the list was made.
//
// Nothing is pinned for the copier. If a piece has since been rewritten or dropped, ReadPiece reports it, and the
// copier asks for a new list, most of which it already has.
type Contents struct {
	Log       string  `json:"log"`        // the log's id; its copies have others
	Index     uint64  `json:"index"`      // of the last frame
	TimeMs    uint64  `json:"time_ms"`    // of that frame
	WholeFrom uint64  `json:"whole_from"` // the first state of which nothing is missing that was alive
	Pieces    []Piece `json:"pieces"`     // checkpoints, then segments, by index

	// Incomplete says that the pieces are known not to make a whole state: a file is missing or could not be opened, or
	// the files rely on frames that have yet to come from another node. Other damage shows only in a piece's checksums.
	Incomplete bool `json:"incomplete,omitempty"`

	// Evicted counts the messages that the pieces need not hold, because a tier store has them. The log does not know
	// that, so its owner fills it in.
	Evicted uint64 `json:"evicted_messages,omitempty"`
}

// Piece is a checkpoint, or a segment up to the end of its last included frame. Those bytes never change, even in the
// active segment: whatever cuts, rewrites or replaces committed frames gives the file another ID.
//
// The log cannot keep that promise where it does not know what it has lost. Damage to the last frames before a crash
// looks like a torn write, and a disk can be rolled back. A cluster node then gets the same frames again, but stores
// them differently. So a copier that finds other bytes must compare the frames before it concludes anything.
type Piece struct {
	Name      string `json:"name"` // of the file in a log's directory
	ID        string `json:"id"`   // what no other file of that name has
	Size      int64  `json:"size"` // bytes that count
	First     uint64 `json:"first"`
	Last      uint64 `json:"last"`  // indexes; of a checkpoint both its own
	Reach     uint64 `json:"reach"` // of a checkpoint: nothing in it is of a later index; of a segment 0
	Rewritten bool   `json:"rewritten"`
}

// IsCheckpoint tells a checkpoint from a segment.
func (p *Piece) IsCheckpoint() bool { return p.Reach != 0 }

// contentsTries is how often a list is made again because files changed meanwhile.
const contentsTries = 20

// Contents lists a consistent set of pieces, up to what is both durable and committed. committed is nil for a single
// node, and otherwise not behind Options.Committed. It returns ErrBusy if the files keep changing. It reads headers, so
// call it from a goroutine that may wait for the disk.
func (l *Log) Contents(committed func() uint64) (*Contents, error) {
	if committed == nil {
		committed = func() uint64 { return math.MaxUint64 }
	}
	for range contentsTries {
		checkpoints, err := l.checkpoints.pieces()
		if err != nil {
			return nil, fmt.Errorf("aof: %w", err)
		}
		c, at := l.segmentPieces(committed) // not before the checkpoints: nothing in them is of a later index
		// Open may have skipped a damaged checkpoint, and then its index is not known to be committed yet.
		checkpoints = slices.DeleteFunc(checkpoints, func(p Piece) bool { return p.Last > c.Index })
		if !c.consistentWith(checkpoints) {
			continue
		}
		switch err := c.finish(l, at); {
		case errors.Is(err, ErrNotFound) || errors.Is(err, format.ErrGone):
			continue // the segment with the last frame was rewritten
		case err != nil:
			return nil, err
		}
		for i := range checkpoints { // what is in them is not after ReliesOn, which a complete list reaches
			checkpoints[i].Reach = min(checkpoints[i].Reach, c.Index)
		}
		c.Pieces = append(checkpoints, c.Pieces...)
		return c, nil
	}
	return nil, fmt.Errorf("%w: the log's files changed while they were listed", ErrBusy)
}

// segmentPieces lists the segments up to the last frame that counts; at is the segment that it is in, nil if there is
// none.
func (l *Log) segmentPieces(committed func() uint64) (c *Contents, at *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c = &Contents{Log: fmt.Sprintf("%x", l.id), Index: min(committed(), l.durable.Load())}
	c.WholeFrom, c.Incomplete = min(l.wholeFrom, c.Index), c.Index < l.ReliesOn()
	for _, s := range l.segs {
		if s.First > c.Index {
			break
		}
		at, c.Incomplete = s, c.Incomplete || s.placeholder
		c.Pieces = append(c.Pieces, Piece{
			Name: filepath.Base(format.SegmentPath(l.dir, s.First)), ID: format.SeedID(s.Seed),
			Size: s.End, First: s.First, Last: min(s.Last, c.Index), Rewritten: s.Rewritten(),
		})
	}
	return c, at
}

// SegmentPieceBytes is the size that the segments would have as pieces, which is before compression. It does not look
// at the disk.
func (l *Log) SegmentPieceBytes() (total int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		total += s.End
	}
	return total
}

// GrownPieces lists the cold segments that may be larger as pieces than those from which they were rewritten. Only
// First, Last and Size are set. It does not look at the disk.
func (l *Log) GrownPieces() (pieces []Piece) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		if s.Cold() && l.mayHaveGrown(s) {
			pieces = append(pieces, Piece{First: s.First, Last: s.Last, Size: s.End})
		}
	}
	return pieces
}

// consistentWith reports whether the segments and these checkpoints are consistent, rather than from different moments.
func (c *Contents) consistentWith(checkpoints []Piece) bool {
	newest := uint64(0)
	for i := range checkpoints {
		newest = max(newest, checkpoints[i].Last)
	}
	if len(c.Pieces) > 0 && c.Pieces[0].First > newest+1 {
		return false
	}
	for i := range c.Pieces {
		if c.Pieces[i].Rewritten && c.Pieces[i].Last > newest {
			return false
		}
	}
	return true
}

// finish finds where the last frame ends, and its time.
func (c *Contents) finish(l *Log, at *segment) error {
	if at == nil {
		return nil
	}
	last := &c.Pieces[len(c.Pieces)-1]
	if at.Rewritten() { // nothing was appended since
		c.TimeMs = at.MaxTime
		return nil
	}
	f, err := l.frames.read(c.Index, nil, false)
	if errors.Is(err, ErrDamaged) && at.Last == c.Index { // it was read from a file, so the segment is sealed
		c.TimeMs = at.MaxTime
		return nil
	}
	if err != nil {
		return fmt.Errorf("aof: the last frame: %w", err)
	}
	c.TimeMs, last.Size = f.TimeMs, f.End()
	return nil
}

// ReadPiece reads bytes of a listed piece into p, stopping after the last frame at or before limit, the Index of
// another list. It returns ErrNotFound if the file has left the log, and io.EOF if there is nothing to read. It may
// block on the disk, and may be called from any goroutine.
//
// It verifies nothing: the copier has to check the checksums anyway.
func (l *Log) ReadPiece(name, id string, p []byte, off int64, limit uint64) (int, error) {
	job := l.budget.Begin(slow.Backup)
	defer job.End()
	if index, ok := format.ParseCheckpointName(name); ok {
		return l.checkpoints.readPiece(job, index, id, p, off)
	}
	first, ok := format.ParseSegmentName(name)
	if !ok {
		return 0, fmt.Errorf("%w: %q is not a log file", ErrNotFound, name)
	}
	s, end := l.pieceOf(first, id)
	if s == nil {
		return 0, fmt.Errorf("%w: %s@%s no longer exists", ErrNotFound, name, id)
	}
	if limit = min(limit, l.Durable()); !s.Rewritten() && end.Index > limit {
		f, err := l.frames.read(limit, nil, false)
		if err != nil {
			return 0, fmt.Errorf("aof: frame %d: %w", limit, err)
		}
		end.Pos = f.End()
	}
	if off < 0 || off >= end.Pos {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), end.Pos-off)]
	n, err := l.files.readAt(job, s, p, off)
	if now, _ := l.pieceOf(first, id); err != nil && now != nil && now != s { // it has just been compressed
		n, err = l.files.readAt(job, now, p, off)
	}
	if errors.Is(err, format.ErrGone) || errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: %s@%s no longer exists", ErrNotFound, name, id)
	}
	return n, err
}

// pieceOf returns the segment, and where it ends.
func (l *Log) pieceOf(first uint64, id string) (*segment, format.Mark) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segmentOf(first)
	if s == nil || s.First != first || format.SeedID(s.Seed) != id {
		return nil, format.Mark{}
	}
	return s, format.Mark{Index: s.Last, Pos: s.End}
}
