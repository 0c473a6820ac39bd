package format

import "errors"

// Errors about the contents of a directory. Package aof exports the first three.
var (
	ErrVersion   = errors.New("log written by a newer version")
	ErrForeign   = errors.New("file belongs to another log")
	ErrRepairing = errors.New("a repair was interrupted: run the same `ayder repair` again")
	ErrGone      = errors.New("segment was truncated while being read")
	ErrSidecar   = errors.New("bad sidecar")
)
