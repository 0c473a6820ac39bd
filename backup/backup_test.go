package backup

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

func TestFilesStayWhileABackupIsRead(t *testing.T) {
	r := &copyJob{fs: aof.OS(), dir: t.TempDir(), list: &List{}, result: &Result{}}
	if err := os.WriteFile(filepath.Join(r.dir, "00000000000000000001.aof@1"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	release := pin(aof.OS(), r.dir)
	if err := r.removeUnlisted(); err != nil || r.result.Removed != 0 {
		t.Error("during a restore:", r.result.Removed, err)
	}
	release()
	if err := r.removeUnlisted(); err != nil || r.result.Removed != 1 {
		t.Error("after it:", r.result.Removed, err)
	}
}

func TestRewrittenSegmentsHideNoTime(t *testing.T) {
	dir := t.TempDir()
	whole := File{Piece: aof.Piece{Name: "00000000000000000001.aof", ID: "1", First: 1}}
	b, err := os.ReadFile(filepath.Join("../aof/testdata/v1", whole.Name))
	if err == nil {
		err = os.WriteFile(whole.path(dir), b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	i, err := repair.ScanPiece(aof.OS(), whole.path(dir), int64(len(b)), func(f *record.Frame, _ int64) bool {
		whole.TimeMs, whole.LastMs = cmp.Or(whole.TimeMs, f.TimeMs), f.TimeMs
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	whole.Size, whole.Last = i.End, i.Last
	l := &List{Points: []Point{{Index: 2000, TimeMs: whole.LastMs + 9}}, Files: []File{
		whole,
		{Piece: aof.Piece{First: i.Last + 1, Last: 999}, TimeMs: whole.LastMs + 1},
		{Piece: aof.Piece{First: 1, Last: 999, Rewritten: true}, TimeMs: whole.TimeMs},
		{Piece: aof.Piece{First: 1000, Last: 1999, Rewritten: true}},
	}}
	if index, err := l.indexAt(aof.OS(), dir, whole.LastMs); index != i.Last || err != nil {
		t.Errorf("index %d, want %d: %v", index, i.Last, err)
	}
}

func TestFramesThatFitAPoint(t *testing.T) {
	p := &Point{Index: 5, TimeMs: 50}
	for h, want := range map[record.Header]bool{
		{Index: 4, TimeMs: 40}: true, {Index: 5, TimeMs: 50}: true, {Index: 6, TimeMs: 60}: true,
		{Index: 4, TimeMs: 51}: false, {Index: 5, TimeMs: 49}: false,
	} {
		if p.consistentWith(&record.Frame{Header: h}) != want {
			t.Errorf("%+v: want %v", h, want)
		}
	}
}
