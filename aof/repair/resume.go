package repair

import (
	"errors"
	"strings"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// Adopt takes over a segment that an interrupted Copier has left, if it holds exactly the indexes from first to last,
// and makes it durable. The new log then has that copier's id, so call it before Segment.
func (c *Copier) Adopt(first, last uint64) (whole, cold bool, err error) {
	path := format.SegmentPath(c.dir, first)
	s, err := openSource(c.fs, path, first, 0)
	if s == nil || err != nil || s.noHeader || (c.adopted && s.Log != c.id) {
		return false, false, err
	}
	if err := s.scan(c.fs); err != nil {
		return false, false, err
	}
	if s.faulty || s.residue || len(s.spans) != 1 || s.spans[0].first != first || s.spans[0].last != last {
		return false, false, nil
	}
	f, err := c.fs.Open(path, aof.ReadOnly)
	if err != nil {
		return false, false, err
	}
	c.id, c.adopted = s.Log, true
	return true, s.Cold(), errors.Join(f.Sync(), f.Close())
}

// IsJournal reports whether a file belongs to a Rebuild that has not finished.
func IsJournal(name string) bool {
	staged, is := strings.CutSuffix(name, stagedSuffix)
	return (is && aof.Owns(staged)) || name == format.JournalName || name == format.JournalName+disk.TmpSuffix
}
