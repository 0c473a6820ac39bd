package aof_test

import (
	"bytes"
	"io"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/aof/internal/pacing"
	"ayder/test/testkit"
)

const watchedSegment = 1 << 20

// watchedFS calls a function before each read of a segment's file.
type watchedFS struct {
	aof.FS
	atRead func()
}

// wrap also leaves full segments only in their files.
func (w *watchedFS) wrap(o *aof.Options) {
	w.FS, o.FS = o.FS, w
	o.SegmentBytes, o.TailBytes = watchedSegment, 1
}

func (w *watchedFS) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := w.FS.Open(path, mode)
	if err != nil || mode != aof.ReadOnly || filepath.Ext(path) != ".aof" || w.atRead == nil {
		return f, err
	}
	return watchedFile{f, w.atRead}, nil
}

type watchedFile struct {
	aof.File
	atRead func()
}

func (f watchedFile) ReadAt(p []byte, off int64) (int, error) {
	f.atRead()
	return f.File.ReadAt(p, off)
}

// The kernel reads nothing ahead beside producers, so each read takes the disk's latency.
func TestAnOfferedFileIsReadInWholePieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fs watchedFS
		r := newRig(t, fs.wrap)
		time.Sleep(time.Second)
		r.fill(2, 8000)
		r.cover()
		files, _, err := r.log.Files(nil)
		testkit.Must(t, err)
		reads := 0
		fs.atRead = func() { reads++ }
		f, err := r.log.OpenFile(files[0].Name, files[0].ID)
		testkit.Must(t, err)
		defer f.Close()
		var sent []byte
		for part := make([]byte, 24<<10); int64(len(sent)) < f.Size(); {
			n, err := f.Read(part)
			if err != io.EOF {
				testkit.Must(t, err)
			}
			sent = append(sent, part[:n]...)
		}
		if reads > watchedSegment/pacing.PieceBytesMin {
			t.Errorf("%d reads for %d bytes", reads, len(sent))
		}
		stored, _ := r.fs.Get(filepath.Join(rigDir, files[0].Name))
		mustEqual(t, bytes.Equal(sent[aof.BlockBytes:], stored[aof.BlockBytes:len(sent)]), true)
	})
}

// An open file keeps its space, which the next spare may need, and scrubbing never stops resting.
func TestScrubbingLetsGoOfARemovedSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fs watchedFS
		r := newRig(t, fs.wrap)
		r.fill(2, 8000)
		r.cover()
		reads := 0
		fs.atRead = func() {
			reads++
			if reads == 1 {
				testkit.Must(t, r.log.DropBefore(r.log.Durable()))
			}
		}
		testkit.Must(t, r.log.Verify(1))
		mustEqual(t, r.log.Segments(), int64(1))
		if reads > 3 { // the header, the last byte, and the first frames
			t.Errorf("%d reads of a segment that has gone", reads)
		}
	})
}
