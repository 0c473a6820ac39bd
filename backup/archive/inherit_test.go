package archive_test

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/archive/archivetest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// writeNoise writes a message that does not compress.
func (r *rig) writeNoise(size int) {
	value := make([]byte, size)
	rand.Read(value)
	r.written = append(r.written, message{r.c.MustProduce(r, "t", 0, value).BatchID, value})
}

// deploy replaces the server by one that has taken its backup over.
func (r *rig) deploy() *rig {
	dir := r.TempDir()
	_, err := r.archive(r.store).TakeOver(r.Context(), successor(dir))
	testkit.Must(r, err)
	origin, err := os.ReadFile(filepath.Join(dir, backup.OriginName))
	testkit.Must(r, err)
	s := servertest.New(r, servertest.Options{})
	s.LoadDir(os.DirFS(dir))
	s.SetClock(r.server.Now())
	next := rigOn(r.T, s, r.store)
	next.origin, next.written = string(origin), r.written
	next.restart()
	return next
}

func TestADeploymentUploadsOnlyWhatHasChanged(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const size = 50_000
	r := newRig(t)
	r.write(100)
	for range 2 {
		puts := make([]string, 1000)
		for i := range puts {
			key := rand.Text() + rand.Text() + rand.Text() + rand.Text() + rand.Text()
			puts[i] = `{"put":{"namespace":"n","key":"` + key + `","value":"1"}}`
		}
		r.c.MustDo(t, "POST", "/broker/atomic", `{"ops":[`+strings.Join(puts, ",")+"]}")
	}
	r.rewrite() // the point has a checkpoint with those keys
	for range 8 {
		r.writeNoise(size)
	}
	r.round()
	for i := range 2 {
		testkit.Must(t, r.server.Kill())
		r = r.deploy()
		r.writeNoise(size)
		r.round()
		// The first splits chunks. The second sends the headers, the first frame, and the new message.
		if sent := r.w.Stats.Bytes.Load(); i > 0 && sent > 3*size {
			t.Errorf("deployment %d uploads %d bytes", i, sent)
		}
	}
	if report, text := r.check(r.archive(r.store)); !report.OK() {
		t.Error(text)
	}
	r.mustRestore(r.store, r.index())
}

// The original of a plain restore may go on, so the segment that both append to must get another id.
func TestARestoreSharesOnlyWholeSegments(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	for len(r.segmentIDs()) < 2 {
		r.writeNoise(60_000)
	}
	r.round()
	before := r.segmentIDs()
	for i := range 2 {
		r, _ = r.restored(r.store, backup.Target{})
		r.write(100)
		r.round()
		if sent := r.w.Stats.Bytes.Load(); i > 0 && sent > archive.ChunkBytes/4 {
			t.Errorf("%d bytes are uploaded", sent)
		}
	}
	if after := r.segmentIDs(); after[0] != before[0] || after[1] == before[1] {
		t.Errorf("ids %v after %v", after, before)
	}

	// A repair takes only files of its own log.
	dir := r.dataDir()
	segments, _ := filepath.Glob(filepath.Join(dir, "*.aof"))
	testkit.Must(t, os.Remove(segments[0]))
	if sound, text := r.repair(r.archive(r.store), dir); !sound {
		t.Error(text)
	}
}

func (r *rig) segmentIDs() (ids []string) {
	c, err := archivetest.Log{Client: r.c}.Contents()
	testkit.Must(r, err)
	for _, p := range c.Pieces {
		if !p.IsCheckpoint() {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// Both have a segment of the same id. The successor's point is lost, so only the frames tell whose the last step is.
func TestADisplacedServerDoesNotAdoptItsSuccessorsSteps(t *testing.T) {
	t.Parallel()
	old := newRig(t)
	old.write(100)
	old.round()
	next := old.deploy()
	for range 2 {
		next.writeNoise(100)
		next.round()
	}
	old.writeNoise(20_000)
	steps := old.store.namesIn("steps")
	old.store.each("", func(name string) {
		if name != steps[len(steps)-1] && !strings.HasPrefix(name, "blobs/") {
			delete(old.store.objects, name)
		}
	})
	old.restart()
	old.refused("give --backup-to an empty destination")
	next.restart()
	next.round()
	next.mustRestore(next.store, next.index())
}

// A later point has joined the frames of small steps into a blob, which a restore from before that point does not read.
func TestARestoreToAnEarlierPointInheritsNoDamage(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newRig(t)
	for len(r.segmentIDs()) < 2 {
		r.writeNoise(60_000)
		r.round()
	}
	earlier := r.index()
	r.rewrite()
	joined := slices.MaxFunc(r.store.namesIn("blobs"), func(a, b string) int {
		return len(r.store.objects[a]) - len(r.store.objects[b])
	})
	r.store.objects[joined] = r.store.objects[joined][:100]
	next, _ := r.restored(r.store, backup.Target{Index: &earlier})
	next.round()
	next.mustRestore(next.store, earlier)
}

// The copy has no list yet that would name its log, and its segment has the id of the successor's.
func TestAnUnfinishedCopyGoesOnAfterADeployment(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(100)
	r.round()
	r.write(200) // the successor lacks this frame
	dir := t.TempDir()
	_, err := backup.Run(t.Context(), logSource{archivetest.Log{Client: r.c}}, aof.OS(), dir, backup.Options{})
	testkit.Must(t, err)
	testkit.Must(t, os.Remove(filepath.Join(dir, "backup.json")))
	r = r.deploy()
	r.write(300)
	_, err = backup.Run(t.Context(), logSource{archivetest.Log{Client: r.c}}, aof.OS(), dir, backup.Options{})
	testkit.Must(t, err)
	got, err := backup.Restore(aof.OS(), dir, t.TempDir(), backup.Target{})
	if err != nil || !got.OK() || got.Index != r.index() {
		t.Errorf("%+v, %v", got, err)
	}
}

// logSource is a log as a backup.Source.
type logSource struct{ log archivetest.Log }

func (s logSource) Contents(context.Context) (*aof.Contents, error) { return s.log.Contents() }

func (s logSource) Read(_ context.Context, p *aof.Piece, b []byte, off int64) (int, error) {
	return s.log.ReadPiece(p.Name, p.ID, b, off)
}
