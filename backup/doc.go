// Package backup copies a log into a directory incrementally, and restores a log from such a directory as of a given
// index or time.
//
// A backup is a directory of pieces (aof.Piece), which are checkpoints and segments stored under their name and id in
// the log, plus backup.json, which lists them with their checksums. The list is replaced last, atomically; a file that
// it does not name is not part of the backup, but the start of the next one. Pieces are immutable, except that the copy
// of the active segment grows at its end, which keeps older lists valid.
//
// Every run adds a point: the index up to which the log was copied, and the pieces that belong to it. The pieces of
// older points are kept, so the backup still has segments that the log has since rewritten or dropped. See points.go
// for what can be restored.
package backup

import "errors"

// What can go wrong besides what the file system says.
var (
	ErrGone     = errors.New("the file is no longer part of the log") // from a Source: ask for the list again
	ErrForeign  = errors.New("backup of a different log")
	ErrNoBackup = errors.New("not a backup")

	errDamaged = errors.New("damaged backup")
	errNoPoint = errors.New("no such point in the backup")
	errNoSpace = errors.New("no space left; the next run resumes from what was already copied")
)
