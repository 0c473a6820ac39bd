package aof

import (
	"path/filepath"
	"testing"

	"ayder/aof/internal/disk"
	"ayder/internal/congestion"
)

// Through the page cache, the zeros' sync could take the commit's error, and the commit would pass for durable.
func TestNoCommitOverlapsZerosWithoutDirectIO(t *testing.T) {
	o := Options{Dir: t.TempDir()}
	f, err := o.withDefaults().FS.Open(filepath.Join(o.Dir, "segment"), Create)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if disk.MayOverlap(f) {
		t.Fatal("the file does not use the page cache")
	}
	s := &segment{file: f}
	q := writeQueue{window: congestion.New(1, 1), zeroing: s, zeroingFrom: 1 << 20}
	q.writes = []groupWrite{{seg: s, from: BlockBytes, to: 2 * BlockBytes}}
	if _, begun := q.begin(); begun {
		t.Error("a commit has begun while zeros are being synced to the same file")
	}
}
