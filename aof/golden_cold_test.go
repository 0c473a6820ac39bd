package aof_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"ayder/aof"
	"ayder/aof/internal/cold"
	"ayder/aof/internal/format"
	"ayder/test/testkit"
)

// original returns a segment as it was before any compression.
func original(t *testing.T, fsys aof.FS, path string) []byte {
	t.Helper()
	in, err := fsys.Open(path, aof.ReadOnly)
	testkit.Must(t, err)
	defer in.Close()
	h, err := format.ReadSegmentHeader(in, path)
	testkit.Must(t, err)
	s, from := format.NewSegment(h, path, 0), io.ReaderAt(in)
	if s.Cold() {
		from = cold.NewPlain(in, s.Size)
	}
	b, err := io.ReadAll(io.NewSectionReader(from, aof.BlockBytes, s.Size-aof.BlockBytes))
	testkit.Must(t, err)
	return append(s.Block(), b...)
}

// testdata/v4 is v3 with its old segments compressed, so decompressing it must give v3 again.
func TestGoldenDecompresses(t *testing.T) {
	originals, _ := filepath.Glob("testdata/v3/*.aof")
	compressed := 0
	for _, path := range originals {
		want, _ := os.ReadFile(path)
		path = filepath.Join("testdata/v4", filepath.Base(path))
		if !bytes.Equal(original(t, aof.OS(), path), want) {
			t.Error(path, "differs")
		}
		if stored, _ := os.ReadFile(path); !bytes.Equal(stored, want) {
			compressed++
		}
	}
	if compressed == 0 {
		t.Error("no segment is compressed")
	}
}
