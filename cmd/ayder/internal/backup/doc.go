// Package backup copies a log into a directory, more of it each time, and makes a log of such a directory again, as it
// was at one index or time.
//
// A backup is a directory of pieces (aof.Piece): checkpoints and segments, each under the name and the id that it has
// in the log, and a list of them, backup.json, with their checksums. The list is replaced last and as a whole; what it
// does not name is not part of the backup, but the beginning of the next one. A piece never changes, but for one: the
// copy of the segment that the log is appended to grows at its end, so that what an older list says of it stays true.
//
// Every run adds a point: the index up to which the log was copied, and which pieces belong to it. Pieces of older
// points stay, because the log itself gives up what is dead: a segment that was rewritten or dropped since is still
// here as it was. See points.go for what can be restored.
package backup

import "errors"

// What can go wrong besides what the file system says.
var (
	ErrGone     = errors.New("the file is no longer part of the log") // from a Source: ask for the list again
	ErrForeign  = errors.New("backup of a different log")
	ErrNoBackup = errors.New("not a backup")

	errDamaged = errors.New("damaged backup")
	errNoPoint = errors.New("no such point in the backup")
	errNoRoom  = errors.New("no space left; the next run resumes from what was already copied")
)
