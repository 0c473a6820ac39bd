package archive

import (
	"context"
	"crypto/rand"
	"sync"
	"testing"
	"testing/synctest"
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

// slowStore counts the bytes that are being put at once.
type slowStore struct {
	objstore.Store

	mu        sync.Mutex
	now, most int
}

func (s *slowStore) Put(_ context.Context, _ string, data []byte, _ bool) error {
	add := func(bytes int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.now += bytes
		s.most = max(s.most, s.now)
	}
	add(len(data))
	time.Sleep(time.Second)
	add(-len(data))
	return nil
}

// A chunk has at least one frame, however large that is.
func TestLargeChunksArePutFewerAtATime(t *testing.T) {
	a, err := Open(aof.OS(), objstore.Location{URL: t.TempDir()}, "")
	testkit.Must(t, err)
	_, err = a.seal("", nil) // the encoder has channels, which must not belong to the bubble
	testkit.Must(t, err)
	synctest.Test(t, func(t *testing.T) {
		store := new(slowStore)
		w := a.On(store).NewWriter(new(zeroLog), Options{Now: time.Now})
		w.uploads.reset()
		transfer, b := w.newTransfer(t.Context(), new(aof.Piece)), make([]byte, 2*chunkBytes)
		for range 3 {
			_, _ = rand.Read(b)
			transfer.add(b, 0, false)
		}
		testkit.Must(t, transfer.wait())
		if store.most <= len(b) || store.most > transferBytesMax || len(transfer.arrived) != 3 {
			t.Errorf("%d chunks have arrived, and %d bytes were put at once", len(transfer.arrived), store.most)
		}
	})
}
