package archive_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/backup/archive/archivetest"
	"ayder/backup/objstore"
	"ayder/internal/clock"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const keep = 8 * time.Hour

var errFault = errors.New("a planted fault")

// store is a bucket in memory.
type store struct {
	objstore.Store // nil: what a backup never calls

	mu            sync.Mutex
	objects       map[string][]byte
	calls         map[string]int
	unconditional bool
	archived      map[string]bool
	thawed        bool // archived objects can be read
	unlisted      map[string]bool
	badBlocks     map[string]bool                      // objects that give an I/O error
	refuse        func(name string, data []byte) error // a put; called under the lock
	fault         func() (refused, lost bool)          // called under the lock, like changed
	changed       func()
}

func newStore(objects map[string][]byte) *store {
	s := &store{objects: map[string][]byte{}, calls: map[string]int{}, archived: map[string]bool{}}
	maps.Copy(s.objects, objects)
	return s
}

func (s *store) call(kind string, do func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[kind]++
	refused, lost := false, false
	if s.fault != nil {
		refused, lost = s.fault()
	}
	if refused {
		return errFault
	}
	err := do()
	if err == nil && s.changed != nil && (kind == "put" || kind == "delete") {
		s.changed()
	}
	if lost {
		return errFault
	}
	return err
}

func (s *store) Put(_ context.Context, name string, data []byte, once bool) error {
	return s.call("put", func() error {
		if s.refuse != nil {
			if err := s.refuse(name, data); err != nil {
				return err
			}
		}
		if s.objects[name] != nil && once && !s.unconditional {
			return objstore.ErrExists
		}
		s.objects[name] = slices.Clone(data)
		return nil
	})
}

func (s *store) Get(_ context.Context, name string) (data []byte, err error) {
	err = s.call("get", func() error {
		if data = slices.Clone(s.objects[name]); data == nil {
			return objstore.ErrNotFound
		}
		if s.archived[name] && !s.thawed {
			return objstore.ErrArchived
		}
		if s.badBlocks[name] {
			return syscall.EIO
		}
		return nil
	})
	return data, err
}

func (s *store) GetRange(ctx context.Context, name string, off, n int64) ([]byte, int64, error) {
	return archivetest.RangeOf(ctx, s.Get, name, off, n)
}

func (s *store) List(_ context.Context, folder, after string, visit func(objstore.Entry) error) error {
	var all []string
	err := s.call("list", func() error { all = slices.Collect(maps.Keys(s.objects)); return nil })
	for i := 0; i < len(all) && err == nil; i++ {
		if name, ok := strings.CutPrefix(all[i], folder+"/"); ok && name > after && !s.unlisted[all[i]] {
			err = visit(objstore.Entry{Name: name, Archived: s.archived[all[i]]})
		}
	}
	return err
}

func (s *store) Delete(_ context.Context, name string) error {
	return s.call("delete", func() error { delete(s.objects, name); return nil })
}

// rig is a server, and a writer whose rounds the test runs.
type rig struct {
	*testing.T
	c         *testkit.Client
	server    *servertest.Server
	store     *store
	keyFile   string
	origin    string
	replica   bool
	reread    time.Duration
	reading   func(p []byte) error // sees what the writer has read of the log; may be nil
	zeroBlock *int                 // where the writer reads a block of zeros; may be nil
	w         *archive.Writer
	said      bytes.Buffer
	written   []message // to the topic t
}

type message struct {
	index uint64
	value []byte
}

func newRig(t *testing.T) *rig {
	return rigOn(t, servertest.New(t, servertest.Options{}), newStore(nil))
}

func rigOn(t *testing.T, s *servertest.Server, bucket *store) *rig {
	s.Start()
	r := &rig{T: t, c: s.Connect(t), server: s, store: bucket, reread: keep}
	r.restart()
	return r
}

func (r *rig) archive(s *store) *archive.Archive {
	a, err := archive.Open(aof.OS(), objstore.Location{URL: "bucket"}, r.keyFile)
	testkit.Must(r, err)
	return a.On(s)
}

// restart replaces the writer, as the start of a server does.
func (r *rig) restart() {
	r.w = r.archive(r.store).NewWriter(watched{archivetest.Log{Client: r.c}, r}, archive.Options{
		Every: 10 * time.Second, Keep: keep, Reread: r.reread, Origin: r.origin,
		Replica: r.replica, Now: r.server.Now, Ages: clock.Trusted(r.server.Now),
		Logger: slog.New(slog.NewTextHandler(&r.said, nil)),
	})
}

type watched struct {
	archivetest.Log
	r *rig
}

func (l watched) ReadPiece(name, id string, p []byte, off int64) (int, error) {
	n, err := l.Log.ReadPiece(name, id, p, off)
	if at := l.r.zeroBlock; at != nil {
		clear(p[min(max(*at-int(off), 0), n):min(max(*at+aof.BlockBytes-int(off), 0), n)])
	}
	if err == nil && l.r.reading != nil {
		err = l.r.reading(p[:n])
	}
	return n, err
}

func (r *rig) index() uint64 { return archivetest.Log{Client: r.c}.Committed() }

func (r *rig) write(size int) {
	value := testkit.Counted(len(r.written), size)
	r.written = append(r.written, message{r.c.MustProduce(r, "t", 0, value).BatchID, value})
}

// round must bring the archive up to date.
func (r *rig) round() {
	r.Helper()
	index := r.index()
	r.w.Round(r.Context())
	if r.w.Stats.Failing() || r.w.Stats.Index.Load() < index {
		r.Fatalf("the archive has index %d of %d:\n%s", r.w.Stats.Index.Load(), index, &r.said)
	}
}

// refused is a round that must fail, say why, and change no object.
func (r *rig) refused(why string) {
	r.Helper()
	before := maps.Clone(r.store.objects)
	r.w.Round(r.Context())
	if !r.w.Stats.Failing() || !strings.Contains(r.said.String(), why) {
		r.Fatalf("want a failure with %q:\n%s", why, &r.said)
	}
	if !maps.EqualFunc(before, r.store.objects, bytes.Equal) {
		r.Fatal("the bucket has changed")
	}
}

func (r *rig) pass(d time.Duration) { r.server.SetClock(r.server.Now().Add(d)) }

// erase deletes a topic, and has its segments rewritten.
func (r *rig) erase(topic string) {
	r.c.MustDo(r, "DELETE", "/broker/topics/"+topic, "")
	r.c.MustDo(r, "POST", "/admin/erase", "")
}

func (r *rig) restore(s *store, target backup.Target) (dir string, got *backup.Restored, err error) {
	dir = filepath.Join(r.TempDir(), "data")
	left := int64(-1)
	got, err = r.archive(s).Restore(r.Context(), aof.OS(), dir, target, func(done, total int64) { left = total - done })
	if err == nil && left != 0 {
		r.Errorf("the progress ends with %d bytes left", left)
	}
	return dir, got, err
}

// restored is a server on what the bucket restores to. It must hold exactly the messages up to its index.
func (r *rig) restored(bucket *store, target backup.Target) (next *rig, index uint64) {
	r.Helper()
	dir, got, err := r.restore(bucket, target)
	testkit.Must(r, err)
	origin, err := os.ReadFile(filepath.Join(dir, backup.OriginName))
	testkit.Must(r, err)
	s := servertest.New(r, servertest.Options{})
	s.LoadDir(os.DirFS(dir))
	testkit.Must(r, os.RemoveAll(dir))
	s.SetClock(r.server.Now())
	next = rigOn(r.T, s, bucket)
	next.origin, next.keyFile = string(origin), r.keyFile
	next.restart()
	for offset, m := range r.written {
		if m.index <= got.Index {
			next.c.MustFind(r, "t", 0, uint64(offset), m.value)
			next.written = append(next.written, m)
		}
	}
	if page, _ := next.c.Consume("t", 0, uint64(len(next.written)), ""); len(page.Messages) > 0 {
		r.Fatalf("index %d has more than %d messages", got.Index, len(next.written))
	}
	return next, got.Index
}

// mustRestore wants a prefix of the log that reaches an index.
func (r *rig) mustRestore(bucket *store, least uint64) {
	r.Helper()
	next, index := r.restored(bucket, backup.Target{})
	testkit.Must(r, next.server.Kill())
	if index < least {
		r.Fatalf("restored index %d, but %d was backed up", index, least)
	}
	next.server.LoadDir(os.DirFS(r.TempDir())) // frees its disk
}
