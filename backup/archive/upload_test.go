package archive

import (
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup/objstore"
	"ayder/test/testkit"
)

// zeroLog has one checkpoint, of zeros. Any other call panics.
type zeroLog struct {
	Log
	checkpoint aof.Piece
}

func (l *zeroLog) Contents() (*aof.Contents, error) {
	return &aof.Contents{Pieces: []aof.Piece{l.checkpoint}}, nil
}

func (l *zeroLog) Sound(*aof.Piece) bool { return true }

func (l *zeroLog) ReadPiece(_, _ string, p []byte, _ int64) (int, error) {
	clear(p)
	return len(p), nil
}

// A checkpoint replaces another while a point fails, and has some of the same bytes.
func TestAnUnusedBlobMayBeShared(t *testing.T) {
	a, err := Open(aof.OS(), objstore.Location{URL: t.TempDir()}, "")
	testkit.Must(t, err)
	log := new(zeroLog)
	w := a.NewWriter(log, Options{Now: time.Now})
	w.uploads.reset()
	w.needsPoint = true
	upload := func(id string) []file {
		log.checkpoint = aof.Piece{Name: "checkpoint", ID: id, Size: 100, Reach: 1}
		segment := aof.Piece{Name: "segment"}
		w.uploads.nextPointFiles[keyOf(&segment)] = file{Piece: segment}
		files, err := w.uploadFiles(t.Context(), &aof.Contents{Pieces: []aof.Piece{log.checkpoint, segment}}, true)
		testkit.Must(t, err)
		return files
	}
	upload("old")
	upload("new")
	testkit.Must(t, w.deleteUnused(t.Context()))
	_, err = a.read(t.Context(), &upload("new")[0].Chunks[0])
	testkit.Must(t, err)
}
