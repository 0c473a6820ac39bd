package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
)

// A copy may be longer than the piece that the source lists without being of another history.
func TestACopyThatIsLongerThanItsPiece(t *testing.T) {
	data, dir := t.TempDir(), t.TempDir()
	if err := os.CopyFS(data, os.DirFS("../aof/testdata/v1")); err != nil {
		t.Fatal(err)
	}
	log, err := aof.OpenOffline(aof.Options{Dir: data}, func(record.Frame) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	r := &copyJob{fs: aof.OS(), ctx: t.Context(), src: &Offline{log: log}, dir: dir}
	listed, err := log.Contents(func() uint64 { return 28 })
	if err != nil {
		t.Fatal(err)
	}
	p := listed.Pieces[len(listed.Pieces)-1] // its file goes on to index 30
	if err := os.Link(filepath.Join(data, p.Name), r.pathOf(&p)); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		last, index uint64
		incomplete  bool
		want        error
	}{
		"a node that has yet to learn what is committed": {28, 28, false, nil},
		"a segment whose end is damaged":                 {28, 40, true, nil},
		"a segment that was sealed earlier":              {28, 40, false, errDiverged},
		"the same indexes in fewer bytes":                {30, 30, false, errDiverged},
	} {
		p.Last = c.last
		err := r.checkDivergence(&aof.Contents{Index: c.index, Incomplete: c.incomplete, Pieces: []aof.Piece{p}})
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
