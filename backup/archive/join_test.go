package archive_test

import (
	"context"
	"crypto/rand"
	"maps"
	"strings"
	"syscall"
	"testing"

	"ayder/backup"
	"ayder/backup/archive"
	"ayder/test/testkit"
)

const smallBlobBytes = 300_000

// withSmallBlobs has backed up a sealed segment in blobs that can be joined. Its next round makes a point.
func withSmallBlobs(t *testing.T) *rig {
	r := newRig(t)
	for len(r.written) == 0 || len(r.segmentIDs()) < 2 {
		value := make([]byte, smallBlobBytes)
		rand.Read(value) // or a join would take hardly any room
		r.written = append(r.written, message{r.c.MustProduce(r, "t", 0, value).BatchID, value})
		r.round()
	}
	r.c.MustProduce(r, "junk", 0, []byte("junk"))
	r.c.MustDo(r, "DELETE", "/broker/topics/junk", "")
	r.round()
	r.c.MustDo(r, "POST", "/admin/erase", "")
	r.pass(keep / 8)
	return r
}

// The store fails after each upload, and the server is killed.
func TestEveryStateRestoresWhileBlobsAreJoined(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := withSmallBlobs(t)
	index, earlier := r.index(), r.written[2].index
	points := len(r.store.namesIn("points"))
	uploads, allowed := map[string]int{}, false
	var kill context.CancelFunc
	r.store.refuse = func(name string, _ []byte) error {
		if strings.HasPrefix(name, "blobs/00000000000000000000") { // A start tests the store.
			return nil
		} else if !allowed {
			kill()
			return errFault
		}
		allowed = false
		uploads[name]++
		return nil
	}
	for len(r.store.namesIn("points")) == points {
		allowed = true
		r.restart()
		ctx, cancel := context.WithCancel(t.Context())
		kill = cancel
		r.w.Round(ctx)
		if report, text := r.check(r.archive(r.store)); !report.OK() || report.Restorable[0].Last != index {
			t.Fatalf("after %v: %s", uploads, text)
		}
		if len(uploads) > 10 || allowed {
			t.Fatalf("no point after %v:\n%s", uploads, &r.said)
		}
	}
	for name, times := range uploads {
		if times > 1 {
			t.Errorf("%s is uploaded %d times", name, times)
		}
	}
	if chunks := r.w.Chunks(); chunks > 6 {
		t.Errorf("%d messages are in %d chunks", len(r.written), chunks)
	}
	r.store.refuse = nil
	r.restored(r.store, backup.Target{Index: &earlier})
	for range 2 {
		r.pass(keep * 2 / 3)
		r.round()
	}
	if names := r.store.namesIn("blobs"); len(names) > 6 {
		t.Errorf("the small blobs do not expire: %v", names)
	}
	r.mustRestore(r.store, index)
}

func TestJoiningBringsNoDamageIntoTheBackup(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := withSmallBlobs(t)
	r.zeroBlock = new(archive.ChunkBytes / 2)
	r.round()
	r.zeroBlock = nil
	r.mustRestore(r.store, r.index())
}

func (s *store) usedBytes() (size int) {
	for _, object := range s.objects {
		size += len(object)
	}
	return size
}

// The store becomes full in the middle of the join, or with its last blob.
func TestAJoinThatDoesNotFitIsUndone(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := withSmallBlobs(t)
	before, points := maps.Clone(r.store.objects), len(r.store.namesIn("points"))
	withJoin := 0
	r.store.refuse = func(name string, _ []byte) error {
		if strings.HasPrefix(name, "steps/") {
			withJoin = r.store.usedBytes()
		}
		return nil
	}
	r.round()
	joined := r.w.Chunks()
	for _, capacity := range []int{withJoin - 1000, withJoin + 100} {
		r.store = newStore(before)
		r.store.refuse = func(_ string, data []byte) error {
			if r.store.usedBytes()+len(data) > capacity {
				return syscall.ENOSPC
			}
			return nil
		}
		r.restart()
		r.round()
		if len(r.store.namesIn("points")) == points || r.w.Chunks() <= joined {
			t.Fatalf("want a point without the join; it has %d chunks:\n%s", r.w.Chunks(), &r.said)
		}
		r.mustRestore(r.store, r.index())
	}
	r.write(100)
	r.round()

	r.store.refuse = nil
	r.c.MustProduce(r, "junk", 0, []byte("junk"))
	r.erase("junk")
	r.pass(keep / 8)
	r.round()
	if r.w.Chunks() > joined+2 {
		t.Errorf("with room again, the next point has %d chunks", r.w.Chunks())
	}
	r.mustRestore(r.store, r.index())
}
