package archive_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/archive/archivetest"
	"ayder/backup/objstore"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// observed is a store that notes what is fetched, and may refuse it.
type observed struct {
	objstore.Store
	mu     sync.Mutex
	gets   map[string]int
	refuse func(name string) error // called under the lock; may be nil
}

func (o *observed) Get(ctx context.Context, name string) ([]byte, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.refuse != nil {
		if err := o.refuse(name); err != nil {
			return nil, err
		}
	}
	o.gets[name]++
	return o.Store.Get(ctx, name)
}

func (o *observed) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	return archivetest.RangeOf(ctx, o.Get, name, off, n)
}

// blobs is how many were fetched.
func (o *observed) blobs() (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for name := range o.gets {
		if strings.HasPrefix(name, "blobs/") {
			n++
		}
	}
	return n
}

// observe is the archive on a copy of the rig's bucket.
func (r *rig) observe() (*archive.Archive, *store, *observed) {
	s := newStore(r.store.objects)
	o := &observed{Store: s, gets: map[string]int{}}
	return r.archive(s).On(o), s, o
}

func (s *store) namesIn(folder string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.objects)), func(name string) bool {
		return !strings.HasPrefix(name, folder+"/")
	})
}

// tick writes a message at a time of its own, and backs it up.
func (r *rig) tick(size int) {
	r.pass(time.Second)
	r.write(size)
	r.round()
}

// rewrite has the open segment rewritten, and a point made of that.
func (r *rig) rewrite() {
	r.c.MustProduce(r, "junk", 0, []byte("junk"))
	r.round()
	r.c.MustDo(r, "DELETE", "/broker/topics/junk", "")
	r.round() // or its frame is rewritten before the backup has it
	r.c.MustDo(r, "POST", "/admin/erase", "")
	r.pass(keep / 8)
	r.round()
}

// withThreePoints is a backup whose points share some objects.
func withThreePoints(t *testing.T) *rig {
	plain := servertest.Options{Args: []string{"--compress-after=off"}} // so that a message can be found in its file
	r := rigOn(t, servertest.New(t, plain), newStore(nil))
	for i := range 3 {
		r.tick(100)
		r.tick(140_000)
		r.tick(100)
		if i < 2 {
			r.rewrite()
		}
	}
	return r
}

func (r *rig) check(a *archive.Archive) (*archive.Report, string) {
	r.Helper()
	report, err := a.Check(r.Context(), func(int, int, int64) {})
	testkit.Must(r, err)
	var text strings.Builder
	testkit.Must(r, report.Print(&text))
	return report, text.String()
}

func noProgress(done, total int64) {}

func TestCheck(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := withThreePoints(t)
	a, _, o := r.observe()
	sound, text := r.check(a)
	if !sound.OK() || sound.Points != 3 || sound.Restorable[len(sound.Restorable)-1].Last != r.index() {
		t.Fatal(text)
	}
	again := 0 // only the chunk with the earliest state, for its time
	for name, n := range o.gets {
		again += n - 1
		if n > 1 && again > 1 {
			t.Errorf("%s was fetched %d times", name, n)
		}
	}

	// Whatever is lost, the check names it and agrees with a restore about the newest state.
	for _, name := range slices.Sorted(maps.Keys(o.gets)) {
		a, s, _ := r.observe()
		delete(s.objects, name)
		report, text := r.check(a)
		newest := len(report.Restorable) > 0 && !strings.Contains(text, "including the newest")
		if last := r.store.namesIn("steps"); name == last[len(last)-1] {
			continue // nothing shows that there was such a step
		}
		if !strings.Contains(text, name+" is missing") || len(report.Lost) == 0 || newest != r.readsWhole(a) {
			t.Errorf("without %s:\n%s", name, text)
		}
		for _, p := range report.Restorable {
			for _, ms := range []uint64{p.FromMs, p.ToMs} {
				if _, err := a.Source(t.Context(), backup.Target{Time: new(time.UnixMilli(int64(ms)))}); err != nil {
					t.Errorf("without %s: %v\n%s", name, err, text)
				}
			}
		}
	}

	blob := r.store.namesIn("blobs")[0]
	a, s, _ := r.observe()
	s.objects[blob] = s.objects[blob][:20]
	if _, text := r.check(a); !strings.Contains(text, "damage: "+blob) {
		t.Error(text)
	}
	for _, refusal := range []error{objstore.ErrArchived, errFault} {
		a, _, o := r.observe()
		o.refuse = func(name string) error { return map[string]error{blob: refusal}[name] }
		report, err := a.Check(t.Context(), func(int, int, int64) {})
		if archived := refusal == objstore.ErrArchived; archived != (err == nil) || (archived && report.OK()) {
			t.Errorf("%v: %+v, %v", refusal, report, err)
		}
	}

	// The oldest point expires while the check runs.
	a, s, o = r.observe()
	o.refuse = func(name string) error {
		if first := r.store.namesIn("steps")[0]; name == first {
			return errors.Join(s.Delete(t.Context(), r.store.namesIn("points")[0]), s.Delete(t.Context(), first))
		}
		return nil
	}
	if report, text := r.check(a); !report.OK() || report.Points != 2 {
		t.Error(text)
	}
	if _, err := r.archive(newStore(nil)).Check(t.Context(), nil); !errors.Is(err, archive.ErrEmpty) {
		t.Errorf("an empty store: %v", err)
	}
}

// readsWhole reports whether every byte of the newest state can be read.
func (r *rig) readsWhole(a *archive.Archive) bool {
	src, err := a.Source(r.Context(), backup.Target{})
	if err != nil {
		return false
	}
	c, _ := src.Contents(r.Context())
	b := make([]byte, 1<<18)
	for _, p := range c.Pieces {
		for off, n := int64(0), 0; off < p.Size; off += int64(n) {
			if n, err = src.Read(r.Context(), &p, b, off); err != nil {
				return false
			}
		}
	}
	return true
}

func TestCheckTellsAWrongKeyFromDamage(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.keyFile = r.fileWith(strings.Repeat("a", 32))
	r.restart()
	r.tick(100)
	for want, file := range map[string]string{"is encrypted": "", "wrong key": r.fileWith(strings.Repeat("b", 32))} {
		r.keyFile = file
		_, err := r.archive(r.store).Check(t.Context(), nil)
		mustSay(t, err, want)
	}
}

// Every object is intact, but the point lacks the oldest segment.
func TestCheckReplaysTheNewestState(t *testing.T) {
	t.Parallel()
	r := withThreePoints(t)
	a, s, _ := r.observe()
	testkit.Must(t, a.ForgetOldestSegment(t.Context(), s))
	if _, text := r.check(a); !strings.Contains(text, "lost: topic t partition 0 offsets 0 to 2") {
		t.Error(text)
	}
}

// dataDir is a copy of the directory of the rig's server, which it stops.
func (r *rig) dataDir() string {
	testkit.Must(r, r.server.Stop())
	dir := r.TempDir()
	for _, path := range r.server.Disk().Paths() {
		b, _ := r.server.Disk().Get(path)
		testkit.Must(r, os.WriteFile(filepath.Join(dir, filepath.Base(path)), b, 0o644))
	}
	return dir
}

func (r *rig) repair(a *archive.Archive, dir string) (sound bool, text string) {
	r.Helper()
	h, err := a.Snapshots(r.Context())
	testkit.Must(r, err)
	var out strings.Builder
	sound, err = backup.Repair{Snapshots: h, Apply: true}.Run(dir, &out)
	testkit.Must(r, err)
	if _, err := os.Stat(filepath.Join(dir, "repair.fetched")); err == nil {
		r.Error("the copies are still there")
	}
	return sound, out.String()
}

func TestEveryPointHelps(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := withThreePoints(t)
	dir := r.dataDir()
	segments, _ := filepath.Glob(filepath.Join(dir, "*.aof"))
	a, _, o := r.observe()
	if sound, text := r.repair(a, dir); !sound || o.blobs() > 0 {
		t.Errorf("a sound log has fetched %d blobs:\n%s", o.blobs(), text)
	}

	// The rewritten segment is damaged both in the log and in the backup, which also has it from before.
	b, err := os.ReadFile(segments[0])
	testkit.Must(t, err)
	b[bytes.Index(b, r.written[1].value)] ^= 1
	testkit.Must(t, os.WriteFile(segments[0], b, 0o644))
	a, s, o := r.observe()
	testkit.Must(t, a.LoseOldestSegment(t.Context(), s))
	clear(o.gets)
	if sound, text := r.repair(a, dir); !sound || o.blobs() >= len(s.namesIn("blobs")) {
		t.Errorf("with %d blobs:\n%s", o.blobs(), text)
	}
	_, err = a.Restore(t.Context(), aof.OS(), t.TempDir(), backup.Target{}, noProgress)
	mustSay(t, err, "ayder restore saves what is readable")
	got, err := a.Restore(t.Context(), aof.OS(), t.TempDir(), backup.Target{Salvage: true}, noProgress)
	if err != nil || len(got.Damage) == 0 || len(got.Lost) > 0 || got.Messages != uint64(len(r.written)) {
		t.Errorf("%+v, %v", got, err)
	}

	segments, _ = filepath.Glob(filepath.Join(dir, "*.aof"))
	testkit.Must(t, os.Remove(segments[0]))
	if sound, text := r.repair(a, dir); !sound {
		t.Errorf("without its oldest segment:\n%s", text)
	}
}

func TestARestoreResumesBesideOtherFiles(t *testing.T) {
	t.Parallel()
	r := withThreePoints(t)
	dir, others := t.TempDir(), []string{".gitkeep", "tokens", "notes@home", "1.aof"}
	for _, name := range others {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600))
	}
	for range 3 {
		r.tick(140_000)
	}
	a, s, o := r.observe()
	blobs := s.namesIn("blobs")
	o.refuse = func(name string) error { return map[string]error{blobs[len(blobs)-1]: errFault}[name] }
	if _, err := a.Restore(t.Context(), aof.OS(), dir, backup.Target{}, noProgress); !errors.Is(err, errFault) {
		t.Fatal(err)
	}

	// A power cut has taken a block of the second segment, and the log has grown.
	segments, _ := filepath.Glob(filepath.Join(dir, "0*.aof"))
	f, err := os.OpenFile(segments[1], os.O_WRONLY, 0)
	testkit.Must(t, err)
	_, err = f.WriteAt(make([]byte, 4096), 8192)
	testkit.Must(t, errors.Join(err, f.Close()))
	r.tick(100)
	a, _, o = r.observe()
	got, err := a.Restore(t.Context(), aof.OS(), dir, backup.Target{}, noProgress)
	testkit.Must(t, err)
	// It needs that segment, the checkpoint, the blob that failed, and the one before it to compare.
	if o.blobs() > 4 || got.Messages != uint64(len(r.written)) {
		t.Errorf("%+v after fetching %v", got, o.gets)
	}
	var out strings.Builder
	if sound, err := (backup.Repair{}).Run(dir, &out); !sound || err != nil {
		t.Errorf("%v\n%s", err, &out)
	}
	for _, name := range others {
		if b, err := os.ReadFile(filepath.Join(dir, name)); string(b) != name {
			t.Error(name, err)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*0*@*")); len(left) > 0 {
		t.Error(left)
	}
	_, err = a.Restore(t.Context(), aof.OS(), dir, backup.Target{}, noProgress)
	mustSay(t, err, "holds a log")
}

// A disk was rolled back, and has gone another way since. The backup may only fill in what came before.
func TestARepairUsesOnlyTheCommonHistory(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := withThreePoints(t)
	clone := r.clone()
	r.tick(100)
	clone.write(101)
	dir := clone.dataDir()
	segments, _ := filepath.Glob(filepath.Join(dir, "*.aof"))
	testkit.Must(t, os.Remove(segments[1]))
	if sound, text := r.repair(r.archive(r.store), dir); !sound || !strings.Contains(text, "rolled back") {
		t.Error(text)
	}
}
