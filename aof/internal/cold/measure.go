package cold

import (
	"errors"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// Measure returns the bytes that some frames would take in a cold file, without its directory and its tables. frames
// calls add for each.
func Measure(frames func(add func(*record.Frame))) (int64, error) {
	w, err := NewWriter(discardFS{}, "", 0, func() error { return nil })
	if err != nil {
		return 0, err
	}
	frames(func(f *record.Frame) {
		if err == nil {
			err = w.Add(f, int64(w.end))
		}
	})
	if err == nil && len(w.sorter.mem) > 0 {
		w.writeStripe()
	}
	return int64(w.pos) - disk.BlockBytes, errors.Join(err, w.err, w.Close())
}

// discardFS has files that take all writes, and keep nothing.
type discardFS struct{ disk.FS }

func (discardFS) Open(string, disk.Mode) (disk.File, error) { return discardFile{}, nil }

type discardFile struct{ disk.File }

func (discardFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

func (discardFile) Close() error { return nil }
