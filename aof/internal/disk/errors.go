package disk

import (
	"errors"
	"fmt"
	"syscall"
)

// Errors of files. Package aof exports the first two.
var (
	ErrDamaged    = errors.New("damaged log")
	ErrLocked     = errors.New("log directory is in use by another process")
	ErrShortWrite = errors.New("short write")
	ErrGone       = errors.New("the name no longer leads to the open file")
	ErrNoInodes   = errors.New("the file system has no inodes left") // comes with an error for which NoSpace is true
)

// Damage describes what is unreadable and where. It wraps ErrDamaged.
type Damage struct {
	File   string // path
	Pos    int64  // bytes from the start of the file
	Index  uint64 // first index that is unreadable, 0 if not known
	Lost   uint64 // highest acknowledged index known to lie at or after it, 0 if not known
	Reason string
}

// Error names file, position and index, and where to read on.
func (d *Damage) Error() string {
	return fmt.Sprintf("%v: %s (run `ayder check` for a full report)", ErrDamaged, d.Describe())
}

// Describe is Error for a list of findings.
func (d *Damage) Describe() string {
	s := fmt.Sprintf("%s at byte %d", d.File, d.Pos)
	if d.Index != 0 {
		s += fmt.Sprintf(", index %d", d.Index)
	}
	s += ": " + d.Reason
	if d.Lost != 0 {
		s += fmt.Sprintf("; indexes up to %d were acknowledged", d.Lost)
	}
	return s
}

// Unwrap makes errors.Is(err, ErrDamaged) true.
func (d *Damage) Unwrap() error { return ErrDamaged }

// NoSpace reports whether an error means that the disk, or our share of it, is full.
func NoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// Failed reports whether an error comes from the device or the file system itself, after which nothing on it can be
// trusted. Other errors (out of descriptors or memory, say) may be temporary.
func Failed(err error) bool {
	for _, e := range [...]error{
		syscall.EIO, syscall.EROFS, syscall.ENXIO, syscall.ENODEV, syscall.ESTALE, ErrShortWrite,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}
