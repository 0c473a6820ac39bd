package aof_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/test/testkit"
)

// testdata/v4 is v3 with its old segments compressed, so decompressing it must give v3 again.
func TestGoldenDecompresses(t *testing.T) {
	dir := t.TempDir()
	testkit.Must(t, os.CopyFS(dir, os.DirFS("testdata/v4")))
	if n, err := repair.Decompress(aof.OS(), dir); n == 0 || err != nil {
		t.Fatal(n, err)
	}
	originals, _ := filepath.Glob("testdata/v3/0*")
	for _, path := range originals {
		want, _ := os.ReadFile(path)
		if got, err := os.ReadFile(filepath.Join(dir, filepath.Base(path))); !bytes.Equal(got, want) {
			t.Error(path, "differs:", err)
		}
	}
}
